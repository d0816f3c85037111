//! Records of calls in the form of AWS CloudTrail (AWS CloudTrail User Guide, "CloudTrail record contents":
//! <https://docs.aws.amazon.com/awscloudtrail/latest/userguide/cloudtrail-event-reference-record-contents.html>).
//!
//! Each line of the file is a record. Secrets and ciphertexts aren't in it.

mod form;
mod members;

use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

use parking_lot::Mutex;
use serde_json::Value;
use strongroom_aws::{Caller, Exception, Operation, Timestamp, request_id};

use crate::Kms;
use crate::access::Found;
use crate::call::Notes;
use crate::keys::replicas;
use crate::records::KeyPlace;
use form::{in_other_region, of_call, of_kms};
pub(crate) use members::parameters;

/// The greatest size of a file, in bytes. Then it gets the ending `.1`, and replaces the earlier one with
/// that.
const MAX_FILE: u64 = 64 * 1024 * 1024;

/// What KMS does after a change of something that multi-region keys share.
const SYNCHRONIZATION: &str = "SynchronizeMultiRegionKey";
/// The operations after which it does that.
const SHARED_CHANGES: &[&str] =
    &["DisableKeyRotation", "EnableKeyRotation", "ReplicateKey", "RotateKeyOnDemand", "UpdatePrimaryRegion"];

/// The file with the records.
pub(crate) struct Trail {
    path: PathBuf,
    open: Mutex<Option<(File, u64)>>,
}

/// A call that has ended.
pub(crate) struct Finished<'a> {
    pub(crate) caller: &'a Caller,
    pub(crate) operation: Operation,
    pub(crate) now: Timestamp,
    /// `requestParameters`.
    pub(crate) request: Value,
    pub(crate) notes: Notes,
    pub(crate) outcome: Result<&'a Value, &'a Exception>,
}

impl Kms {
    /// Writes the records of a call. Returns the id of the first.
    pub(crate) fn record(&self, finished: Finished<'_>) -> String {
        let has_changed = finished.outcome.is_ok() && SHARED_CHANGES.contains(&finished.operation.name);
        let (key, now) = (finished.notes.keys.first().cloned(), finished.now);
        let id = self.trail.record(finished);
        if let Some(key) = key.filter(|_| has_changed) {
            self.record_synchronization(&key, now);
        }
        id
    }

    /// Writes the record of the synchronization that follows a change of a key, if the key has replicas.
    pub(crate) fn record_synchronization(&self, place: &KeyPlace, now: Timestamp) {
        let state = self.records.read();
        let primary = state.cores.get(&place.id).and_then(|core| core.primary.clone());
        if let Some(region) = primary.filter(|_| replicas(&state, place).next().is_some()) {
            let primary = KeyPlace { region, ..place.clone() };
            self.trail.write(&of_kms(&primary, SYNCHRONIZATION, now));
        }
    }
}

impl Trail {
    pub(crate) fn new(path: PathBuf) -> Self {
        Self { path, open: Mutex::default() }
    }

    /// Writes the records of a call. Returns the id of the first.
    pub(crate) fn record(&self, finished: Finished<'_>) -> String {
        let id = request_id();
        let record = of_call(finished, &id);
        self.write(&record);
        if let Some(other) = in_other_region(&record) {
            self.write(&other);
        }
        id
    }

    /// Writes the record of something that KMS did by itself.
    pub(crate) fn event(&self, found: &Found, name: &str, now: Timestamp) {
        self.write(&of_kms(found.place(), name, now));
    }

    /// Writes a line. An error is in the daemon's log: AWS, too, answers calls whose records come late.
    fn write(&self, record: &Value) {
        let line = format!("{record}\n");
        let mut open = self.open.lock();
        let result = self.append(&mut open, line.as_bytes());
        if let Err(error) = result {
            *open = None;
            tracing::warn!("the record of a call can't be written to {}: {error}", self.path.display());
        }
    }

    fn append(&self, open: &mut Option<(File, u64)>, line: &[u8]) -> std::io::Result<()> {
        if open.as_ref().is_some_and(|(_, size)| *size > MAX_FILE) {
            let mut old = self.path.clone().into_os_string();
            old.push(".1");
            fs::rename(&self.path, old)?;
            *open = None;
        }
        if open.is_none() {
            let file = OpenOptions::new().create(true).append(true).mode(0o600).open(&self.path)?;
            let size = file.metadata()?.len();
            *open = Some((file, size));
        }
        if let Some((file, size)) = open {
            file.write_all(line)?;
            *size += line.len() as u64;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
