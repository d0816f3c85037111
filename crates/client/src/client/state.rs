//! The state of a client that its threads share, apart from its counters.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use strongroom_model::{NodeId, ObjectInfo, ObjectLocation};
use strongroom_wire::{ClusterInfo, EarlierLogin, Response};

use crate::client::login::Login;
use crate::config::{ClusterConfig, Endpoint};
use crate::nodes::node_pool::NodePool;

/// State that each request reads and few requests change.
#[derive(Debug)]
pub(crate) struct State {
    pub(crate) node_pools: Vec<Arc<NodePool>>,
    pub(crate) cluster: Option<Arc<ClusterInfo>>,
    pub(crate) login: Option<Login>,
    /// What the next login tells the node.
    pub(crate) earlier_login: EarlierLogin,
    /// The nodes on which each session has objects or multi-part operations.
    pub(crate) sessions: BTreeMap<u64, Vec<NodeId>>,
    /// The nodes on which the processes that this one was forked from had some.
    pub(crate) inherited: BTreeSet<NodeId>,
}

impl State {
    pub(crate) fn new(config: &ClusterConfig) -> Self {
        let node_pool = |endpoint: &Endpoint| {
            Arc::new(NodePool::new(endpoint.clone(), true, None).preferred(config.prefer_listed))
        };
        Self {
            node_pools: config.nodes.iter().map(node_pool).collect(),
            cluster: None,
            login: None,
            earlier_login: EarlierLogin::None,
            sessions: BTreeMap::new(),
            inherited: BTreeSet::new(),
        }
    }

    /// Returns the first state of a forked child, whose sessions haven't created anything yet.
    pub(crate) fn in_child(&self) -> Self {
        Self {
            node_pools: self.node_pools.iter().map(|node_pool| Arc::new(node_pool.in_child())).collect(),
            cluster: self.cluster.clone(),
            login: self.login.clone().map(|login| Login { inherited: true, ..login }),
            earlier_login: EarlierLogin::None,
            sessions: BTreeMap::new(),
            inherited: self.used_nodes(),
        }
    }

    /// Returns the nodes that may have session objects of this process group.
    pub(crate) fn used_nodes(&self) -> BTreeSet<NodeId> {
        self.sessions.values().flatten().chain(&self.inherited).copied().collect()
    }

    /// Records that a session has an object or a multi-part operation on a node.
    pub(crate) fn note(&mut self, session: u64, node: NodeId) {
        let nodes = self.sessions.entry(session).or_default();
        if !nodes.contains(&node) {
            nodes.push(node);
        }
    }
}

/// Reports whether an answer shows that the request left an object or a multi-part operation on its node.
pub(crate) fn left_on_node(response: &Response) -> bool {
    let on_node = |object: &ObjectInfo| matches!(object.handle.location(), ObjectLocation::Node(_));
    matches!(response, Response::Streaming { .. }) || response.objects().any(on_node)
}
