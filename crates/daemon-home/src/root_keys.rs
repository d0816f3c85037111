//! Loads and creates the key files in the data directory: `root.key`, and `maker.key`, which stands in for
//! the HSM manufacturer's backup key. The daemon creates both files at its first start.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use strongroom_crypto::seal::SealingKey;
use strongroom_model::Blob;
use strongroom_os::files::{User, access, command_to_restrict, command_to_take_ownership, describe_mode};

use crate::volume::is_mounted_secret;
use crate::{Home, HomeError, files};

/// A pair of root keys. Backups need both keys. Everything else, such as the clusters, needs only `root`.
pub struct RootKeys {
    /// The content of `root.key`.
    pub root: SealingKey,
    /// The content of `maker.key`.
    pub maker: SealingKey,
}

/// One of the two root keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyFile {
    /// The key in `root.key`.
    Root,
    /// The key in `maker.key`.
    Maker,
}

/// The reasons why a key file can't be used. Each message is printed after the file's path.
#[derive(Debug, thiserror::Error)]
pub enum KeyFileError {
    /// The file is missing, and existing data depends on its key.
    #[error(
        "the file is missing, and the data in {} can't be read without it: restore it from your copy",
        protected.display()
    )]
    Missing {
        /// The directory whose content the key protects.
        protected: PathBuf,
    },
    /// Another user owns the file.
    #[error("it belongs to {owner}, and the daemon runs as {}: run `{command}`", own.name())]
    OtherOwner {
        /// The file's owner.
        owner: User,
        /// The user that the daemon runs as.
        own: User,
        /// The shell command that fixes the ownership.
        command: String,
    },
    /// Other users have access to the file.
    #[error("other users can read or write it ({}): run `{command}`", describe_mode(*mode))]
    Exposed {
        /// The file's permission bits.
        mode: u32,
        /// The shell command that fixes the permissions.
        command: String,
    },
    /// The file's content isn't a valid key.
    #[error("{}: restore the file from your copy", .0.message)]
    Damaged(strongroom_model::Error),
    /// The key doesn't match its ID in `keyring.json`.
    #[error(
        "it was changed or removed, or belongs to another data directory: restore the file from your newest copy"
    )]
    Changed,
    /// A key from an external source doesn't match its ID in `keyring.json`. The string describes the source.
    #[error(
        "the key from {0} isn't this data directory's current key: provide the newest keys there, and \
         restart the daemon"
    )]
    ChangedIn(String),
    /// The data directory was used with keys from an external source, but no such source is configured.
    #[error(
        "the root keys of this data directory are kept elsewhere: start the daemon with its credentials or its \
         `root_keys.command`, or set CREDENTIALS_DIRECTORY to a directory with both keys"
    )]
    Elsewhere,
}

/// The reasons why a running daemon can't switch to other root keys, for a restore or a rotation.
#[derive(Debug, thiserror::Error)]
pub enum OtherKeysError {
    /// The user's copy of a key file has the wrong length.
    #[error("the given {file} is damaged (it has {len} bytes): use another copy")]
    Damaged {
        /// The name of the key file.
        file: &'static str,
        /// The length of the copy, in bytes.
        len: usize,
    },
    /// The keys come from an external source, to which the daemon never writes. The string describes the
    /// source.
    #[error(
        "the backup needs different root keys than those from {0}, and the daemon never writes keys: \
         provide the backup's keys there, restart the daemon, and restore again"
    )]
    External(String),
    /// The key files can't be replaced.
    #[error("the root keys can't be replaced: {0}")]
    NotReplaced(io::Error),
    /// The previous key files can't be restored.
    #[error("the root key files can't be restored: {0}")]
    NotPutBack(io::Error),
    /// Only a restart can switch to the new keys.
    #[error(
        "root.key or maker.key has changed since the daemon started: restart the daemon to use the new \
         keys. The previous keys are in {}",
        previous.display()
    )]
    NeedsRestart {
        /// The directory with the previous keys.
        previous: PathBuf,
    },
}

