//! The record of a cluster's slot, which all machines share.

use serde::{Deserialize, Serialize};
use strongroom_formats::v2;

use crate::draft::Draft;
use crate::keys::MEMBERS;
use crate::members::Members;
use crate::{Cluster, ClusterError};

/// Where applications find a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Slot {
    /// Nowhere: only commands reach the cluster.
    Hidden,
    /// At this position of `client.toml`.
    At(u32),
}

impl Cluster {
    /// Returns the slot, if one was recorded.
    pub fn slot(&self) -> Option<Slot> {
        self.coordinator.registers.read().members.slot
    }

    /// Records the slot, or removes the record.
    ///
    /// # Errors
    ///
    /// Those of the store.
    pub fn set_slot(&self, slot: Option<Slot>) -> Result<(), ClusterError> {
        if self.slot() == slot {
            return Ok(());
        }
        self.coordinator.change_registers(|registers| {
            Ok((Draft::note(MEMBERS, &Members { slot, ..registers.members.clone() })?, ()))
        })
    }
}

impl From<Slot> for v2::Slot {
    fn from(slot: Slot) -> Self {
        match slot {
            Slot::Hidden => Self::Hidden,
            Slot::At(position) => Self::At(position),
        }
    }
}

impl From<v2::Slot> for Slot {
    fn from(slot: v2::Slot) -> Self {
        match slot {
            v2::Slot::Hidden => Self::Hidden,
            v2::Slot::At(position) => Self::At(position),
        }
    }
}
