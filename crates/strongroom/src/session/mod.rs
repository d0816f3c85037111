//! A connection to a cluster, for the commands that manage users and keys.
//!
//! Commands get a [`Session`] from the [`SessionManager`]. This file sends a session's requests, `login.rs`
//! logs in and out, and `hints.rs` suggests commands after a request has been rejected.

mod hints;
mod identity;
mod login;
mod manager;
pub(crate) mod node_views;
pub(crate) mod selector;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use strongroom_client::{Client, ClusterConfig, ReconnectPolicy, Route, SendOptions};
use strongroom_daemon_home::Home;
use strongroom_model::{
    AttributeType, Attributes, Error, Handle, NodeId, ObjectInfo, ProfileSettings, Quirk, ReturnCode, limits,
};
use strongroom_wire::{AttributeResult, Extras, Found, Ownership, Request, Response};

use self::hints::Invocation;
pub(crate) use self::login::LoggedInUser;
pub(crate) use self::manager::SessionManager;
use self::selector::{load_config, select_cluster};
use crate::error::CliError;

/// The ID of the only PKCS#11 session that a command opens in a cluster.
const SESSION_ID: u64 = 1;
const DEFAULT_SEND_OPTIONS: SendOptions<'static> = SendOptions {
    route: Route::Any,
    session: SESSION_ID,
    extras: None,
    reconnect: ReconnectPolicy::Reconnect,
    long_data: &[],
    destination: None,
};
/// How long [`Session::call_nodes`] waits for the nodes to respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(8);

/// A connection to a cluster, with or without a login.
pub(crate) struct Session {
    state: Rc<SessionState>,
}

/// The state of a [`Session`], which the commands of interactive mode share. Dropping it logs out.
struct SessionState {
    client: Arc<Client>,
    home: Home,
    cluster: String,
    logged_in: RefCell<Option<LoggedInUser>>,
    /// The options of the running command, which the commands in hints have to repeat.
    invocation: RefCell<Invocation>,
    /// Whether dropping the session skips the logout, which would commit a change to the cluster. The login's
    /// ticket (the proof that nodes accept in place of the password) then remains valid. That is safe,
    /// because only this process has the ticket.
    skips_logout: Cell<bool>,
}

impl Session {
    /// Creates a session for a cluster, which doesn't have to be in the data directory's `client.toml`.
    pub(crate) fn new(home: Home, config: ClusterConfig) -> Self {
        let cluster = config.name.clone();
        let state = SessionState {
            client: Arc::new(Client::new(config).reporting_failed_requests()),
            home,
            cluster,
            logged_in: RefCell::new(None),
            invocation: RefCell::default(),
            skips_logout: Cell::new(false),
        };
        Self { state: Rc::new(state) }
    }

    /// Creates a session from `client.toml` without updating the file first. An update locks the data
    /// directory, and would deadlock a caller that already holds the lock.
    pub(crate) fn from_saved_config(home: &Home, cluster: &str) -> Result<Self, CliError> {
        let config = select_cluster(load_config(&home.client_config())?, Some(cluster))?;
        Ok(Self::new(home.clone(), config))
    }

    /// Returns the data directory that the cluster belongs to.
    pub(crate) fn home(&self) -> &Home {
        &self.state.home
    }

    /// Returns the name of the cluster.
    pub(crate) fn cluster(&self) -> &str {
        &self.state.cluster
    }

    fn client(&self) -> &Client {
        &self.state.client
    }

    /// Sends a request to any node. If the node rejects the request, the error includes a hint where one is
    /// known.
    pub(crate) fn call(&self, request: &Request) -> Result<Response, CliError> {
        self.try_call(request).map_err(|error| self.rejection_error(error, request))
    }

    /// Sends a request to any node, and returns the node's own error so that the caller can inspect it.
    pub(crate) fn try_call(&self, request: &Request) -> Result<Response, Error> {
        Ok(self.client().send(request, DEFAULT_SEND_OPTIONS)?.response)
    }

