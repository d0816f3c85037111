//! Operations on keys: generation, use, derivation, wrapping and sharing.

pub(crate) mod crypt;
mod derivation;
mod encapsulation;
mod generation;
pub(crate) mod key_access;
pub(crate) mod sharing;
mod unique_ids;
mod wrapping;
