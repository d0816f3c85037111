//! The checks after each step.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use strongroom_model::{NodeId, Profile};
use strongroom_node::state::{Record, RecordKey, Replica, Revision};

use super::action::Action;
use super::effects::{Effect, Outcome, explain};
use super::records::{Content, Named};
use super::world::World;
use crate::Cluster;
use crate::records::stale::may_be_stale;

/// The state before a step.
#[derive(Default)]
pub(super) struct Moment {
    pub(super) content: Arc<Content>,
    /// The members. Empty while no daemon runs that knows all changes.
    members: BTreeMap<NodeId, Reach>,
    epoch: u64,
}

/// Whether the cluster reaches a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reach {
    Connected,
    /// The node hasn't answered the last message, but can answer any time.
    Silent,
    /// The node is disconnected or stopped.
    Disconnected,
}

impl World {
    /// Returns whether the node hasn't answered the last message, but can answer any time.
    pub(super) fn is_silent(&self, node: NodeId) -> bool {
        self.reach(node) == Reach::Silent || self.is_stale()
    }

    fn reach(&self, node: NodeId) -> Reach {
        match self.cluster_of(node).and_then(|cluster| cluster.coordinator.link(node)) {
            Some(link) if link.is_connected() => Reach::Connected,
            Some(link) if link.is_reachable() => Reach::Silent,
            _ => Reach::Disconnected,
        }
    }

    /// Records the present state.
    pub(super) fn moment(&mut self) -> Result<Moment, String> {
        let content = self.library.content(&self.disk.state().1)?;
        let is_calm = self.is_calm();
        let reach = |node| if is_calm { self.reach(node) } else { Reach::Silent };
        let newest = self.newest();
        let members = newest.map(Cluster::members).unwrap_or_default();
        let members = members.into_iter().map(|node| (node, reach(node))).collect();
        let epoch = newest.map_or(0, |cluster| cluster.coordinator.epoch());
        Ok(Moment { content, members, epoch })
    }

    /// Runs all checks.
    pub(super) fn check(&mut self, action: &Action) -> Result<(), String> {
        let end = match action.outcome {
            Outcome::Done => "done",
            Outcome::Refused => "refused",
            Outcome::Unknown => "unknown",
        };
        *self.tally.entry((action.kind, end)).or_default() += 1;
        self.run_threads();
        let after = self.moment()?;
        let now = self.now();
        let expected = &self.expected;
        let expired = |key: &RecordKey, record: &Record| match record {
            Record::Revocation(logout) => logout.expires < now,
            // If the daemon that removed the node didn't know them yet, the next start deletes them.
            Record::Failures(_) => matches!(key, RecordKey::Failures(node, ..) if !expected.contains(node)),
            // Tokens end with their client's login or connection, or expire. They only must not return.
            Record::Token(_) => true,
            _ => false,
        };
        explain(&self.before.content, &after.content, action, &mut self.deleted, expired)?;
        self.check_lags(action, &after)?;
        let settled = |cluster: &Cluster| cluster.coordinator.synced_revision.load(Ordering::Relaxed);
        let settled = self.daemons().map(|(cluster, _)| settled(cluster)).max();
        self.acknowledged = self.acknowledged.max(settled.unwrap_or(0));
        self.check_nodes()?;
        self.check_members(&after)?;
        self.before = after;
        Ok(())
    }

