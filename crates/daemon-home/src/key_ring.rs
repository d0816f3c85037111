//! The present root keys of an installation, and all former ones.
//!
//! The present keys seal clusters, CAs and new backups. Former keys open old backups. The first root key also
//! stays the source of secrets that must never change, such as the key of the audit logs.

use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use strongroom_crypto::seal::SealingKey;
use strongroom_formats::HOME;
use strongroom_model::{Blob, hex, parse_hex};

use crate::key_ring_file::{KeyRingFile, key_id};
use crate::root_keys::{load, problem};
use crate::{Home, HomeError, KeyFile, KeyFileError, KeySource, RootKeys, files};

/// All root keys of an installation. It dereferences to the present ones.
#[derive(Clone)]
pub struct KeyRing {
    present: Arc<RootKeys>,
    /// All pairs, the oldest first. It includes the present one.
    all: Vec<Arc<RootKeys>>,
    source: KeySource,
    changed: Option<KeyFile>,
}

/// How a machine's present keys compare with those that another machine has published.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// They are the same.
    Current,
    /// The published ones are among its former keys, or can't be read.
    Newer,
    /// It doesn't know the published ones.
    Outdated,
}

impl KeyRing {
    /// Creates a ring from its present keys and a result of [`Self::to_bytes`], which may be empty.
    pub fn new(present: Arc<RootKeys>, history: &[u8]) -> Self {
        let pair = |bytes: &[u8]| {
            if bytes.iter().all(|byte| *byte == 0) {
                return Some(Arc::clone(&present));
            }
            RootKeys::from_bytes(bytes).map(Arc::new)
        };
        let mut all: Vec<_> = history.chunks(RootKeys::LEN).filter_map(pair).collect();
        if all.is_empty() {
            all.push(Arc::clone(&present));
        }
        Self { present, all, source: KeySource::Files, changed: None }
    }

    /// Reads the keys for a daemon, which has locked the home directory. Creates key files that protect
    /// nothing yet, and finishes an interrupted rotation. A changed key is no error: see [`Self::changed`].
    pub fn open(home: &Home, source: &KeySource) -> Result<Self, HomeError> {
        let stored = KeyRingFile::read(home);
        let keys = match &stored {
            _ if source.is_external() => source.read(home)?,
            Some(stored) => load_files(home, stored)?,
            None => RootKeys::load_or_make(home)?,
        };
        let mut ring =
            Self::checked(Arc::new(keys), stored.as_ref(), source).or_from_copy(home, stored.as_ref());
        // Somebody prepares a restore by copying keys into an unused home directory.
        ring.changed = ring.changed.filter(|_| is_in_use(home));
        Ok(ring)
    }

    /// Reads the keys without changing anything, also while a daemon runs.
    pub fn read(home: &Home, source: &KeySource) -> Result<Self, HomeError> {
        let stored = KeyRingFile::read(home);
        if let Some(stored) = stored.as_ref().filter(|_| !source.is_external()) {
            check_has_files(home, stored)?;
        }
        Ok(Self::checked(Arc::new(source.read(home)?), stored.as_ref(), source)
            .or_from_copy(home, stored.as_ref()))
    }

    /// Returns the ring of `keyring.copy` if `keyring.json`, which has given `stored`, is from before a
    /// rotation.
    fn or_from_copy(self, home: &Home, stored: Option<&KeyRingFile>) -> Self {
        if self.changed.is_some()
            && let Some(stored) = stored
            && let [_, copy] = home.key_ring()
            && let Ok(copy) = fs::read(copy)
            && let Some(ring) = Self::published(&self.present, &copy, &self.source)
            && ring.follows(stored)
        {
            return ring;
        }
        self
    }

    /// Returns whether a stored ring names the present root key or a former one.
    fn follows(&self, stored: &KeyRingFile) -> bool {
        self.all.iter().any(|pair| stored.names(KeyFile::Root, &pair.root))
    }

    fn checked(keys: Arc<RootKeys>, stored: Option<&KeyRingFile>, source: &KeySource) -> Self {
        let changed = [(KeyFile::Root, &keys.root), (KeyFile::Maker, &keys.maker)]
            .into_iter()
            .find_map(|(file, key)| (!stored?.names(file, key)).then_some(file));
        let history = stored.and_then(|stored| sealer(&keys).open(&[], &parse_hex(&stored.sealed)?).ok());
        Self { source: source.clone(), changed, ..Self::new(keys, &history.unwrap_or_default()) }
    }

    /// Returns whether a home directory knows the ids of its keys. Formats 1 and 2 don't.
    pub fn is_saved(home: &Home) -> bool {
        KeyRingFile::read(home).is_some()
    }

