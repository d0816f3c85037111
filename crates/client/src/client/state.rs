//! The part of a client's state that is behind its lock. The atomic counters are fields of `Client` itself.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use strongroom_model::{NodeId, ObjectLocation};
use strongroom_wire::{ClusterInfo, EarlierLogin, Response};

use crate::client::login::ActiveLogin;
use crate::config::ClusterConfig;
use crate::connection::LoginGeneration;
use crate::nodes::node_pool::NodePool;

/// The state that every request reads, and that few requests change.
#[derive(Debug)]
pub(crate) struct State {
    pub(crate) node_pools: Vec<Arc<NodePool>>,
    /// The latest information about the cluster, or `None` until the client has reached a node.
    pub(crate) cluster: Option<Arc<ClusterInfo>>,
    pub(crate) login: Option<ActiveLogin>,
    /// Whether this process's previous ticket may still be valid. The next login request reports this.
    pub(crate) earlier_login: EarlierLogin,
    /// For each session, the nodes on which it has objects or multi-part operations.
    pub(crate) sessions: BTreeMap<u64, Vec<NodeId>>,
    /// The nodes on which this process's ancestors had session state at the time of the fork.
    pub(crate) inherited_nodes: BTreeSet<NodeId>,
}

impl State {
    pub(crate) fn new(config: &ClusterConfig) -> Self {
        let node_pools = config
            .nodes
            .iter()
            .map(|endpoint| Arc::new(NodePool::configured(endpoint.clone()).prefer_if(config.prefer_listed)))
            .collect();

        Self {
            node_pools,
            cluster: None,
            login: None,
            earlier_login: EarlierLogin::None,
            sessions: BTreeMap::new(),
            inherited_nodes: BTreeSet::new(),
        }
    }

    /// Returns the initial state of a forked child, which inherits the login but has no sessions of its own
    /// yet.
    pub(crate) fn in_child(&self) -> Self {
        Self {
            node_pools: self.node_pools.iter().map(|node_pool| Arc::new(node_pool.in_child())).collect(),
            cluster: self.cluster.clone(),
            login: self.login.clone().map(|login| ActiveLogin { is_inherited: true, ..login }),
            earlier_login: EarlierLogin::None,
            sessions: BTreeMap::new(),
            inherited_nodes: self.used_nodes(),
        }
    }

    /// Returns whether the login with this generation is still the current login.
    pub(crate) fn has_login(&self, generation: LoginGeneration) -> bool {
        self.login.as_ref().is_some_and(|login| login.generation == generation)
    }

    /// Returns the nodes that may hold session objects of this process or of its ancestors.
    pub(crate) fn used_nodes(&self) -> BTreeSet<NodeId> {
        self.sessions.values().flatten().chain(&self.inherited_nodes).copied().collect()
    }

    /// Records that a session has an object or a multi-part operation on a node.
    pub(crate) fn record_session_node(&mut self, session: u64, node: NodeId) {
        let nodes = self.sessions.entry(session).or_default();
        if !nodes.contains(&node) {
            nodes.push(node);
        }
    }
}

/// Returns whether a response shows that its request left a session object or a multi-part operation on the
/// node.
pub(crate) fn created_session_state(response: &Response) -> bool {
    matches!(response, Response::Streaming { .. })
        || response.objects().any(|object| matches!(object.handle.location(), ObjectLocation::Node(_)))
}
