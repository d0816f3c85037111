//! The node's support for the daemon's fault plans.
//!
//! Clients notify the daemon of the calls that a fault plan watches. The daemon needs the node to identify
//! the user and the key of such a call, and to end a login.

use strongroom_model::{AttributeType as A, Handle, KeyType, Result};
use strongroom_wire::{CallNotification, Extras, Request, Response};

use super::connection::{Connection, NO_SESSION};
use crate::access::Caller;

impl Connection {
    /// Returns the type and the size in bits of the key that a request uses. Returns `None` if the request
    /// has no key, or if the client can't see the key.
    pub fn key_of(&self, request: &mut Request) -> Option<(KeyType, u64)> {
        let handle = **request.handles_mut().last()?;
        let object = self.caller(NO_SESSION, &Extras::default()).locate(handle).ok()?.object;

        // The size of a secret key is in bytes.
        let strength = object.strength();
        let size = u64::from(strength.size);
        let bits = if strength.key.is_secret() { size * 8 } else { size };
        Some((strength.key, bits))
    }

    /// Ends the client's login, as if the client had logged out on another connection. The client notices the
    /// logout at its next request.
    ///
    /// # Errors
    ///
    /// `CKR_USER_NOT_LOGGED_IN` if the client isn't logged in.
    pub fn end_login(&self) -> Result<()> {
        self.caller(NO_SESSION, &Extras::default()).logout()
    }
}

impl Caller<'_> {
    /// Returns the user's name and the key's label, by which a fault plan matches a call.
    pub(crate) fn call_names(&self, call: &CallNotification) -> Response {
        Response::CallNames {
            user: self.principal.map(|principal| principal.user.clone()),
            key: call.key.and_then(|handle| self.key_label(handle)),
        }
    }

    /// Returns a key's label, if the caller can see the key.
    fn key_label(&self, handle: Handle) -> Option<String> {
        let object = self.locate(handle).ok()?.object;
        object.attributes.bytes(A::LABEL).map(|label| String::from_utf8_lossy(label).into_owned())
    }
}
