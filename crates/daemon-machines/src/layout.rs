//! The installation's layout: which cluster has which slot, and which names are taken in home directories.
//!
//! etcd has one record of it. A new cluster gets its slot from there, so all machines agree. A machine's
//! `client.toml` can still differ, after an upgrade or an edit, and no daemon reorders that file. So the
//! record also has each machine's own order, and a slot moves only if no other machine relies on it.

use std::collections::{BTreeMap, BTreeSet};

use strongroom_formats::v2;
use strongroom_store::StoreError;
use strongroom_store::etcd::{DaemonId, EtcdRevision, Operation, Transaction, TxnResponse};

use super::SharedStores;
use super::invitation::{decode, encode};

/// The key in etcd, after the installation's prefix.
pub(super) const LAYOUT: &str = "s";
/// How often a change is repeated because another machine was faster.
const ATTEMPTS: usize = 20;

/// The slots and names of all machines.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Layout {
    /// The name in each slot that has one, also those of deleted clusters.
    slots: BTreeMap<usize, String>,
    machines: BTreeMap<DaemonId, MachineLayout>,
}

/// The slots and names of one machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MachineLayout {
    /// Its host name.
    pub host: String,
    /// The names in the slots of its `client.toml`.
    pub slots: BTreeMap<usize, String>,
    /// The clusters in its home directory.
    pub local_clusters: BTreeSet<String>,
}

/// The layout when etcd last answered, and the revision of its record.
#[derive(Clone, Default)]
pub(super) struct KnownLayout {
    layout: Layout,
    changed: EtcdRevision,
}

impl Layout {
    /// Returns the slot of a cluster.
    pub fn slot_of(&self, name: &str) -> Option<usize> {
        self.slots.iter().find(|(_, other)| *other == name).map(|(slot, _)| *slot)
    }

    /// Returns a slot other than `here` that the installation or one of these machines gives a cluster.
    pub fn other_slot(&self, name: &str, here: usize, machines: &BTreeSet<DaemonId>) -> Option<usize> {
        let of_machines =
            machines.iter().filter_map(|id| self.machines.get(id)).flat_map(|machine| &machine.slots);
        let mut all = self.slots.iter().chain(of_machines);
        all.find(|(slot, other)| *other == name && **slot != here).map(|(slot, _)| *slot)
    }

    /// Returns the first slot after all that have a name.
    pub fn next_slot(&self) -> usize {
        self.slots.last_key_value().map_or(0, |(slot, _)| slot + 1)
    }

    /// Gives a cluster the next slot from `first` on, unless the cluster has one.
    pub fn allocate(&mut self, name: &str, first: usize) {
        if self.slot_of(name).is_none() {
            self.slots.insert(self.next_slot().max(first), name.to_owned());
        }
    }

    /// Returns those of these machines whose home directory has a cluster with this name.
    pub fn with_local_cluster<'a>(
        &'a self,
        name: &str,
        machines: &BTreeSet<DaemonId>,
    ) -> Vec<&'a MachineLayout> {
        let machines = machines.iter().filter_map(|id| self.machines.get(id));
        machines.filter(|machine| machine.local_clusters.contains(name)).collect()
    }

    /// Records the layout of one machine. The slots follow it, except those on which `others` rely.
    pub fn update(&mut self, id: DaemonId, own: MachineLayout, others: &BTreeSet<DaemonId>) {
        let before = self.machines.insert(id, own.clone()).unwrap_or_default();
        let others: Vec<_> = others.iter().filter_map(|other| self.machines.get(other)).collect();
        let is_relied_on =
            |slot: &usize, name: &String| others.iter().any(|other| other.slots.get(slot) == Some(name));

        // A user who removes a table frees its slot. A file without any table is lost instead.
        if !own.slots.is_empty() {
            self.slots.retain(|slot, name| {
                let is_removed = before.slots.get(slot) == Some(name) && own.slots.get(slot) != Some(name);
                !is_removed || is_relied_on(slot, name)
            });
        }

        for (slot, name) in &own.slots {
            let is_affected = |other_slot: &usize, other: &String| other_slot == slot || other == name;
            if self.slots.iter().any(|(slot, name)| is_affected(slot, name) && is_relied_on(slot, name)) {
                continue;
            }
            self.slots.retain(|slot, name| !is_affected(slot, name));
            self.slots.insert(*slot, name.clone());
        }
    }
}

impl SharedStores {
    /// Returns the layout when etcd last answered.
    pub fn layout(&self) -> Layout {
        self.layout.lock().layout.clone()
    }

