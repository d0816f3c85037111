//! Object handles.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The handle of an object (`CK_OBJECT_HANDLE`), never zero.
///
/// A token object has the same handle on all nodes. The handle of a session object contains the number of its node, so that the
/// client sends requests there. No handle is used again, not even after a restart.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Handle(pub u64);

/// The number of a node in its cluster, from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeId(pub u16);

/// The nodes that have an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectLocation {
    /// All nodes: it's a token object.
    Cluster,
    /// One node: it's a session object.
    Node(NodeId),
}

const SESSION_FLAG: u64 = 1 << 62;
const NODE_SHIFT: u32 = 52;
const BOOT_SHIFT: u32 = 32;

impl Handle {
    /// The highest handle of a token object.
    pub const MAX_TOKEN: u64 = (1 << 61) - 1;

    /// The lowest handle of a built-in object. No cluster creates so many objects.
    pub const FIRST_BUILT_IN: u64 = 1 << 60;

    /// The highest number of a node that fits into the handle of a session object.
    pub const MAX_NODE_ID: u16 = 1023;

    /// The most times a node can start before its session handles run out.
    pub const MAX_BOOTS: u64 = 1 << (NODE_SHIFT - BOOT_SHIFT);

    /// Creates the handle of a session object. `boot` is how often the node has started (below [`Self::MAX_BOOTS`]), `serial` the
    /// number of the object since then.
    pub const fn session(node: NodeId, boot: u64, serial: u32) -> Self {
        assert!(node.0 <= Self::MAX_NODE_ID && boot < Self::MAX_BOOTS);
        Self(SESSION_FLAG | (node.0 as u64) << NODE_SHIFT | boot << BOOT_SHIFT | serial as u64)
    }

    /// Returns the nodes that have the object.
    pub const fn location(self) -> ObjectLocation {
        if self.0 & SESSION_FLAG == 0 {
            ObjectLocation::Cluster
        } else {
            ObjectLocation::Node(NodeId((self.0 >> NODE_SHIFT & 0x3ff) as u16))
        }
    }

    /// Returns the key reference: the handle as the command and the console show it.
    pub fn reference(self) -> String {
        format!("{:#018x}", self.0)
    }
}

impl fmt::Debug for Handle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#x}", self.0)
    }
}

impl fmt::Display for Handle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_handle_names_its_node() {
        let handle = Handle::session(NodeId(27), Handle::MAX_BOOTS - 1, u32::MAX);
        assert_eq!(handle.location(), ObjectLocation::Node(NodeId(27)));
        assert_eq!(Handle(Handle::MAX_TOKEN).location(), ObjectLocation::Cluster);
    }
}
