//! Translates object handles between the application and the cluster, and maintains the slot's object cache.
//!
//! A handle has three forms:
//!
//! 1. The application's `CK_OBJECT_HANDLE`, which may have only 32 bits or an offset.
//! 2. The module's 64-bit [`Handle`]. For a private token object, it may have a *logout mark*: high bits that
//!    change at each logout, and so invalidate older handles (see [`crate::handles`]).
//! 3. The cluster's [`Handle`], which is the same without the logout mark.

use std::borrow::Cow;
use std::sync::Arc;

use cryptoki_sys::CK_OBJECT_HANDLE;
use strongroom_client::{Route, SendOptions};
use strongroom_model::{Error, Handle, ObjectInfo, ObjectLocation, Result, ReturnCode};
use strongroom_wire::{Request, Response, UnexpectedResponse};

use super::Slot;
use crate::abi::{narrow, widen};
use crate::handles::MarkedHandle;

impl Slot {
    /// Returns a key's information from the cache, or else from a node. A cached result is at most a second
    /// out of date.
    ///
    /// # Errors
    ///
    /// `CKR_KEY_HANDLE_INVALID` if the object doesn't exist or isn't a key, and the client's errors.
    pub(crate) fn key_info(&self, handle: Handle) -> Result<Arc<ObjectInfo>> {
        match self.object_cache.get(handle, self.client()?.recent_revision()) {
            Some(info) => require_key(info),
            None => self.fetch_key_info(handle),
        }
    }

    /// Requests a key's information from a node, and updates the cache.
    ///
    /// # Errors
    ///
    /// `CKR_KEY_HANDLE_INVALID` if the object doesn't exist or isn't a key, and the client's errors.
    pub(crate) fn fetch_key_info(&self, handle: Handle) -> Result<Arc<ObjectInfo>> {
        if handle == Handle(0) {
            return Err(invalid_key("0 is never a key's handle".to_owned()));
        }

        // Read the cluster's revision before the request. If the key changes during the request, the cache
        // entry then counts as outdated.
        let revision = self.client()?.revision();
        let mut info = self.fetch_object(self.cluster_handle(handle)?)?;
        self.logouts.mark(&mut info);
        require_key(self.object_cache.insert(info, revision))
    }

    /// Requests an object's information from a node. `handle` is the cluster's handle, without a logout mark.
    fn fetch_object(&self, handle: Handle) -> Result<ObjectInfo> {
        let options = SendOptions { route: Route::Of(handle), ..SendOptions::default() };
        match self.client()?.send(&Request::Object { handle }, options).map(|reply| reply.response) {
            Ok(Response::Object(info)) => Ok(info),
            Ok(_) => Err(UnexpectedResponse.into()),
            Err(error) if error.code == ReturnCode::OBJECT_HANDLE_INVALID => Err(invalid_key(error.message)),
            Err(error) => Err(error),
        }
    }

