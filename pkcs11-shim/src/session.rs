//! A PKCS#11 session: its active operations, and how it sends requests to the nodes of the slot's cluster.
//!
//! Requests pass through the slot's [`Device`], which imitates another vendor's library.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use cryptoki_sys::{
    CK_FLAGS, CK_SESSION_INFO, CK_SESSION_VALIDATION_FLAGS_TYPE, CKF_ASYNC_SESSION, CKF_RW_SESSION,
    CKF_SERIAL_SESSION, CKS_LAST_VALIDATION_OK, CKS_RO_PUBLIC_SESSION, CKS_RO_USER_FUNCTIONS,
    CKS_RW_PUBLIC_SESSION, CKS_RW_SO_FUNCTIONS, CKS_RW_USER_FUNCTIONS,
};
use strongroom_client::{Client, NodeResponse, Route, SendOptions};
use strongroom_model::{AttributeType, Attributes, Blob, Error, Handle, NodeId, Result, ReturnCode, Role};
use strongroom_wire::{Destination, Request, Response};

use crate::abi::{Call, OutPtr, narrow};
use crate::device::{DeferredRejections, Device, Target, call_details};
use crate::objects::Search;
use crate::operations::{Operations, RandomBlock};
use crate::slot::Slot;
use crate::sync::lock;

/// An open session. Several threads may use a session at once, and its locks serialize them.
pub(crate) struct Session {
    handle: u64,
    slot: Arc<Slot>,
    client: Arc<Client>,
    device: Arc<dyn Device>,
    read_write: bool,
    /// The active operations. They're boxed because they're large, and applications may have small stacks.
    pub(crate) operations: Mutex<Box<Operations>>,
    /// The search that `C_FindObjectsInit` has started.
    pub(crate) search: Mutex<Option<Search>>,
    /// The key for which a `CKU_CONTEXT_SPECIFIC` login allows one use, and the node that accepted the login.
    context_login: Mutex<Option<(Handle, NodeId)>>,
    /// The errors that the imitated device reports not in an `Init` function, but in the operation's next
    /// call.
    pub(crate) deferred_rejections: Mutex<DeferredRejections>,
    /// Prefetched bytes for `C_GenerateRandom`.
    pub(crate) random: Mutex<RandomBlock>,
    /// When the session's last call returned, or else when the session was opened. Fault plans measure the
    /// session's idle time from here. It's updated only while a fault plan or a recording is active.
    pub(crate) last_call: Mutex<Instant>,
    /// Whether a fault plan injected a fault into the last call that the daemon was notified of. If that call
    /// sent no request, the node would apply the fault to the session's next request. The next call must
    /// therefore notify the daemon too, which replaces the pending fault.
    pub(crate) had_fault: AtomicBool,
    /// Whether a node may hold session objects or multi-part operations of this session.
    has_node_state: AtomicBool,
    /// Whether the session has been removed from the module's session table.
    closed: AtomicBool,
    /// Whether this process is a forked child that has inherited the session from its parent.
    pub(crate) is_inherited: bool,
}

impl Session {
    /// Creates a session for `C_OpenSession`. The caller must add it to the slot's session count.
    ///
    /// # Errors
    ///
    /// `CKR_SESSION_PARALLEL_NOT_SUPPORTED` or `CKR_SESSION_ASYNC_NOT_SUPPORTED` for wrong flags,
    /// `CKR_TOKEN_NOT_PRESENT` if the cluster can't be reached, and the errors of [`Device::check`].
    pub(crate) fn open(slot: &Arc<Slot>, call: &Call<'_>, handle: u64) -> Result<Self> {
        let flags = call.flags();
        if flags & CKF_ASYNC_SESSION != 0 {
            let message = "asynchronous sessions aren't supported: remove CKF_ASYNC_SESSION";
            return Err(Error::new(ReturnCode::SESSION_ASYNC_NOT_SUPPORTED, message));
        }
        if flags & CKF_SERIAL_SESSION == 0 {
            let message = "CKF_SERIAL_SESSION must be set";
            return Err(Error::new(ReturnCode::SESSION_PARALLEL_NOT_SUPPORTED, message));
        }

        // The device depends on the cluster's profile. A remote cluster's profile is unknown until a node has
        // reported it, so contact a node before the device checks the call.
        let client = slot.client()?;
        if client.cluster().is_none() {
            client.probe()?;
        }
        slot.device().check(call, Target { slot, session: None })?;

        let read_write = flags & CKF_RW_SESSION != 0;
        Ok(Self::new(handle, slot.clone(), client.clone(), read_write, Box::default()))
    }

