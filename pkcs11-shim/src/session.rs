//! PKCS#11 sessions.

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

/// A session. Several threads may use it; its locks make them take turns.
pub(crate) struct Session {
    handle: u64,
    slot: Arc<Slot>,
    client: Arc<Client>,
    device: Arc<dyn Device>,
    read_write: bool,
    /// The active operations. Boxed, since they are large and applications have threads with small stacks.
    pub(crate) operations: Mutex<Box<Operations>>,
    /// The active search.
    pub(crate) search: Mutex<Option<Search>>,
    /// The key that the user authenticated to use once, and the node that knows it.
    authenticated: Mutex<Option<(Handle, NodeId)>>,
    /// What the device will refuse in the active operations.
    pub(crate) deferred: Mutex<DeferredRejections>,
    /// Random bytes for the next calls.
    pub(crate) random: Mutex<RandomBlock>,
    /// When the session was opened, or its last call under a fault plan or a recording ended.
    pub(crate) last_call: Mutex<Instant>,
    /// True if a fault hit the last announced call. If that call sent no request, the node keeps the fault
    /// for the session's next request, until another announcement replaces it.
    pub(crate) had_fault: AtomicBool,
    /// True if nodes may have objects or operations that end with this session.
    has_node_state: AtomicBool,
    /// True if the session was removed from the table.
    closed: AtomicBool,
    /// True in a forked child, if its parent has opened the session.
    pub(crate) is_inherited: bool,
}

impl Session {
    /// Creates a session. The caller counts it.
    ///
    /// # Errors
    ///
    /// `SESSION_PARALLEL_NOT_SUPPORTED`, `SESSION_ASYNC_NOT_SUPPORTED`, `TOKEN_NOT_PRESENT`, and the
    /// device's.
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

        // The device of a remote cluster is known only after this.
        let client = slot.client()?;
        if client.cluster().is_none() {
            client.probe()?;
        }
        slot.device().check(call, Target { slot, session: None })?;

