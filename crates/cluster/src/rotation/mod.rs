//! Key rotation: re-encrypts a running cluster's records under a new root key or masking key.

mod masking_key;
pub(crate) mod reseal;