impl KeyFile {
    /// Returns the path of this key's file in a data directory.
    pub fn path(self, home: &Home) -> PathBuf {
        match self {
            Self::Root => home.root_key(),
            Self::Maker => home.maker_key(),
        }
    }
}

impl RootKeys {
    /// The length of the result of [`Self::to_bytes`].
    pub(crate) const LEN: usize = 64;

    /// Generates a random key pair.
    pub fn generate() -> Self {
        Self { root: SealingKey::generate(), maker: SealingKey::generate() }
    }

    /// Parses the content of `root.key` followed by that of `maker.key`.
    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (root, maker) = bytes.split_at_checked(Self::LEN / 2)?;
        Self::from_copies(&root.into(), &maker.into()).ok()
    }

    /// Returns the content of `root.key` followed by that of `maker.key`.
    pub(crate) fn to_bytes(&self) -> Blob {
        let mut bytes = self.root.to_bytes();
        bytes.extend(&self.maker.to_bytes());
        bytes
    }

    /// Loads a data directory's keys. Creates a missing key if no data depends on it yet.
    pub(crate) fn load_or_create(home: &Home) -> Result<Self, HomeError> {
        let root = load_or_create_key(home, &home.root_key(), &[home.clusters(), home.backups()])?;
        let maker = load_or_create_key(home, &home.maker_key(), &[home.backups()])?;
        Ok(Self { root, maker })
    }

    /// Loads a data directory's keys. Fails if either key file is missing.
    pub fn load(home: &Home) -> Result<Self, HomeError> {
        let root = load_required_key(home, &home.root_key())?;
        let maker = load_required_key(home, &home.maker_key())?;
        Ok(Self { root, maker })
    }

    /// Parses a user's copies of `root.key` and `maker.key`.
    pub fn from_copies(root: &Blob, maker: &Blob) -> Result<Self, OtherKeysError> {
        Ok(Self { root: parse_copy(root, "root.key")?, maker: parse_copy(maker, "maker.key")? })
    }

    /// Writes `root.key` and `maker.key` into a directory, replacing any existing files.
    pub fn write(&self, directory: &Path) -> io::Result<()> {
        let home = Home::new(directory);
        files::replace(&home.root_key(), &self.root.to_bytes(), files::PRIVATE)?;
        files::replace(&home.maker_key(), &self.maker.to_bytes(), files::PRIVATE)
    }

    /// Returns whether two pairs have the same keys.
    pub fn is_same(&self, other: &Self) -> bool {
        self.root.to_bytes() == other.root.to_bytes() && self.maker.to_bytes() == other.maker.to_bytes()
    }
}

fn parse_copy(bytes: &Blob, file: &'static str) -> Result<SealingKey, OtherKeysError> {
    SealingKey::from_bytes(bytes.clone()).map_err(|_| OtherKeysError::Damaged { file, len: bytes.len() })
}

/// Loads a key, or creates it if its file is missing. Fails instead of creating the key if one of the
/// `protected` directories has content, because that content is encrypted under the missing key.
fn load_or_create_key(home: &Home, path: &Path, protected: &[PathBuf]) -> Result<SealingKey, HomeError> {
    if let Some(key) = load_key(home, path)? {
        return Ok(key);
    }

    for directory in protected {
        let mut entries = fs::read_dir(directory).map_err(|error| HomeError::io("read", directory, error))?;
        if entries.next().is_some() {
            return Err(key_file_error(path, KeyFileError::Missing { protected: directory.clone() }));
        }
    }

    let key = SealingKey::generate();
    files::replace(path, &key.to_bytes(), files::PRIVATE)
        .map_err(|error| HomeError::io("write", path, error))?;
    tracing::info!("created the key {}: store a copy in a safe place", path.display());
    Ok(key)
}

fn load_required_key(home: &Home, path: &Path) -> Result<SealingKey, HomeError> {
    load_key(home, path)?.ok_or_else(|| HomeError::io("read", path, io::Error::from(ErrorKind::NotFound)))
}

