//! The runtime state of fault injection.
//!
//! The module `node` holds the faults that `strongroom fault node` injects into a single node, and `plan`
//! runs a cluster's fault plan. `interceptor` bundles both for the threads that serve connections.

pub(crate) mod interceptor;
pub(crate) mod node;
pub(crate) mod plan;
mod shared_counts;
