//! Finds and parses SoftHSM's configuration file, which softhsm2.conf(5) documents.

use std::borrow::Cow;
use std::io;
use std::path::{Path, PathBuf};

use strongroom_model::{MECHANISMS, MechanismType};
use strongroom_os::application::{is_privileged, path_from_bytes};
use strongroom_os::{files, places};

/// The maximum size of a configuration file, in MiB.
const MAX_FILE_MIB: u64 = 1;
/// The default for `objectstore.umask`.
const DEFAULT_UMASK: u32 = 0o077;

/// The options of `softhsm2.conf` that Strongroom supports. All other options are ignored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The directory that contains the tokens (`directories.tokendir`).
    pub tokendir: Option<PathBuf>,
    /// The mechanisms that applications may use (`slots.mechanisms`). `None` allows all mechanisms.
    pub mechanisms: Option<MechanismFilter>,
    /// Whether slots report their tokens as removable (`slots.removable`).
    pub is_removable: bool,
    /// The umask for new tokens (`objectstore.umask`).
    pub umask: u32,
    /// Whether the library resets its state in the child after a fork (`library.reset_on_fork`).
    pub resets_on_fork: bool,
}

/// The default paths that are compiled into a build of SoftHSM.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BuildDefaults {
    /// The system-wide configuration file.
    pub config: Option<PathBuf>,
    /// The directory that contains the tokens if the configuration doesn't set `directories.tokendir`.
    pub tokendir: Option<PathBuf>,
}

/// The value of `slots.mechanisms`: a list of allowed mechanisms, or of excluded ones if it starts with `-`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MechanismFilter {
    /// The mechanisms in the list, in their configured order.
    listed: Vec<MechanismType>,
    /// Whether `listed` names the excluded mechanisms instead of the allowed ones.
    is_negated: bool,
}

/// An error from reading SoftHSM's configuration file.
#[derive(Debug, thiserror::Error)]
#[error(
    "SoftHSM's configuration {} can't be read: {error}; set SOFTHSM2_CONF to a readable file",
    path.display()
)]
pub struct ConfigError {
    path: PathBuf,
    error: io::Error,
}

impl Config {
    /// The default for `directories.tokendir` in the builds of SoftHSM that Linux distributions ship.
    pub const DEFAULT_TOKENDIR: &str = "/var/lib/softhsm/tokens";

    /// Reads and parses a configuration file.
    ///
    /// # Errors
    ///
    /// Fails if the file is missing, unreadable, or larger than 1 MiB.
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        let content = files::read_regular(path, MAX_FILE_MIB)
            .map_err(|error| ConfigError { path: path.to_owned(), error })?;

        match strongroom_text::decode(&content) {
            Ok(text) => Ok(Self::parse(text.as_bytes())),
            // The file isn't Unicode, so parse its raw bytes, as SoftHSM does. Paths and comments can be in
            // any encoding.
            Err(_) => Ok(Self::parse(&content)),
        }
    }

    /// Parses the content of a configuration file. If an option is set several times, the last value wins.
    pub fn parse(content: &[u8]) -> Self {
        let tokendir = raw_option(content, "directories.tokendir").and_then(path_from_bytes);
        let mechanisms = text_option(content, "slots.mechanisms").filter(|list| list != "ALL");
        let umask =
            text_option(content, "objectstore.umask").and_then(|octal| u32::from_str_radix(&octal, 8).ok());

        Self {
            tokendir: tokendir.map(Path::to_owned),
            mechanisms: mechanisms.map(|list| MechanismFilter::parse(&list)),
            is_removable: bool_option(content, "slots.removable"),
            umask: umask.unwrap_or(DEFAULT_UMASK),
            resets_on_fork: bool_option(content, "library.reset_on_fork"),
        }
    }
}

impl ConfigError {
    /// Returns whether the current user isn't allowed to read the configuration file.
    pub fn is_permission_denied(&self) -> bool {
        self.error.kind() == io::ErrorKind::PermissionDenied
    }
}

impl BuildDefaults {
    /// Finds the default paths among the C strings in SoftHSM's library, or in a result of [`Self::encode`].
    pub fn parse(content: &[u8]) -> Self {
        Self {
            config: find_compiled_path(content, "softhsm2.conf"),
            tokendir: find_compiled_path(content, "softhsm/tokens"),
        }
    }

    /// Encodes the paths as consecutive C strings, which [`Self::parse`] reads back.
    pub fn encode(&self) -> Vec<u8> {
        let paths = self.config.iter().chain(&self.tokendir);
        paths.flat_map(|path| [path.as_os_str().as_encoded_bytes(), b"\0"].concat()).collect()
    }

