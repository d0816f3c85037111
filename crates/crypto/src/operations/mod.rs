//! The entry points that the node calls: key generation, single-part operations and multi-part operations.
//! Each entry point dispatches to the algorithm family of its mechanism (see `family.rs`).

pub(crate) mod family;
pub(crate) mod generate;
pub(crate) mod one_shot;
pub(crate) mod stream;
