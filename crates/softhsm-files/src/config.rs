//! `softhsm2.conf`; see softhsm2.conf(5).

use std::io;
use std::path::{Path, PathBuf};

use strongroom_model::{MECHANISMS, MechanismType};
use strongroom_os::application::{is_privileged, path_from_bytes};
use strongroom_os::{files, places};

/// The largest file, in MiB.
const MAX_MIB: u64 = 1;
const DEFAULT_UMASK: u32 = 0o077;

/// The settings that have an effect here. All others are ignored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// `directories.tokendir`.
    pub tokendir: Option<PathBuf>,
    /// `slots.mechanisms`; `None` for all.
    pub mechanisms: Option<MechanismFilter>,
    /// `slots.removable`.
    pub is_removable: bool,
    /// `objectstore.umask`.
    pub umask: u32,
    /// `library.reset_on_fork`.
    pub resets_on_fork: bool,
}

/// The paths that are compiled into a build of SoftHSM.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BuildDefaults {
    /// The system's configuration.
    pub config: Option<PathBuf>,
    /// The directory of the tokens, without `directories.tokendir`.
    pub tokendir: Option<PathBuf>,
}

/// A list of the mechanisms that are allowed, or of those that aren't.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MechanismFilter {
    listed: Vec<MechanismType>,
    is_negated: bool,
}

/// The configuration can't be read.
#[derive(Debug, thiserror::Error)]
#[error("SoftHSM's configuration {} can't be read: {error}; set SOFTHSM2_CONF to a file that can", path.display())]
pub struct ConfigError {
    path: PathBuf,
    error: io::Error,
}

impl Config {
    /// Where the distributions' builds of SoftHSM have their tokens without `directories.tokendir`.
    pub const DEFAULT_TOKENDIR: &str = "/var/lib/softhsm/tokens";

    /// Reads a file.
    ///
    /// # Errors
    ///
    /// It's missing, unreadable, or larger than 1 MiB.
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        let content = files::read_regular(path, MAX_MIB)
            .map_err(|error| ConfigError { path: path.to_owned(), error })?;
        // SoftHSM reads bytes, so paths and comments can have any encoding.
        Ok(strongroom_text::decode(&content)
            .map_or_else(|_| Self::parse(&content), |text| Self::parse(text.as_bytes())))
    }

    /// Parses a file's content. The last line with an option counts, and `#` starts a comment.
    pub fn parse(content: &[u8]) -> Self {
        let value = |wanted: &str| {
            content.rsplit(|byte| b"\r\n".contains(byte)).find_map(|line| {
                let mut parts = line.split(|byte| *byte == b'#').next()?.splitn(2, |byte| *byte == b'=');
                parts.next().filter(|name| name.trim_ascii() == wanted.as_bytes())?;
                Some(parts.next()?.trim_ascii()).filter(|value| !value.is_empty())
            })
        };
        let text = |wanted| value(wanted).map(String::from_utf8_lossy);
        let flag = |wanted| text(wanted).is_some_and(|flag| flag.eq_ignore_ascii_case("true"));

        Self {
            tokendir: value("directories.tokendir").and_then(path_from_bytes).map(Path::to_owned),
            mechanisms: text("slots.mechanisms")
                .filter(|list| list != "ALL")
                .map(|list| MechanismFilter::parse(&list)),
            is_removable: flag("slots.removable"),
            umask: text("objectstore.umask")
                .and_then(|mask| u32::from_str_radix(&mask, 8).ok())
                .unwrap_or(DEFAULT_UMASK),
            resets_on_fork: flag("library.reset_on_fork"),
        }
    }
}

impl ConfigError {
    /// Returns whether this user isn't allowed to read the file.
    pub fn is_permission_denied(&self) -> bool {
        self.error.kind() == io::ErrorKind::PermissionDenied
    }
}

impl BuildDefaults {
    /// Finds them among the C strings of a library, or in a result of [`Self::encode`].
    pub fn parse(content: &[u8]) -> Self {
        let find = |end: &str| {
            let strings = content.split(|byte| *byte == 0).filter(|string| string.starts_with(b"/"));
            let mut paths = strings.filter_map(path_from_bytes);
            // That is the end of the user's own configuration.
            paths.find(|path| path.ends_with(end) && !path.starts_with("/.config")).map(Path::to_owned)
        };
        Self { config: find("softhsm2.conf"), tokendir: find("softhsm/tokens") }
    }

    /// Returns the paths as C strings.
    pub fn encode(&self) -> Vec<u8> {
        let paths = self.config.iter().chain(&self.tokendir);
        paths.flat_map(|path| [path.as_os_str().as_encoded_bytes(), b"\0"].concat()).collect()
    }

    /// Returns the configuration that this build would read. A privileged program ignores its caller's
    /// variables.
    pub fn config_path(&self) -> PathBuf {
        let named = std::env::var_os("SOFTHSM2_CONF").filter(|value| !value.is_empty() && !is_privileged());
        let (of_user, of_systems) = places::softhsm_configs();

        let path = named.map(PathBuf::from).or_else(|| of_user.filter(|path| path.exists()));
        path.or_else(|| self.config.clone())
            .unwrap_or_else(|| of_systems.iter().find(|path| path.exists()).unwrap_or(&of_systems[0]).clone())
    }

    /// Returns the absolute path of the directory with a configuration's tokens.
    pub fn tokens(&self, config: &Config) -> PathBuf {
        let path = config.tokendir.as_deref().or(self.tokendir.as_deref());
        let path = path.unwrap_or(Path::new(Config::DEFAULT_TOKENDIR));
        std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
    }
}

impl MechanismFilter {
    fn parse(list: &str) -> Self {
        let names = list.split(',').map(|name| name.trim().trim_start_matches('-'));
        let listed =
            names.filter_map(|name| Some(MECHANISMS.iter().find(|spec| spec.name == name)?.kind)).collect();
        Self { listed, is_negated: list.starts_with('-') }
    }

    /// Returns whether a mechanism may be used.
    pub fn allows(&self, mechanism: MechanismType) -> bool {
        self.position(mechanism).is_some() != self.is_negated
    }

    /// Returns the place of a mechanism in the list.
    pub fn position(&self, mechanism: MechanismType) -> Option<usize> {
        self.listed.iter().position(|listed| *listed == mechanism)
    }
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
