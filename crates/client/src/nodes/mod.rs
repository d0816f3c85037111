//! The nodes of a cluster as a client sees them: their addresses, their pools of connections, and the
//! selection of a node for each request.

mod address_translation;
pub(crate) mod node_pool;
pub(crate) mod round_robin;
pub(crate) mod selection;
