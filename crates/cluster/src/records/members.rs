//! The list of a cluster's nodes, as the store has it.

use strongroom_model::{Handle, NodeId, limits};

use crate::ClusterError;
use crate::records::meta::Meta;

/// The highest number of a node. Handles of session objects have no room for a higher one.
const MAX_NUMBER: u16 = Handle::MAX_NODE_ID;

/// Checks that new nodes can have the numbers from `first` on.
pub(crate) fn check_numbers(cluster: &str, first: u16, nodes: u16) -> Result<(), ClusterError> {
    if u32::from(first) + u32::from(nodes) <= u32::from(MAX_NUMBER) + 1 {
        return Ok(());
    }
    Err(ClusterError::Options(format!(
        "cluster {cluster} has had {first} nodes, and node numbers aren't reused: restore it under another name"
    )))
}

/// The nodes of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Members {
    /// In ascending order.
    pub(crate) nodes: Vec<NodeId>,
    /// The number of the next node. No number is used again, not even after a removal, because handles of session
    /// objects contain the number of their node.
    pub(crate) next: u16,
    /// The epoch of the list.
    pub(crate) epoch: u64,
    /// Whether the cluster gets no slot.
    pub(crate) is_hidden: bool,
}

impl Members {
    /// Returns the nodes that a cluster was created with.
    pub(crate) fn as_made(meta: &Meta) -> Self {
        let next = meta.nodes.iter().map(|node| node.0 + 1).max().unwrap_or(0);
        Self { nodes: meta.nodes.clone(), next, epoch: meta.epoch, is_hidden: false }
    }

    /// Returns the number of the next node.
    pub(crate) const fn next(&self) -> NodeId {
        NodeId(self.next)
    }

    /// Returns the list with a new node, and the number of that node.
    pub(crate) fn with_another(&self, cluster: &str) -> Result<(Self, NodeId), ClusterError> {
        if self.nodes.len() >= limits::MAX_NODES {
            return Err(ClusterError::Refused(format!(
                "cluster {cluster} has {} nodes, which is the maximum: nothing was changed",
                limits::MAX_NODES
            )));
        }
        if self.next > MAX_NUMBER {
            return Err(ClusterError::Refused(format!(
                "cluster {cluster} has had {} nodes, and node numbers aren't reused: create a new cluster",
                self.next
            )));
        }
        let node = NodeId(self.next);
        let mut more = Self { next: self.next + 1, epoch: self.epoch + 1, ..self.clone() };
        more.nodes.push(node);
        Ok((more, node))
    }

    /// Returns the list without a node.
    pub(crate) fn without(&self, cluster: &str, node: NodeId) -> Result<Self, ClusterError> {
        if self.nodes == [node] {
            return Err(ClusterError::Refused(format!(
                "node {} is the last of cluster {cluster}, and a cluster needs at least one: nothing was changed; \
                 `strongroom node add` adds another",
                node.0
            )));
        }
        let mut fewer = Self { epoch: self.epoch + 1, ..self.clone() };
        fewer.nodes.retain(|other| *other != node);
        Ok(fewer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_never_come_back_and_end() {
        let mut members = Members { nodes: vec![NodeId(0), NodeId(1)], next: 2, epoch: 1, is_hidden: false };
        members = members.without("c", NodeId(1)).unwrap();
        let last = members.without("c", NodeId(0)).unwrap_err().to_string();
        assert!(last.contains("node 0 is the last of cluster c"), "{last}");
        for number in 2..=MAX_NUMBER {
            let (more, node) = members.with_another("c").unwrap();
            assert_eq!((node, more.epoch), (NodeId(number), members.epoch + 1));
            members = more;
            if members.nodes.len() == limits::MAX_NODES {
                let full = members.with_another("c").unwrap_err().to_string();
                assert!(full.contains("28 nodes"), "{full}");
                members = members.without("c", node).unwrap();
            }
        }
        assert!(members.with_another("c").unwrap_err().to_string().contains("1024"));
    }
}
