//! What a node holds for its clients: session objects and multi-part operations.

pub(crate) mod counters;
pub(crate) mod occupancy;
pub(crate) mod process_group;
