//! The runtime state of fault injection.
//!
//! `node` has the faults that `strongroom fault node` injects into a single node, and `plan` runs the fault
//! plan of a cluster. `interceptor` bundles both for the threads that serve connections.

pub(crate) mod interceptor;
pub(crate) mod node;
pub(crate) mod plan;
mod shared_counts;
