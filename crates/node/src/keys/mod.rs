//! Operations on keys.
//!
//! Every use of a key is authorized in `key_access`. `crypt` signs and encrypts. New keys come from
//! `generation`, `derivation`, `encapsulation` and `wrapping`, which share the helpers in `construction`.
//! `sharing` manages the ACLs of keys, and `unique_ids` enforces an optional rule against duplicate
//! `CKA_ID`s.

pub(crate) mod construction;
mod crypt;
mod derivation;
mod encapsulation;
mod generation;
pub(crate) mod key_access;
pub(crate) mod sharing;
mod unique_ids;
mod wrapping;
