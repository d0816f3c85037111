//! The values of the records that only the cluster uses, not its nodes.
//!
//! Several daemons can change them, so a change is decided on their present values, and again if another one comes between:
//! [`CommitCoordinator::change_registers`](crate::commit::coordinator::CommitCoordinator::change_registers).

use std::collections::{BTreeMap, HashMap};

use strongroom_formats::Unreadable;
use strongroom_model::{Blob, NodeId};
use strongroom_node::state::Revision;
use strongroom_store::SharedStore;
use strongroom_store::etcd::DaemonId;

use crate::records::codec::Persistent;
use crate::records::keys::{self, BACKUP, BOOTS, HANDLES, MEMBERS};
use crate::records::members::Members;

/// The present values.
#[derive(Clone, Debug)]
pub(crate) struct Registers {
    /// The versions of these records, and of the stale records.
    pub(crate) versions: HashMap<Vec<u8>, Revision>,
    /// The number of starts so far, of the cluster and of single nodes.
    pub(crate) boots: u64,
    /// The next handle for a token object that nobody has reserved.
    pub(crate) handles: u64,
    pub(crate) members: Members,
    /// The time of the last scheduled backup, in seconds since 1970. Only a cluster in etcd has it.
    pub(crate) backup: u64,
    /// The machines that serve the cluster, if its store is in etcd. Otherwise there are none, and all nodes are here.
    pub(crate) machines: BTreeMap<DaemonId, Machine>,
}

/// A machine that serves nodes of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Machine {
    /// Its host name.
    pub(crate) name: String,
    /// Its nodes with their TCP addresses.
    pub(crate) nodes: BTreeMap<NodeId, Option<String>>,
}

impl Machine {
    /// Returns this machine with new nodes.
    pub(crate) fn with(shared: &dyn SharedStore, nodes: &[NodeId]) -> Self {
        let nodes = nodes.iter().map(|node| (*node, None)).collect();
        Self { name: shared.machine().to_owned(), nodes }
    }
}

impl Registers {
    /// Records the new value of a record. Ignores records of nodes.
    ///
    /// # Errors
    ///
    /// [`Unreadable`].
    pub(crate) fn set(
        &mut self,
        key: &[u8],
        version: Option<Revision>,
        plain: Option<(u8, &Blob)>,
    ) -> Result<(), Unreadable> {
        match version {
            Some(version) => self.versions.insert(key.to_owned(), version),
            None => self.versions.remove(key),
        };
        match (key, plain) {
            (BOOTS, Some((format, plain))) => self.boots = u64::decode(format, plain)?,
            (HANDLES, Some((format, plain))) => self.handles = u64::decode(format, plain)?,
            (BACKUP, Some((format, plain))) => self.backup = u64::decode(format, plain)?,
            (MEMBERS, Some((format, plain))) => self.members = Members::decode(format, plain)?,
            _ => {
                if let Some(id) = keys::decode_machine(key) {
                    match plain {
                        Some((format, plain)) => self.machines.insert(id, Machine::decode(format, plain)?),
                        None => self.machines.remove(&id),
                    };
                }
            }
        }
        Ok(())
    }

    /// Records a value as [`Self::set`] does, if it has been read before.
    pub(crate) fn set_own(&mut self, key: &[u8], version: Option<Revision>, plain: Option<(u8, &Blob)>) {
        let set = self.set(key, version, plain);
        debug_assert!(set.is_ok(), "it was read before");
    }

    /// Encodes the value of a record; `None` if it isn't one of these.
    pub(crate) fn encode(&self, key: &[u8]) -> Option<Blob> {
        Some(match key {
            BOOTS => self.boots.encode(),
            HANDLES => self.handles.encode(),
            BACKUP => self.backup.encode(),
            MEMBERS => self.members.encode(),
            _ => self.machines.get(&keys::decode_machine(key)?)?.encode(),
        })
    }

    /// Returns the nodes of a daemon; all nodes for a store of one daemon.
    pub(crate) fn nodes_of(&self, daemon: Option<DaemonId>) -> Vec<NodeId> {
        let own = daemon.and_then(|daemon| self.machines.get(&daemon));
        let is_own = |node: &&NodeId| match daemon {
            Some(_) => own.is_some_and(|machine| machine.nodes.contains_key(node)),
            None => true,
        };
        self.members.nodes.iter().filter(is_own).copied().collect()
    }

    /// Returns the machine that serves a node.
    pub(crate) fn machine_of(&self, node: NodeId) -> Option<(DaemonId, &Machine)> {
        let (id, machine) = self.machines.iter().find(|(_, machine)| machine.nodes.contains_key(&node))?;
        Some((*id, machine))
    }
}
