//! The cryptographic operations of the API, and the formats of their results.
//!
//! An operation finds its key, authorizes the caller, and then sends a request to the cluster that holds the
//! key material.

mod agreement;
pub(crate) mod ciphertext;
mod data_keys;
mod decryption;
pub(crate) mod encryption;
pub(crate) mod recipient;
mod signing;
