//! The key ring: a data directory's current root keys, and all previous ones.
//!
//! Root keys come in *pairs* of `root.key` and `maker.key`, and a *rotation* replaces the current pair. The
//! current keys encrypt clusters, CAs and new backups. Previous keys decrypt old backups. The first root key
//! also remains the source of secrets that must never change, such as the key of the audit logs.
//!
//! `keyring.json` stores the IDs of the current keys, and the previous keys in encrypted form. Machines that
//! share their clusters also *publish* the content of that file in etcd.

use std::ops::Deref;
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};

use strongroom_crypto::seal::SealingKey;
use strongroom_formats::HOME;
use strongroom_model::{Blob, hex, parse_hex};

use crate::key_ring_file::{KeyRingFile, key_id};
use crate::root_keys::{key_file_error, load_key};
use crate::{Home, HomeError, KeyFile, KeyFileError, KeySource, RootKeys, files};

/// All root keys of a data directory. A key ring dereferences to its current keys.
#[derive(Clone)]
pub struct KeyRing {
    current: Arc<RootKeys>,
    /// All key pairs, including the current pair, oldest first.
    all: Vec<Arc<RootKeys>>,
    source: KeySource,
    /// The current key whose ID doesn't match `keyring.json`, if any.
    changed: Option<KeyFile>,
}

/// How this machine's current keys compare with the keys that another machine has published.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyComparison {
    /// Both machines have the same current root key.
    Current,
    /// This machine's keys are newer: the published root key is one of its previous keys. This is also the
    /// result if the published ring can't be parsed.
    Newer,
    /// This machine's keys are outdated: it doesn't know the published root key.
    Outdated,
}

impl KeyRing {
    /// Creates a ring from its current keys and its history. `history` is a result of [`Self::to_bytes`], or
    /// is empty if there are no previous keys.
    pub fn new(current: Arc<RootKeys>, history: &[u8]) -> Self {
        let mut all = Vec::new();
        for bytes in history.chunks(RootKeys::LEN) {
            // `to_bytes` writes zeros in place of the current pair.
            let is_placeholder = bytes.iter().all(|byte| *byte == 0);
            if is_placeholder {
                all.push(Arc::clone(&current));
            } else if let Some(pair) = RootKeys::from_bytes(bytes) {
                all.push(Arc::new(pair));
            }
        }

        if all.is_empty() {
            all.push(Arc::clone(&current));
        }
        Self { current, all, source: KeySource::Files, changed: None }
    }

    /// Loads the keys for a daemon, which must have locked the data directory. Finishes an interrupted
    /// rotation, and creates missing key files if no data depends on them yet.
    ///
    /// A key that doesn't match `keyring.json` isn't an error. [`Self::changed`] reports such a key.
    pub fn open(home: &Home, source: &KeySource) -> Result<Self, HomeError> {
        let stored = KeyRingFile::read(home);
        let keys = if source.is_external() {
            source.read(home)?
        } else if let Some(stored) = &stored {
            load_key_files(home, stored)?
        } else {
            RootKeys::load_or_create(home)?
        };

        let mut ring = Self::from_stored_or_copy(home, Arc::new(keys), stored.as_ref(), source);

        // Accept different keys in an unused data directory, because that is how a user prepares a restore.
        if ring.changed.is_some() && !is_in_use(home) {
            ring.changed = None;
        }
        Ok(ring)
    }

    /// Reads the keys without changing any file. This is safe while a daemon runs.
    pub fn read(home: &Home, source: &KeySource) -> Result<Self, HomeError> {
        let stored = KeyRingFile::read(home);
        if !source.is_external()
            && let Some(stored) = &stored
        {
            check_keys_are_local(home, stored)?;
        }

        let keys = Arc::new(source.read(home)?);
        Ok(Self::from_stored_or_copy(home, keys, stored.as_ref(), source))
    }

