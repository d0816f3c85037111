//! A slot's objects: translates handles between application and cluster, and keeps the cache up to date.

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
    /// Returns a key's information, from a node or from the cache, which is at most a second behind.
    ///
    /// # Errors
    ///
    /// `KEY_HANDLE_INVALID` if the object doesn't exist or isn't a key, and those of the client.
    pub(crate) fn key_info(&self, handle: Handle) -> Result<Arc<ObjectInfo>> {
        match self.object_cache.get(handle, self.client()?.recent_revision()) {
            Some(info) => as_key(info),
            None => self.fetch_key_info(handle),
        }
    }

    /// Asks a node for a key's information.
    ///
    /// # Errors
    ///
    /// As [`Self::key_info`].
    pub(crate) fn fetch_key_info(&self, handle: Handle) -> Result<Arc<ObjectInfo>> {
        if handle == Handle(0) {
            return Err(no_key("0 is never a key's handle".to_owned()));
        }
        let revision = self.client()?.revision();
        let mut info = self.ask_for(self.cluster_handle(handle)?)?;
        self.logouts.mark(&mut info);
        // Stored under the revision from before the request, since the key may have changed in the meantime.
        as_key(self.object_cache.insert(info, revision))
    }

    /// Asks a node for an object by the cluster's handle.
    fn ask_for(&self, handle: Handle) -> Result<ObjectInfo> {
        let options = SendOptions { route: Route::Of(handle), ..SendOptions::default() };
        match self.client()?.send(&Request::Object { handle }, options).map(|answer| answer.response) {
            Ok(Response::Object(info)) => Ok(info),
            Ok(_) => Err(UnexpectedResponse.into()),
            Err(error) if error.code == ReturnCode::OBJECT_HANDLE_INVALID => Err(no_key(error.message)),
            Err(error) => Err(error),
        }
    }

    /// Returns a request with the cluster's handles in place of those that the application has.
    ///
    /// # Errors
    ///
    /// `KEY_HANDLE_INVALID` for a private object's handle from before a logout. Wrapping and unwrapping keys have
    /// their own codes.
    pub(crate) fn to_cluster_request<'a>(&self, request: &'a Request) -> Result<Cow<'a, Request>> {
        if self.logouts.is_none() {
            return Ok(Cow::Borrowed(request));
        }
        let code_for = |handle: Handle| match request {
            Request::Wrap { wrapping, .. } if handle == *wrapping => ReturnCode::WRAPPING_KEY_HANDLE_INVALID,
            Request::Unwrap { .. } => ReturnCode::UNWRAPPING_KEY_HANDLE_INVALID,
            _ => ReturnCode::KEY_HANDLE_INVALID,
        };
        let mut request = request.clone();
        for handle in request.handles_mut() {
            *handle = self.cluster_handle(*handle).map_err(|error| match error.code {
                ReturnCode::KEY_HANDLE_INVALID => Error { code: code_for(*handle), ..error },
                _ => error,
            })?;
        }
        Ok(Cow::Owned(request))
    }

    /// Returns the cluster's handle for one that the application has, if that needs no request.
    pub(crate) fn cluster_handle_if_known(&self, handle: Handle) -> Option<Handle> {
        match self.logouts.read(handle) {
            MarkedHandle::Valid(handle) => Some(handle),
            MarkedHandle::IfPublic(_) | MarkedHandle::Outdated => None,
        }
    }

    /// Returns the cluster's handle for one that the application has.
    ///
    /// # Errors
    ///
    /// As [`Self::to_cluster_request`].
    pub(crate) fn cluster_handle(&self, handle: Handle) -> Result<Handle> {
        match self.logouts.read(handle) {
            MarkedHandle::Valid(handle) => Ok(handle),
            MarkedHandle::IfPublic(handle) if self.is_public(handle)? => Ok(handle),
            MarkedHandle::IfPublic(_) | MarkedHandle::Outdated => {
                Err(no_key("the handle became invalid at a logout: search for the object again".to_owned()))
            }
        }
    }

    /// Marks the handle from a node, and prepares it for [`Self::application_handle`]. `creator` is the session that has just
    /// created the object.
    pub(crate) fn register_object(&self, info: &mut ObjectInfo, creator: Option<u64>) {
        let unmarked = info.handle;
        self.logouts.mark(info);
        if let Some(handles) = &self.handles {
            let ends_with_login = info.private && (!info.token || info.handle != unmarked);
            handles.insert(info.handle, creator.filter(|_| !info.token), ends_with_login);
        }
    }

    /// Returns the object that the application means by a handle.
    #[inline]
    pub(crate) fn resolve_handle(&self, handle: CK_OBJECT_HANDLE) -> Handle {
        let handle = self.rotation.to_cluster(widen(handle));
        self.handles.as_ref().map_or(Handle(handle), |handles| handles.object(handle))
    }

    /// Returns the handle that the application gets for an object.
    ///
    /// # Errors
    ///
    /// Those of [`HandleTable::number`].
    pub(crate) fn application_handle(&self, object: Handle) -> Result<CK_OBJECT_HANDLE> {
        let number = self.handles.as_ref().map_or(Ok(object.0), |handles| handles.number(object))?;
        narrow(self.rotation.to_application(number))
    }

    fn is_public(&self, handle: Handle) -> Result<bool> {
        let revision = self.client()?.revision();
        if let Some(info) = self.object_cache.get(handle, revision) {
            return Ok(!info.private);
        }
        let info = self.ask_for(handle)?;
        if info.private {
            return Ok(false);
        }
        self.object_cache.insert(info, revision);
        Ok(true)
    }

    /// Stores information from a node in the cache.
    pub(crate) fn cache_object(&self, info: ObjectInfo) {
        if let Some(client) = self.client.get() {
            self.object_cache.insert(info, client.revision());
        }
    }

    /// Removes an object that was changed or deleted from the cache.
    pub(crate) fn evict_object(&self, handle: Handle) {
        self.object_cache.remove(handle);
    }

    /// Removes a deleted object from the cache and from the table of handles.
    pub(crate) fn remove_destroyed_object(&self, handle: Handle) {
        self.evict_object(handle);
        if let Some(handles) = &self.handles {
            handles.remove(handle);
        }
    }

    /// Removes the session objects from the cache, since some ended with this session, and these from the table of handles.
    pub(crate) fn remove_session_objects(&self, session: u64) {
        if let Some(handles) = &self.handles {
            handles.end_session(session);
        }
        self.object_cache.retain(|handle| handle.location() == ObjectLocation::Cluster);
    }

    /// Empties the cache.
    pub(crate) fn clear_cache(&self) {
        self.object_cache.retain(|_| false);
    }
}

fn as_key(info: Arc<ObjectInfo>) -> Result<Arc<ObjectInfo>> {
    if info.class.is_key() { Ok(info) } else { Err(no_key(format!("object {} is not a key", info.handle))) }
}

fn no_key(message: String) -> Error {
    Error::new(ReturnCode::KEY_HANDLE_INVALID, message)
}
