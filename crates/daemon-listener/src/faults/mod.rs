//! The faults that requests meet: those injected into a node, and those of a fault plan.

pub(crate) mod interceptor;
pub(crate) mod node;
pub(crate) mod plan;
mod shared_counts;
