//! Calls that clients announce.

use strongroom_model::{AttributeType as A, Handle, KeyType, Result};
use strongroom_wire::{AnnouncedCall, Extras, Request, Response};

use crate::access::Caller;
use crate::requests::connection::Connection;

impl Connection {
    /// Returns the type of the key that a request uses, and its size in bits.
    pub fn key_of(&self, request: &mut Request) -> Option<(KeyType, u64)> {
        let handle = **request.handles_mut().last()?;
        let extras = Extras::default();
        let object = self.caller(0, &extras).locate(handle).ok()?.object;
        let strength = object.strength();
        let bits = match strength.key {
            key if key.is_secret() => u64::from(strength.size) * 8,
            _ => u64::from(strength.size),
        };
        Some((strength.key, bits))
    }

    /// Ends the login of the client, as if another of its connections had logged out. It notices that at its next request.
    ///
    /// # Errors
    ///
    /// `CKR_USER_NOT_LOGGED_IN`.
    pub fn end_login(&self) -> Result<()> {
        self.caller(0, &Extras::default()).logout()
    }
}

impl Caller<'_> {
    /// Returns the names that a fault plan has for the user and the key of a call.
    pub(crate) fn call_names(&self, call: &AnnouncedCall) -> Response {
        let label = |handle: Handle| {
            let object = self.locate(handle).ok()?.object;
            object.attributes.bytes(A::LABEL).map(|label| String::from_utf8_lossy(label).into_owned())
        };
        Response::CallNames {
            user: self.principal.map(|principal| principal.user.clone()),
            key: call.key.and_then(label),
        }
    }
}
