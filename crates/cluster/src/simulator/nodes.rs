//! Steps that change nodes, the network, the store or the time.

use std::sync::Arc;

use strongroom_model::{NodeId, Role};
use strongroom_node::Node;
use strongroom_node::state::RecordKey;
use strongroom_wire::Request;

use super::action::Action;
use super::effects::{Effect, Outcome};
use super::expected_access::ExpectedOperation;
use super::net::NetworkFaults;
use super::world::World;
use crate::Cluster;

/// The greatest number of nodes. More don't lead to new situations.
const MOST: usize = 6;

impl World {
    pub(super) fn cut(&mut self) -> Result<Action, String> {
        self.befall("cut", |cluster, node| cluster.cut(node).map_err(|error| error.to_string()))
    }

    pub(super) fn heal(&mut self) -> Result<Action, String> {
        self.befall("heal", |cluster, node| {
            let healed = cluster.heal(node);
            let status = cluster.node_status(node).map_err(|error| error.to_string())?;
            match healed {
                Ok(()) if status.running && !status.connected => Err(format!("node {} isn't healed", node.0)),
                // The node doesn't answer, and the cluster tries again.
                _ => Ok(()),
            }
        })
    }

    pub(super) fn stop(&mut self) -> Result<Action, String> {
        self.befall("stop", |cluster, node| cluster.stop_node(node).map_err(|error| error.to_string()))
    }

    fn befall(
        &mut self,
        kind: &'static str,
        act: impl FnOnce(&Cluster, NodeId) -> Result<(), String>,
    ) -> Result<Action, String> {
        let mut members = self.own_nodes();
        let is_well = |node: &NodeId| self.is_connected(*node);
        // Reconnecting a connected node, or disconnecting a disconnected one, changes little.
        let ill = kind == "heal";
        if members.iter().any(|node| is_well(node) != ill) && self.rng.clone().chance(800) {
            members.retain(|node| is_well(node) != ill);
        }
        let Some(node) = self.rng.pick(&members).copied() else { return Ok(Action::new("nobody", kind)) };
        if kind == "stop" {
            self.hang_up(node);
        }
        let cluster = self.cluster.as_ref().ok_or("there is no cluster")?;
        act(cluster, node)?;
        Ok(Action::new(kind, format!("node {}", node.0)))
    }

    pub(super) fn start(&mut self) -> Result<Action, String> {
        let healthy = self.disk.takes_commits() && !self.is_stale();
        let cluster = self.cluster.as_ref().ok_or("there is no cluster")?;
        let stopped: Vec<_> = cluster
            .members()
            .into_iter()
            .filter(|node| cluster.node_status(*node).is_ok_and(|status| !status.running))
            .collect();
        let Some(node) = self.rng.pick(&stopped).copied() else { return Ok(Action::new("nobody", "start")) };
        let action = Action::new("start", format!("node {}", node.0));
        match cluster.start_node(node) {
            Ok(_) => Ok(action),
            Err(error) if healthy => Err(format!("node {} doesn't start: {error}", node.0)),
            Err(_) => Ok(action.ended("the store refuses", self.outcome(false))),
        }
    }

    pub(super) fn add(&mut self) -> Result<Action, String> {
        let healthy = self.disk.takes_commits() && !self.is_stale();
        let cluster = self.cluster.as_ref().ok_or("there is no cluster")?;
        if cluster.members().len() >= MOST {
            return Ok(Action::new("nobody", "enough nodes"));
        }
        match cluster.add_node() {
            Ok(node) => {
                let id = node.id();
                self.expected.insert(id);
                if !self.numbers.insert(id) {
                    return Err(format!("node {} was there before", id.0));
                }
                Ok(Action::new("add", format!("node {}", id.0)))
            }
            Err(error) if healthy => Err(format!("no node can be added: {error}")),
            Err(error) => {
                Ok(self.uncertain(Action::new("add", "a node").ended(error.to_string(), Outcome::Refused)))
            }
        }
    }

