//! Selects the node for a request, and keeps the list of nodes in sync with the cluster's membership.
//!
//! A token object is replicated to all nodes, but a session object exists on only one. A request that must go
//! to one particular node is *pinned* to that node.

use std::sync::Arc;

use strongroom_model::{Handle, NodeId, ObjectLocation};
use strongroom_wire::Member;

use super::address_translation::AddressTranslator;
use super::node_pool::NodePool;
use super::round_robin::RUN_LENGTH;
use crate::config::Endpoint;

/// The nodes that may receive a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Route {
    /// Any node, selected by round robin.
    #[default]
    Any,
    /// Only this node.
    Node(NodeId),
    /// A node that has this object: any node for a token object, and the owning node for a session object.
    Of(Handle),
    /// The node at which the user authenticated for a single use of a key (`CKU_CONTEXT_SPECIFIC`). If that
    /// node has stopped, the route falls back to [`Self::Of`], and the other node demands a new
    /// authentication.
    Authenticated {
        /// The key that the request uses.
        key: Handle,
        /// The node that has the authentication.
        node: NodeId,
    },
}

impl Route {
    /// Returns the route for a request that uses all these objects. If any of them is a session object, the
    /// request must go to that object's node.
    pub fn of_all(handles: &[Handle]) -> Self {
        let session_object =
            handles.iter().find(|handle| matches!(handle.location(), ObjectLocation::Node(_)));
        session_object.map_or(Self::Any, |handle| Self::Of(*handle))
    }

