//! Support for clusters whose store is in etcd, so that the daemons of several machines can serve them.
//!
//! Each daemon commits its own nodes' changes, and its [`follower`] applies the commits of the other daemons.
//! [`migration`] moves a cluster into etcd and back.

mod coordination;
pub(crate) mod follower;
pub(crate) mod key_cipher;
mod logouts;
mod migration;
mod remote_commit;
pub(crate) mod remote_nodes;
pub(crate) mod sealed_store;
