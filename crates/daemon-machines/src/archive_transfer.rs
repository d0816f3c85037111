//! Copies encrypted backup archives between machines, through etcd.
//!
//! An archive is transferred in *parts* of up to [`MAX_PART_SIZE`] bytes. For each part:
//!
//! 1. The receiving machine writes a request with the backup's ID and an offset.
//! 2. Another machine that has the archive deletes the request and writes the part, in one transaction.
//! 3. The receiving machine reads the part and deletes it.

use std::collections::BTreeSet;
use std::io::{Read, Seek, SeekFrom, Write};
use std::time::{Duration, Instant};

use strongroom_cluster::MAX_ARCHIVE_SIZE;
use strongroom_daemon_backups::{BackupError, Backups, OtherMachines};
use strongroom_daemon_home::KeyRing;
use strongroom_formats::v2::{ArchivePart, ArchiveRequest};
use strongroom_store::SharedStore;
use strongroom_store::etcd::{DaemonId, EtcdRecord, Operation, Transaction};

use super::message::{decode, encode};
use super::stores::keys;
use super::{BACKUPS, MachinesError, SharedStores};

/// The maximum size of a part in bytes, which must fit into an etcd transaction.
const MAX_PART_SIZE: u64 = 1024 * 1024;
/// The maximum time that a machine waits for one part.
const PART_TIMEOUT: Duration = Duration::from_secs(10);
/// The delay between checks whether a requested part has arrived.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl SharedStores {
    /// Responds to another machine's request for a part of an archive. Returns false if the request is this
    /// machine's own, if this machine doesn't have the archive, or if the request is no longer pending.
    pub fn send_part(&self, backups: &Backups, record: &EtcdRecord) -> Result<bool, MachinesError> {
        let requester_id = &record.key[self.key(keys::ARCHIVE_REQUESTS, &[]).len()..];
        let request: ArchiveRequest = decode(&record.value)?;
        if requester_id == self.daemon.0 {
            return Ok(false);
        }

        let Some(part) = read_part(backups, request) else { return Ok(false) };

        // Require that the request is unchanged, so that only the first machine to respond succeeds.
        let response = self.transact(Transaction {
            when: vec![(record.key.clone(), record.mod_revision)],
            then: vec![
                Operation::Delete(record.key.clone()),
                Operation::Put(self.key(keys::ARCHIVE_PARTS, requester_id), encode(&part)),
            ],
            ..Transaction::default()
        })?;
        Ok(response.succeeded)
    }

    /// Fetches the part of an archive that starts at the byte `offset`.
    fn fetch_part(&self, id: &str, offset: u64) -> Result<ArchivePart, BackupError> {
        match self.request_part(&ArchiveRequest { id: id.to_owned(), from: offset }) {
            Ok(Some(part)) => Ok(part),
            Ok(None) => Err(BackupError::MachineUnreachable { id: id.to_owned() }),
            Err(error) => Err(BackupError::OtherMachines(error.into())),
        }
    }

    /// Publishes a request, and waits for the part. Returns `None` if no machine sends that part in time.
    fn request_part(&self, request: &ArchiveRequest) -> Result<Option<ArchivePart>, MachinesError> {
        let request_key = self.key(keys::ARCHIVE_REQUESTS, &self.daemon.0);
        let part_key = self.key(keys::ARCHIVE_PARTS, &self.daemon.0);
        self.execute(vec![
            Operation::Delete(part_key.clone()),
            Operation::Put(request_key.clone(), encode(request)),
        ])?;

        let part = self.wait_for_part(&part_key)?;

        self.execute(vec![Operation::Delete(request_key), Operation::Delete(part_key)])?;
        // Discard a part that responds to a different request.
        Ok(part.filter(|part| part.request == *request))
    }

    /// Polls the etcd key `key` until a part is stored there. Returns `None` after [`PART_TIMEOUT`], or if no
    /// other daemon is running.
    fn wait_for_part(&self, key: &[u8]) -> Result<Option<ArchivePart>, MachinesError> {
        let deadline = Instant::now() + PART_TIMEOUT;
        loop {
            if let Some(record) = self.get(key.to_vec())? {
                return Ok(Some(decode(&record.value)?));
            }
            if Instant::now() >= deadline || self.running().is_empty() {
                return Ok(None);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

impl OtherMachines for SharedStores {
    fn fetch(&self, id: &str, target: &mut dyn Write) -> Result<(), BackupError> {
        let _guard = self.transfer_lock.lock();

        let mut offset = 0;
        loop {
            let part = self.fetch_part(id, offset)?;
            target.write_all(&part.content).map_err(|error| BackupError::OtherMachines(error.into()))?;
            offset += part.content.len() as u64;
            let archive_len = part.len;
            if offset >= archive_len {
                return Ok(());
            }

            // Stop if the transfer makes no progress, or would exceed the maximum size of an archive.
            if part.content.is_empty() || archive_len > MAX_ARCHIVE_SIZE as u64 {
                return Err(BackupError::ChangedWhileCopied { id: id.to_owned() });
            }
        }
    }

    fn probe(&self, id: &str) -> Result<(), BackupError> {
        let _guard = self.transfer_lock.lock();

        // Request a part beyond the end of the archive, so that the response has no content.
        self.fetch_part(id, u64::MAX)?;
        Ok(())
    }

    fn running(&self) -> BTreeSet<DaemonId> {
        // Every daemon opens the store with the list of backups, so that store's users are all the daemons.
        self.record_stores_in_use()
            .into_iter()
            .filter(|(name, _)| *name == BACKUPS)
            .flat_map(|(_, store)| store.others())
            .filter(|daemon| daemon.is_reachable)
            .map(|daemon| daemon.id)
            .collect()
    }

    fn have_rotated(&self, keys: &KeyRing) -> bool {
        // Refresh the cached key ring, but ignore errors. Backups must work while etcd is unreachable, so the
        // last known key ring is used then.
        let _ = self.read_keys();
        self.are_outdated(keys)
    }
}

/// Reads the requested part of a local archive. Returns `None` if the archive is missing or unreadable.
fn read_part(backups: &Backups, request: ArchiveRequest) -> Option<ArchivePart> {
    let mut archive = backups.open_local_archive(&request.id)?;
    let len = archive.seek(SeekFrom::End(0)).ok()?;
    archive.seek(SeekFrom::Start(request.from.min(len))).ok()?;

    let mut content = Vec::new();
    archive.take(MAX_PART_SIZE).read_to_end(&mut content).ok()?;
    Some(ArchivePart { request, len, content })
}
