//! Support for clusters whose store is in etcd, so that the daemons of several machines can serve them.

pub(crate) mod follower;
pub(crate) mod key_cipher;
mod logouts;
mod migration;
pub(crate) mod remote_nodes;
pub(crate) mod sealed_store;