        let read_write = flags & CKF_RW_SESSION != 0;
        Ok(Self::with(handle, slot.clone(), client.clone(), read_write, Box::default()))
    }

    fn with(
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
            authenticated: Mutex::default(),
            deferred: Mutex::default(),
            random: Mutex::default(),
            last_call: Mutex::new(Instant::now()),
            had_fault: AtomicBool::new(false),
            has_node_state: AtomicBool::new(false),
            closed: AtomicBool::new(false),
            is_inherited: false,
        }
    }

    /// Returns the session's handle.
    pub(crate) fn handle(&self) -> u64 {
        self.handle
    }

    /// Returns the session's slot.
    pub(crate) fn slot(&self) -> &Arc<Slot> {
        &self.slot
    }

    /// Returns the cluster's client.
    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    /// Returns the device that the session imitates.
    pub(crate) fn device(&self) -> &dyn Device {
        &*self.device
    }

    /// Reports whether it's a read-write session.
    pub(crate) fn is_read_write(&self) -> bool {
        self.read_write
    }

    /// Sends a request of this session to a node. The slot's cache learns the objects in the answer.
    /// `long_data` and `destination` are as in [`SendOptions`].
    ///
    /// # Errors
    ///
    /// Those of [`Client::send`].
    pub(crate) fn send(
        &self,
        route: Route,
        request: &Request,
        long_data: &[u8],
        destination: Option<&Destination<'_>>,
    ) -> Result<NodeResponse> {
        let route = self.authenticated_route(request).unwrap_or(route);
        let options =
            SendOptions { route, session: self.handle, long_data, destination, ..SendOptions::default() };

        let answer = self.device.send(self, request, options)?;
        if strongroom_client::is_watched() {
            call_details::record_request(self, request, long_data, Some(&answer));
        }
        Ok(answer)
    }

    /// Sends a request that the device has adapted.
    pub(crate) fn send_unchanged(&self, request: &Request, options: SendOptions<'_>) -> Result<NodeResponse> {
        if request.leaves_session_state() {
            self.has_node_state.store(true, Ordering::SeqCst);
        }
        let request = &*self.slot.to_cluster_request(request)?;
        let mut result = self.client.send(request, options);

        // This comes before the clean-up, so that a session that was closed meanwhile leaves no handles behind.
        for object in result.iter_mut().flat_map(|answer| answer.response.objects_mut()) {
            self.slot.register_object(object, request.leaves_session_state().then_some(self.handle));
        }
        self.clean_up_if_closed(request, result.as_ref().ok().map(|answer| &answer.response))?;

        let mut answer = result?;
        for object in answer.response.objects_mut() {
            self.slot.cache_object(object.clone());
        }
        Ok(answer)
    }

    /// Sends a request as [`Self::send`] does, for callers that don't need to know the node.
    ///
    /// # Errors
    ///
    /// Those of [`Client::send`].
    pub(crate) fn call(&self, route: Route, request: &Request) -> Result<Response> {
        self.send(route, request, &[], None).map(|answer| answer.response)
    }

    /// Authenticates the user for one use of a key (`CKU_CONTEXT_SPECIFIC`).
    ///
    /// # Errors
    ///
    /// Those of a login.
    pub(crate) fn authenticate_for(&self, key: Handle, password: Blob) -> Result<()> {
        *lock(&self.authenticated) = None;
        let answer = self.send(Route::Of(key), &Request::Confirm { key, password }, &[], None)?;
        *lock(&self.authenticated) = Some((key, answer.node));
        Ok(())
    }

    /// Reports whether the user has authenticated for a key since its last use.
    pub(crate) fn is_authenticated_for(&self, key: Handle) -> bool {
        lock(&self.authenticated).is_some_and(|(authenticated, _)| authenticated == key)
    }

    /// Returns the route for the first use of a key after an authentication for it: only one node knows about that.
    fn authenticated_route(&self, request: &Request) -> Option<Route> {
        let key = match request {
            Request::Sign { operation, .. } | Request::Open { operation, .. } => operation.key,
            Request::Decrypt(operation) | Request::SignRecover(operation) => operation.key,
            _ => return None,
        };
        let (key, node) = lock(&self.authenticated).take_if(|(authenticated, _)| *authenticated == key)?;
        Some(Route::Authenticated { key, node })
    }

    /// Deletes what the request left on nodes if another thread closed the session in the meantime. Token objects
    /// stay, so the application must get their handles.
    fn clean_up_if_closed(&self, request: &Request, response: Option<&Response>) -> Result<()> {
        if !request.leaves_session_state() || !self.closed.load(Ordering::SeqCst) {
            return Ok(());
        }
        self.client.close_session(self.handle);
        self.slot.remove_session_objects(self.handle);
        if response.is_some_and(|response| response.objects().any(|object| object.token)) {
            return Ok(());
        }
        Err(Error::new(ReturnCode::SESSION_CLOSED, "another thread closed the session in the meantime"))
    }

    /// Checks that the session can create an object with this template.
    ///
    /// # Errors
    ///
    /// `SESSION_READ_ONLY` for a token object in a read-only session.
    pub(crate) fn check_can_create(&self, template: &Attributes) -> Result<()> {
        self.check_can_change(template.bool(AttributeType::TOKEN) == Some(true))
    }

    /// Checks that the session can create or change a token object, or a session object.
    ///
    /// # Errors
    ///
    /// `SESSION_READ_ONLY` for a token object in a read-only session.
    pub(crate) fn check_can_change(&self, token: bool) -> Result<()> {
        if token && !self.read_write {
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

    /// Closes the session on the nodes that have its objects or operations. Call this after removing it from the table.
    pub(crate) fn close(&self) {
        self.closed.store(true, Ordering::SeqCst);
        if self.has_node_state.load(Ordering::SeqCst) {
            self.client.close_session(self.handle);
            self.slot.remove_session_objects(self.handle);
        }
    }

    /// Returns the session for a forked child. The parent's session objects stay when the child closes it.
    pub(crate) fn for_forked_child(&self, slot: &Arc<Slot>) -> Option<Self> {
        let operations = self
            .operations
            .try_lock()
            .map(|mut operations| std::mem::take(&mut *operations).for_forked_child())
            .unwrap_or_default();
        let client = slot.existing_client()?.clone();
        slot.register_session(self.read_write).ok()?;
        let search = self.search.try_lock().ok().and_then(|mut search| search.take());
        let child = Self::with(self.handle, slot.clone(), client, self.read_write, operations);
        let deferred = self.deferred.try_lock().map(|deferred| deferred.clone()).unwrap_or_default();
        let last_call = self.last_call.try_lock().map_or_else(|_| Instant::now(), |last_call| *last_call);
        Some(Self {
            search: Mutex::new(search),
            deferred: Mutex::new(deferred),
            last_call: Mutex::new(last_call),
            is_inherited: true,
            ..child
        })
    }
}

/// `C_GetSessionValidationFlags` (PKCS#11 3.2, section 5.6). Strongroom has no validated operations, so the flags are 0.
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