    /// Returns the key that isn't the one that the home directory was used with. Nothing may be sealed under
    /// it.
    pub const fn changed(&self) -> Option<KeyFile> {
        self.changed
    }

    /// Returns a ring that trusts a changed root key, for a caller who has seen that it opens the data. That
    /// happens when a home directory of an earlier format is copied over a new one. Returns `None` if the
    /// stored ring has former keys, which must not be lost.
    pub fn trusting(&self, home: &Home) -> Option<Self> {
        let is_stale = self.changed == Some(KeyFile::Root) && KeyRingFile::read(home)?.sealed.is_empty();
        let has_both = self.source.is_external() || RootKeys::load(home).is_ok();
        (is_stale && has_both).then(|| Self { changed: None, ..self.clone() })
    }

    /// Returns where the present keys come from.
    pub const fn source(&self) -> &KeySource {
        &self.source
    }

    /// Returns the installation's first root key.
    pub fn first_root(&self) -> &SealingKey {
        &self.all[0].root
    }

    /// Returns the present pair, and then the others.
    pub fn pairs(&self) -> impl Iterator<Item = &Arc<RootKeys>> {
        std::iter::once(&self.present).chain(self.all.iter().rev().filter(|pair| !pair.is_same(self)))
    }

    /// Returns the root key of each pair, the present one first.
    pub fn roots(&self) -> Vec<&SealingKey> {
        self.pairs().map(|pair| &pair.root).collect()
    }

    /// Returns whether two rings have a root key in common, and so belong to one installation.
    pub fn is_related(&self, other: &Self) -> bool {
        self.all.iter().any(|own| other.all.iter().any(|pair| pair.root.to_bytes() == own.root.to_bytes()))
    }

    /// Returns this ring with the further keys of a related one.
    #[must_use]
    pub fn merged(&self, other: &Self) -> Self {
        let (older, newer) = if other.has(&self.all[0]) { (other, self) } else { (self, other) };
        let all = older.all.iter().chain(newer.all.iter().filter(|pair| !older.has(pair))).cloned().collect();
        Self { all, ..self.clone() }
    }

    /// Compares the present keys with the result of another machine's [`Self::to_file`].
    pub fn standing(&self, published: &[u8]) -> Standing {
        let Some(published) = KeyRingFile::decode(published) else { return Standing::Newer };
        match self.pairs().position(|pair| published.names(KeyFile::Root, &pair.root)) {
            Some(0) => Standing::Current,
            Some(_) => Standing::Newer,
            None => Standing::Outdated,
        }
    }

    /// Returns the ring that another machine has published, if these are its present keys.
    pub fn published(keys: &Arc<RootKeys>, published: &[u8], source: &KeySource) -> Option<Self> {
        let ring = Self::checked(Arc::clone(keys), Some(&KeyRingFile::decode(published)?), source);
        ring.changed.is_none().then_some(ring)
    }

    /// Returns the published ring if the changed keys are its present ones, and the home directory was used
    /// with former ones. Then somebody has copied the keys here after a rotation on another machine.
    pub fn rotated_elsewhere(&self, home: &Home, published: &[u8]) -> Option<Self> {
        let stored = KeyRingFile::read(home)?;
        let ring = Self::published(&self.present, published, &self.source)?;
        if ring.follows(&stored) { Some(ring) } else { None }
    }

    /// Returns this ring for a daemon with another source of the same keys.
    #[must_use]
    pub fn with_source(self, source: &KeySource) -> Self {
        Self { source: source.clone(), ..self }
    }

    /// Returns all pairs in their order. Zeros stand for the present pair, which is never stored under
    /// itself.
    pub fn to_bytes(&self) -> Blob {
        let mut bytes = Blob::new();
        for pair in &self.all {
            bytes.extend(&if pair.is_same(self) { Blob::zeroed(RootKeys::LEN) } else { pair.to_bytes() });
        }
        bytes
    }

    /// Returns the content of `keyring.json`.
    pub fn to_file(&self) -> Vec<u8> {
        self.stored().encode()
    }

    /// Writes `keyring.json` and its copy, unless they are up to date.
    pub fn save(&self, home: &Home) -> io::Result<()> {
        self.stored().write(home)
    }

    /// Makes a folder a home directory with these keys. Keys from another source than files aren't written.
    pub fn install(&self, home: &Home) -> io::Result<()> {
        if !self.source.is_external() {
            self.present.write(home.path())?;
        }
        self.save(home)
    }

