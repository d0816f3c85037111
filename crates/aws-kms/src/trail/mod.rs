//! Writes CloudTrail events to a log file, the [trail](strongroom_aws::trail). There are events both for API
//! calls and for the work that KMS does by itself.

mod defaults;
mod format;

use serde_json::Value;
use strongroom_aws::{Caller, Exception, Operation, Timestamp, request_id};

use crate::Kms;
use crate::access::ResolvedKey;
use crate::call::EventDetails;
use crate::records::KeyPlace;
use format::{SYNCHRONIZATION_EVENT, call_event, replica_event, service_event};

/// The operations that change what a multi-region key shares with its replicas. A synchronization event
/// follows each of them.
const SYNCHRONIZED_OPERATIONS: &[&str] =
    &["DisableKeyRotation", "EnableKeyRotation", "ReplicateKey", "RotateKeyOnDemand", "UpdatePrimaryRegion"];

/// An API call that has succeeded or failed, with everything that its CloudTrail event needs.
pub(crate) struct FinishedCall<'a> {
    pub(crate) caller: &'a Caller,
    pub(crate) operation: Operation,
    pub(crate) now: Timestamp,
    /// The event's `requestParameters`, which contain no secrets.
    pub(crate) request: Value,
    pub(crate) details: EventDetails,
    pub(crate) outcome: Result<&'a Value, &'a Exception>,
}

impl Kms {
    /// Writes the event of a call, and any events that the call causes for a multi-region key. Returns the ID
    /// of the call's own event.
    pub(crate) fn log_call(&self, call: FinishedCall<'_>) -> String {
        let needs_synchronization =
            call.outcome.is_ok() && SYNCHRONIZED_OPERATIONS.contains(&call.operation.name);
        let key = call.details.keys.first().cloned();
        let now = call.now;

        let event_id = request_id();
        let event = call_event(call, &event_id);
        self.trail.write(&event);

        if let Some(event) = replica_event(&event) {
            self.trail.write(&event);
        }
        if needs_synchronization && let Some(key) = key {
            self.log_synchronization(&key, now);
        }
        event_id
    }

    /// Writes a `SynchronizeMultiRegionKey` event in the region of the primary key. Does nothing unless the
    /// key that `place` identifies exists in several regions.
    pub(crate) fn log_synchronization(&self, place: &KeyPlace, now: Timestamp) {
        let state = self.records.read();
        if let Some(properties) = state.properties_by_id.get(&place.id)
            && let Some(primary_region) = &properties.primary
            && state.has_related_keys(place)
        {
            let primary = KeyPlace { region: primary_region.clone(), ..place.clone() };
            self.trail.write(&service_event(&primary, SYNCHRONIZATION_EVENT, now));
        }
    }

    /// Writes the event for background work on a key, such as `RotateKey` or `DeleteKey`.
    pub(crate) fn log_service_event(&self, key: &ResolvedKey, event_name: &str, now: Timestamp) {
        self.trail.write(&service_event(key.place(), event_name, now));
    }
}

#[cfg(test)]
mod tests;
