//! Finds the root keys that open a backup archive, verifies the archive, and summarizes its content.
//!
//! An archive is encrypted under a *pair* of root keys, `root.key` and `maker.key`. The daemon's [`KeyRing`]
//! has its current pair and all previous ones. A user can supply another pair, as `user_keys`.

use std::io::{Read, Seek};
use std::path::Path;
use std::sync::Arc;

use strongroom_cluster::{Archive, BackupRoots, ClusterError, SealedArchive};
use strongroom_crypto::seal::SealingKey;
use strongroom_daemon_control::{BackupSource, VerifiedBackup};
use strongroom_daemon_home::{KeyRing, RootKeys};

use super::{ArchiveFile, BackupError, Backups};

/// The number of bytes of the stack that [`wiping_stack`] overwrites.
const WIPED_STACK_SIZE: usize = 128 * 1024;
/// The result of [`SealedArchive::matching_keys`] if the header names both keys of a pair.
const BOTH_KEYS_MATCH: [bool; 2] = [true, true];

/// An archive that was decrypted and verified completely.
pub struct OpenedArchive {
    /// The archive's content.
    pub archive: Archive,
    /// The key ring that the daemon had when it created the archive.
    pub keys: KeyRing,
    /// The size of the archive's file, in bytes.
    pub bytes: u64,
}

/// Verifies the archive at `path` with `keys`, and summarizes its content. This needs no daemon.
pub fn verify_file(path: &Path, keys: &KeyRing) -> Result<VerifiedBackup, BackupError> {
    Ok(summarize(open_file(path, keys)?.archive))
}

/// Reads and verifies the archive at `path` with `keys`. This needs no daemon.
pub fn open_file(path: &Path, keys: &KeyRing) -> Result<OpenedArchive, BackupError> {
    // Passing the current pair as the user's keys makes the error explain which key doesn't match.
    open(ArchiveFile::open(path)?, Some(keys), keys.pairs().next())
}

impl Backups {
    /// Reads and verifies an archive. Tries this data directory's key ring first, and then `user_keys`.
    pub fn read_with(
        &self,
        source: &BackupSource,
        user_keys: Option<&Arc<RootKeys>>,
    ) -> Result<OpenedArchive, BackupError> {
        // Record the outcome as a health check only for a listed backup and the daemon's own keys. A failure
        // with the user's keys says nothing about the archive.
        if let BackupSource::Id(id) = source
            && user_keys.is_none()
        {
            return self.verify_and_record(id, |file| open(file, Some(&self.keys()), None));
        }

        open(self.open_source(source)?, Some(&self.keys()), user_keys)
    }

    /// Reads and verifies the archive of a listed backup.
    pub fn read(&self, id: &str) -> Result<Archive, BackupError> {
        Ok(self.read_with(&BackupSource::Id(id.to_owned()), None)?.archive)
    }

    /// Returns the key ring in the newest local archive that the daemon's keys can open, ignoring copies.
    pub fn newest_key_ring(&self) -> Option<KeyRing> {
        self.originals().iter().rev().find_map(|info| {
            let file = self.open_local_archive(&info.id)?;
            let opened = open(file, Some(&self.keys()), None).ok()?;
            Some(opened.keys)
        })
    }

    /// Verifies an archive, and summarizes its content. If `user_keys` are given, only those keys are tried,
    /// so that users can test their copies of the keys.
    pub fn verify(
        &self,
        source: &BackupSource,
        user_keys: Option<&Arc<RootKeys>>,
    ) -> Result<VerifiedBackup, BackupError> {
        let opened = match user_keys {
            Some(_) => open(self.open_source(source)?, None, user_keys)?,
            None => self.read_with(source, None)?,
        };
        Ok(summarize(opened.archive))
    }

    /// Opens and authenticates the archive of a listed backup, and records the outcome as a health check.
    pub(super) fn open_intact(&self, id: &str) -> Result<ArchiveFile, BackupError> {
        self.verify_and_record(id, |mut file| {
            self.authenticate(&mut file)?;
            Ok(file)
        })
    }

    /// Authenticates every byte of an archive with the daemon's key ring, without decoding the content.
    pub(super) fn authenticate(&self, file: &mut ArchiveFile) -> Result<(), BackupError> {
        let sealed = SealedArchive::parse(file)?;
        let keys = self.keys();

        let Some(roots) = keys.pairs().map(|pair| backup_roots(pair)).find(|roots| sealed.is_under(roots))
        else {
            return Err(unknown_keys_error(&sealed, Some(&keys)));
        };
        Ok(wiping_stack(|| sealed.authenticate(&roots))?)
    }

    fn open_source(&self, source: &BackupSource) -> Result<ArchiveFile, BackupError> {
        match source {
            BackupSource::Id(id) => self.catalog.open_archive(id),
            BackupSource::File(path) => Ok(ArchiveFile::open(path)?),
        }
    }
}

