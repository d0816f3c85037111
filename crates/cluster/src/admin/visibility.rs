//! Hides a cluster from applications. The setting is stored with the list of nodes, so all machines share it.

use crate::commit::draft::Draft;
use crate::records::keys::MEMBERS;
use crate::records::members::Members;
use crate::{Cluster, ClusterError};

impl Cluster {
    /// Returns whether the cluster is hidden. A hidden cluster has no PKCS#11 slot, so applications can't
    /// find it, but `strongroom` commands can still use it.
    pub fn is_hidden(&self) -> bool {
        self.coordinator.registers.read().members.is_hidden
    }

    /// Hides the cluster from applications, or makes it visible again.
    ///
    /// # Errors
    ///
    /// Fails if the commit fails.
    pub fn set_hidden(&self, is_hidden: bool) -> Result<(), ClusterError> {
        if self.is_hidden() == is_hidden {
            return Ok(());
        }

        self.coordinator.change_registers(|registers| {
            let members = Members { is_hidden, ..registers.members.clone() };
            Ok(Draft::set_register(MEMBERS, &members)?)
        })
    }
}
