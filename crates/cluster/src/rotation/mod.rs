//! Key rotation: re-encrypts a running cluster's records under a new root key or masking key.
//!
//! The cluster's *masking key* encrypts its records, and the data directory's *root key* encrypts the masking
//! key.

mod masking_key;
pub(crate) mod reseal;
