//! Encodes and decodes the cluster's records, by converting them to and from the structs of
//! [`strongroom_formats`].

use strongroom_formats::{Unreadable, read, v2, write};
use strongroom_model::{Blob, NodeId};
use strongroom_node::state::Record;

use super::members::Members;
use super::meta::Meta;
use super::registers::Machine;
use super::sealer::Fingerprint;
use super::stale::StaleRecord;

/// A value that can be stored as the content of a record.
pub(crate) trait Persistent: Sized {
    /// Encodes the value in the newest record format.
    fn encode(&self) -> Blob;

    /// Decodes a value that was stored in the record format `format`.
    ///
    /// # Errors
    ///
    /// [`Unreadable`] if the format is unknown, or the bytes are invalid.
    fn decode(format: u8, bytes: &[u8]) -> Result<Self, Unreadable>;
}

/// Delegates to the inherent methods of [`Record`], which have the same names.
impl Persistent for Record {
    fn encode(&self) -> Blob {
        self.encode()
    }

    fn decode(format: u8, bytes: &[u8]) -> Result<Self, Unreadable> {
        Self::decode(format, bytes)
    }
}

/// A counter, such as the number of starts or the next free handle.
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
        let Self { name, serial, token_serial, profile, nodes, epoch, masking, previous } = self;
        let previous = if *previous == v2::PreviousKeys::default() { None } else { Some(previous.clone()) };

        write(&v2::Cluster {
            name: name.clone(),
            serial: serial.clone(),
            token_serial: token_serial.clone(),
            profile: (*profile).into(),
            nodes: to_numbers(nodes),
            epoch: *epoch,
            masking: masking.clone(),
            previous,
        })
    }

    fn decode(format: u8, bytes: &[u8]) -> Result<Self, Unreadable> {
        let v2::Cluster { name, serial, profile, nodes, epoch, masking, previous, token_serial } =
            read(format, bytes)?;

        Ok(Self {
            name,
            serial,
            token_serial,
            profile: profile.into(),
            nodes: to_node_ids(nodes),
            epoch,
            masking,
            previous: previous.unwrap_or_default(),
        })
    }
}

impl Persistent for Members {
    fn encode(&self) -> Blob {
        let Self { nodes, next, epoch, is_hidden } = self;
        let slot = if *is_hidden { Some(v2::Slot::Hidden) } else { None };
        write(&v2::Members { nodes: to_numbers(nodes), next: *next, epoch: *epoch, slot })
    }

    fn decode(format: u8, bytes: &[u8]) -> Result<Self, Unreadable> {
        let v2::Members { nodes, next, epoch, slot } = read(format, bytes)?;
        Ok(Self { nodes: to_node_ids(nodes), next, epoch, is_hidden: slot == Some(v2::Slot::Hidden) })
    }
}

impl Persistent for Machine {
    fn encode(&self) -> Blob {
        let nodes = self
            .nodes
            .iter()
            .map(|(node, address)| v2::MachineNode { node: node.0, address: address.clone() });
        write(&v2::Machine { name: self.name.clone(), nodes: nodes.collect() })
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

/// A node's outdated version of a record. `None` means that the node doesn't have the record at all.
impl Persistent for StaleRecord {
    fn encode(&self) -> Blob {
        let version = self
            .as_ref()
            .map(|(revision, record)| v2::Version { revision: *revision, record: record.into() });
        write(&v2::Missed { version })
    }

    fn decode(format: u8, bytes: &[u8]) -> Result<Self, Unreadable> {
        let v2::Missed { version } = read(format, bytes)?;
        let Some(v2::Version { revision, record }) = version else { return Ok(None) };
        Ok(Some((revision, record.try_into()?)))
    }
}

fn to_numbers(nodes: &[NodeId]) -> Vec<u16> {
    nodes.iter().map(|node| node.0).collect()
}

fn to_node_ids(nodes: Vec<u16>) -> Vec<NodeId> {
    nodes.into_iter().map(NodeId).collect()
}