    /// Makes other keys the present ones. The change takes effect when `keyring.json` is replaced: after a
    /// crash, the next start finishes or discards it.
    pub fn rotate(&self, home: &Home, keys: impl Into<Arc<RootKeys>>) -> io::Result<Self> {
        let present = keys.into();
        let all = self.all.iter().filter(|pair| !pair.is_same(&present)).chain([&present]).cloned().collect();
        let rotated = Self { present, all, source: self.source.clone(), changed: None };
        if self.source.is_external() {
            return rotated.save(home).map(|()| rotated);
        }
        let stage =
            |file, key: &SealingKey| files::replace(&staged(home, file).0, &key.to_bytes(), files::PRIVATE);
        let saved = stage(KeyFile::Root, &rotated.root)
            .and_then(|()| stage(KeyFile::Maker, &rotated.maker))
            .and_then(|()| rotated.save(home));
        // The disk decides, because an error can come after the file was replaced.
        let stored = KeyRingFile::read(home).unwrap_or_else(|| self.stored());
        if let Err(error) = finish_rotation(home, &stored) {
            tracing::warn!("the key files can't be updated, and the next start retries: {error}");
        }
        if stored.names(KeyFile::Root, &rotated.root) { Ok(rotated) } else { saved.map(|()| rotated) }
    }

    /// Returns whether a pair is the present one or a former one.
    pub fn has(&self, keys: &RootKeys) -> bool {
        self.all.iter().any(|pair| pair.is_same(keys))
    }

    fn stored(&self) -> KeyRingFile {
        // The same ring always gives the same bytes, so a start needn't write anything.
        let sealed = (self.all.len() > 1).then(|| hex(&sealer(self).seal_name(&self.to_bytes())));
        KeyRingFile {
            format: HOME,
            root_id: key_id(&self.root),
            maker_id: key_id(&self.maker),
            is_external: self.source.is_external(),
            sealed: sealed.unwrap_or_default(),
        }
    }
}

impl Deref for KeyRing {
    type Target = RootKeys;

    fn deref(&self) -> &RootKeys {
        &self.present
    }
}

fn sealer(keys: &RootKeys) -> SealingKey {
    keys.root.derive("key ring")
}

/// Returns whether anything in a home directory needs its keys.
fn is_in_use(home: &Home) -> bool {
    let has_files = |folder: &Path| fs::read_dir(folder).is_ok_and(|mut files| files.next().is_some());
    has_files(&home.clusters()) || has_files(&home.backups()) || home.store_settings().exists()
}

fn check_has_files(home: &Home, stored: &KeyRingFile) -> Result<(), HomeError> {
    if stored.is_external && !home.root_key().exists() {
        return Err(problem(&home.root_key(), KeyFileError::Elsewhere));
    }
    Ok(())
}

fn load_files(home: &Home, stored: &KeyRingFile) -> Result<RootKeys, HomeError> {
    check_has_files(home, stored)?;
    finish_rotation(home, stored).map_err(|error| HomeError::io("update the keys in", home.path(), error))?;
    if !is_in_use(home) {
        return RootKeys::load_or_make(home);
    }
    let missing = || problem(&home.root_key(), KeyFileError::Missing { protected: home.clusters() });
    let root = load(home, &home.root_key())?.ok_or_else(missing)?;
    let maker = match load(home, &home.maker_key()) {
        Ok(Some(maker)) => maker,
        // Only backups need this key, so the clusters are served. A random one counts as changed.
        Ok(None) | Err(HomeError::RootKey { problem: KeyFileError::Damaged(_), .. }) => {
            SealingKey::generate()
        }
        Err(error) => return Err(error),
    };
    Ok(RootKeys { root, maker })
}

/// Returns the file of a new key, and the file that it replaces. A symbolic link keeps pointing at the key.
fn staged(home: &Home, file: KeyFile) -> (PathBuf, PathBuf) {
    let path = fs::canonicalize(file.path(home)).unwrap_or_else(|_| file.path(home));
    let mut next = path.clone().into_os_string();
    next.push(".next");
    (next.into(), path)
}

/// Puts the staged keys in place if the key ring names them, and deletes them otherwise.
fn finish_rotation(home: &Home, stored: &KeyRingFile) -> io::Result<()> {
    for file in [KeyFile::Root, KeyFile::Maker] {
        let (next, path) = staged(home, file);
        match fs::read(&next).map(|bytes| SealingKey::from_bytes(bytes.into())) {
            Ok(Ok(key)) if stored.names(file, &key) => files::rename(&next, &path)?,
            Ok(_) => files::remove(&next)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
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

        let forgetful = KeyRing::new(Arc::clone(&third.present), &[]);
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
        let standings = [&first, &second, &third].map(|ring| ring.standing(&second.to_file()));
        assert_eq!(standings, [Standing::Outdated, Standing::Current, Standing::Newer]);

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
