//! What AWS's PKCS#11 library does by itself, under the profile `cloudhsm`.
//!
//! The nodes have the rules of the HSMs, which also hold for the command, OpenSSL and Java.
//! `docs/reference/fidelity.md` has the observations behind both.

pub(crate) mod edwards;
pub(crate) mod identity;
pub(crate) mod mechanism_list;
pub(crate) mod parameters;
pub(crate) mod plain_ecdh;
pub(crate) mod startup;
