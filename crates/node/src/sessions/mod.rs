//! The state that a node holds for its clients between requests: session objects and multi-part operations.
//!
//! `process_group` stores that state, `counters` enforces the node's limits on it, and `occupancy` reports it
//! for metrics.

pub(crate) mod counters;
pub(crate) mod occupancy;
pub(crate) mod process_group;
