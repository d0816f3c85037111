//! The node's support for the daemon's fault injection.
//!
//! A *fault plan* selects PKCS#11 calls, for example by user or key, and makes them fail. Clients notify the
//! daemon of the calls that a plan watches. The daemon needs the node to identify the user and the key of
//! such a call, and to end a login.

use strongroom_model::{AttributeType as A, Handle, KeyType, Result};
use strongroom_wire::{CallNotification, Extras, Request, Response};

use super::connection::{Connection, NO_SESSION};
use crate::access::Caller;

impl Connection {
    /// Returns the type and the size in bits of the key that a request uses. Of several keys, this is the
    /// wrapped key or the base key of a derivation. Returns `None` if the request has no key, or if the
    /// client can't see the key.
    ///
    /// The request isn't modified: it's mutable only for `Request::handles_mut`.
    pub fn key_of(&self, request: &mut Request) -> Option<(KeyType, u64)> {
        let handle = **request.handles_mut().last()?;
        let object = self.caller(NO_SESSION, &Extras::default()).locate(handle).ok()?.object;

        // `size` is in bytes for a secret key, and must be converted.
        let strength = object.strength();
        let size = u64::from(strength.size);
        let bits = if strength.key_type.is_secret() { size * 8 } else { size };
        Some((strength.key_type, bits))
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