    /// Returns the only node that may receive the request, or `None` if any node may.
    pub(crate) fn pinned_node(self) -> Option<NodeId> {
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

/// Returns the next node to try for a request, or `None` if all eligible nodes are in `tried`.
///
/// `node_pools` must list the preferred nodes first, as [`update_pools`] does. `position` is the request's
/// round-robin position.
pub(crate) fn next_node(
    node_pools: &[Arc<NodePool>],
    pinned_node: Option<NodeId>,
    position: usize,
    tried: &[Arc<NodePool>],
    now_ms: impl Fn() -> u64,
) -> Option<Arc<NodePool>> {
    let untried = node_pools.iter().filter(|pool| !contains(tried, pool));

    // Use the pinned node's pool. If there is none, try the pools whose node IDs aren't known yet, because
    // one of them may connect to the pinned node.
    if pinned_node.is_some() {
        let known = untried.clone().find(|pool| pool.node() == pinned_node);
        return known.or_else(|| untried.clone().find(|pool| pool.node().is_none())).cloned();
    }

    // Use a healthy node if there is one, starting with the preferred nodes.
    let (preferred, others) = node_pools.split_at(node_pools.partition_point(|pool| pool.is_preferred));
    for group in [preferred, others] {
        let healthy =
            rotated(group, position).find(|pool| !contains(tried, pool) && !pool.is_backing_off(&now_ms));
        if let Some(pool) = healthy {
            return Some(Arc::clone(pool));
        }
    }

    // All remaining nodes have failed recently. Try the one whose backoff ends first.
    untried.min_by_key(|pool| pool.backoff_until_ms()).cloned()
}

/// Iterates over all pools, starting at the one that the round-robin position selects.
fn rotated(node_pools: &[Arc<NodePool>], position: usize) -> impl Iterator<Item = &Arc<NodePool>> {
    let start = (position / RUN_LENGTH) % node_pools.len().max(1);
    let (before, from_start) = node_pools.split_at(start);
    from_start.iter().chain(before)
}

fn contains(node_pools: &[Arc<NodePool>], pool: &Arc<NodePool>) -> bool {
    node_pools.iter().any(|candidate| Arc::ptr_eq(candidate, pool))
}

/// Returns the list of pools for the cluster's current members, with the preferred nodes first.
///
/// Configured nodes always stay in the list under their configured addresses, because a container may see the
/// sockets at different paths than the daemon does. Discovered nodes, which the configuration doesn't list,
/// are added and removed as the membership changes.
pub(crate) fn update_pools(
    node_pools: &[Arc<NodePool>],
    members: &[Member],
    has_tls: bool,
) -> Vec<Arc<NodePool>> {
    let translator = AddressTranslator::new(node_pools, members);

    // A pool that has never connected doesn't know its node's ID. Look up that ID by the pool's address.
    for pool in node_pools {
        if pool.node().is_none()
            && let Some(member) = translator.find_member(members, pool.address.endpoint())
        {
            pool.set_node(member.node);
        }
    }

    // Keep all configured pools. Keep a discovered pool only if its node is still a member at that address,
    // and no configured pool connects to the same node.
    let mut updated = Vec::new();
    for pool in node_pools {
        let is_needed = translator.find_member(members, pool.address.endpoint()).is_some_and(|member| {
            pool.node() == Some(member.node) && !has_configured_pool(node_pools, member.node)
        });
        if pool.is_configured || is_needed {
            updated.push(Arc::clone(pool));
        }
    }

    // Add the new members that this client can reach. A client that uses only TCP may be on another machine,
    // so it must not use the members' Unix sockets.
    let may_use_sockets = node_pools.iter().any(|pool| matches!(pool.address.endpoint(), Endpoint::Unix(_)));
    for member in members {
        if updated.iter().any(|pool| pool.node() == Some(member.node)) {
            continue;
        }

        let endpoint = match translator.socket(member) {
            Some(socket) if may_use_sockets => Some(socket),
            _ if has_tls => translator.tcp_address(member),
            _ => None,
        };
        if let Some(endpoint) = endpoint {
            updated.push(Arc::new(NodePool::discovered(endpoint, member.node)));
        }
    }

    updated.sort_by_key(|pool| !pool.is_preferred);
    updated
}

fn has_configured_pool(node_pools: &[Arc<NodePool>], node: NodeId) -> bool {
    node_pools.iter().any(|pool| pool.is_configured && pool.node() == Some(node))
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
        let followed = update_pools(&node_pools, &members, true);
        let seen: Vec<_> = followed
            .iter()
            .map(|node_pool| (node_pool.address.endpoint().clone(), node_pool.node()))
            .collect();
        assert_eq!(seen, [(tcp("127.5.5.5"), Some(NodeId(4))), (tcp("127.5.5.6"), Some(NodeId(6)))]);
        assert_eq!(update_pools(&followed, &members[..1], true).len(), 1);
    }

    #[test]
    fn unspecified_address_becomes_the_host_that_answered() {
        let tcp = |host: &str, port| Endpoint::Tcp { host: host.to_owned(), port };
        let node_pools = [("silent", None), ("hsm", Some(NodeId(0)))]
            .map(|(host, node)| Arc::new(NodePool::new(tcp(host, 2223), true, node)));
        let members = [0, 1]
            .map(|node| Member { address: Some(format!("0.0.0.0:{}", 2223 + node)), ..member(node, "") });
        let followed = update_pools(&node_pools, &members, true);
        assert_eq!(*followed[2].address.endpoint(), tcp("hsm", 2224));
        assert!(Arc::ptr_eq(&followed[2], &update_pools(&followed, &members, true)[2]));
    }

    #[test]
    fn new_node_is_found_in_a_volume_that_is_mounted_elsewhere() {
        let members = [member(0, "/nowhere/s/0"), member(1, "/nowhere/s/1")];
        let followed = update_pools(&[node_pool("/mnt/s/0", true, Some(0))], &members, false);
        assert_eq!(seen(&followed), [("/mnt/s/0", Some(0)), ("/mnt/s/1", Some(1))]);
    }

    #[test]
    fn nodes_take_turns_and_those_in_a_backoff_come_last() {
        let node_pools =
            [node_pool("/0", true, Some(0)), node_pool("/1", true, Some(1)), node_pool("/2", true, None)];
        let path = |turn, tried: &[Arc<NodePool>], now| {
            next_node(&node_pools, None, turn, tried, || now).map(|node_pool| path_of(&node_pool).to_owned())
        };
        let order: Vec<_> = (0..4).map(|run| path(run * RUN_LENGTH, &[], 0).unwrap()).collect();
        assert_eq!(order, ["/0", "/1", "/2", "/0"].map(std::path::PathBuf::from));
        assert_eq!(path(RUN_LENGTH - 1, &[], 0).unwrap(), Path::new("/0"));

        node_pools[0].record_failure(0);
        node_pools[0].record_failure(0);
        node_pools[1].record_failure(0);
        assert_eq!(path(0, &[], 50).unwrap(), Path::new("/2"));
        assert_eq!(path(0, &node_pools[2..], 50).unwrap(), Path::new("/1"));
        assert_eq!(path(0, &node_pools[1..], 50).unwrap(), Path::new("/0"));
        assert_eq!(path(0, &node_pools, 50), None);
        assert_eq!(path(0, &[], 150).unwrap(), Path::new("/1"));
        assert_eq!(next_node(&[], None, 5, &[], || 0).map(|_| ()), None);
    }

    #[test]
    fn node_bound_request_goes_to_its_node() {
        let node_pools =
            [node_pool("/0", true, Some(0)), node_pool("/x", true, None), node_pool("/1", true, Some(1))];
        let only = Route::Of(Handle::session(NodeId(1), 3, 4)).pinned_node();
        assert_eq!(only, Some(NodeId(1)));
        assert_eq!(Route::Of(Handle(4)).pinned_node(), None);
        let path = |tried: &[Arc<NodePool>]| {
            next_node(&node_pools, only, 0, tried, || 0).map(|node_pool| path_of(&node_pool).to_owned())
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
        let node_pools = update_pools(&node_pools, &members, false);
        assert_eq!(seen(&node_pools), [("/mnt/0", Some(0)), ("/s/1", Some(1)), ("/s/2", Some(2))]);
        assert!(Arc::ptr_eq(&node_pools[2], &update_pools(&node_pools, &members, false)[2]));
        let node_pools = update_pools(&node_pools, &[member(1, "/s/1"), member(3, "/s/3")], false);
        assert_eq!(seen(&node_pools), [("/mnt/0", Some(0)), ("/s/1", Some(1)), ("/s/3", Some(3))]);
    }

    #[test]
    fn configured_node_replaces_same_discovered_node() {
        let node_pools = [node_pool("/mnt/0", true, None)];
        let members = [member(0, "/s/0")];
        let node_pools = update_pools(&node_pools, &members, false);
        assert_eq!(seen(&node_pools), [("/mnt/0", None), ("/s/0", Some(0))]);
        node_pools[0].set_node(NodeId(0));
        assert_eq!(seen(&update_pools(&node_pools, &members, false)), [("/mnt/0", Some(0))]);
    }

    #[test]
    fn nodes_of_other_machines_are_for_failures() {
        let node_pools = [node_pool("/s/5", true, Some(5))];
        let at =
            |node, socket: &str| Member { address: Some("10.0.0.7:2223".to_owned()), ..member(node, socket) };
        let members = [at(1, ""), at(2, ""), at(5, "/s/5"), at(6, "/s/6")];
        assert_eq!(update_pools(&node_pools, &members, false).len(), 2, "it can't reach them without TLS");
        let node_pools = update_pools(&node_pools, &members, true);
        let nodes: Vec<_> = node_pools.iter().map(|node_pool| node_pool.node().unwrap().0).collect();
        assert_eq!(nodes, [5, 6, 1, 2]);
        let node =
            |turn| next_node(&node_pools, None, turn * RUN_LENGTH, &[], || 0).unwrap().node().unwrap().0;
        assert_eq!([node(0), node(1), node(2), node(3)], [5, 6, 5, 6]);
        node_pools[0].record_failure(0);
        assert_eq!([node(0), node(1)], [6, 6]);
        node_pools[1].record_failure(0);
        assert_eq!([node(0), node(1)], [1, 2]);
    }
}
