//! How machines copy images of backups from each other: in parts, through etcd. The images are encrypted.
//!
//! A machine writes a request, and any other that has the image answers with the next part.

use std::collections::BTreeSet;
use std::io::{Read, Seek, SeekFrom, Write};
use std::time::{Duration, Instant};

use strongroom_cluster::MAX_IMAGE;
use strongroom_daemon_backups::{BackupError, Backups, OtherMachines};
use strongroom_daemon_home::KeyRing;
use strongroom_formats::v2::{ImagePart, ImageRequest};
use strongroom_store::SharedStore;
use strongroom_store::etcd::{DaemonId, EtcdRecord, Operation, Transaction};

use super::invitation::{decode, encode};
use super::{BACKUPS, MachinesError, SharedStores};

/// The length of a part, in bytes. It fits into a transaction of etcd.
const PART: u64 = 1024 * 1024;
/// How long the other machines may take for a part.
const PATIENCE: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(50);

impl SharedStores {
    /// Sends the part of an image that another machine requests, if this one has the image. Returns whether
    /// it did.
    pub fn send_part(&self, backups: &Backups, request: &EtcdRecord) -> Result<bool, MachinesError> {
        let daemon = &request.key[self.key("w/", &[]).len()..];
        let wanted: ImageRequest = decode(&request.value)?;
        if daemon == self.daemon.0 {
            return Ok(false);
        }
        let read = || {
            let mut image = backups.image_here(&wanted.id)?;
            let len = image.seek(SeekFrom::End(0)).ok()?;
            image.seek(SeekFrom::Start(wanted.from.min(len))).ok()?;
            let mut content = Vec::new();
            image.take(PART).read_to_end(&mut content).ok().map(|_| (len, content))
        };
        let Some((len, content)) = read() else { return Ok(false) };

        let part = ImagePart { request: wanted, len, content };
        let transaction = Transaction {
            when: vec![(request.key.clone(), request.changed)],
            then: vec![
                Operation::Delete(request.key.clone()),
                Operation::Put(self.key("p/", daemon), encode(&part)),
            ],
            ..Transaction::default()
        };
        Ok(self.transact(transaction)?.succeeded)
    }

    /// Returns the part of an image that begins at `from`.
    fn part(&self, id: &str, from: u64) -> Result<ImagePart, BackupError> {
        let part = self.request(&ImageRequest { id: id.to_owned(), from });
        let part = part.map_err(|error| BackupError::OtherMachines(error.into()))?;
        part.ok_or_else(|| BackupError::MachineUnreachable { id: id.to_owned() })
    }

    /// Requests a part of an image, and waits for it. Returns `None` if no machine sends it.
    fn request(&self, request: &ImageRequest) -> Result<Option<ImagePart>, MachinesError> {
        let (wish, part) = (self.key("w/", &self.daemon.0), self.key("p/", &self.daemon.0));
        let then = vec![Operation::Delete(part.clone()), Operation::Put(wish.clone(), encode(request))];
        self.transact(Transaction { then, ..Transaction::default() })?;
        let deadline = Instant::now() + PATIENCE;
        loop {
            let then = vec![Operation::Get(part.clone())];
            let answer = self.transact(Transaction { then, ..Transaction::default() })?;
            let found =
                answer.records.first().map(|record| decode::<ImagePart>(&record.value)).transpose()?;
            let is_over = Instant::now() >= deadline || self.running().is_empty();
            if found.is_some() || is_over {
                let then = vec![Operation::Delete(wish), Operation::Delete(part)];
                self.transact(Transaction { then, ..Transaction::default() })?;
                return Ok(found.filter(|part| part.request == *request));
            }
            std::thread::sleep(PAUSE);
        }
    }
}

impl OtherMachines for SharedStores {
    fn fetch(&self, id: &str, to: &mut dyn Write) -> Result<(), BackupError> {
        // A machine has one request at a time.
        let _requesting = self.requesting.lock();
        let mut from = 0;
        loop {
            let part = self.part(id, from)?;
            to.write_all(&part.content).map_err(|error| BackupError::OtherMachines(error.into()))?;
            from += part.content.len() as u64;
            if from >= part.len {
                return Ok(());
            }
            if part.content.is_empty() || part.len > MAX_IMAGE as u64 {
                return Err(BackupError::ChangedWhileCopied { id: id.to_owned() });
            }
        }
    }

    fn probe(&self, id: &str) -> Result<(), BackupError> {
        let _requesting = self.requesting.lock();
        // The part after the end is empty.
        self.part(id, u64::MAX).map(drop)
    }

    fn running(&self) -> BTreeSet<DaemonId> {
        // Every daemon opens the list of backups.
        let lists = self.open_records().into_iter().filter(|(name, _)| *name == BACKUPS);
        let others = lists.flat_map(|(_, store)| store.others());
        others.filter(|other| other.is_reachable).map(|other| other.id).collect()
    }

    fn have_rotated(&self, keys: &KeyRing) -> bool {
        // A backup must work while etcd doesn't, so the last answer counts then.
        let _ = self.read_keys();
        self.are_outdated(keys)
    }
}