    fn new(
        handle: u64,
        slot: Arc<Slot>,
        client: Arc<Client>,
        read_write: bool,
        operations: Box<Operations>,
    ) -> Self {
        Self {
            handle,
            device: slot.device(),
            slot,
            client,
            read_write,
            operations: Mutex::new(operations),
            search: Mutex::default(),
            context_login: Mutex::default(),
            deferred_rejections: Mutex::default(),
            random: Mutex::default(),
            last_call: Mutex::new(Instant::now()),
            had_fault: AtomicBool::new(false),
            has_node_state: AtomicBool::new(false),
            closed: AtomicBool::new(false),
            is_inherited: false,
        }
    }

    pub(crate) fn handle(&self) -> u64 {
        self.handle
    }

    pub(crate) fn slot(&self) -> &Arc<Slot> {
        &self.slot
    }

    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    /// Returns the device that the slot imitated when the session was opened.
    pub(crate) fn device(&self) -> &dyn Device {
        &*self.device
    }

    pub(crate) fn is_read_write(&self) -> bool {
        self.read_write
    }

    /// Sends a request of this session to a node, through the slot's device, and caches the objects in the
    /// response. [`SendOptions`] explains `long_data` and `destination`.
    ///
    /// # Errors
    ///
    /// The errors of the device and of [`Client::send`].
    pub(crate) fn send(
        &self,
        route: Route,
        request: &Request,
        long_data: &[u8],
        destination: Option<&Destination<'_>>,
    ) -> Result<NodeResponse> {
        let route = self.take_authenticated_route(request).unwrap_or(route);
        let options =
            SendOptions { route, session: self.handle, long_data, destination, ..SendOptions::default() };

        let reply = self.device.send(self, request, options)?;
        if strongroom_client::is_watched() {
            call_details::record_request(self, request, long_data, Some(&reply));
        }
        Ok(reply)
    }

    /// Sends a request without passing it through the device. Devices call this after adapting a request.
    pub(crate) fn send_without_device(
        &self,
        request: &Request,
        options: SendOptions<'_>,
    ) -> Result<NodeResponse> {
        if request.leaves_session_state() {
            self.has_node_state.store(true, Ordering::SeqCst);
        }
        let request = &*self.slot.to_cluster_request(request)?;
        let mut result = self.client.send(request, options);

        // If another thread has closed the session, the cleanup below deletes the new objects. Register them
        // first, so that the cleanup also removes their handles.
        if let Ok(reply) = &mut result {
            let creator = if request.leaves_session_state() { Some(self.handle) } else { None };
            for object in reply.response.objects_mut() {
                self.slot.register_object(object, creator);
            }
        }
        self.clean_up_if_closed(request, result.as_ref().ok().map(|reply| &reply.response))?;

        let mut reply = result?;
        for object in reply.response.objects_mut() {
            self.slot.cache_object(object.clone());
        }
        Ok(reply)
    }

    /// Like [`Self::send`], but without long data or a destination. Returns only the response, not the node.
    ///
    /// # Errors
    ///
    /// The errors of the device and of [`Client::send`].
    pub(crate) fn call(&self, route: Route, request: &Request) -> Result<Response> {
        self.send(route, request, &[], None).map(|reply| reply.response)
    }

    /// Authenticates the user for one use of a key (`CKU_CONTEXT_SPECIFIC`).
    ///
    /// # Errors
    ///
    /// The same errors as a login, such as `CKR_PIN_INCORRECT`.
    pub(crate) fn authenticate_for(&self, key: Handle, password: Blob) -> Result<()> {
        *lock(&self.context_login) = None;
        let reply = self.send(Route::Of(key), &Request::Confirm { key, password }, &[], None)?;
        *lock(&self.context_login) = Some((key, reply.node));
        Ok(())
    }

    /// Returns whether the user has authenticated for `key` since the key was last used.
    pub(crate) fn is_authenticated_for(&self, key: Handle) -> bool {
        lock(&self.context_login).is_some_and(|(login_key, _)| login_key == key)
    }

    /// Consumes the `CKU_CONTEXT_SPECIFIC` login for the request's key, if there is one, and returns the
    /// route to the node that accepted the login. No other node knows about that login.
    fn take_authenticated_route(&self, request: &Request) -> Option<Route> {
        let key = match request {
            Request::Sign { operation, .. } | Request::Open { operation, .. } => operation.key,
            Request::Decrypt(operation) | Request::SignRecover(operation) => operation.key,
            _ => return None,
        };

        let (key, node) = lock(&self.context_login).take_if(|(login_key, _)| *login_key == key)?;
        Some(Route::Authenticated { key, node })
    }