    /// Returns the request with the logout marks removed from its handles, so that a node can use them.
    ///
    /// # Errors
    ///
    /// `CKR_KEY_HANDLE_INVALID` for a private object's handle from before a logout. For a wrapping or
    /// unwrapping key, the code is `CKR_WRAPPING_KEY_HANDLE_INVALID` or `CKR_UNWRAPPING_KEY_HANDLE_INVALID`.
    pub(crate) fn to_cluster_request<'a>(&self, request: &'a Request) -> Result<Cow<'a, Request>> {
        if self.logouts.is_zero() {
            return Ok(Cow::Borrowed(request));
        }

        let mut translated = request.clone();
        for handle in translated.handles_mut() {
            *handle = self.cluster_handle(*handle).map_err(|error| match error.code {
                ReturnCode::KEY_HANDLE_INVALID => Error { code: invalid_key_code(request, *handle), ..error },
                _ => error,
            })?;
        }
        Ok(Cow::Owned(translated))
    }

    /// Removes the logout mark from a handle. Returns `None` if the handle is invalid, or if only a request
    /// to a node could show that it's valid.
    pub(crate) fn cluster_handle_if_known(&self, handle: Handle) -> Option<Handle> {
        match self.logouts.unmark(handle) {
            MarkedHandle::Valid(handle) => Some(handle),
            MarkedHandle::IfPublic(_) | MarkedHandle::Outdated => None,
        }
    }

    /// Removes the logout mark from a handle, so that a node can use the handle.
    ///
    /// # Errors
    ///
    /// `CKR_KEY_HANDLE_INVALID` for a private object's handle from before a logout.
    pub(crate) fn cluster_handle(&self, handle: Handle) -> Result<Handle> {
        match self.logouts.unmark(handle) {
            MarkedHandle::Valid(handle) => Ok(handle),
            MarkedHandle::IfPublic(handle) if self.is_public(handle)? => Ok(handle),
            MarkedHandle::IfPublic(_) | MarkedHandle::Outdated => Err(invalid_key(
                "the handle became invalid at a logout: search for the object again".to_owned(),
            )),
        }
    }

    /// Prepares an object from a node's response for [`Self::application_handle`]: adds the logout mark to
    /// its handle, and enters it in the handle table. If the object is new, `creator` is the session that has
    /// created it.
    pub(crate) fn register_object(&self, info: &mut ObjectInfo, creator: Option<u64>) {
        let unmarked = info.handle;
        self.logouts.mark(info);

        if let Some(handles) = &self.handles {
            let owning_session = if info.token { None } else { creator };
            // A logout destroys private session objects. It also invalidates a private token object's handle
            // if `mark` has changed that handle above, because each logout changes the mark.
            let ends_at_logout = info.private && (!info.token || info.handle != unmarked);
            handles.insert(info.handle, owning_session, ends_at_logout);
        }
    }

    /// Converts the application's `CK_OBJECT_HANDLE` to a 64-bit handle, which keeps its logout mark.
    #[inline]
    pub(crate) fn resolve_handle(&self, handle: CK_OBJECT_HANDLE) -> Handle {
        let number = self.rotation.to_cluster(widen(handle));
        match &self.handles {
            Some(handles) => handles.handle_for(number),
            None => Handle(number),
        }
    }

    /// Converts a 64-bit handle to the application's `CK_OBJECT_HANDLE`. This reverses
    /// [`Self::resolve_handle`].
    ///
    /// # Errors
    ///
    /// `CKR_HOST_MEMORY` if the process has used up all 32-bit handles.
    pub(crate) fn application_handle(&self, object: Handle) -> Result<CK_OBJECT_HANDLE> {
        let number = match &self.handles {
            Some(handles) => handles.number_for(object)?,
            None => object.0,
        };
        narrow(self.rotation.to_application(number))
    }

    /// Returns whether an object is public, from the cache or else from a node. A private object isn't cached
    /// here, because `handle` has no logout mark.
    fn is_public(&self, handle: Handle) -> Result<bool> {
        let revision = self.client()?.revision();
        if let Some(info) = self.object_cache.get(handle, revision) {
            return Ok(!info.private);
        }

        let info = self.fetch_object(handle)?;
        if info.private {
            return Ok(false);
        }
        self.object_cache.insert(info, revision);
        Ok(true)
    }

    /// Caches an object's information from a node's response.
    pub(crate) fn cache_object(&self, info: ObjectInfo) {
        if let Some(client) = self.existing_client() {
            self.object_cache.insert(info, client.revision());
        }
    }

    /// Evicts a changed or destroyed object from the cache.
    pub(crate) fn evict_object(&self, handle: Handle) {
        self.object_cache.remove(handle);
    }

    /// Removes a destroyed object from the cache and from the handle table.
    pub(crate) fn remove_destroyed_object(&self, handle: Handle) {
        self.evict_object(handle);
        if let Some(handles) = &self.handles {
            handles.remove(handle);
        }
    }

    /// Removes a closed session's objects from the handle table. The cache doesn't record which session an
    /// object belongs to, so it evicts the session objects of all sessions.
    pub(crate) fn remove_session_objects(&self, session: u64) {
        if let Some(handles) = &self.handles {
            handles.end_session(session);
        }
        self.object_cache.retain(|handle| handle.location() == ObjectLocation::Cluster);
    }

    /// Evicts all objects from the cache.
    pub(crate) fn clear_cache(&self) {
        self.object_cache.retain(|_| false);
    }
}

fn require_key(info: Arc<ObjectInfo>) -> Result<Arc<ObjectInfo>> {
    if !info.class.is_key() {
        return Err(invalid_key(format!("object {} is not a key", info.handle)));
    }
    Ok(info)
}

/// Returns the code for an invalid key handle, which depends on the key's role in the request.
fn invalid_key_code(request: &Request, handle: Handle) -> ReturnCode {
    match request {
        Request::Wrap { wrapping, .. } if handle == *wrapping => ReturnCode::WRAPPING_KEY_HANDLE_INVALID,
        Request::Unwrap { .. } => ReturnCode::UNWRAPPING_KEY_HANDLE_INVALID,
        _ => ReturnCode::KEY_HANDLE_INVALID,
    }
}

fn invalid_key(message: String) -> Error {
    Error::new(ReturnCode::KEY_HANDLE_INVALID, message)
}