    /// Checks that each running node has the store's content at its revision, and that connected nodes have
    /// all of it.
    fn check_nodes(&mut self) -> Result<(), String> {
        let (stored, _) = self.disk.state();
        let mut found = Vec::new();
        for (cluster, store) in self.daemons() {
            let (head, nodes) = (cluster.coordinator.read(Replica::revision), cluster.nodes());
            let is_connected = |node: NodeId| cluster.node_status(node).is_ok_and(|status| status.connected);
            if head != stored && !store.is_broken() && store.is_calm() {
                return Err(format!("the cluster is at revision {head}, the store at {stored}"));
            }
            if head < self.acknowledged && !cluster.coordinator.has_lost_read_lease() {
                let acknowledged = self.acknowledged;
                return Err(format!(
                    "a daemon answers from revision {head}, but {acknowledged} was acknowledged"
                ));
            }
            let connected = nodes.iter().filter(|node| is_connected(node.id())).count();
            let count = cluster.coordinator.connected_node_count.load(Ordering::Relaxed);
            if count != connected {
                return Err(format!("{connected} nodes are connected, {count} count"));
            }
            for node in nodes {
                let revision: Revision = node.revision();
                if is_connected(node.id()) && revision != head {
                    return Err(format!(
                        "node {} is connected, at revision {revision} of {head}",
                        node.id().0
                    ));
                }
                found.push((node, revision));
            }
        }
        for (node, revision) in found {
            let state = self.disk.at(revision);
            let state = state
                .ok_or_else(|| format!("node {} is at revision {revision}, which never was", node.id().0))?;
            let content = self.library.content(&state)?;
            self.library.compare(&node, &content)?;
        }
        Ok(())
    }

    /// Checks that only records which were written while a node was disconnected are stale on it.
    fn check_lags(&self, action: &Action, after: &Moment) -> Result<(), String> {
        let (old, new) = (&self.before.content, &after.content);
        let version =
            |content: &Content, key: &RecordKey| content.records.get(key).map(|record| record.version);
        let written = |key: &RecordKey| version(old, key) != version(new, key);
        let stale_record = |content: &Content, at: &(NodeId, RecordKey)| {
            content
                .stale_records
                .get(at)
                .map(|stale_record| stale_record.as_ref().map(|record| record.version))
        };
        for at in old.stale_records.keys().chain(new.stale_records.keys()) {
            let (node, key) = at;
            let (was, is) = (stale_record(old, at), stale_record(new, at));
            let place = format!("node {} has a stale record of {}", node.0, Named(key));
            if self.profile != Profile::CloudHsm || !may_be_stale(key) {
                return Err(format!("{place}, which can't be"));
            }
            let removed = action.may.contains(&Effect::NodeGone(*node)) && action.outcome == Outcome::Unknown;
            let gone = removed || !after.members.is_empty() && !after.members.contains_key(node);
            let replicated = action.replicates.contains(key);
            if was != is && !written(key) && !gone && !replicated {
                return Err(format!("{place} otherwise than before, although nothing was written"));
            }
            if was.is_none() && is != Some(version(old, key)) {
                return Err(format!("{place} at another version than it had"));
            }
        }
        for (node, was) in &self.before.members {
            let Some(is) = after.members.get(node).filter(|is| *is == was) else { continue };
            for key in
                new.records.keys().chain(old.records.keys()).filter(|key| may_be_stale(key) && written(key))
            {
                let stale_records = new.stale_records.contains_key(&(*node, key.clone()));
                let place = format!("node {} and {}", node.0, Named(key));
                if *is == Reach::Connected && stale_records {
                    return Err(format!("{place}: it's stale although the node is connected"));
                }
                let misses = *is == Reach::Disconnected && self.profile == Profile::CloudHsm;
                if misses && !stale_records && action.outcome == Outcome::Done {
                    return Err(format!("{place}: the node can't have missed this change"));
                }
            }
        }
        Ok(())
    }

    fn check_members(&mut self, after: &Moment) -> Result<(), String> {
        if after.members.is_empty() {
            return Ok(());
        }
        let is: BTreeSet<_> = after.members.keys().copied().collect();
        if self.several.is_some() && std::mem::take(&mut self.members_unknown) {
            self.expected.clone_from(&is);
        }
        if is != self.expected {
            return Err(format!("the members are {is:?}, not {:?}", self.expected));
        }
        let before = &self.before.members;
        let changed = !before.is_empty() && !before.keys().eq(after.members.keys());
        if !before.is_empty() && (after.epoch != self.before.epoch) != changed
            || after.epoch < self.before.epoch
        {
            return Err(format!("the members' epoch went from {} to {}", self.before.epoch, after.epoch));
        }
        Ok(())
    }
}
