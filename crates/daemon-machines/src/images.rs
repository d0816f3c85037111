//! How machines copy images of backups from each other: in parts, through etcd. The images are encrypted.
//!
//! A machine writes a request, and any other that has the image answers with the next part.

use std::time::{Duration, Instant};

use strongroom_daemon_backups::{BackupError, Backups, OtherImages};
use strongroom_formats::v2::{ImagePart, ImageRequest};
use strongroom_store::etcd::{EtcdRecord, Operation, Transaction};

use super::invitation::{decode, encode};
use super::{MachinesError, SharedStores};

/// The length of a part, in bytes. It fits into a transaction of etcd.
const PART: usize = 1024 * 1024;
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
        let Some(image) = backups.image_here(&wanted.id) else { return Ok(false) };
        let from = usize::try_from(wanted.from).unwrap_or(usize::MAX).min(image.len());
        let content = image[from..image.len().min(from + PART)].to_vec();
        let part = ImagePart { request: wanted, len: image.len() as u64, content };
        let transaction = Transaction {
            when: vec![(request.key.clone(), request.changed)],
            then: vec![
                Operation::Delete(request.key.clone()),
                Operation::Put(self.key("p/", daemon), encode(&part)),
            ],
            ..Transaction::default()
        };
        self.transact(transaction).map(|answer| answer.succeeded)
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
            let is_over = Instant::now() >= deadline;
            if found.is_some() || is_over {
                let then = vec![Operation::Delete(wish), Operation::Delete(part)];
                self.transact(Transaction { then, ..Transaction::default() })?;
                return Ok(found.filter(|part| part.request == *request));
            }
            std::thread::sleep(PAUSE);
        }
    }
}

impl OtherImages for SharedStores {
    fn fetch(&self, id: &str) -> Result<Vec<u8>, BackupError> {
        // A machine has one request at a time.
        let _requesting = self.requesting.lock();
        let mut image = Vec::new();
        loop {
            let part = self.request(&ImageRequest { id: id.to_owned(), from: image.len() as u64 });
            let part = part.map_err(|error| BackupError::OtherMachines(error.into()))?;
            let part = part.ok_or_else(|| BackupError::MachineUnreachable { id: id.to_owned() })?;
            let is_empty = part.content.is_empty();
            image.extend(part.content);
            if image.len() as u64 >= part.len {
                return Ok(image);
            }
            if is_empty {
                return Err(BackupError::ChangedWhileCopied { id: id.to_owned() });
            }
        }
    }
}
