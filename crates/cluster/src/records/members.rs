//! The stored list of a cluster's nodes, and the rules for adding and removing nodes.

use strongroom_model::{Handle, NodeId, limits};

use super::meta::Meta;
use crate::ClusterError;

/// The highest node number. The handle of a session object contains its node's number, and has no bits for a
/// higher one.
const MAX_NODE_NUMBER: u16 = Handle::MAX_NODE_ID;

/// Checks that `count` new nodes can get consecutive numbers starting at `first`.
pub(crate) fn check_node_numbers(cluster: &str, first: u16, count: u16) -> Result<(), ClusterError> {
    if u32::from(first) + u32::from(count) <= u32::from(MAX_NODE_NUMBER) + 1 {
        return Ok(());
    }
    Err(ClusterError::Options(format!(
        "cluster {cluster} has had {first} nodes, and node numbers aren't reused: restore it under another name"
    )))
}

/// The list of a cluster's nodes, on all machines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Members {
    /// The node numbers, in ascending order.
    pub(crate) nodes: Vec<NodeId>,
    /// The number that the next new node gets. Numbers are never reused, even after a removal, because the
    /// handles of session objects contain the number of their node.
    pub(crate) next: u16,
    /// The version of the list. It increases whenever clients must fetch the list again.
    pub(crate) epoch: u64,
    /// Whether the cluster is hidden from applications, so that it gets no PKCS#11 slot.
    pub(crate) is_hidden: bool,
}

impl Members {
    /// Returns the list of nodes that the cluster was created with.
    pub(crate) fn initial(meta: &Meta) -> Self {
        let next = meta.nodes.iter().map(|node| node.0 + 1).max().unwrap_or(0);
        Self { nodes: meta.nodes.clone(), next, epoch: meta.epoch, is_hidden: false }
    }

    /// Returns the number that the next new node gets.
    pub(crate) const fn next_node(&self) -> NodeId {
        NodeId(self.next)
    }

    /// Returns a copy of the list with one more node, and the number of that node.
    pub(crate) fn with_new_node(&self, cluster: &str) -> Result<(Self, NodeId), ClusterError> {
        if self.nodes.len() >= limits::MAX_NODES {
            return Err(ClusterError::Rejected(format!(
                "cluster {cluster} has {} nodes, which is the maximum: nothing was changed",
                limits::MAX_NODES
            )));
        }
        if self.next > MAX_NODE_NUMBER {
            return Err(ClusterError::Rejected(format!(
                "cluster {cluster} has had {} nodes, and node numbers aren't reused: create a new cluster",
                self.next
            )));
        }

        let node = self.next_node();
        let mut members = Self { next: self.next + 1, epoch: self.epoch + 1, ..self.clone() };
        members.nodes.push(node);
        Ok((members, node))
    }

    /// Returns a copy of the list without `node`. Fails if `node` is the only node.
    pub(crate) fn without_node(&self, cluster: &str, node: NodeId) -> Result<Self, ClusterError> {
        if self.nodes == [node] {
            return Err(ClusterError::Rejected(format!(
                "node {} is the last node of cluster {cluster}, and a cluster needs at least one: nothing \
                 was changed; run `strongroom node add` first",
                node.0
            )));
        }

        let mut members = Self { epoch: self.epoch + 1, ..self.clone() };
        members.nodes.retain(|member| *member != node);
        Ok(members)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_never_come_back_and_end() {
        let mut members = Members { nodes: vec![NodeId(0), NodeId(1)], next: 2, epoch: 1, is_hidden: false };
        members = members.without_node("c", NodeId(1)).unwrap();
        let last = members.without_node("c", NodeId(0)).unwrap_err().to_string();
        assert!(last.contains("node 0 is the last node of cluster c"), "{last}");
        for number in 2..=MAX_NODE_NUMBER {
            let (more, node) = members.with_new_node("c").unwrap();
            assert_eq!((node, more.epoch), (NodeId(number), members.epoch + 1));
            members = more;
            if members.nodes.len() == limits::MAX_NODES {
                let full = members.with_new_node("c").unwrap_err().to_string();
                assert!(full.contains("28 nodes"), "{full}");
                members = members.without_node("c", node).unwrap();
            }
        }
        assert!(members.with_new_node("c").unwrap_err().to_string().contains("1024"));
    }
}
