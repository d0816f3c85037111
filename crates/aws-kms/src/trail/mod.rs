//! What KMS writes to the [trail](strongroom_aws::trail).

mod defaults;
mod format;

use serde_json::Value;
use strongroom_aws::{Caller, Exception, Operation, Timestamp, request_id};

use crate::Kms;
use crate::access::Found;
use crate::call::Notes;
use crate::keys::lifecycle::replicas;
use crate::records::KeyPlace;
use format::{in_other_region, of_call, of_kms};

/// What KMS does after a change of something that multi-region keys share.
const SYNCHRONIZATION: &str = "SynchronizeMultiRegionKey";
/// The operations after which it does that.
const SHARED_CHANGES: &[&str] =
    &["DisableKeyRotation", "EnableKeyRotation", "ReplicateKey", "RotateKeyOnDemand", "UpdatePrimaryRegion"];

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
        let key = finished.notes.keys.first().cloned();
        let now = finished.now;
        let id = request_id();
        let record = of_call(finished, &id);
        self.trail.write(&record);
        if let Some(other) = in_other_region(&record) {
            self.trail.write(&other);
        }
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

    /// Writes the record of something that KMS did by itself.
    pub(crate) fn record_event(&self, found: &Found, name: &str, now: Timestamp) {
        self.trail.write(&of_kms(found.place(), name, now));
    }
}

#[cfg(test)]
mod tests;