    /// Sends a request to a node that has the object `handle`.
    pub(crate) fn call_for_object(&self, handle: Handle, request: &Request) -> Result<Response, CliError> {
        Ok(self.try_call_for_object(handle, request)?)
    }

    /// Sends a request like [`Self::call_for_object`], and returns the node's own error so that the caller
    /// can inspect it.
    pub(crate) fn try_call_for_object(&self, handle: Handle, request: &Request) -> Result<Response, Error> {
        let options = SendOptions { route: Route::Of(handle), ..DEFAULT_SEND_OPTIONS };
        Ok(self.client().send(request, options)?.response)
    }

    /// Sends a request together with quorum approvals or the ACL of a new key. The request goes to a node
    /// that has the object `handle`, or to any node if `handle` is `None`.
    pub(crate) fn call_with_extras(
        &self,
        handle: Option<Handle>,
        extras: &Extras,
        request: &Request,
    ) -> Result<Response, CliError> {
        let route = handle.map_or(Route::Any, Route::Of);
        let options = SendOptions { route, extras: Some(extras), ..DEFAULT_SEND_OPTIONS };
        let reply =
            self.client().send(request, options).map_err(|error| self.rejection_error(error, request))?;
        Ok(reply.response)
    }

    /// Sends a request whose response carries no data.
    pub(crate) fn execute(&self, extras: &Extras, request: &Request) -> Result<(), CliError> {
        Ok(self.call_with_extras(None, extras, request)?.into_done()?)
    }

    /// Sends a request to several nodes in parallel, and returns their results in the order of `nodes`.
    ///
    /// The error for an unreachable node is `CKR_DEVICE_ERROR` or `CKR_TOKEN_NOT_PRESENT`.
    pub(crate) fn call_nodes(&self, nodes: &[NodeId], request: &Request) -> Vec<Result<Response, Error>> {
        let (sender, receiver) = mpsc::channel();
        for (index, node) in nodes.iter().copied().enumerate() {
            let client = Arc::clone(&self.state.client);
            let sender = sender.clone();
            let request = request.clone();

            // The thread isn't joined, because the node may never respond.
            thread::spawn(move || {
                let options = SendOptions {
                    route: Route::Node(node),
                    reconnect: ReconnectPolicy::TryOnce,
                    ..DEFAULT_SEND_OPTIONS
                };
                let result = client.send(&request, options).map(|reply| reply.response);
                let _ = sender.send((index, result));
            });
        }
        // Dropping the original sender lets the loop below end as soon as all threads have finished.
        drop(sender);

        // Every result starts as a timeout error, and is replaced if the node responds before the deadline.
        let mut results: Vec<_> = nodes.iter().map(|node| Err(timeout_error(*node))).collect();
        let deadline = Instant::now() + RESPONSE_TIMEOUT;
        while let Ok((index, result)) =
            receiver.recv_timeout(deadline.saturating_duration_since(Instant::now()))
        {
            results[index] = result;
        }
        results
    }

    /// Sends a request to one particular node.
    pub(crate) fn call_node(&self, node: NodeId, request: &Request) -> Result<Response, Error> {
        self.call_nodes(&[node], request).remove(0)
    }

    /// Returns the error for a command that has reached none of the cluster's nodes.
    pub(crate) fn unreachable_error(&self) -> CliError {
        let message =
            format!("no node of cluster {} can be reached: run `strongroom status`", self.cluster());
        Error::new(ReturnCode::TOKEN_NOT_PRESENT, message).into()
    }

    /// Reads attributes of an object. Attributes that are sensitive, or invalid for the object, are omitted.
    pub(crate) fn attributes(&self, handle: Handle, types: &[AttributeType]) -> Result<Attributes, CliError> {
        let request = Request::GetAttributes { handle, types: types.to_vec() };
        let results = self.call_for_object(handle, &request)?.into_attributes()?;

        let values = types.iter().zip(results).filter_map(|(attribute, result)| match result {
            AttributeResult::Value(value) => Some((*attribute, value)),
            AttributeResult::Sensitive | AttributeResult::Invalid => None,
        });
        Ok(values.collect())
    }