    /// Builds the ring from `stored`, the content of `keyring.json`. Uses `keyring.copy` instead if
    /// `keyring.json` dates from before a rotation, and the copy matches `keys`.
    fn from_stored_or_copy(
        home: &Home,
        keys: Arc<RootKeys>,
        stored: Option<&KeyRingFile>,
        source: &KeySource,
    ) -> Self {
        let ring = Self::from_stored(keys, stored, source);
        let [_, copy_path] = home.key_ring();

        if ring.changed.is_some()
            && let Some(stored) = stored
            && let Ok(copy) = fs::read(copy_path)
            && let Some(ring_from_copy) = Self::published(&ring.current, &copy, source)
            && ring_from_copy.descends_from(stored)
        {
            return ring_from_copy;
        }
        ring
    }

    /// Builds the ring from the current keys and a stored ring, and records which key doesn't match, if any.
    fn from_stored(keys: Arc<RootKeys>, stored: Option<&KeyRingFile>, source: &KeySource) -> Self {
        let changed = stored.and_then(|stored| stored.first_mismatch(&keys));
        let history = stored.and_then(|stored| {
            let sealed = parse_hex(&stored.sealed)?;
            history_key(&keys).open(&[], &sealed).ok()
        });

        Self { source: source.clone(), changed, ..Self::new(keys, &history.unwrap_or_default()) }
    }

    /// Returns whether the root key of `stored` is this ring's current root key or a previous one.
    fn descends_from(&self, stored: &KeyRingFile) -> bool {
        self.all.iter().any(|pair| stored.matches(KeyFile::Root, &pair.root))
    }

    /// Returns whether a data directory has an intact `keyring.json` or copy. Formats 1 and 2 have neither.
    pub fn is_saved(home: &Home) -> bool {
        KeyRingFile::read(home).is_some()
    }

    /// Returns which key, if any, differs from the one that the data directory has used so far. Callers must
    /// not encrypt anything under a changed key.
    pub const fn changed(&self) -> Option<KeyFile> {
        self.changed
    }

    /// Returns a ring that accepts a changed root key as the correct one. The caller must have verified that
    /// the key decrypts the data. That is the case if a data directory in an earlier format, which has no
    /// `keyring.json`, was copied over a new one.
    ///
    /// Returns `None` if the root key hasn't changed, if a key file can't be loaded, or if the stored ring
    /// has previous keys, which must not be lost.
    pub fn trusting(&self, home: &Home) -> Option<Self> {
        let is_stored_ring_replaceable =
            self.changed == Some(KeyFile::Root) && KeyRingFile::read(home)?.sealed.is_empty();
        let has_both_keys = self.source.is_external() || RootKeys::load(home).is_ok();
        if !is_stored_ring_replaceable || !has_both_keys {
            return None;
        }

        Some(Self { changed: None, ..self.clone() })
    }

    /// Returns the source of the current keys.
    pub const fn source(&self) -> &KeySource {
        &self.source
    }

    /// Returns the first root key that the ring ever had, which stays the same across rotations.
    pub fn first_root(&self) -> &SealingKey {
        &self.all[0].root
    }

    /// Returns the current key pair, followed by the previous pairs, newest first.
    pub fn pairs(&self) -> impl Iterator<Item = &Arc<RootKeys>> {
        let previous = self.all.iter().rev().filter(|pair| !pair.is_same(&self.current));
        std::iter::once(&self.current).chain(previous)
    }

    /// Returns the root key of each pair, in the order of [`Self::pairs`].
    pub fn roots(&self) -> Vec<&SealingKey> {
        self.pairs().map(|pair| &pair.root).collect()
    }

    /// Returns whether `keys` is the current pair or a previous pair.
    pub fn has(&self, keys: &RootKeys) -> bool {
        self.all.iter().any(|pair| pair.is_same(keys))
    }

    /// Returns whether two rings have a root key in common, and therefore have the same origin.
    pub fn is_related(&self, other: &Self) -> bool {
        self.all.iter().any(|own| other.all.iter().any(|pair| pair.root.to_bytes() == own.root.to_bytes()))
    }