    /// Deletes what a request has left on the nodes, if another thread closed the session during the request.
    ///
    /// The call then fails with `CKR_SESSION_CLOSED`, unless it has created a token object. A token object
    /// outlives the session, so the application must receive its handle.
    fn clean_up_if_closed(&self, request: &Request, response: Option<&Response>) -> Result<()> {
        if !request.leaves_session_state() || !self.closed.load(Ordering::SeqCst) {
            return Ok(());
        }

        self.client.close_session(self.handle);
        self.slot.remove_session_objects(self.handle);

        if response.is_some_and(|response| response.objects().any(|object| object.token)) {
            return Ok(());
        }
        Err(closed_concurrently())
    }

    /// Checks that the session may create an object with this template.
    ///
    /// # Errors
    ///
    /// `CKR_SESSION_READ_ONLY` for a token object in a read-only session.
    pub(crate) fn check_can_create(&self, template: &Attributes) -> Result<()> {
        self.check_can_change(template.bool(AttributeType::TOKEN) == Some(true))
    }

    /// Checks that the session may create, change or destroy an object.
    ///
    /// # Errors
    ///
    /// `CKR_SESSION_READ_ONLY` for a token object in a read-only session.
    pub(crate) fn check_can_change(&self, is_token_object: bool) -> Result<()> {
        if is_token_object && !self.read_write {
            let message = "only a read-write session can create or change token objects";
            return Err(Error::new(ReturnCode::SESSION_READ_ONLY, message));
        }
        Ok(())
    }

    /// Returns the result of `C_GetSessionInfo`.
    pub(crate) fn info(&self) -> Result<CK_SESSION_INFO> {
        let state = match (self.client.identity(), self.read_write) {
            (None, false) => CKS_RO_PUBLIC_SESSION,
            (None, true) => CKS_RW_PUBLIC_SESSION,
            (Some(Role::CryptoUser), false) => CKS_RO_USER_FUNCTIONS,
            (Some(Role::CryptoUser), true) => CKS_RW_USER_FUNCTIONS,
            (Some(Role::Admin | Role::UnactivatedAdmin | Role::Appliance), _) => CKS_RW_SO_FUNCTIONS,
        };

        Ok(CK_SESSION_INFO {
            slotID: narrow(self.slot.id())?,
            state,
            flags: CKF_SERIAL_SESSION | if self.read_write { CKF_RW_SESSION } else { 0 },
            ulDeviceError: 0,
        })
    }

    /// Closes the session on the nodes that hold its objects or operations. Call this after removing the
    /// session from the module's session table.
    pub(crate) fn close(&self) {
        self.closed.store(true, Ordering::SeqCst);
        if self.has_node_state.load(Ordering::SeqCst) {
            self.client.close_session(self.handle);
            self.slot.remove_session_objects(self.handle);
        }
    }

    /// Copies the session for a forked child, except for any state that was locked during the fork. Closing
    /// the copy doesn't destroy the parent's session objects. Returns `None` if `slot` has no client, or
    /// rejects another session.
    pub(crate) fn for_forked_child(&self, slot: &Arc<Slot>) -> Option<Self> {
        let operations = match self.operations.try_lock() {
            Ok(mut operations) => std::mem::take(&mut *operations).for_forked_child(),
            Err(_) => Box::default(),
        };
        let client = slot.existing_client()?.clone();
        slot.register_session(self.read_write).ok()?;

        let search = self.search.try_lock().ok().and_then(|mut search| search.take());
        let deferred =
            self.deferred_rejections.try_lock().map(|deferred| deferred.clone()).unwrap_or_default();
        let last_call = self.last_call.try_lock().map_or_else(|_| Instant::now(), |last_call| *last_call);

        Some(Self {
            search: Mutex::new(search),
            deferred_rejections: Mutex::new(deferred),
            last_call: Mutex::new(last_call),
            is_inherited: true,
            ..Self::new(self.handle, slot.clone(), client, self.read_write, operations)
        })
    }
}

/// Returns the error for a call whose session another thread has closed while the call was in progress.
pub(crate) fn closed_concurrently() -> Error {
    Error::new(ReturnCode::SESSION_CLOSED, "another thread closed the session in the meantime")
}

/// Implements `C_GetSessionValidationFlags` (PKCS#11 3.2, section 5.6). None of Strongroom's operations is
/// certified under a validation program such as FIPS 140, so the flags are always 0.
pub(crate) fn validation_flags(
    kind: CK_SESSION_VALIDATION_FLAGS_TYPE,
    flags: OutPtr<CK_FLAGS>,
) -> Result<()> {
    flags.check_not_null()?;
    if kind != CKS_LAST_VALIDATION_OK {
        let message = format!("there are no validation flags of type {kind}");
        return Err(Error::new(ReturnCode::ARGUMENTS_BAD, message));
    }
    flags.put(0)
}
