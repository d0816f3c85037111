//! Several daemons with one cluster, whose store is in etcd. Each step happens at one of them.

use std::mem::swap;
use std::sync::Arc;
use std::time::Duration;

use strongroom_model::NodeId;
use strongroom_node::state::Replica;

use super::action::Action;
use super::clock::SimClock;
use super::effects::Outcome;
use super::etcd_link::EtcdLink;
use super::seeded_rng::SeededRng;
use super::sim_etcd::{EtcdSnapshot, SimEtcd};
use super::sim_store::SimStore;
use super::world::World;
use crate::Cluster;

/// How long daemons may use an etcd that lacks what they have acknowledged.
const NOTICES_RESTORE_AFTER: Duration = Duration::from_secs(12);

/// The daemons beside the one of this step.
pub(super) struct Several {
    etcd: Arc<SimEtcd>,
    /// The connection of this step's daemon.
    link: Arc<EtcdLink>,
    others: Vec<Daemon>,
    snapshot: Option<EtcdSnapshot>,
}

struct Daemon {
    link: Arc<EtcdLink>,
    /// `None` while it doesn't run.
    cluster: Option<Cluster>,
}

impl Several {
    pub(super) fn new(clock: &Arc<SimClock>, rng: &mut SeededRng) -> Self {
        let etcd = Arc::new(SimEtcd::new(Arc::clone(clock), rng.next()));
        let count = rng.weighted(&[(1, 1), (1, 2)]);
        let others = (1..=count).map(|daemon| Daemon { link: EtcdLink::new(&etcd, daemon), cluster: None });
        Self { link: EtcdLink::new(&etcd, 0), others: others.collect(), snapshot: None, etcd }
    }

    pub(super) fn store(&self) -> Arc<dyn SimStore> {
        Arc::<EtcdLink>::clone(&self.link)
    }
}

impl World {
    /// Starts the other daemons, with nodes of their own.
    pub(super) fn start_others(&mut self) -> Result<(), String> {
        for at in 0..self.other_daemons() {
            self.go_to(at);
            self.open()?;
            for _ in 0..self.rng.weighted(&[(1, 0), (4, 1), (2, 2)]) {
                let node = self.cluster.as_ref().ok_or("there is no cluster")?.add_node();
                let node = node.map_err(|error| error.to_string())?.id();
                self.expected.insert(node);
                self.numbers.insert(node);
            }
            self.go_to(at);
        }
        self.run_threads();
        Ok(())
    }

    fn other_daemons(&self) -> usize {
        self.several.as_ref().map_or(0, |several| several.others.len())
    }

    /// Exchanges this step's daemon with another one.
    fn go_to(&mut self, at: usize) {
        let Some(several) = &mut self.several else { return };
        let other = &mut several.others[at];
        swap(&mut self.cluster, &mut other.cluster);
        swap(&mut several.link, &mut other.link);
        self.disk = several.store();
    }

    /// Chooses the daemon of the next step. It continues if its process stood still.
    pub(super) fn choose_daemon(&mut self) {
        let others = self.other_daemons();
        if others == 0 {
            return;
        }
        if self.rng.chance(600) {
            let at = self.rng.below(others);
            self.go_to(at);
        }
        // A dead daemon often stays dead while another one runs.
        if self.cluster.is_none() && self.rng.chance(700) {
            let runs = |daemon: &Daemon| daemon.cluster.is_some();
            if let Some(at) = self.several.as_ref().and_then(|several| several.others.iter().position(runs)) {
                self.go_to(at);
            }
        }
        if let Some(several) = &self.several {
            several.link.set_paused(false);
        }
    }

    /// Returns the clusters of all running daemons, with their stores. This step's is the first.
    pub(super) fn daemons(&self) -> impl Iterator<Item = (&Cluster, &dyn SimStore)> {
        let others = self.several.iter().flat_map(|several| &several.others);
        let others = others.map(|daemon| (&daemon.cluster, &*daemon.link as &dyn SimStore));
        [(&self.cluster, &*self.disk)]
            .into_iter()
            .chain(others)
            .filter_map(|(cluster, store)| Some((cluster.as_ref()?, store)))
    }

    /// Returns the cluster at the daemon of a node, if it runs.
    pub(super) fn cluster_of(&self, node: NodeId) -> Option<&Cluster> {
        self.daemons().map(|(cluster, _)| cluster).find(|cluster| cluster.node_status(node).is_ok())
    }

