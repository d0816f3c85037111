//! The layout of an *installation*, a group of machines that share their clusters through etcd. The layout
//! has the PKCS#11 slot number of each cluster, and the names of each machine's local clusters.
//!
//! The layout is a single record in etcd. A new cluster gets its slot from that record, so all machines agree
//! on the slot. After an upgrade or a manual edit, a machine's `client.toml` can still list the clusters in
//! another order, and no daemon reorders that file. The record therefore also has each machine's own slots. A
//! cluster's slot changes only if no other machine relies on the old assignment.

use std::collections::{BTreeMap, BTreeSet};

use strongroom_formats::v2;
use strongroom_store::StoreError;
use strongroom_store::etcd::{DaemonId, EtcdRecord, EtcdRevision, Operation, Transaction, TxnResponse};

use super::SharedStores;
use super::message::{decode, encode};
use super::stores::keys;

/// The maximum number of attempts to change the layout while other machines keep changing it.
const MAX_ATTEMPTS: usize = 20;

/// The installation's slot assignments, and each machine's own slots and local clusters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Layout {
    /// The cluster name in each assigned slot, including the names of deleted clusters.
    slots: BTreeMap<usize, String>,
    machines: BTreeMap<DaemonId, MachineLayout>,
}

/// The slots and the local clusters of one machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MachineLayout {
    /// The machine's host name.
    pub host: String,
    /// The cluster name in each slot of the machine's `client.toml`.
    pub slots: BTreeMap<usize, String>,
    /// The names of the clusters that are stored in the machine's data directory.
    pub local_clusters: BTreeSet<String>,
}

/// The layout in etcd's most recent response.
#[derive(Clone, Default)]
pub(super) struct CachedLayout {
    layout: Layout,
    /// The etcd revision that last changed the record, or 0 if there is no record.
    revision: EtcdRevision,
}

impl Layout {
    /// Returns the installation's slot for the named cluster.
    pub fn slot_of(&self, name: &str) -> Option<usize> {
        self.slots.iter().find(|(_, cluster)| *cluster == name).map(|(slot, _)| *slot)
    }

    /// Looks for a conflict with `own_slot`. Returns the other slot if the installation, or one of
    /// `machines`, assigns a different slot to the named cluster.
    pub fn other_slot(&self, name: &str, own_slot: usize, machines: &BTreeSet<DaemonId>) -> Option<usize> {
        let machine_slots =
            machines.iter().filter_map(|id| self.machines.get(id)).flat_map(|machine| &machine.slots);

        self.slots
            .iter()
            .chain(machine_slots)
            .find(|(slot, cluster)| *cluster == name && **slot != own_slot)
            .map(|(slot, _)| *slot)
    }

    /// Returns the slot after the highest assigned slot.
    pub fn next_slot(&self) -> usize {
        self.slots.last_key_value().map_or(0, |(slot, _)| slot + 1)
    }

    /// Assigns [`Self::next_slot`] to a cluster, or `min_slot` if that is higher. Does nothing if the cluster
    /// already has a slot.
    pub fn allocate(&mut self, name: &str, min_slot: usize) {
        if self.slot_of(name).is_none() {
            self.slots.insert(self.next_slot().max(min_slot), name.to_owned());
        }
    }