    pub(super) fn remove(&mut self) -> Result<Action, String> {
        let healthy = self.disk.takes_commits() && !self.is_stale();
        let members = self.members();
        let Some(node) = self.rng.pick(&members).copied() else { return Ok(Action::new("nobody", "remove")) };
        self.hang_up(node);
        let cluster = self.cluster.as_ref().ok_or("there is no cluster")?;
        let action = Action::new("remove", format!("node {}", node.0)).may([Effect::NodeGone(node)]);
        match cluster.remove_node(node) {
            Ok(()) if members.len() == 1 => Err("the last node was removed".to_owned()),
            Ok(()) => {
                self.expected.remove(&node);
                Ok(action)
            }
            Err(error) if healthy && members.len() > 1 => {
                Err(format!("node {} can't be removed: {error}", node.0))
            }
            Err(error) => Ok(self.uncertain(action.ended(error.to_string(), Outcome::Refused))),
        }
    }

    pub(super) fn replicate(&mut self, client: usize, node: &Arc<Node>) -> Result<Action, String> {
        let role = if self.rng.chance(300) { Role::Admin } else { Role::CryptoUser };
        let user = self.some_name(role);
        let mut action = Action::new("replicate", format!("{}: {role} {user}", self.doing));
        action.replicates = vec![RecordKey::User(role, user.clone()), RecordKey::Policy];
        let ok = if self.rng.chance(500) {
            let answer = self.ask(client, node, None, Request::ReplicateUser { role, user })?;
            self.judge(&answer, &ExpectedOperation::Officer(None, 0), false)?;
            action = action.ended(answer.word(), self.outcome(answer.is_ok()));
            answer.is_ok()
        } else {
            let cluster = self.cluster.as_ref().ok_or("there is no cluster")?;
            let outcome = cluster.coordinator.replicate_user(role, &user);
            let word = outcome.as_ref().map_or_else(|error| error.code.to_string(), |()| "ok".to_owned());
            action = action.ended(word, self.outcome(outcome.is_ok()));
            outcome.is_ok()
        };
        if ok {
            let cluster = self.cluster.as_ref().ok_or("there is no cluster")?;
            let still = self
                .members()
                .into_iter()
                .find(|node| cluster.coordinator.first_stale_record(*node, &action.replicates).is_some());
            if let Some(node) = still {
                return Err(format!("node {} still has a stale record", node.0));
            }
        }
        if action.outcome == Outcome::Refused {
            action.replicates.clear();
        }
        Ok(action)
    }

    pub(super) fn network_faults(&mut self) -> Action {
        let mut network_faults = NetworkFaults::default();
        if self.rng.chance(600) {
            network_faults = NetworkFaults {
                lost: self.rng.below(300),
                late: self.rng.below(500),
                doubled: self.rng.below(300),
            };
        }
        self.net.set_weather(network_faults);
        Action::new("weather", format!("{network_faults:?}"))
    }

    pub(super) fn tick(&mut self) -> Action {
        self.net.tick();
        Action::new("tick", "what is under way may arrive")
    }

    pub(super) fn let_time_pass(&mut self) -> Action {
        let seconds = self.rng.weighted(&[(4, 1), (4, 60), (3, 700), (1, 86_400), (1, 31 * 86_400)]);
        self.pass(seconds);
        Action::new("time", format!("{seconds} s pass"))
    }

    pub(super) fn trouble_store(&mut self) -> Action {
        Action::new("store", self.disk.trouble(&mut self.rng))
    }

    /// Closes a client's connection to a node.
    pub(super) fn let_go(&mut self, client: usize, node: &Node) -> Action {
        let instance = self.clients[client].instance();
        self.clients[client].connections.remove(&node.id());
        self.session_keys.retain(|key| key.node != node.id() || key.instance != instance);
        Action::new("hang up", self.doing.clone())
    }

    /// Records that a failed change may have been made.
    fn uncertain(&mut self, mut action: Action) -> Action {
        action.outcome = self.outcome(false);
        self.members_unknown |= action.outcome == Outcome::Unknown;
        action
    }
}
