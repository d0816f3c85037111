//! KMS keys: their specs, states and key material, and the operations that manage them.
//!
//! The operations that encrypt, sign or derive with a key are in [`crate::crypto`].

pub(crate) mod aliases;
pub(crate) mod aws_managed;
pub(crate) mod import;
pub(crate) mod key_state;
pub(crate) mod lifecycle;
mod metadata;
mod multi_region;
pub(crate) mod rotation;
pub(crate) mod specs;
pub(crate) mod tags;