    /// Returns this ring with the additional pairs of a [related](Self::is_related) ring. The current keys
    /// don't change.
    #[must_use]
    pub fn merged(&self, other: &Self) -> Self {
        // The ring whose history reaches further back comes first, so that it determines the first root key.
        let (older, newer) = if other.has(&self.all[0]) { (other, self) } else { (self, other) };

        let only_in_newer = newer.all.iter().filter(|pair| !older.has(pair));
        let all = older.all.iter().chain(only_in_newer).cloned().collect();
        Self { all, ..self.clone() }
    }

    /// Compares the current keys with `published`, the result of another machine's [`Self::to_file`].
    pub fn compare_with_published(&self, published: &[u8]) -> KeyComparison {
        let Some(published) = KeyRingFile::decode(published) else { return KeyComparison::Newer };

        match self.pairs().position(|pair| published.matches(KeyFile::Root, &pair.root)) {
            Some(0) => KeyComparison::Current,
            Some(_) => KeyComparison::Newer,
            None => KeyComparison::Outdated,
        }
    }

    /// Opens a ring that another machine has published. Returns `None` unless `keys` are that ring's current
    /// keys.
    pub fn published(keys: &Arc<RootKeys>, published: &[u8], source: &KeySource) -> Option<Self> {
        let stored = KeyRingFile::decode(published)?;
        if stored.first_mismatch(keys).is_some() {
            return None;
        }
        Some(Self::from_stored(Arc::clone(keys), Some(&stored), source))
    }

    /// Detects that a user has copied new keys to this machine after a rotation on another machine. Returns
    /// the published ring if it has the same current keys as this ring, and also contains the root key that
    /// the data directory has used so far.
    pub fn rotated_elsewhere(&self, home: &Home, published: &[u8]) -> Option<Self> {
        let stored = KeyRingFile::read(home)?;
        Self::published(&self.current, published, &self.source).filter(|ring| ring.descends_from(&stored))
    }

    /// Returns this ring with another source for the same keys.
    #[must_use]
    pub fn with_source(self, source: &KeySource) -> Self {
        Self { source: source.clone(), ..self }
    }

    /// Returns the ring's history: all pairs, oldest first. The current pair is replaced by zeros, so that
    /// it's never encrypted under itself.
    pub fn to_bytes(&self) -> Blob {
        let mut history = Blob::new();
        for pair in &self.all {
            let bytes =
                if pair.is_same(&self.current) { Blob::zeroed(RootKeys::LEN) } else { pair.to_bytes() };
            history.extend(&bytes);
        }
        history
    }

    /// Returns the content of `keyring.json`.
    pub fn to_file(&self) -> Vec<u8> {
        self.to_stored().encode()
    }

    /// Writes `keyring.json` and its copy, unless they are up to date.
    pub fn save(&self, home: &Home) -> io::Result<()> {
        self.to_stored().write(home)
    }

    /// Writes the key files and the ring, so that the directory can be used as a data directory. Keys from an
    /// external source aren't written.
    pub fn install(&self, home: &Home) -> io::Result<()> {
        if !self.source.is_external() {
            self.current.write(home.path())?;
        }
        self.save(home)
    }

    /// Makes `keys` the current keys, and returns the new ring.
    ///
    /// The rotation takes effect when `keyring.json` is replaced. After a crash, the next start finishes or
    /// discards the rotation, depending on that file.
    pub fn rotate(&self, home: &Home, keys: impl Into<Arc<RootKeys>>) -> io::Result<Self> {
        let current = keys.into();
        let all = self.all.iter().filter(|pair| !pair.is_same(&current)).chain([&current]).cloned().collect();
        let rotated = Self { current, all, source: self.source.clone(), changed: None };

        if self.source.is_external() {
            rotated.save(home)?;
            return Ok(rotated);
        }

        let saved = stage_keys(home, &rotated.current).and_then(|()| rotated.save(home));

        // Saving can fail after `keyring.json` was replaced, so read the file to find out whether the
        // rotation took effect.
        let stored = KeyRingFile::read(home).unwrap_or_else(|| self.to_stored());
        if let Err(error) = finish_rotation(home, &stored) {
            tracing::warn!(
                "the key files can't be updated; the daemon will retry at its next start: {error}"
            );
        }

        let has_taken_effect = stored.matches(KeyFile::Root, &rotated.root);
        if !has_taken_effect {
            saved?;
        }
        Ok(rotated)
    }

