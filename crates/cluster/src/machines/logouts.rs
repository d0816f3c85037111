//! Logouts on several machines. A logout waits only for the machines that may serve its ticket.
//!
//! Those are the machine that checked the password, and the machines that have the program as a guest (`guests.rs` of the store).
//! The others can't tell whether they miss the logout, so no answer waits for them because of it.

use std::sync::atomic::Ordering;

use strongroom_node::state::{Admission, RecordKey, Replica, Revision, TicketOrigin};
use strongroom_store::SharedStore;
use strongroom_store::etcd::{DaemonId, ProgramId, RemoteLogin};

use crate::commit::batch::Sealed;
use crate::commit::coordinator::CommitCoordinator;
use crate::commit::draft::Draft;
use crate::replication::link::ReplicationLink;

impl CommitCoordinator {
    /// Makes sure that a node has the earlier logouts of a ticket, and that later ones wait for it. Returns false if etcd doesn't
    /// answer.
    pub(crate) fn admit(
        &self,
        link: &ReplicationLink,
        origin: &TicketOrigin,
        admission: &mut Admission,
    ) -> bool {
        let store_number = self.store_number.load(Ordering::Acquire);
        if admission.store_number == store_number {
            return true;
        }
        let store = self.store();
        if let Some(shared) = store.shared().filter(|shared| origin.machine != Some(shared.daemon().0)) {
            let Some(guest) = self.admit_guest(link, shared, ProgramId(origin.process_group.0)) else {
                return false;
            };
            admission.guest = Some(Box::new(guest));
        }
        admission.store_number = store_number;
        true
    }

    fn admit_guest(
        &self,
        link: &ReplicationLink,
        shared: &dyn SharedStore,
        program: ProgramId,
    ) -> Option<RemoteLogin> {
        let complain = |error: &dyn std::fmt::Display| {
            tracing::debug!(
                "cluster {}: a login of another machine can't be checked: {error}",
                self.cluster()
            );
        };
        let guest = shared.register_remote_login(program).inspect_err(|error| complain(error)).ok()?;
        if link.acked() < guest.revision {
            let caught_up = self.catch_up_with_others(&mut self.leader_state.lock(), shared, guest.revision);
            caught_up.inspect_err(|error| complain(error)).ok()?;
        }
        // The node may have lost its connection while it waited.
        (link.acked() >= guest.revision && link.is_connected() && shared.is_current()).then_some(guest)
    }

    /// Waits until all nodes that may serve a ticket have a logout; [`Revision::MAX`] stands for the last change.
    pub(crate) fn settle_logout(&self, revision: Revision, origin: &TicketOrigin) {
        let revision = revision.min(self.read(Replica::revision));
        if self.settled.load(Ordering::Acquire) >= revision {
            return;
        }
        match (self.store().shared(), origin.machine) {
            (Some(shared), Some(machine)) => {
                shared.sync_logout(revision, ProgramId(origin.process_group.0), DaemonId(machine));
            }
            _ => self.settle_everywhere(revision),
        }
    }
}

impl Draft {
    /// Returns whether the change is a logout, and ends no quorum token.
    pub(crate) fn is_only_logout(&self) -> bool {
        let mut keys = self.writes.iter().map(|write| write.node.as_ref().map(|write| &write.key));
        !self.writes.is_empty() && self.ended.is_empty() && keys.all(|key| key.is_some_and(is_logout))
    }
}

impl Sealed {
    /// Returns whether the batch changes nothing but logouts.
    pub(crate) fn has_only_logouts(&self) -> bool {
        self.notes.is_empty()
            && !self.writes.is_empty()
            && self.writes.iter().all(|write| is_logout(&write.key))
    }
}

fn is_logout(key: &RecordKey) -> bool {
    matches!(key, RecordKey::Revocation(_))
}