    /// Returns the layouts of those `machines` that have a local cluster with this name.
    pub fn with_local_cluster<'a>(
        &'a self,
        name: &str,
        machines: &BTreeSet<DaemonId>,
    ) -> Vec<&'a MachineLayout> {
        let layouts = machines.iter().filter_map(|id| self.machines.get(id));
        layouts.filter(|machine| machine.local_clusters.contains(name)).collect()
    }

    /// Records the layout of the machine `id`, and adopts that machine's slots for the installation.
    /// Assignments that one of the machines in `others` relies on stay unchanged.
    pub fn update(&mut self, id: DaemonId, own: MachineLayout, others: &BTreeSet<DaemonId>) {
        let previous = self.machines.insert(id, own.clone()).unwrap_or_default();
        let others: Vec<_> = others.iter().filter_map(|other| self.machines.get(other)).collect();
        let is_relied_on = |slot: usize, name: &str| others.iter().any(|other| other.has_in_slot(slot, name));

        // Free the slots that the machine has removed from its `client.toml`. If the machine has no slots at
        // all, assume that the file was lost, and free nothing.
        if !own.slots.is_empty() {
            self.slots.retain(|&slot, name| {
                let was_removed = previous.has_in_slot(slot, name) && !own.has_in_slot(slot, name);
                !was_removed || is_relied_on(slot, name)
            });
        }

        for (&own_slot, own_name) in &own.slots {
            // Find the assignments that conflict with the new one: those with the same slot or the same
            // cluster.
            let conflicting_slots: Vec<usize> = self
                .slots
                .iter()
                .filter(|(slot, name)| **slot == own_slot || *name == own_name)
                .map(|(slot, _)| *slot)
                .collect();
            if conflicting_slots.iter().any(|slot| is_relied_on(*slot, &self.slots[slot])) {
                continue;
            }

            for slot in &conflicting_slots {
                self.slots.remove(slot);
            }
            self.slots.insert(own_slot, own_name.clone());
        }
    }
}

impl MachineLayout {
    fn has_in_slot(&self, slot: usize, name: &str) -> bool {
        self.slots.get(&slot).is_some_and(|cluster| cluster == name)
    }
}

impl SharedStores {
    /// Returns the layout in etcd's most recent response, without a new request.
    pub fn layout(&self) -> Layout {
        self.cached_layout.lock().layout.clone()
    }

    /// Applies `change` to the layout in etcd, and returns the new layout. Calls `change` again if another
    /// machine has changed the layout in the meantime. Sends no request if `change` has no effect on the
    /// cached layout.
    ///
    /// # Errors
    ///
    /// Fails if etcd is unreachable, or if other machines keep changing the layout.
    pub fn change_layout(&self, change: impl Fn(&mut Layout)) -> Result<Layout, StoreError> {
        let key = self.key(keys::LAYOUT, &[]);
        let mut cached = self.cached_layout.lock().clone();

        for _ in 0..MAX_ATTEMPTS {
            let mut layout = cached.layout.clone();
            change(&mut layout);
            if layout == cached.layout {
                return Ok(layout);
            }

            let sealed = self.records_key.seal(keys::LAYOUT.as_bytes(), &encode(&v2::Layout::from(&layout)));
            let response = self.transact(Transaction {
                when: vec![(key.clone(), cached.revision)],
                then: vec![Operation::Put(key.clone(), sealed), Operation::Get(key.clone())],
                otherwise: vec![Operation::Get(key.clone())],
                ..Transaction::default()
            })?;

            cached = self.cache_layout(&response);
            if response.succeeded {
                return Ok(layout);
            }
        }
        Err(StoreError::Etcd("other machines keep changing the slots: try again".to_owned()))
    }

    /// Caches and returns the layout in `response`. A corrupt record counts as an empty layout, which the
    /// machines then refill from their own files.
    pub(super) fn cache_layout(&self, response: &TxnResponse) -> CachedLayout {
        let key = self.key(keys::LAYOUT, &[]);
        let layout = response.record(&key).and_then(|record| self.decrypt_layout(record)).unwrap_or_default();

        let cached = CachedLayout { layout, revision: response.mod_revision(&key) };
        *self.cached_layout.lock() = cached.clone();
        cached
    }

    fn decrypt_layout(&self, record: &EtcdRecord) -> Option<Layout> {
        let plaintext = self.records_key.open(keys::LAYOUT.as_bytes(), &record.value).ok()?;
        decode::<v2::Layout>(&plaintext).ok().map(Layout::from)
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
        let machines = layout.machines.into_iter().map(|machine| {
            let v2::MachineLayout { daemon, host, slots, local_clusters } = machine;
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
