//! Decides which requests a node serves while it's disconnected from its cluster. Such a node may have missed
//! changes, so its state may be *stale* (docs/reference/attacks.md, A34).
//!
//! With the `standard` and `strict` profiles, the node rejects every request that depends on the cluster's
//! state, before the request has any effect. The client can then retry on another node. Session objects stay
//! usable.
//!
//! With the `cloudhsm` profile, the node responds as AWS CloudHSM's nodes do, and marks its responses as
//! stale. The node rejects only changes, because it can't commit them.

use std::cell::Cell;

use strongroom_model::{Error, Profile, ProfileSettings, Result, ReturnCode};
use strongroom_wire::Readiness;

use crate::access::Caller;
use crate::node::Node;
use crate::state::{RecordKey, Revision, TicketAuthorization, TicketOrigin};
use crate::users::ticket::Principal;

/// Tracks, for one request, whether the node can use the cluster's state, and which revision the response
/// depends on.
#[derive(Debug, Default)]
pub(crate) struct RequestStaleness {
    /// The profile and the options that apply to the request. [`Caller::profile`] and
    /// [`Caller::profile_settings`] are copies of this field.
    pub(crate) profile_settings: ProfileSettings,
    /// Whether the request is a *forecast*: a dry run that predicts CloudHSM's response in a cluster with
    /// another profile. `Connection::handle_dry_run` sets this field when it replaces `profile_settings` with
    /// those of the `cloudhsm` profile. The code that looks up and authorizes keys reads it.
    pub(crate) is_forecast: bool,
    /// Whether the node was connected to its cluster when the request arrived.
    connected: bool,
    /// Whether the node serves requests that depend on the cluster's state.
    serves_cluster_state: bool,
    /// Whether the node has rejected the request without any effect, so that another node can execute it.
    redirected: Cell<bool>,
    /// The latest revision that the response depends on. The response is delayed until all nodes have this
    /// revision.
    observed: Cell<Revision>,
}

impl RequestStaleness {
    pub(crate) fn new(connected: bool, profile_settings: ProfileSettings) -> Self {
        let serves_cluster_state = connected || profile_settings.profile == Profile::CloudHsm;
        Self { profile_settings, connected, serves_cluster_state, ..Self::default() }
    }

    /// Records that the response depends on a revision. [`Revision::MAX`] means the node's latest revision.
    pub(crate) fn observe(&self, revision: Revision) {
        self.observed.set(self.observed.get().max(revision));
    }

    /// Returns the latest revision that the response depends on.
    pub(crate) fn observed(&self) -> Revision {
        self.observed.get()
    }

    /// Returns the readiness that the reply reports.
    pub(crate) fn readiness(&self) -> Readiness {
        if self.redirected.get() {
            return Readiness::Disconnected;
        }

        // Only a disconnected node that still serves the cluster's state can give a stale response. Any other
        // disconnected node has redirected all requests that depend on that state.
        if !self.connected && self.serves_cluster_state { Readiness::Stale } else { Readiness::Ready }
    }
}

impl Caller<'_> {
    /// Checks that the node can use the cluster's state, and records that the response depends on all of that
    /// state. Call this method before the request changes anything.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_ERROR` on a disconnected node. The reply then reports [`Readiness::Disconnected`].
    pub(crate) fn require_cluster_state(&self) -> Result<()> {
        self.staleness.observe(Revision::MAX);
        self.require_individual_records()
    }

    /// Like [`Self::require_cluster_state`], but for a request that depends only on individual records. The
    /// handler must pass each record's `version`, which is the revision of its last change, to
    /// [`RequestStaleness::observe`].
    pub(crate) fn require_individual_records(&self) -> Result<()> {
        if self.staleness.serves_cluster_state {
            return Ok(());
        }

        self.staleness.redirected.set(true);
        Err(self.node.disconnected_error("serves only session objects"))
    }

    /// Checks that the node has received all logouts of the caller's process group. In a cluster on several
    /// machines, a logout waits only for some machines, so this node may have to catch up first.
    ///
    /// The `cloudhsm` profile tolerates stale state, so with it the check always passes.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_ERROR` if the node may have missed a logout. The reply then reports
    /// [`Readiness::Disconnected`].
    pub(crate) fn require_no_missed_logout(&self) -> Result<()> {
        // There is no ticket yet. `authorize_ticket` is called for its side effect: it makes the node receive
        // all earlier logouts. `machine: None` keeps it from skipping that step, as it may for a ticket that
        // this machine issued.
        let origin = TicketOrigin { process_group: self.hello.process_group, machine: None };
        let is_caught_up = self.staleness.connected
            && self.node.cluster_handle.authorize_ticket(&origin, &mut TicketAuthorization::default());
        if is_caught_up || self.profile == Profile::CloudHsm {
            return Ok(());
        }

        self.staleness.redirected.set(true);
        Err(self.node.disconnected_error("can't check the login"))
    }

    /// Returns the error of a failed commit, and lets the client retry on another node if this node is
    /// disconnected. A retry is safe, because the failed commit has changed nothing.
    pub(crate) fn redirect_if_disconnected(&self, error: Error) -> Error {
        if !self.node.cluster_handle.is_connected() {
            self.staleness.redirected.set(true);
        }
        error
    }

    /// Returns the error of a failed key generation. If the daemon's shutdown has canceled the search for a
    /// prime, reports the cancellation instead, and lets the client retry on another node. A retry is safe,
    /// because nothing has changed.
    pub(crate) fn redirect_if_canceled(&self, error: Error) -> Error {
        let Some(canceled) = strongroom_crypto::prime_search_cancellation() else { return error };
        self.staleness.redirected.set(true);
        canceled
    }
}

impl Node {
    /// Decides whether a login that looks invalid on this node has really ended.
    ///
    /// Returns an error if the login may still be valid, for example because the node has missed the user's
    /// new password. Returns `None` if the login has certainly ended.
    pub(crate) fn unverifiable_login_error(&self, principal: &Principal, connected: bool) -> Option<Error> {
        if !connected {
            return Some(self.disconnected_error("can't check the login"));
        }

        let (role, name) = principal.role_and_name();
        self.cluster_handle.check_not_stale(&[RecordKey::User(role, name)]).err()
    }

    /// Returns the error for a request that this node rejects because it's disconnected. In the message,
    /// `consequence` follows "the node is disconnected from its cluster and".
    fn disconnected_error(&self, consequence: &str) -> Error {
        let node = self.id.0;
        let message = format!(
            "node {node} is disconnected from its cluster and {consequence}: run `strongroom status` to find a \
             connected node"
        );
        Error::new(ReturnCode::DEVICE_ERROR, message)
    }
}