/// Loads a key after checking that its file is private. Returns `None` if the file doesn't exist.
pub(crate) fn load_key(home: &Home, path: &Path) -> Result<Option<SealingKey>, HomeError> {
    check_access(home, path).map_err(|error| key_file_error(path, error))?;

    let bytes = match fs::read(path) {
        Ok(bytes) => Blob::from(bytes),
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(HomeError::io("read", path, error)),
    };
    let key =
        SealingKey::from_bytes(bytes).map_err(|error| key_file_error(path, KeyFileError::Damaged(error)))?;
    Ok(Some(key))
}

/// Checks that a key file belongs to the current user and is private, or is a mounted Kubernetes Secret.
fn check_access(home: &Home, path: &Path) -> Result<(), KeyFileError> {
    // Skip the check if the metadata can't be read. The caller's attempt to read the file reports the cause.
    let Ok(access) = access(path) else { return Ok(()) };
    if is_mounted_secret(path, &access) {
        return Ok(());
    }

    if !access.owner.is_current() {
        let command = command_to_take_ownership(&existing_key_files(home));
        return Err(KeyFileError::OtherOwner { owner: access.owner, own: User::current(), command });
    }
    if !access.is_private() {
        let command = command_to_restrict(&existing_key_files(home), files::PRIVATE);
        return Err(KeyFileError::Exposed { mode: access.mode, command });
    }
    Ok(())
}

/// Returns the paths for the `chown` or `chmod` command that an error recommends. It covers both key files,
/// because users copy them together, so both usually have the same wrong owner or mode.
fn existing_key_files(home: &Home) -> Vec<PathBuf> {
    [home.root_key(), home.maker_key()].into_iter().filter(|path| path.exists()).collect()
}

pub(crate) fn key_file_error(path: &Path, problem: KeyFileError) -> HomeError {
    HomeError::RootKey { path: path.to_owned(), problem }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn home() -> (tempfile::TempDir, Home) {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("home"));
        home.prepare().unwrap();
        (dir, home)
    }

    #[test]
    fn root_keys_are_created_once_and_private() {
        let (_dir, home) = home();
        let first = RootKeys::load_or_create(&home).unwrap();
        assert!(RootKeys::load_or_create(&home).unwrap().is_same(&first));
        for path in [home.root_key(), home.maker_key()] {
            assert_eq!(fs::metadata(path).unwrap().permissions().mode() & 0o777, 0o600);
        }
    }

    #[test]
    fn a_key_that_is_exposed_damaged_or_missing_is_refused() {
        for (path, protected) in [
            (Home::root_key as fn(&Home) -> PathBuf, "clusters/default"),
            (Home::maker_key, "backups/one.json"),
        ] {
            let (_dir, home) = home();
            RootKeys::load_or_create(&home).unwrap();
            let refusal = || match RootKeys::load_or_create(&home).err() {
                Some(HomeError::RootKey { problem, .. }) => problem,
                other => panic!("{other:?}"),
            };
            fs::set_permissions(path(&home), fs::Permissions::from_mode(0o640)).unwrap();
            let both = format!("chmod 600 {} {}", home.root_key().display(), home.maker_key().display());
            assert!(matches!(refusal(), KeyFileError::Exposed { mode: 0o640, command } if command == both));

            fs::set_permissions(path(&home), fs::Permissions::from_mode(0o600)).unwrap();
            fs::write(path(&home), b"short").unwrap();
            assert!(matches!(refusal(), KeyFileError::Damaged(_)), "{}", refusal());

            fs::remove_file(path(&home)).unwrap();
            fs::create_dir(home.path().join(protected)).unwrap();
            assert!(matches!(refusal(), KeyFileError::Missing { .. }), "{}", refusal());
            assert!(!path(&home).exists());
        }
    }

    #[test]
    fn a_key_of_another_user_is_refused_with_the_command_that_helps() {
        let (_dir, home) = home();
        RootKeys::load_or_create(&home).unwrap();
        // Only root can change a file's owner.
        if std::os::unix::fs::chown(home.root_key(), Some(1), None).is_err() {
            return;
        }
        let refusal = RootKeys::load(&home).err().expect("the key was used").to_string();
        let own = User::current().name();
        assert!(refusal.contains(&format!("`chown {own} {}", home.root_key().display())), "{refusal}");
    }
}
