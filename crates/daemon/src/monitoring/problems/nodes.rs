//! Finds the problems of a cluster's nodes. Nodes that have the same fault and cause are reported as one
//! problem.

use std::collections::BTreeMap;

use strongroom_daemon_control::{About, NodeState, Problem, Severity};
use strongroom_model::{NodeId, Profile};
use strongroom_monitor::Moment;

use super::causes::{Cause, Observation, add_sentence};
use crate::cluster::Condition;

/// The conditions of a cluster's nodes, and the profile that decides how many nodes the cluster needs.
pub(super) struct Nodes {
    pub(super) profile: Profile,
    pub(super) conditions: BTreeMap<NodeId, Condition>,
}

/// Nodes that have the same fault for the same cause.
struct Group<'a> {
    nodes: Vec<NodeId>,
    condition: &'a Condition,
    /// The latest time at which the fault started in one of these nodes.
    since: Option<Moment>,
}

impl Nodes {
    /// Returns the problems of the nodes, each with its start time.
    pub(super) fn symptoms(&self) -> Vec<Observation<'_>> {
        let mut symptoms = Vec::new();
        let mut groups = self.groups();

        // During an outage, all nodes that are down are reported as part of that one problem.
        if let Some((text, hint)) = self.outage() {
            let mut problem = Problem::new(Severity::Bad, text.to_owned(), About::Nodes);
            let mut since = None;
            for down in groups.extract_if(.., |group| group.condition.state != NodeState::Running) {
                add_sentence(&mut problem, &down.problem().text);
                if let Some(cause) = &down.condition.cause {
                    add_sentence(&mut problem, cause);
                }
                since = since.max(down.since);
            }
            if let Some(hint) = hint {
                add_sentence(&mut problem, hint);
            }
            symptoms.push(Observation { cause: Some(Cause::Outage), problem, since });
        }

        for group in groups {
            let cause = self.cause_of(group.condition);
            symptoms.push(Observation { cause, problem: group.problem(), since: group.since });
        }
        symptoms
    }

    /// Returns the cause of a node's fault, or `None` if the node has no fault or the cause is unknown.
    pub(super) fn cause_of<'a>(&self, node: &'a Condition) -> Option<Cause<'a>> {
        if is_healthy(node) {
            return None;
        }
        if node.state != NodeState::Running && self.outage().is_some() {
            return Some(Cause::Outage);
        }
        node.cause.as_deref().map(Cause::Stated)
    }

    /// Returns the number of nodes that are up.
    pub(super) fn running_count(&self) -> usize {
        self.conditions.values().filter(|node| node.state == NodeState::Running).count()
    }

    /// Detects an outage, in which too few nodes are running for the cluster to work. Returns the problem's
    /// text and an optional hint. A cluster with a single node is exempt, so that its node is reported
    /// instead.
    fn outage(&self) -> Option<(&'static str, Option<&'static str>)> {
        if self.conditions.len() < 2 {
            return None;
        }

        match self.running_count() {
            0 => Some(("No node is up", None)),
            1 if self.profile == Profile::CloudHsm => Some((
                "No token key can be used",
                Some(
                    "CloudHSM's clients need each key on two nodes, but only one node is up: start another \
                     node, or add a third",
                ),
            )),
            _ => None,
        }
    }

    /// Groups the nodes that have faults.
    fn groups(&self) -> Vec<Group<'_>> {
        let mut groups: Vec<Group<'_>> = Vec::new();
        for (&node, condition) in self.conditions.iter().filter(|(_, condition)| !is_healthy(condition)) {
            match groups.iter_mut().find(|group| group.matches(condition)) {
                Some(group) => {
                    group.nodes.push(node);
                    group.since = group.since.max(condition.since);
                }
                None => groups.push(Group { nodes: vec![node], condition, since: condition.since }),
            }
        }
        groups
    }
}

impl Group<'_> {
    fn matches(&self, node: &Condition) -> bool {
        // For a node that is down, `problem` reports the state but not the faults. Compare the faults only
        // for running nodes.
        let has_same_faults = node.state != NodeState::Running || node.faults == self.condition.faults;
        node.state == self.condition.state && node.cause == self.condition.cause && has_same_faults
    }

    fn problem(&self) -> Problem {
        let (last, others) = self.nodes.split_last().expect("a group has a node");
        let (severity, description) = match self.condition.state {
            NodeState::Running => (Severity::Warning, self.condition.faults.join(", and ")),
            NodeState::Stopped => (Severity::Bad, "is stopped".to_owned()),
            NodeState::Disconnected => (Severity::Bad, "is disconnected".to_owned()),
        };

        if others.is_empty() {
            return Problem::new(severity, format!("Node {} {description}", last.0), About::Node(*last));
        }

        let others: Vec<_> = others.iter().map(|node| node.0.to_string()).collect();
        let numbers = format!("{} and {}", others.join(", "), last.0);
        // Use the plural if the description starts with "is". Any other verb must stay in the singular.
        let text = match description.strip_prefix("is ") {
            Some(state) => format!("Nodes {numbers} are {state}"),
            None => format!("Each of nodes {numbers} {description}"),
        };
        Problem::new(severity, text, About::Nodes)
    }
}

fn is_healthy(node: &Condition) -> bool {
    node.state == NodeState::Running && node.faults.is_empty()
}

#[cfg(test)]
mod tests {
    use NodeState::{Disconnected, Running, Stopped};

    use super::super::causes::join;
    use super::*;

    /// Returns the text and the cause of each trouble. A node that runs has a fault if it has a cause.
    fn problems(profile: Profile, nodes: &[(NodeState, Option<&str>)]) -> Vec<String> {
        let condition = |&(state, cause): &(NodeState, Option<&str>)| Condition {
            state,
            has_lost_etcd: false,
            faults: Vec::from_iter(cause.map(|_| "answers nothing".to_owned())),
            is_counted: true,
            since: None,
            cause: cause.map(str::to_owned),
        };
        let nodes =
            Nodes { profile, conditions: (0..).map(NodeId).zip(nodes.iter().map(condition)).collect() };

        let joined = join(nodes.symptoms().into_iter().map(|seen| (seen.cause, seen.problem)).collect());
        joined.into_iter().map(|problem| format!("{}: {}", problem.text, problem.cause.unwrap())).collect()
    }

    #[test]
    fn nodes_are_one_trouble_only_if_they_have_one_cause() {
        let [a, b, c] = ["A", "B", "C"].map(Some);
        let nodes = [(Stopped, a), (Stopped, b), (Stopped, a), (Running, c), (Running, c), (Running, None)];

        assert_eq!(
            problems(Profile::Standard, &nodes),
            [
                "Nodes 0 and 2 are stopped: A",
                "Node 1 is stopped: B",
                "Each of nodes 3 and 4 answers nothing: C"
            ]
        );
    }

    #[test]
    fn outage_is_one_trouble_that_names_its_nodes() {
        let down = [(Stopped, Some("A")), (Stopped, Some("A")), (Disconnected, Some("B"))];
        assert_eq!(
            problems(Profile::Standard, &down),
            ["No node is up: Nodes 0 and 1 are stopped. A. Node 2 is disconnected. B"]
        );

        let one_left = problems(Profile::CloudHsm, &[(Running, None), (Stopped, Some("A"))]);
        assert!(
            matches!(&one_left[..], [only] if only.contains("can be used: Node 1 is stopped. A")),
            "{one_left:?}"
        );
    }
}