    /// Returns the cluster at a daemon that knows all commits.
    pub(super) fn newest(&self) -> Option<&Cluster> {
        let revision = self.disk.state().0;
        let mut clusters = self.daemons().map(|(cluster, _)| cluster);
        match &self.several {
            Some(_) => clusters.find(|cluster| cluster.coordinator.read(Replica::revision) == revision),
            None => clusters.next(),
        }
    }

    /// Returns whether this step's daemon may lack changes of others.
    pub(super) fn is_stale(&self) -> bool {
        let (Some(cluster), Some(_)) = (&self.cluster, &self.several) else { return false };
        cluster.coordinator.has_lost_read_lease()
            || cluster.coordinator.read(Replica::revision) != self.disk.state().0
    }

    /// Returns whether all daemons run, and learn at once what the others do.
    pub(super) fn is_calm(&self) -> bool {
        self.daemons().count() == 1 + self.other_daemons() && self.daemons().all(|(_, store)| store.is_calm())
    }

    /// Lets the threads of all daemons work until nothing changes.
    pub(super) fn run_threads(&self) {
        if self.several.is_some() {
            // A daemon that couldn't tell something tries again after a quarter of a second.
            self.clock.pass(Duration::from_millis(300));
            self.disk.run_threads();
            self.daemons().for_each(|(cluster, _)| drop(cluster.drop_removed_nodes()));
        }
    }

    /// Stops this step's process until it has another step.
    pub(super) fn pause(&mut self) -> Action {
        let Some(several) = &self.several else { return Action::new("nobody", "no other daemon runs") };
        several.link.set_paused(true);
        self.pass(60);
        Action::new("pause", "the daemon stands still")
    }

    /// Ends all faults, and starts all daemons.
    pub(super) fn recover(&mut self) -> Result<(), String> {
        self.disk.recover();
        for at in 0..self.other_daemons() {
            self.go_to(at);
            self.disk.recover();
            self.disk.restart();
            if self.cluster.is_none() {
                self.open()?;
            }
            self.go_to(at);
        }
        Ok(())
    }

    /// Makes a snapshot of etcd. Later, restores it for a while: no daemon may use it that has acknowledged
    /// more.
    pub(super) fn restore_snapshot(&mut self) -> Result<Action, String> {
        let Some(several) = &mut self.several else { return Ok(Action::new("nobody", "there is no etcd")) };
        let Some(old) = several.snapshot.take() else {
            several.snapshot = Some(several.etcd.snapshot());
            return Ok(Action::new("snapshot", "etcd"));
        };
        let (etcd, revision) = (Arc::clone(&several.etcd), old.revision());
        let present = etcd.snapshot();
        self.disk.run_threads();
        etcd.restore(old);
        let end = etcd.clock.elapsed() + NOTICES_RESTORE_AFTER;
        while etcd.clock.elapsed() < end {
            self.pass(1);
            etcd.run_threads_once();
        }
        for at in 0..=self.other_daemons() {
            self.go_to_any(at);
            let Some(several) = &self.several else { continue };
            if several.link.acknowledged().is_some_and(|acknowledged| acknowledged.revision > revision) {
                let serves = self.cluster.as_ref().is_some_and(|cluster| {
                    !cluster.coordinator.has_lost_read_lease() || cluster.add_node().is_ok()
                });
                // No request may be under way when the present state returns.
                self.disk.run_threads();
                if serves || self.disk.is_calm() && self.store().is_ok() {
                    return Err(format!("a daemon uses an etcd that was restored to revision {revision}"));
                }
            }
            self.go_to_any(at);
        }
        etcd.restore(present);
        for at in 0..=self.other_daemons() {
            self.go_to_any(at);
            self.kill();
            self.disk.recover();
            if let Some(several) = &self.several {
                several.link.accept().map_err(|error| error.to_string())?;
            }
            self.open()?;
            self.go_to_any(at);
        }
        Ok(Action::new("restore", format!("etcd had revision {revision} for a while"))
            .ended("", Outcome::Done))
    }

    /// As [`Self::go_to`]; 0 is this step's daemon.
    fn go_to_any(&mut self, at: usize) {
        if let Some(at) = at.checked_sub(1) {
            self.go_to(at);
        }
    }

    /// Slows the clock of this step's daemon, as a planted fault.
    pub(super) fn slow_clock(&self) -> Option<()> {
        self.several.as_ref()?.link.slow_clock();
        Some(())
    }
}
