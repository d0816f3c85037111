//! Chooses the node for a request, and keeps the list of nodes up to date.

use std::sync::Arc;

use strongroom_model::{Handle, NodeId, ObjectLocation};
use strongroom_wire::{InstanceId, Member};

use crate::config::Endpoint;
use crate::nodes::address_translation::View;
use crate::nodes::node_pool::NodePool;

/// How many requests in a row go to one node before the next node's turn. Each change of nodes wakes another
/// thread of the daemon, possibly on a sleeping core.
pub(crate) const RUN: usize = 64;

/// The nodes that may get a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Route {
    /// Any node, in turn.
    #[default]
    Any,
    /// This node only.
    Node(NodeId),
    /// Any node for a token object; for a session object, the node that has it.
    Of(Handle),
    /// The node at which the user authenticated for one use of the key (`CKU_CONTEXT_SPECIFIC`). If that node
    /// has stopped, as
    /// [`Self::Of`]: the next node then asks for the authentication.
    Authenticated {
        /// The key.
        key: Handle,
        /// The node.
        node: NodeId,
    },
}

impl Route {
    /// Returns the route for a request that uses these objects. If one is a session object, the request must
    /// go to its node.
    pub fn of_all(uses: &[Handle]) -> Self {
        let on_node = |handle: &&Handle| matches!(handle.location(), ObjectLocation::Node(_));
        uses.iter().find(on_node).map_or(Self::Any, |handle| Self::Of(*handle))
    }

    /// Returns the only node that may get the request, if there is one.
    pub(crate) fn only(self) -> Option<NodeId> {
        match self {
            Self::Any => None,
            Self::Node(node) | Self::Authenticated { node, .. } => Some(node),
            Self::Of(handle) => match handle.location() {
                ObjectLocation::Cluster => None,
                ObjectLocation::Node(node) => Some(node),
            },
        }
    }
}

/// Returns the node to try next, without those that were tried: the one whose turn it is, then those after
/// it. Near nodes come before others, which [`follow`] puts behind them. Nodes in a backoff come last, the
/// one whose backoff ends first before the others. If only one node may get the request, nodes whose number
/// isn't known yet come after it, since one of them may be that node.
pub(crate) fn next(
    node_pools: &[Arc<NodePool>],
    only: Option<NodeId>,
    turn: usize,
    tried: &[Arc<NodePool>],
    now_ms: impl Fn() -> u64,
) -> Option<Arc<NodePool>> {
    let untried = |node_pool: &&Arc<NodePool>| !tried.iter().any(|other| Arc::ptr_eq(node_pool, other));
    if only.is_some() {
        let of = |node: Option<NodeId>| {
            node_pools.iter().filter(untried).find(|node_pool| node_pool.node() == node)
        };
        return of(only).or_else(|| of(None)).cloned();
    }
    let (near, far) = node_pools.split_at(node_pools.partition_point(|node_pool| node_pool.is_near));
    let in_turn = |node_pools: &'_ [Arc<NodePool>]| {
        let (before, after) = node_pools.split_at(turn / RUN % node_pools.len().max(1));
        let mut in_turn = after.iter().chain(before).filter(untried);
        in_turn.find(|node_pool| !node_pool.is_backing_off(&now_ms)).cloned()
    };
    let ready = in_turn(near).or_else(|| in_turn(far));
    ready.or_else(|| {
        node_pools.iter().filter(untried).min_by_key(|node_pool| node_pool.backoff_until()).cloned()
    })
}

/// Returns the turn of the node that creates the session objects of a process group.
pub(crate) fn turn_of(process_group: InstanceId) -> usize {
    usize::from(process_group.0[0]) * RUN
}