    /// Changes the layout, and returns the new one. This calls etcd only if the known layout changes.
    ///
    /// # Errors
    ///
    /// Those of etcd.
    pub fn change_layout(&self, change: impl Fn(&mut Layout)) -> Result<Layout, StoreError> {
        let key = self.key(LAYOUT, &[]);
        let mut known = self.layout.lock().clone();
        for _ in 0..ATTEMPTS {
            let mut layout = known.layout.clone();
            change(&mut layout);
            if layout == known.layout {
                return Ok(layout);
            }

            let sealed = self.records.seal(LAYOUT.as_bytes(), &encode(&v2::Layout::from(&layout)));
            let answer = self.transact(Transaction {
                when: vec![(key.clone(), known.changed)],
                then: vec![Operation::Put(key.clone(), sealed), Operation::Get(key.clone())],
                otherwise: vec![Operation::Get(key.clone())],
                ..Transaction::default()
            })?;
            known = self.note_layout(&answer);
            if answer.succeeded {
                return Ok(layout);
            }
        }
        Err(StoreError::Etcd("other machines keep changing the slots: try again".to_owned()))
    }

    /// Reads the layout from a response. The machines replace a damaged one with what their files have.
    pub(super) fn note_layout(&self, answer: &TxnResponse) -> KnownLayout {
        let key = self.key(LAYOUT, &[]);
        let opened =
            answer.record(&key).and_then(|record| self.records.open(LAYOUT.as_bytes(), &record.value).ok());
        let layout = opened.and_then(|plain| decode::<v2::Layout>(&plain).ok());

        let known = KnownLayout {
            layout: layout.map(Layout::from).unwrap_or_default(),
            changed: answer.changed(&key),
        };
        *self.layout.lock() = known.clone();
        known
    }
}

impl From<&Layout> for v2::Layout {
    fn from(layout: &Layout) -> Self {
        let machines = layout.machines.iter().map(|(id, machine)| v2::MachineLayout {
            daemon: id.0,
            host: machine.host.clone(),
            slots: machine.slots.clone(),
            local_clusters: machine.local_clusters.clone(),
        });
        Self { slots: layout.slots.clone(), machines: machines.collect() }
    }
}

impl From<v2::Layout> for Layout {
    fn from(layout: v2::Layout) -> Self {
        let machines =
            layout.machines.into_iter().map(|v2::MachineLayout { daemon, host, slots, local_clusters }| {
                (DaemonId(daemon), MachineLayout { host, slots, local_clusters })
            });
        Self { slots: layout.slots, machines: machines.collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records a machine's order, in which `-` is a gap, and returns the installation's order.
    fn update(layout: &mut Layout, machine: u8, order: &str, others: &[u8]) -> String {
        let names = order.split_whitespace().map(str::to_owned).enumerate();
        let own =
            MachineLayout { slots: names.filter(|(_, name)| name != "-").collect(), ..Default::default() };
        layout.update(DaemonId([machine; 16]), own, &others.iter().map(|id| DaemonId([*id; 16])).collect());

        let name = |slot| layout.slots.get(&slot).map_or("-", String::as_str);
        Vec::from_iter((0..layout.next_slot()).map(name)).join(" ")
    }

    #[test]
    fn slots_move_only_when_all_machines_have_moved_them() {
        let mut layout = Layout::default();
        assert_eq!(update(&mut layout, 1, "a b", &[]), "a b");
        assert_eq!(update(&mut layout, 2, "b a c", &[1]), "a b c");
        assert_eq!(update(&mut layout, 1, "b a", &[2]), "b a c");
    }

    #[test]
    fn removed_machine_holds_no_slots() {
        let mut layout = Layout::default();
        update(&mut layout, 1, "a b", &[]);
        assert_eq!(update(&mut layout, 2, "b a", &[]), "b a");
    }

    #[test]
    fn new_cluster_skips_the_slots_of_other_machines() {
        let mut layout = Layout::default();
        update(&mut layout, 1, "a deleted local", &[]);
        update(&mut layout, 2, "a", &[1]);

        layout.allocate("new", 1);
        layout.allocate("deleted", 1);
        assert_eq!(update(&mut layout, 1, "a deleted local", &[2]), "a deleted local new");
    }

    #[test]
    fn removed_table_frees_its_slot_but_lost_file_does_not() {
        let mut layout = Layout::default();
        update(&mut layout, 1, "a b c", &[]);
        update(&mut layout, 2, "a b", &[1]);
        assert_eq!(update(&mut layout, 1, "a", &[2]), "a b");
        assert_eq!(update(&mut layout, 2, "", &[1]), "a b");
    }
}
