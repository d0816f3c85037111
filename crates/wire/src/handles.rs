//! Mutable access to the object handles in requests and responses.
//!
//! A logout invalidates the handles of private objects. After a logout, the PKCS#11 module therefore gives
//! the application handles that differ from the cluster's, and translates them in each request and response.

use std::slice::from_mut;

use strongroom_model::{Handle, ObjectInfo};

use crate::{Request, Response};

impl Request {
    /// Returns the handles of the objects that the request uses. Among several handles, the last one is the
    /// key that is wrapped or derived from.
    ///
    /// The result is empty for searches, and for requests that only the `strongroom` command sends.
    pub fn handles_mut(&mut self) -> Vec<&mut Handle> {
        match self {
            Self::Object { handle }
            | Self::GetAttributes { handle, .. }
            | Self::SetAttributes { handle, .. }
            | Self::ObjectSize { handle }
            | Self::Copy { handle, .. }
            | Self::Destroy { handle }
            | Self::Confirm { key: handle, .. }
            | Self::Unwrap { unwrapping: handle, .. }
            | Self::Encapsulate { public: handle, .. }
            | Self::Decapsulate { private: handle, .. } => vec![handle],
            Self::Sign { operation, .. }
            | Self::Verify { operation, .. }
            | Self::SignRecover(operation)
            | Self::VerifyRecover(operation)
            | Self::Encrypt(operation)
            | Self::Decrypt(operation)
            | Self::Open { operation, .. } => vec![&mut operation.key],
            Self::Wrap { wrapping, key, .. } => vec![wrapping, key],
            Self::Notify(call) => call.key.iter_mut().collect(),
            Self::Derive { mechanism, base, .. } => {
                let mut handles = mechanism.params.keys_mut();
                handles.push(base);
                handles
            }
            _ => Vec::new(),
        }
    }
}

impl Response {
    /// Returns the same objects as [`Response::objects`], but mutably, so that their handles can be replaced.
    pub fn objects_mut(&mut self) -> impl Iterator<Item = &mut ObjectInfo> {
        // The two keys of a pair aren't in one slice, so the result is a chain of two slices.
        let (first, second): (&mut [_], &mut [_]) = match self {
            Self::Object(object) | Self::Encapsulated { object, .. } => (from_mut(object), &mut []),
            Self::Pair { public, private } => (from_mut(public), from_mut(private)),
            Self::Derived { keys, .. } => (keys, &mut []),
            _ => (&mut [], &mut []),
        };
        first.iter_mut().chain(second)
    }
}
