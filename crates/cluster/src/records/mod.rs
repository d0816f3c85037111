//! The cluster's records in the store: their keys, their encoding and their encryption.
//!
//! *Replicated records* hold the users, objects and policy, and every node has a copy of them. *Internal
//! records* are only for the cluster itself: the [`meta`] record, the [`registers`] and the [`stale`]
//! records.

pub(crate) mod codec;
pub(crate) mod keys;
pub(crate) mod load;
pub(crate) mod members;
pub(crate) mod meta;
pub(crate) mod registers;
pub(crate) mod sealer;
pub(crate) mod stale;