    fn to_stored(&self) -> KeyRingFile {
        // Use the deterministic `seal_name`, so that an unchanged ring yields the same file, which the daemon
        // then needn't rewrite at each start.
        let sealed = if self.all.len() > 1 {
            hex(&history_key(&self.current).seal_name(&self.to_bytes()))
        } else {
            String::new()
        };

        KeyRingFile {
            format: HOME,
            root_id: key_id(&self.root),
            maker_id: key_id(&self.maker),
            is_external: self.source.is_external(),
            sealed,
        }
    }
}

impl Deref for KeyRing {
    type Target = RootKeys;

    fn deref(&self) -> &RootKeys {
        &self.current
    }
}

/// Derives the key that seals the previous keys in `keyring.json`.
fn history_key(current: &RootKeys) -> SealingKey {
    current.root.derive("key ring")
}

/// Returns whether a data directory has any data that depends on its root keys.
fn is_in_use(home: &Home) -> bool {
    home.has_clusters() || files::has_entries(&home.backups()) || home.store_settings().exists()
}

/// Fails if the data directory was used with keys from an external source, and has no `root.key`.
fn check_keys_are_local(home: &Home, stored: &KeyRingFile) -> Result<(), HomeError> {
    if stored.is_external && !home.root_key().exists() {
        return Err(key_file_error(&home.root_key(), KeyFileError::Elsewhere));
    }
    Ok(())
}

/// Finishes an interrupted rotation, and loads `root.key` and `maker.key`.
fn load_key_files(home: &Home, stored: &KeyRingFile) -> Result<RootKeys, HomeError> {
    check_keys_are_local(home, stored)?;
    finish_rotation(home, stored).map_err(|error| HomeError::io("update the keys in", home.path(), error))?;
    if !is_in_use(home) {
        return RootKeys::load_or_create(home);
    }

    let Some(root) = load_key(home, &home.root_key())? else {
        return Err(key_file_error(&home.root_key(), KeyFileError::Missing { protected: home.clusters() }));
    };

    let maker = match load_key(home, &home.maker_key()) {
        Ok(Some(maker)) => maker,
        // Only backups need `maker.key`, so the daemon can serve its clusters without that file. The random
        // substitute doesn't match `keyring.json`, so it's reported as a changed key.
        Ok(None) | Err(HomeError::RootKey { problem: KeyFileError::Damaged(_), .. }) => {
            SealingKey::generate()
        }
        Err(error) => return Err(error),
    };
    Ok(RootKeys { root, maker })
}

/// The paths of a key during a rotation.
struct RotationPaths {
    /// The temporary file with the new key.
    staged: PathBuf,
    /// The file that the new key replaces.
    target: PathBuf,
}

impl RotationPaths {
    fn new(home: &Home, file: KeyFile) -> Self {
        // If the key file is a symbolic link, replace the link's target, so that the link stays valid.
        let target = fs::canonicalize(file.path(home)).unwrap_or_else(|_| file.path(home));

        let mut staged = target.clone().into_os_string();
        staged.push(".next");
        Self { staged: staged.into(), target }
    }
}

/// Writes new keys next to the key files that they will replace.
fn stage_keys(home: &Home, keys: &RootKeys) -> io::Result<()> {
    for (file, key) in [(KeyFile::Root, &keys.root), (KeyFile::Maker, &keys.maker)] {
        files::replace(&RotationPaths::new(home, file).staged, &key.to_bytes(), files::PRIVATE)?;
    }
    Ok(())
}

