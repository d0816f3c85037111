//! The commit path, by which a change becomes durable.
//!
//! The calling thread encodes its change as a [`draft`], which waits in the [`queue`]. The [`coordinator`]
//! checks and encrypts the waiting drafts as one [`batch`], writes the batch to the store, and replicates it
//! to the nodes.

pub(crate) mod batch;
pub(crate) mod coordinator;
pub(crate) mod draft;
pub(crate) mod handle_allocator;
pub(crate) mod queue;
pub(crate) mod slow_commits;