    /// Returns the path of the configuration file that this build of SoftHSM would read.
    pub fn config_path(&self) -> PathBuf {
        // A privileged (for example setuid) program ignores `SOFTHSM2_CONF`, which its caller controls.
        let from_environment =
            std::env::var_os("SOFTHSM2_CONF").filter(|path| !path.is_empty() && !is_privileged());
        let (user_config, system_configs) = places::softhsm_configs();

        if let Some(path) = from_environment {
            return path.into();
        }
        if let Some(path) = user_config
            && path.exists()
        {
            return path;
        }
        if let Some(path) = &self.config {
            return path.clone();
        }

        // If none of the usual files exists, return the first, so that the error names a plausible path.
        system_configs.iter().find(|path| path.exists()).unwrap_or(&system_configs[0]).clone()
    }

    /// Returns the absolute path of the directory in which this build keeps its tokens when it uses `config`.
    pub fn tokens(&self, config: &Config) -> PathBuf {
        let path = config.tokendir.as_deref().or(self.tokendir.as_deref());
        let path = path.unwrap_or(Path::new(Config::DEFAULT_TOKENDIR));
        std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
    }
}

impl MechanismFilter {
    /// Parses a comma-separated list of mechanism names, and skips unknown names.
    fn parse(list: &str) -> Self {
        let listed = list
            .split(',')
            .map(|name| name.trim().trim_start_matches('-'))
            .filter_map(|name| MECHANISMS.iter().find(|spec| spec.name == name))
            .map(|spec| spec.kind)
            .collect();
        Self { listed, is_negated: list.starts_with('-') }
    }

    /// Returns whether applications may use a mechanism.
    pub fn allows(&self, mechanism: MechanismType) -> bool {
        self.position(mechanism).is_some() != self.is_negated
    }

    /// Returns the index of a mechanism in the configured list, or `None` if the list doesn't name it.
    pub fn position(&self, mechanism: MechanismType) -> Option<usize> {
        self.listed.iter().position(|listed| *listed == mechanism)
    }
}

/// Returns the last non-empty value that a line `name = value` assigns to an option. `#` starts a comment.
fn raw_option<'a>(content: &'a [u8], name: &str) -> Option<&'a [u8]> {
    for line in content.rsplit(|byte| b"\r\n".contains(byte)) {
        let assignment = line.split(|byte| *byte == b'#').next().unwrap_or_default();
        let mut parts = assignment.splitn(2, |byte| *byte == b'=').map(<[u8]>::trim_ascii);

        if parts.next() == Some(name.as_bytes())
            && let Some(value) = parts.next()
            && !value.is_empty()
        {
            return Some(value);
        }
    }
    None
}

fn text_option<'a>(content: &'a [u8], name: &str) -> Option<Cow<'a, str>> {
    raw_option(content, name).map(String::from_utf8_lossy)
}

fn bool_option(content: &[u8], name: &str) -> bool {
    text_option(content, name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

/// Returns the first C string in `library` that is an absolute path and ends with `suffix`.
fn find_compiled_path(library: &[u8], suffix: &str) -> Option<PathBuf> {
    library
        .split(|byte| *byte == 0)
        .filter(|string| string.starts_with(b"/"))
        .filter_map(path_from_bytes)
        // Skip the string that starts with `/.config`. It isn't a whole path: SoftHSM appends it to the
        // user's home directory to find the per-user configuration.
        .find(|path| path.ends_with(suffix) && !path.starts_with("/.config"))
        .map(Path::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_line_of_an_option_counts() {
        let config = Config::parse(
            b"directories.tokendir = /a\ndirectories.tokendir=/b # \xe4\r\n# directories.tokendir = /c\n\
              objectstore.backend = file\nobjectstore.umask = 0007\nslots.removable = True\nslots.mechanisms = ALL\n\
              library.reset_on_fork = true",
        );
        assert_eq!(
            config,
            Config {
                tokendir: Some("/b".into()),
                mechanisms: None,
                is_removable: true,
                umask: 0o007,
                resets_on_fork: true
            }
        );
        assert_eq!(Config::parse(b"directories.tokendir =\nlog.level = INFO").tokendir, None);
    }

    #[test]
    fn build_defaults_are_found_in_a_library() {
        let library =
            b"\x7fELF\0%s/.config/softhsm2/softhsm2.conf\0/p/etc/softhsm2.conf\0/p/lib/softhsm/tokens/\0";
        let defaults = BuildDefaults::parse(library);

        assert_eq!(defaults.config, Some("/p/etc/softhsm2.conf".into()));
        assert_eq!(defaults.tokendir, Some("/p/lib/softhsm/tokens".into()));
        assert_eq!(BuildDefaults::parse(&defaults.encode()), defaults);
    }

    #[test]
    fn mechanism_list_allows_or_excludes() {
        let allowed = |list| {
            let filter = MechanismFilter::parse(list);
            [MechanismType::RSA_PKCS, MechanismType::ECDSA, MechanismType::AES_GCM]
                .map(|kind| filter.allows(kind))
        };
        assert_eq!(allowed("CKM_RSA_PKCS, CKM_UNKNOWN,CKM_ECDSA"), [true, true, false]);
        assert_eq!(allowed("-CKM_RSA_PKCS,CKM_ECDSA"), [false, false, true]);
    }
}
