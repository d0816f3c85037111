//! Whether applications can find a cluster. All machines share that record.

use crate::commit::draft::Draft;
use crate::records::keys::MEMBERS;
use crate::records::members::Members;
use crate::{Cluster, ClusterError};

impl Cluster {
    /// Returns whether the cluster gets no slot, so that only commands reach it.
    pub fn is_hidden(&self) -> bool {
        self.coordinator.registers.read().members.is_hidden
    }

    /// Hides the cluster, or lets it get a slot again.
    ///
    /// # Errors
    ///
    /// Those of the store.
    pub fn set_hidden(&self, is_hidden: bool) -> Result<(), ClusterError> {
        if self.is_hidden() == is_hidden {
            return Ok(());
        }
        self.coordinator.change_registers(|registers| {
            Ok((Draft::note(MEMBERS, &Members { is_hidden, ..registers.members.clone() })?, ()))
        })
    }
}