    /// Returns the owner of a key, the users that it's shared with, and its quorum values.
    pub(crate) fn ownership(&self, handle: Handle) -> Result<Ownership, CliError> {
        Ok(self.try_call_for_object(handle, &Request::Ownership { handle })?.into_ownership()?)
    }

    /// Returns the objects of any class that match a template. Only the responding node's session objects are
    /// included.
    pub(crate) fn find_objects(&self, template: &Attributes) -> Result<Vec<ObjectInfo>, CliError> {
        read_all_pages(template, |template, after, limit| {
            Ok(self.call(&Request::Find { template, after, limit })?.into_found()?)
        })
    }

    /// Returns the label and the serial number of the cluster's token, as applications and the daemon's
    /// status show them.
    pub(crate) fn token_label_and_serial(&self) -> Result<(String, String), CliError> {
        let info = self.client().probe()?;
        let (token_serial, _hsm_serial) = strongroom_model::split_serial(&info.serial);
        Ok((info.label.clone(), token_serial.to_owned()))
    }

    /// Returns the serial number in the form that nodes report, which names this cluster as the destination
    /// of a masked key or user. After a restore in place, it is longer than the token's serial number.
    pub(crate) fn reported_serial(&self) -> Result<String, CliError> {
        Ok(self.client().probe()?.serial.clone())
    }

    /// Returns all nodes of the cluster, including unreachable ones.
    pub(crate) fn nodes(&self) -> Result<Vec<NodeId>, CliError> {
        Ok(self.client().probe()?.members.iter().map(|member| member.node).collect())
    }

    /// Returns the nodes that hold session objects of this process.
    pub(crate) fn session_object_nodes(&self) -> Vec<NodeId> {
        self.client().used_nodes()
    }

    /// Returns the cluster's profile with its options. A node is queried only if the client doesn't know them
    /// yet.
    pub(crate) fn profile_settings(&self) -> Result<ProfileSettings, CliError> {
        match self.client().cluster() {
            Some(cached) => Ok(cached.profile_settings()),
            None => Ok(self.client().probe()?.profile_settings()),
        }
    }

    /// Returns whether commands must accept and print only what cloudhsm-cli does, without their own
    /// extensions.
    pub(crate) fn imitates_cloudhsm_cli(&self) -> Result<bool, CliError> {
        Ok(self.profile_settings()?.has(Quirk::VendorCli))
    }

    /// Returns whether a quirk (a CloudHSM behavior that can be turned on or off) is in effect. This is for
    /// the quirks that apply only while the cluster imitates cloudhsm-cli.
    pub(crate) fn has_cli_quirk(&self, quirk: Quirk) -> Result<bool, CliError> {
        Ok(self.imitates_cloudhsm_cli()? && self.profile_settings()?.has(quirk))
    }
}

impl Drop for SessionState {
    fn drop(&mut self) {
        self.client.close_session(SESSION_ID);
        if !self.skips_logout.get() {
            // Logging out fails if no user is logged in, which is harmless.
            let _ = self.client.logout();
        }
    }
}

/// Collects all pages of a search. `read_page` receives the template, the last handle of the previous page,
/// and the page size.
pub(crate) fn read_all_pages(
    template: &Attributes,
    read_page: impl Fn(Attributes, Option<Handle>, u32) -> Result<Found, CliError>,
) -> Result<Vec<ObjectInfo>, CliError> {
    let limit = u32::try_from(limits::MAX_FOUND).unwrap_or(u32::MAX);

    let mut objects = Vec::new();
    let mut after = None;
    loop {
        let found = read_page(template.clone(), after, limit)?;
        after = found.objects.last().map(|object| object.handle);
        objects.extend(found.objects);
        if !found.more || after.is_none() {
            return Ok(objects);
        }
    }
}

fn timeout_error(node: NodeId) -> Error {
    let message = format!("node {} didn't respond within {} seconds", node.0, RESPONSE_TIMEOUT.as_secs());
    Error::new(ReturnCode::DEVICE_ERROR, message)
}
