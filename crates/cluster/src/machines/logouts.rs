//! Logouts in a cluster on several machines.
//!
//! A client proves its login with a *ticket*, and a logout is a committed change that revokes the ticket. The
//! machine that checked the password serves the ticket right away. Any other machine first registers the
//! client's program as a *remote login* (see `crates/store/src/etcd/remote_logins.rs`).
//!
//! A logout waits only for the machine that checked the password and for the registered machines. The others
//! can't serve the ticket without first catching up, so they need not be waited for.

use std::fmt::Display;
use std::sync::atomic::Ordering;

use strongroom_node::state::{RecordKey, Replica, Revision, TicketAuthorization, TicketOrigin};
use strongroom_store::SharedStore;
use strongroom_store::etcd::{DaemonId, ProgramId, RemoteLogin};

use crate::commit::batch::SealedBatch;
use crate::commit::coordinator::CommitCoordinator;
use crate::commit::draft::Draft;
use crate::replication::link::ReplicationLink;

impl CommitCoordinator {
    /// Prepares the node behind `link` to serve a ticket. Afterward, the node has applied any earlier logout
    /// of the ticket, and later logouts wait for this daemon. Returns `false` if this can't be ensured, for
    /// example because etcd doesn't respond.
    ///
    /// `authorization` caches the result, which stays valid until the cluster moves to another store.
    pub(crate) fn register_ticket(
        &self,
        link: &ReplicationLink,
        origin: &TicketOrigin,
        authorization: &mut TicketAuthorization,
    ) -> bool {
        let store_number = self.store_number.load(Ordering::Acquire);
        if authorization.store_number == store_number {
            return true;
        }

        let store = self.store();
        if let Some(shared) = store.shared()
            && origin.machine.map(DaemonId) != Some(shared.daemon())
        {
            let Some(login) = self.register_remote_login(link, shared, ProgramId(origin.process_group.0))
            else {
                return false;
            };
            authorization.remote_login = Some(Box::new(login));
        }

        authorization.store_number = store_number;
        true
    }

    /// Registers a program whose ticket another machine has issued, and waits until the node has applied all
    /// logouts from before the registration.
    fn register_remote_login(
        &self,
        link: &ReplicationLink,
        shared: &dyn SharedStore,
        program: ProgramId,
    ) -> Option<RemoteLogin> {
        let login = match shared.register_remote_login(program) {
            Ok(login) => login,
            Err(error) => {
                self.log_registration_failure(&error);
                return None;
            }
        };

        if link.acked() < login.revision {
            let caught_up = self.catch_up_with_others(&mut self.leader_state.lock(), shared, login.revision);
            if let Err(error) = caught_up {
                self.log_registration_failure(&error);
                return None;
            }
        }

        // Check again after the wait. The node may have been disconnected meanwhile, or this daemon may no
        // longer be sure that its state is current.
        if link.acked() < login.revision || !link.is_connected() || !shared.is_current() {
            return None;
        }
        Some(login)
    }

    fn log_registration_failure(&self, error: &dyn Display) {
        tracing::debug!(
            "cluster {}: a login of another machine can't be checked: {error}",
            self.cluster_name()
        );
    }

    /// Waits until all nodes that may serve a ticket have applied the logout at `revision`. Pass
    /// [`Revision::MAX`] to wait for the latest change.
    pub(crate) fn sync_logout(&self, revision: Revision, origin: &TicketOrigin) {
        let revision = revision.min(self.read(Replica::revision));
        if self.synced_revision.load(Ordering::Acquire) >= revision {
            return;
        }

        // If the ticket doesn't name the machine that issued it, the logout must wait for all machines.
        if let Some(shared) = self.store().shared()
            && let Some(issuer) = origin.machine
        {
            shared.sync_logout(revision, ProgramId(origin.process_group.0), DaemonId(issuer));
        } else {
            self.sync_including_logouts(revision);
        }
    }
}

impl Draft {
    /// Returns whether the draft consists only of logouts. A logout that also deletes a quorum token doesn't
    /// count.
    pub(crate) fn is_only_logout(&self) -> bool {
        let writes_only_logouts = self
            .writes
            .iter()
            .all(|write| write.replicated.as_ref().is_some_and(|write| is_logout(&write.key)));
        !self.writes.is_empty() && self.refreshed.is_empty() && writes_only_logouts
    }
}

impl SealedBatch {
    /// Returns whether the batch consists only of logouts.
    pub(crate) fn has_only_logouts(&self) -> bool {
        self.internal_writes.is_empty()
            && !self.writes.is_empty()
            && self.writes.iter().all(|write| is_logout(&write.key))
    }
}

fn is_logout(key: &RecordKey) -> bool {
    matches!(key, RecordKey::Revocation(_))
}
