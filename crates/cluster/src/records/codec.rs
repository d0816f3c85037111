//! Converts the cluster's records to the structs of [`strongroom_formats`], and back.

use strongroom_formats::{Unreadable, read, v2, write};
use strongroom_model::{Blob, NodeId};
use strongroom_node::state::Record;

use crate::records::members::Members;
use crate::records::meta::Meta;
use crate::records::registers::Machine;
use crate::records::sealer::Fingerprint;
use crate::records::stale::StaleRecord;

/// A value that can be stored.
pub(crate) trait Persistent: Sized {
    /// Encodes it in the newest format.
    fn encode(&self) -> Blob;

    /// Decodes it from any known format.
    ///
    /// # Errors
    ///
    /// [`Unreadable`].
    fn decode(format: u8, bytes: &[u8]) -> Result<Self, Unreadable>;
}

impl Persistent for Record {
    fn encode(&self) -> Blob {
        self.encode()
    }

    fn decode(format: u8, bytes: &[u8]) -> Result<Self, Unreadable> {
        Self::decode(format, bytes)
    }
}

/// The number of starts, or the next free handle.
impl Persistent for u64 {
    fn encode(&self) -> Blob {
        write(&v2::Count(*self))
    }

    fn decode(format: u8, bytes: &[u8]) -> Result<Self, Unreadable> {
        read(format, bytes).map(|v2::Count(count)| count)
    }
}

impl Persistent for Meta {
    fn encode(&self) -> Blob {
        let Self { name, serial, token_serial, profile, nodes, epoch, masking, former } = self;
        write(&v2::Cluster {
            name: name.clone(),
            serial: serial.clone(),
            token_serial: token_serial.clone(),
            profile: (*profile).into(),
            nodes: numbers(nodes),
            epoch: *epoch,
            masking: masking.clone(),
            previous: (*former != v2::FormerKeys::default()).then(|| former.clone()),
        })
    }

    fn decode(format: u8, bytes: &[u8]) -> Result<Self, Unreadable> {
        let v2::Cluster { name, serial, profile, nodes, epoch, masking, previous: former, token_serial } =
            read(format, bytes)?;
        Ok(Self {
            name,
            serial,
            token_serial,
            profile: profile.into(),
            nodes: ids(nodes),
            epoch,
            masking,
            former: former.unwrap_or_default(),
        })
    }
}

impl Persistent for Members {
    fn encode(&self) -> Blob {
        let Self { nodes, next, epoch, is_hidden } = self;
        let slot = if *is_hidden { Some(v2::Slot::Hidden) } else { None };
        write(&v2::Members { nodes: numbers(nodes), next: *next, epoch: *epoch, slot })
    }

    fn decode(format: u8, bytes: &[u8]) -> Result<Self, Unreadable> {
        let v2::Members { nodes, next, epoch, slot } = read(format, bytes)?;
        Ok(Self { nodes: ids(nodes), next, epoch, is_hidden: slot == Some(v2::Slot::Hidden) })
    }
}

impl Persistent for Machine {
    fn encode(&self) -> Blob {
        let node = |(node, address): (&NodeId, &Option<String>)| v2::MachineNode {
            node: node.0,
            address: address.clone(),
        };
        write(&v2::Machine { name: self.name.clone(), nodes: self.nodes.iter().map(node).collect() })
    }

    fn decode(format: u8, bytes: &[u8]) -> Result<Self, Unreadable> {
        let v2::Machine { name, nodes } = read(format, bytes)?;
        let nodes = nodes.into_iter().map(|node| (NodeId(node.node), node.address)).collect();
        Ok(Self { name, nodes })
    }
}

impl Persistent for Fingerprint {
    fn encode(&self) -> Blob {
        let Self { count, sum } = self;
        write(&v2::State { count: *count, sum: *sum })
    }

    fn decode(format: u8, bytes: &[u8]) -> Result<Self, Unreadable> {
        let v2::State { count, sum } = read(format, bytes)?;
        Ok(Self { count, sum })
    }
}

impl Persistent for StaleRecord {
    fn encode(&self) -> Blob {
        let version =
            |(revision, record): &(u64, Record)| v2::Version { revision: *revision, record: record.into() };
        write(&v2::Missed { version: self.as_ref().map(version) })
    }

    fn decode(format: u8, bytes: &[u8]) -> Result<Self, Unreadable> {
        let v2::Missed { version: has } = read(format, bytes)?;
        has.map(|v2::Version { revision, record }| Ok((revision, record.try_into()?))).transpose()
    }
}

fn numbers(nodes: &[NodeId]) -> Vec<u16> {
    nodes.iter().map(|node| node.0).collect()
}

fn ids(nodes: Vec<u16>) -> Vec<NodeId> {
    nodes.into_iter().map(NodeId).collect()
}
