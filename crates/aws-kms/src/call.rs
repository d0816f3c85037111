//! The context of one API call, which the method of each operation receives.

use std::cell::RefCell;

use serde_json::{Map, Value};
use strongroom_aws::{Caller, Timestamp};

use crate::records::KeyPlace;

/// An API call in progress.
pub(crate) struct ApiCall<'a> {
    pub(crate) caller: &'a Caller,
    /// The name of the operation, such as `Encrypt`.
    pub(crate) operation: &'static str,
    /// The request, already validated against the API's model. It's kept as JSON because policy conditions
    /// can read its members. Some members are secret.
    pub(crate) input: &'a Value,
    pub(crate) now: Timestamp,
    details: RefCell<EventDetails>,
}

/// The details that an operation collects for its CloudTrail event while it runs.
#[derive(Debug, Default)]
pub(crate) struct EventDetails {
    /// The account, region and ID of each key that the call accessed, in the order of access.
    pub(crate) keys: Vec<KeyPlace>,
    /// The members of the event's `additionalEventData`.
    pub(crate) additional_data: Map<String, Value>,
}

impl<'a> ApiCall<'a> {
    pub(crate) fn new(caller: &'a Caller, operation: &'static str, input: &'a Value, now: Timestamp) -> Self {
        Self { caller, operation, input, now, details: RefCell::default() }
    }

    /// Returns the first key that the call accessed. For `ReEncrypt`, that is the source key.
    pub(crate) fn first_key(&self) -> Option<KeyPlace> {
        self.details.borrow().keys.first().cloned()
    }

    /// Records that the call accessed a key, which makes the key a resource of the call's CloudTrail event.
    pub(crate) fn record_key(&self, place: &KeyPlace) {
        self.details.borrow_mut().keys.push(place.clone());
    }

    /// Adds a member to the `additionalEventData` of the call's CloudTrail event.
    pub(crate) fn add_event_data(&self, name: &str, value: impl Into<Value>) {
        self.details.borrow_mut().additional_data.insert(name.to_owned(), value.into());
    }

    pub(crate) fn into_details(self) -> EventDetails {
        self.details.into_inner()
    }
}
