//! Object handles, and how a handle encodes the location of its object.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The handle of an object (`CK_OBJECT_HANDLE`), never zero.
///
/// A token object has the same handle on all nodes. The handle of a session object contains the ID of its
/// node, so that the client can route requests there. No handle is ever reused, not even after a restart.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Handle(pub u64);

/// The number of a node (an emulated HSM) in its cluster, starting at 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeId(pub u16);

/// The nodes on which an object exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectLocation {
    /// A token object exists on all nodes.
    Cluster,
    /// A session object exists on one node.
    Node(NodeId),
}

// The layout of a session object's handle:
//
// - Bit 62: `SESSION_FLAG`.
// - Bits 52 to 61: the node's ID.
// - Bits 32 to 51: the node's boot count.
// - Bits 0 to 31: a serial number.
const SESSION_FLAG: u64 = 1 << 62;
const NODE_SHIFT: u32 = 52;
const BOOT_SHIFT: u32 = 32;

impl Handle {
    /// The highest handle of a token object.
    pub const MAX_TOKEN: u64 = (1 << 61) - 1;

    /// The lowest handle of a built-in object, such as a `CKO_MECHANISM`. No cluster creates enough token
    /// objects to reach this range.
    pub const FIRST_BUILT_IN: u64 = 1 << 60;

    /// The highest node ID that fits into the handle of a session object.
    pub const MAX_NODE_ID: u16 = 1023;

    /// The maximum number of times that a node can start before it runs out of session object handles.
    pub const MAX_BOOTS: u64 = 1 << (NODE_SHIFT - BOOT_SHIFT);

    /// Creates the handle of a session object. `boot` counts how many times the node has started, and
    /// `serial` counts the objects since its last start.
    ///
    /// # Panics
    ///
    /// If `node` is above [`Self::MAX_NODE_ID`], or `boot` isn't below [`Self::MAX_BOOTS`].
    pub const fn session(node: NodeId, boot: u64, serial: u32) -> Self {
        assert!(node.0 <= Self::MAX_NODE_ID && boot < Self::MAX_BOOTS);
        Self(SESSION_FLAG | (node.0 as u64) << NODE_SHIFT | boot << BOOT_SHIFT | serial as u64)
    }

    /// Returns the nodes on which the object exists.
    pub const fn location(self) -> ObjectLocation {
        if self.0 & SESSION_FLAG == 0 {
            ObjectLocation::Cluster
        } else {
            // `MAX_NODE_ID` has all ten bits set, so it also serves as the mask.
            ObjectLocation::Node(NodeId((self.0 >> NODE_SHIFT) as u16 & Self::MAX_NODE_ID))
        }
    }

    /// Returns the *key reference*: the handle as the `strongroom` command and the web console show it.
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
