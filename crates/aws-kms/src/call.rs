//! One call of the API.

use std::cell::RefCell;

use serde_json::{Map, Value};
use strongroom_aws::{Caller, Timestamp};

use crate::records::KeyPlace;

/// A call that is being carried out.
pub(crate) struct ApiCall<'a> {
    pub(crate) caller: &'a Caller,
    /// The name of the operation.
    pub(crate) operation: &'static str,
    /// The checked input, whose members [`crate::access::conditions`] reads. Some are secret.
    pub(crate) input: &'a Value,
    pub(crate) now: Timestamp,
    /// Notes for the record of the call.
    notes: RefCell<Notes>,
}

/// What a call's record says beside its request.
#[derive(Debug, Default)]
pub(crate) struct Notes {
    /// The keys that the call used.
    pub(crate) keys: Vec<KeyPlace>,
    /// `additionalEventData`.
    pub(crate) additional: Map<String, Value>,
}

impl<'a> ApiCall<'a> {
    pub(crate) fn new(caller: &'a Caller, operation: &'static str, input: &'a Value, now: Timestamp) -> Self {
        Self { caller, operation, input, now, notes: RefCell::default() }
    }

    /// Returns the key that the call found first.
    pub(crate) fn first_key(&self) -> Option<KeyPlace> {
        self.notes.borrow().keys.first().cloned()
    }

    pub(crate) fn note_key(&self, place: &KeyPlace) {
        self.notes.borrow_mut().keys.push(place.clone());
    }

    pub(crate) fn note(&self, name: &str, value: impl Into<Value>) {
        self.notes.borrow_mut().additional.insert(name.to_owned(), value.into());
    }

    pub(crate) fn into_notes(self) -> Notes {
        self.notes.into_inner()
    }
}
