//! Requests on a node that is disconnected from its cluster, and so may have missed changes (docs/reference/attacks.md, A34).
//!
//! Under `standard` and `strict` the node rejects each request that depends on the cluster's state, before it does anything.
//! The client can then send the request to another node. Session objects stay usable. Under `cloudhsm` the node answers, as
//! AWS CloudHSM's nodes do, and marks its answers as stale. It rejects only changes, which it can't commit.

use std::cell::Cell;

use strongroom_model::{Error, Profile, ProfileSettings, Result, ReturnCode};
use strongroom_wire::Readiness;

use crate::access::Caller;
use crate::node::Node;
use crate::state::{Admission, RecordKey, Revision, TicketOrigin};
use crate::users::ticket::Principal;

/// Whether a node can use the cluster's state for one request.
#[derive(Debug, Default)]
pub(crate) struct RequestStaleness {
    /// The cluster's profile and options.
    pub(crate) profile_settings: ProfileSettings,
    /// True while a rehearsal has replaced them with those of `cloudhsm`.
    pub(crate) is_forecast: bool,
    connected: bool,
    /// Whether it answers requests that depend on the cluster's state.
    serves: bool,
    refused: Cell<bool>,
    /// The latest change that the answer depends on.
    observed: Cell<Revision>,
}

impl RequestStaleness {
    pub(crate) fn new(connected: bool, profile_settings: ProfileSettings) -> Self {
        let serves = connected || profile_settings.profile == Profile::CloudHsm;
        Self { profile_settings, connected, serves, ..Self::default() }
    }

    /// Notes that the answer depends on a change; [`Revision::MAX`] stands for the node's last one.
    pub(crate) fn observe(&self, revision: Revision) {
        self.observed.set(self.observed.get().max(revision));
    }

    /// Returns the latest change that the answer depends on.
    pub(crate) fn observed(&self) -> Revision {
        self.observed.get()
    }

    /// Returns the readiness that the reply reports.
    pub(crate) fn readiness(&self) -> Readiness {
        match self {
            Self { refused, .. } if refused.get() => Readiness::Disconnected,
            Self { connected: true, .. } => Readiness::Ready,
            // The answer didn't depend on the cluster's state, or else the request would have been refused.
            Self { serves: false, .. } => Readiness::Ready,
            Self { .. } => Readiness::Stale,
        }
    }
}

impl Caller<'_> {
    /// Checks that the node can use the cluster's state. To be called before the request changes anything.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_ERROR` on a disconnected node. The reply then reports [`Readiness::Disconnected`].
    pub(crate) fn require_cluster_state(&self) -> Result<()> {
        self.staleness.observe(Revision::MAX);
        self.require_single_records()
    }

    /// As [`Self::require_cluster_state`], for a request that depends on single records. The caller notes their versions.
    pub(crate) fn require_single_records(&self) -> Result<()> {
        if self.staleness.serves {
            return Ok(());
        }
        self.staleness.refused.set(true);
        Err(self.node.disconnected("serves only session objects"))
    }

    /// Checks that the node has all logouts of the caller's processes, also those that didn't wait for this machine.
    ///
    /// # Errors
    ///
    /// As [`Self::require_cluster_state`].
    pub(crate) fn require_logouts(&self) -> Result<()> {
        let origin = TicketOrigin { process_group: self.hello.process_group, machine: None };
        let has_them =
            self.staleness.connected && self.node.cluster_handle.admit(&origin, &mut Admission::default());
        if has_them || self.profile == Profile::CloudHsm {
            return Ok(());
        }
        self.staleness.refused.set(true);
        Err(self.node.disconnected("can't check the login"))
    }

    /// Marks a failed commit for another node, if this one is disconnected. Nothing was changed, so another can do it.
    pub(crate) fn redirect_if_disconnected(&self, error: Error) -> Error {
        if !self.node.cluster_handle.is_connected() {
            self.staleness.refused.set(true);
        }
        error
    }

    /// Marks a request for another node if the daemon's stop has ended its search for a prime. Nothing was
    /// changed, so the client may retry.
    pub(crate) fn redirect_if_canceled(&self, error: Error) -> Error {
        let Some(canceled) = strongroom_crypto::prime_search_cancellation() else { return error };
        self.staleness.refused.set(true);
        canceled
    }
}

impl Node {
    /// Returns why a login that looks void here may still be valid: the node may have missed the user's new password, for
    /// example. Returns `None` if the login has ended.
    pub(crate) fn unverifiable_login_error(&self, principal: &Principal, connected: bool) -> Option<Error> {
        if connected {
            let (role, user) = principal.role_and_name();
            return self.cluster_handle.must_not_be_stale(&[RecordKey::User(role, user)]).err();
        }
        Some(self.disconnected("can't check the login"))
    }

    fn disconnected(&self, consequence: &str) -> Error {
        Error::new(
            ReturnCode::DEVICE_ERROR,
            format!(
                "node {} is disconnected from its cluster and {consequence}: run `strongroom status` to find a connected node",
                self.id.0
            ),
        )
    }
}