/// Returns the pools for a cluster's members. Nodes from the configuration stay under the address given
/// there, since a container may see the sockets elsewhere. Members without a pool get one, if the client can
/// reach them. Nodes that the cluster listed before and no longer lists are removed. Near nodes come first.
pub(crate) fn follow(node_pools: &[Arc<NodePool>], members: &[Member], has_tls: bool) -> Vec<Arc<NodePool>> {
    let view = View::of(node_pools, members);
    let member_at = |endpoint: &Endpoint| {
        members.iter().find(|member| {
            view.socket(member).into_iter().chain(view.address(member)).any(|at| at == *endpoint)
        })
    };
    // A client that only uses TCP may be on another machine, so it can't use sockets.
    let by_tcp =
        node_pools.iter().all(|node_pool| matches!(node_pool.address.endpoint(), Endpoint::Tcp { .. }));
    for node_pool in node_pools {
        if let (None, Some(member)) = (node_pool.node(), member_at(node_pool.address.endpoint())) {
            node_pool.set_node(member.node);
        }
    }
    let configured = |node: NodeId| {
        node_pools.iter().any(|node_pool| node_pool.configured && node_pool.node() == Some(node))
    };
    let mut followed: Vec<Arc<NodePool>> = Vec::new();
    for node_pool in node_pools {
        let is_member = member_at(node_pool.address.endpoint())
            .is_some_and(|member| node_pool.node() == Some(member.node) && !configured(member.node));
        if node_pool.configured || is_member {
            followed.push(Arc::clone(node_pool));
        }
    }
    for member in members {
        if !followed.iter().any(|node_pool| node_pool.node() == Some(member.node))
            && let Some(endpoint) = view.socket(member).filter(|_| !by_tcp).or_else(|| view.address(member))
            && (has_tls || matches!(endpoint, Endpoint::Unix(_)))
        {
            followed.push(Arc::new(NodePool::new(endpoint, false, Some(member.node))));
        }
    }
    followed.sort_by_key(|node_pool| !node_pool.is_near);
    followed
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn node_pool(path: &str, configured: bool, node: Option<u16>) -> Arc<NodePool> {
        Arc::new(NodePool::new(Endpoint::Unix(path.into()), configured, node.map(NodeId)))
    }

    fn member(node: u16, socket: &str) -> Member {
        Member { node: NodeId(node), socket: socket.to_owned(), address: None }
    }

    fn path_of(node_pool: &NodePool) -> &Path {
        match node_pool.address.endpoint() {
            Endpoint::Unix(path) => path,
            other => panic!("{other} isn't a socket's path"),
        }
    }

    fn seen(node_pools: &[Arc<NodePool>]) -> Vec<(&str, Option<u16>)> {
        node_pools
            .iter()
            .map(|node_pool| (path_of(node_pool).to_str().unwrap(), node_pool.node().map(|node| node.0)))
            .collect()
    }

    #[test]
    fn a_client_that_uses_tcp_follows_addresses() {
        let tcp = |host: &str| Endpoint::Tcp { host: host.to_owned(), port: 2223 };
        let node_pools = [Arc::new(NodePool::new(tcp("127.5.5.5"), true, None))];
        let at = |node, host: &str| Member { address: Some(format!("{host}:2223")), ..member(node, "") };
        let members = [at(4, "127.5.5.5"), at(6, "127.5.5.6"), Member { address: None, ..member(7, "/s") }];
        let followed = follow(&node_pools, &members, true);
        let seen: Vec<_> = followed
            .iter()
            .map(|node_pool| (node_pool.address.endpoint().clone(), node_pool.node()))
            .collect();
        assert_eq!(seen, [(tcp("127.5.5.5"), Some(NodeId(4))), (tcp("127.5.5.6"), Some(NodeId(6)))]);
        assert_eq!(follow(&followed, &members[..1], true).len(), 1);
    }

    #[test]
    fn unspecified_address_becomes_the_host_that_answered() {
        let tcp = |host: &str, port| Endpoint::Tcp { host: host.to_owned(), port };
        let node_pools = [("silent", None), ("hsm", Some(NodeId(0)))]
            .map(|(host, node)| Arc::new(NodePool::new(tcp(host, 2223), true, node)));
        let members = [0, 1]
            .map(|node| Member { address: Some(format!("0.0.0.0:{}", 2223 + node)), ..member(node, "") });
        let followed = follow(&node_pools, &members, true);
        assert_eq!(*followed[2].address.endpoint(), tcp("hsm", 2224));
        assert!(Arc::ptr_eq(&followed[2], &follow(&followed, &members, true)[2]));
    }

    #[test]
    fn new_node_is_found_in_a_volume_that_is_mounted_elsewhere() {
        let members = [member(0, "/nowhere/s/0"), member(1, "/nowhere/s/1")];
        let followed = follow(&[node_pool("/mnt/s/0", true, Some(0))], &members, false);
        assert_eq!(seen(&followed), [("/mnt/s/0", Some(0)), ("/mnt/s/1", Some(1))]);
    }

    #[test]
    fn nodes_take_turns_and_those_in_a_backoff_come_last() {
        let node_pools =
            [node_pool("/0", true, Some(0)), node_pool("/1", true, Some(1)), node_pool("/2", true, None)];
        let path = |turn, tried: &[Arc<NodePool>], now| {
            next(&node_pools, None, turn, tried, || now).map(|node_pool| path_of(&node_pool).to_owned())
        };
        let order: Vec<_> = (0..4).map(|run| path(run * RUN, &[], 0).unwrap()).collect();
        assert_eq!(order, ["/0", "/1", "/2", "/0"].map(std::path::PathBuf::from));
        assert_eq!(path(RUN - 1, &[], 0).unwrap(), Path::new("/0"));

        node_pools[0].note_failure(0);
        node_pools[0].note_failure(0);
        node_pools[1].note_failure(0);
        assert_eq!(path(0, &[], 50).unwrap(), Path::new("/2"));
        assert_eq!(path(0, &node_pools[2..], 50).unwrap(), Path::new("/1"));
        assert_eq!(path(0, &node_pools[1..], 50).unwrap(), Path::new("/0"));
        assert_eq!(path(0, &node_pools, 50), None);
        assert_eq!(path(0, &[], 150).unwrap(), Path::new("/1"));
        assert_eq!(next(&[], None, 5, &[], || 0).map(|_| ()), None);
    }

    #[test]
    fn node_bound_request_goes_to_its_node() {
        let node_pools =
            [node_pool("/0", true, Some(0)), node_pool("/x", true, None), node_pool("/1", true, Some(1))];
        let only = Route::Of(Handle::session(NodeId(1), 3, 4)).only();
        assert_eq!(only, Some(NodeId(1)));
        assert_eq!(Route::Of(Handle(4)).only(), None);
        let path = |tried: &[Arc<NodePool>]| {
            next(&node_pools, only, 0, tried, || 0).map(|node_pool| path_of(&node_pool).to_owned())
        };
        assert_eq!(path(&[]).unwrap(), Path::new("/1"));
        assert_eq!(path(&node_pools[2..]).unwrap(), Path::new("/x"));
        assert_eq!(path(&node_pools[1..]), None);
    }

    #[test]
    fn members_are_followed() {
        // One node is known by another path than the cluster's, as in a container.
        let node_pools = [node_pool("/mnt/0", true, Some(0)), node_pool("/s/1", true, None)];
        let members = [member(0, "/s/0"), member(1, "/s/1"), member(2, "/s/2")];
        let node_pools = follow(&node_pools, &members, false);
        assert_eq!(seen(&node_pools), [("/mnt/0", Some(0)), ("/s/1", Some(1)), ("/s/2", Some(2))]);
        assert!(Arc::ptr_eq(&node_pools[2], &follow(&node_pools, &members, false)[2]));
        let node_pools = follow(&node_pools, &[member(1, "/s/1"), member(3, "/s/3")], false);
        assert_eq!(seen(&node_pools), [("/mnt/0", Some(0)), ("/s/1", Some(1)), ("/s/3", Some(3))]);
    }

    #[test]
    fn configured_node_replaces_same_discovered_node() {
        let node_pools = [node_pool("/mnt/0", true, None)];
        let members = [member(0, "/s/0")];
        let node_pools = follow(&node_pools, &members, false);
        assert_eq!(seen(&node_pools), [("/mnt/0", None), ("/s/0", Some(0))]);
        node_pools[0].set_node(NodeId(0));
        assert_eq!(seen(&follow(&node_pools, &members, false)), [("/mnt/0", Some(0))]);
    }

    #[test]
    fn nodes_of_other_machines_are_for_failures() {
        let node_pools = [node_pool("/s/5", true, Some(5))];
        let at =
            |node, socket: &str| Member { address: Some("10.0.0.7:2223".to_owned()), ..member(node, socket) };
        let members = [at(1, ""), at(2, ""), at(5, "/s/5"), at(6, "/s/6")];
        assert_eq!(follow(&node_pools, &members, false).len(), 2, "it can't reach them without TLS");
        let node_pools = follow(&node_pools, &members, true);
        let nodes: Vec<_> = node_pools.iter().map(|node_pool| node_pool.node().unwrap().0).collect();
        assert_eq!(nodes, [5, 6, 1, 2]);
        let node = |turn| next(&node_pools, None, turn * RUN, &[], || 0).unwrap().node().unwrap().0;
        assert_eq!([node(0), node(1), node(2), node(3)], [5, 6, 5, 6]);
        node_pools[0].note_failure(0);
        assert_eq!([node(0), node(1)], [6, 6]);
        node_pools[1].note_failure(0);
        assert_eq!([node(0), node(1)], [1, 2]);
    }
}