/// Calls `work`, and then overwrites the part of the stack that `work` has used. Encryption and decryption
/// leave blocks of plaintext on the stack, and an archive contains saved passwords.
pub fn wiping_stack<T>(work: impl FnOnce() -> T) -> T {
    // `call` and `wipe` must not be inlined. Their stack frames then start at the same address, so that the
    // array in `wipe` covers the memory that `work` has used.
    #[inline(never)]
    fn call<T>(work: impl FnOnce() -> T) -> T {
        work()
    }

    #[inline(never)]
    fn wipe() {
        strongroom_model::wipe(&mut [0; WIPED_STACK_SIZE]);
    }

    let result = call(work);
    wipe();
    result
}

/// Derives the two keys that encrypt archives from a pair of root keys.
pub(super) fn backup_roots(keys: &RootKeys) -> BackupRoots {
    derive_backup_roots(&keys.root, &keys.maker)
}

fn derive_backup_roots(root: &SealingKey, maker: &SealingKey) -> BackupRoots {
    BackupRoots::new(&maker.to_bytes(), &root.derive("backup service root").to_bytes())
}

/// Decrypts and verifies an archive. Uses the first key pair that matches the archive's header, from `ring`
/// or else `user_keys`.
pub(super) fn open(
    file: ArchiveFile,
    ring: Option<&KeyRing>,
    user_keys: Option<&Arc<RootKeys>>,
) -> Result<OpenedArchive, BackupError> {
    let bytes = file.len().unwrap_or_default();
    let sealed = SealedArchive::parse(file)?;

    let mut candidates = ring.into_iter().flat_map(KeyRing::pairs).chain(user_keys);
    let Some(pair) = candidates.find(|pair| sealed.is_under(&backup_roots(pair))) else {
        return Err(match user_keys {
            Some(keys) => wrong_keys_error(&sealed, keys),
            None => unknown_keys_error(&sealed, ring),
        });
    };

    let archive = wiping_stack(|| sealed.open(&backup_roots(pair)))?;
    let keys = KeyRing::new(Arc::clone(pair), &archive.installation.key_ring);
    Ok(OpenedArchive { archive, keys, bytes })
}

/// Returns the error for an archive that no pair in `ring` opens.
fn unknown_keys_error(archive: &SealedArchive<impl Read + Seek>, ring: Option<&KeyRing>) -> BackupError {
    // If the header has the IDs of both keys in a pair, and the pair still doesn't open the archive, the
    // header was modified. Report that instead of unknown keys.
    let mut pairs = ring.into_iter().flat_map(KeyRing::pairs);
    match pairs.find(|pair| archive.matching_keys(&backup_roots(pair)) == Some(BOTH_KEYS_MATCH)) {
        Some(pair) => wrong_keys_error(archive, pair),
        None => ClusterError::OtherBackupKeys.into(),
    }
}

/// Returns an error that explains why `keys` don't open an archive.
fn wrong_keys_error(archive: &SealedArchive<impl Read + Seek>, keys: &RootKeys) -> BackupError {
    if archive.is_under(&derive_backup_roots(&keys.maker, &keys.root)) {
        return BackupError::WrongKeys("root.key and maker.key are swapped");
    }

    // The array says whether `maker.key` and `root.key` match, in that order.
    match archive.matching_keys(&backup_roots(keys)) {
        Some(BOTH_KEYS_MATCH) => {
            ClusterError::Backup("its header was modified: use another copy".to_owned()).into()
        }
        Some([true, false]) => BackupError::WrongKeys("it was made with another root.key"),
        Some([false, true]) => BackupError::WrongKeys("it was made with another maker.key"),
        Some([false, false]) => {
            BackupError::WrongKeys("it was made with another root.key and another maker.key")
        }
        // The headers of formats 1 and 2 don't identify the individual keys.
        None => BackupError::WrongKeys("it was made with another root.key or maker.key"),
    }
}

fn summarize(archive: Archive) -> VerifiedBackup {
    let Archive { header, clusters, installation, .. } = archive;
    let primary = clusters.iter().find(|cluster| cluster.lineage().serial == header.serial);
    let primary_summary = primary.map(|cluster| cluster.summary).unwrap_or_default();

    let clusters = clusters
        .into_iter()
        .map(|cluster| (cluster.layout.name, cluster.summary.users, cluster.summary.objects));
    let ca_key_files = installation.authorities.iter().map(|ca| format!("authorities/{}.key", ca.name));

    VerifiedBackup {
        id: header.id,
        serial: header.serial,
        created: header.created,
        users: primary_summary.users,
        objects: primary_summary.objects,
        is_installation: installation.is_whole,
        clusters: clusters.collect(),
        apis: installation.apis.into_iter().map(|api| (api.name, api.inventory)).collect(),
        files: installation.files.into_iter().map(|file| file.name).chain(ca_key_files).collect(),
        missing: installation.missing,
    }
}
