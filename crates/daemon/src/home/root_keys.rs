//! The key files in the home directory: the root key, and the manufacturer's key for backups. The first start creates them.

use std::fs;
use std::io::{
    ErrorKind, {self},
};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use strongroom_cluster::BackupRoots;
use strongroom_crypto::seal::SealingKey;
use strongroom_model::Blob;

use crate::control::KeyCopies;
use crate::home::files;
use crate::{Home, ServeError};

/// Both keys of a home directory. Backups need both, everything else needs the root key.
pub(crate) struct RootKeys {
    pub(crate) root: SealingKey,
    maker: SealingKey,
}

/// Why the file of a key can't be used. The message follows the file's name.
#[derive(Debug, thiserror::Error)]
pub enum KeyFileError {
    #[error(
        "the file is missing, and what is in {} can't be read without it: restore it from your copy",
        protected.display()
    )]
    Missing { protected: PathBuf },
    #[error("it belongs to the user with id {owner}, and the daemon runs as {own}: run `{command}`")]
    OtherOwner { owner: u32, own: u32, command: String },
    #[error("other users can read or write it (its mode is {mode:o}): run `{command}`")]
    Exposed { mode: u32, command: String },
    #[error("{}: restore the file from your copy", .0.message)]
    Damaged(strongroom_model::Error),
    /// A command that checks audit logs can't read the file.
    #[error(transparent)]
    Unreadable(io::Error),
    /// A command that checks audit logs finds no key in the file.
    #[error("{}", .0.message)]
    NoKey(strongroom_model::Error),
}

/// Why a running daemon can't use other root keys.
#[derive(Debug, thiserror::Error)]
pub enum OtherKeysError {
    #[error("the given {file} is damaged, it has {len} bytes: use another copy")]
    Damaged { file: &'static str, len: usize },
    #[error("the root keys can't be replaced: {0}")]
    NotReplaced(io::Error),
    #[error("the files of the root keys can't be put back: {0}")]
    NotPutBack(io::Error),
    #[error(
        "root.key or maker.key has changed since the daemon started: restart the daemon, which then uses the new keys. The former \
         ones are in {}",
        former.display()
    )]
    NeedsRestart { former: PathBuf },
}

impl RootKeys {
    /// Reads the keys of a home directory, or creates those that protect nothing yet.
    pub(crate) fn load_or_make(home: &Home) -> Result<Self, ServeError> {
        let root = load_or_make(home, home.root_key(), &[home.clusters(), home.backups()])?;
        let maker = load_or_make(home, home.maker_key(), &[home.backups()])?;
        Ok(Self { root, maker })
    }

    /// Reads the keys of a home directory, which must exist.
    pub(crate) fn load(home: &Home) -> Result<Self, ServeError> {
        let read = |path: PathBuf| {
            load(home, &path)?
                .ok_or_else(|| ServeError::io("read", &path, io::Error::from(ErrorKind::NotFound)))
        };
        Ok(Self { root: read(home.root_key())?, maker: read(home.maker_key())? })
    }

    /// Returns the keys that a user has given.
    pub(crate) fn given(copies: &KeyCopies) -> Result<Self, OtherKeysError> {
        let key = |bytes: &Blob, file| {
            SealingKey::from_bytes(bytes.clone())
                .map_err(|_| OtherKeysError::Damaged { file, len: bytes.len() })
        };
        Ok(Self { root: key(&copies.root, "root.key")?, maker: key(&copies.maker, "maker.key")? })
    }

    /// Returns the keys of backups.
    pub(crate) fn of_backups(&self) -> BackupRoots {
        BackupRoots::new(&self.maker.to_bytes(), &self.root.derive("backup service root").to_bytes())
    }

    /// Writes both files into a folder, in place of others.
    pub(crate) fn write(&self, folder: &Path) -> io::Result<()> {
        let folder = Home::new(folder);
        files::replace(&folder.root_key(), &self.root.to_bytes(), files::PRIVATE)?;
        files::replace(&folder.maker_key(), &self.maker.to_bytes(), files::PRIVATE)
    }

    /// Returns whether two pairs have the same keys.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.root.to_bytes() == other.root.to_bytes() && self.maker.to_bytes() == other.maker.to_bytes()
    }
}

/// Reads a key, or creates it if nothing is in the folders that it protects.
fn load_or_make(home: &Home, path: PathBuf, protected: &[PathBuf]) -> Result<SealingKey, ServeError> {
    if let Some(key) = load(home, &path)? {
        return Ok(key);
    }
    for folder in protected {
        let mut entries = fs::read_dir(folder).map_err(|error| ServeError::io("read", folder, error))?;
        if entries.next().is_some() {
            return Err(problem(&path, KeyFileError::Missing { protected: folder.clone() }));
        }
    }
    let key = SealingKey::generate();
    files::replace(&path, &key.to_bytes(), files::PRIVATE)
        .map_err(|error| ServeError::io("write", &path, error))?;
    tracing::info!("created the key {}: store a copy in a safe place", path.display());
    Ok(key)
}

/// Reads a key. Returns `None` if there is no file.
fn load(home: &Home, path: &Path) -> Result<Option<SealingKey>, ServeError> {
    let own = rustix::process::geteuid().as_raw();
    match fs::metadata(path) {
        Ok(found) if found.uid() != own => {
            let command = make_private(home, Some(own));
            return Err(problem(path, KeyFileError::OtherOwner { owner: found.uid(), own, command }));
        }
        Ok(found) if found.mode() & 0o077 != 0 => {
            let command = make_private(home, None);
            return Err(problem(path, KeyFileError::Exposed { mode: found.mode() & 0o7777, command }));
        }
        _ => {}
    }
    match fs::read(path) {
        Ok(bytes) => {
            let key = SealingKey::from_bytes(Blob::from(bytes));
            key.map(Some).map_err(|error| problem(path, KeyFileError::Damaged(error)))
        }
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(ServeError::io("read", path, error)),
    }
}

/// Returns the command that gives both key files to the daemon alone. Somebody who has copied one has copied the other, too.
fn make_private(home: &Home, owner: Option<u32>) -> String {
    let files = [home.root_key(), home.maker_key()].into_iter().filter(|path| path.exists());
    let files: String = files.map(|path| format!(" {}", path.display())).collect();
    let chown = owner.map(|owner| format!("chown {owner}{files} && ")).unwrap_or_default();
    format!("{chown}chmod 600{files}")
}

fn problem(path: &Path, problem: KeyFileError) -> ServeError {
    ServeError::RootKey { path: path.to_owned(), problem }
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
    fn the_keys_are_made_once_and_only_ours() {
        let (_dir, home) = home();
        let first = RootKeys::load_or_make(&home).unwrap();
        assert!(RootKeys::load_or_make(&home).unwrap().is_same(&first));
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
            RootKeys::load_or_make(&home).unwrap();
            let refusal = || match RootKeys::load_or_make(&home).err() {
                Some(ServeError::RootKey { problem, .. }) => problem,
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
        RootKeys::load_or_make(&home).unwrap();
        // Only root can give files away.
        if std::os::unix::fs::chown(home.root_key(), Some(1), None).is_err() {
            return;
        }
        let refusal = RootKeys::load(&home).err().expect("the key was used").to_string();
        let own = rustix::process::geteuid().as_raw();
        assert!(refusal.contains(&format!("`chown {own} {}", home.root_key().display())), "{refusal}");
    }
}
