//! Replication between the commit coordinator and the nodes of this daemon.
//!
//! The coordinator sends [`updates`] to each node over a [`link`]. In the other direction, a node submits its
//! changes through a [`cluster_handle`].

pub(crate) mod cluster_handle;
pub(crate) mod history;
pub(crate) mod link;
pub(crate) mod transport;
pub(crate) mod updates;