/// Moves each staged key into place if it matches the stored ring, and deletes it otherwise.
fn finish_rotation(home: &Home, stored: &KeyRingFile) -> io::Result<()> {
    for file in [KeyFile::Root, KeyFile::Maker] {
        let RotationPaths { staged, target } = RotationPaths::new(home, file);
        let bytes = match fs::read(&staged) {
            Ok(bytes) => Blob::from(bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(error),
        };

        match SealingKey::from_bytes(bytes) {
            Ok(key) if stored.matches(file, &key) => files::rename(&staged, &target)?,
            _ => files::remove(&staged)?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn used_home() -> (tempfile::TempDir, Home, KeyRing) {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("home"));
        home.prepare().unwrap();
        let ring = open(&home);
        ring.save(&home).unwrap();
        fs::create_dir(home.cluster("default")).unwrap();
        (dir, home, ring)
    }

    fn open(home: &Home) -> KeyRing {
        KeyRing::open(home, &KeySource::Files).unwrap()
    }

    #[test]
    fn rotation_keeps_former_keys_and_symbolic_links() {
        let (dir, home, first) = used_home();
        let elsewhere = dir.path().join("elsewhere");
        fs::rename(home.root_key(), &elsewhere).unwrap();
        std::os::unix::fs::symlink(&elsewhere, home.root_key()).unwrap();
        let second = first.rotate(&home, RootKeys::generate()).unwrap();
        let third = second.rotate(&home, RootKeys::generate()).unwrap();
        let found = open(&home);
        assert!(found.changed().is_none() && found.is_same(&third) && found.has(&second));
        assert_eq!(found.first_root().to_bytes(), first.root.to_bytes());
        assert_eq!(fs::read(elsewhere).unwrap(), *third.root.to_bytes());

        let forgetful = KeyRing::new(Arc::clone(&third.current), &[]);
        for merged in [first.merged(&third), third.merged(&first), forgetful.merged(&third)] {
            assert_eq!((merged.first_root().to_bytes(), merged.pairs().count()), (first.root.to_bytes(), 3));
        }
    }

    #[test]
    fn published_ring_tells_outdated_keys_and_completes_copied_ones() {
        let (_dir, home, first) = used_home();
        let (_other_dir, other, stranger) = used_home();
        let second = first.rotate(&other, RootKeys::generate()).unwrap();
        let third = second.rotate(&other, RootKeys::generate()).unwrap();
        let comparisons =
            [&first, &second, &third].map(|ring| ring.compare_with_published(&second.to_file()));
        assert_eq!(comparisons, [KeyComparison::Outdated, KeyComparison::Current, KeyComparison::Newer]);

        third.write(home.path()).unwrap();
        let copied = open(&home);
        assert!(copied.rotated_elsewhere(&home, &third.to_file()).unwrap().has(&second));
        assert!(copied.rotated_elsewhere(&home, &second.to_file()).is_none());
        stranger.write(home.path()).unwrap();
        assert!(open(&home).rotated_elsewhere(&home, &stranger.to_file()).is_none());
    }

    #[test]
    fn damaged_key_ring_is_not_taken_for_a_changed_key() {
        let (_dir, home, first) = used_home();
        first.rotate(&home, RootKeys::generate()).unwrap();
        let [path, _] = home.key_ring();
        let intact = fs::read(&path).unwrap();
        for at in 0..intact.len() {
            let mut damaged = intact.clone();
            damaged[at] ^= 1;
            fs::write(&path, damaged).unwrap();
            let found = open(&home);
            assert!(found.changed().is_none() && found.has(&first), "{at}");
        }
        for file in [KeyFile::Maker, KeyFile::Root] {
            fs::write(file.path(&home), [7; 32]).unwrap();
            assert_eq!(open(&home).changed(), Some(file));
        }
    }
}
