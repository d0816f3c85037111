//! The cluster's *registers*: the records with its counters, its list of nodes and its machines. They are
//! *internal*, which means that they aren't replicated to the nodes.
//!
//! Several daemons can change the registers. So each change is computed from their current values, and
//! computed again if another change comes first. See
//! [`CommitCoordinator::change_registers`](crate::commit::coordinator::CommitCoordinator::change_registers).

use std::collections::{BTreeMap, HashMap};

use strongroom_formats::Unreadable;
use strongroom_model::{Blob, NodeId};
use strongroom_node::state::Revision;
use strongroom_store::SharedStore;
use strongroom_store::etcd::DaemonId;

use super::codec::Persistent;
use super::keys::{self, BACKUP, HANDLES, MEMBERS, START_COUNT};
use super::members::Members;

/// The current values of all registers.
#[derive(Clone, Debug)]
pub(crate) struct Registers {
    /// The revision that last wrote each internal record, by its key. This also covers the internal records
    /// that aren't registers: the [`meta`](super::meta) record and the [`stale`](super::stale) records.
    pub(crate) versions: HashMap<Vec<u8>, Revision>,
    /// How many times the cluster has been opened, or one of its nodes has been started separately.
    pub(crate) start_count: u64,
    /// The first token object handle that no daemon has reserved.
    pub(crate) next_free_handle: u64,
    pub(crate) members: Members,
    /// The time of the last scheduled backup, in seconds since 1970. Only a cluster in etcd records it.
    pub(crate) last_backup: u64,
    /// The machines that serve a cluster in etcd. The map is empty for a local store, whose nodes are all on
    /// this machine.
    pub(crate) machines: BTreeMap<DaemonId, Machine>,
}

/// A machine that serves nodes of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Machine {
    /// The machine's host name.
    pub(crate) name: String,
    /// The machine's nodes, with their TCP addresses.
    pub(crate) nodes: BTreeMap<NodeId, Option<String>>,
}

/// The decrypted write of an internal record: a register, the meta record or a stale record.
pub(crate) struct InternalWrite {
    pub(crate) key: Vec<u8>,
    /// The record's new version, or `None` if the record is deleted.
    pub(crate) version: Option<Revision>,
    /// The record format and the new, encoded value of a register. It is `None` for a deletion, and for
    /// records that aren't registers.
    pub(crate) content: Option<(u8, Blob)>,
}

impl Machine {
    /// Describes the machine that this daemon runs on, with `nodes` that have no addresses yet.
    pub(crate) fn local(shared: &dyn SharedStore, nodes: &[NodeId]) -> Self {
        let nodes = nodes.iter().map(|node| (*node, None)).collect();
        Self { name: shared.machine().to_owned(), nodes }
    }
}

impl Registers {
    /// Returns the values before any register has been loaded.
    pub(crate) fn new(members: Members) -> Self {
        Self {
            versions: HashMap::new(),
            start_count: 0,
            next_free_handle: 0,
            members,
            last_backup: 0,
            machines: BTreeMap::new(),
        }
    }

    /// Applies a write: updates the record's version, and also its value if the record is a register.
    ///
    /// # Errors
    ///
    /// [`Unreadable`] if the value can't be decoded.
    pub(crate) fn apply(
        &mut self,
        InternalWrite { key, version, content }: &InternalWrite,
    ) -> Result<(), Unreadable> {
        match version {
            Some(version) => self.versions.insert(key.clone(), *version),
            None => self.versions.remove(key),
        };

        if let Some(daemon) = keys::decode_machine(key) {
            match content {
                Some((format, plain)) => self.machines.insert(daemon, Machine::decode(*format, plain)?),
                None => self.machines.remove(&daemon),
            };
            return Ok(());
        }

        let Some((format, plain)) = content else { return Ok(()) };
        match key.as_slice() {
            START_COUNT => self.start_count = u64::decode(*format, plain)?,
            HANDLES => self.next_free_handle = u64::decode(*format, plain)?,
            BACKUP => self.last_backup = u64::decode(*format, plain)?,
            MEMBERS => self.members = Members::decode(*format, plain)?,
            _ => {}
        }
        Ok(())
    }

    /// Encodes the current value of the register `key`, or returns `None` if there is no such register.
    pub(crate) fn encode(&self, key: &[u8]) -> Option<Blob> {
        Some(match key {
            START_COUNT => self.start_count.encode(),
            HANDLES => self.next_free_handle.encode(),
            BACKUP => self.last_backup.encode(),
            MEMBERS => self.members.encode(),
            _ => self.machines.get(&keys::decode_machine(key)?)?.encode(),
        })
    }

    /// Returns a copy of the machine on which `daemon` runs. If the daemon isn't registered yet, the result
    /// has no name and no nodes.
    pub(crate) fn machine(&self, daemon: DaemonId) -> Machine {
        self.machines.get(&daemon).cloned().unwrap_or_default()
    }

    /// Returns the nodes that `daemon` serves. `None` stands for the daemon of a local store, which serves
    /// all nodes.
    pub(crate) fn nodes_of(&self, daemon: Option<DaemonId>) -> Vec<NodeId> {
        let Some(daemon) = daemon else { return self.members.nodes.clone() };
        let Some(machine) = self.machines.get(&daemon) else { return Vec::new() };
        self.members.nodes.iter().filter(|node| machine.nodes.contains_key(node)).copied().collect()
    }

    /// Returns the machine that serves `node`, with the ID of its daemon.
    pub(crate) fn machine_of(&self, node: NodeId) -> Option<(DaemonId, &Machine)> {
        let (id, machine) = self.machines.iter().find(|(_, machine)| machine.nodes.contains_key(&node))?;
        Some((*id, machine))
    }
}
