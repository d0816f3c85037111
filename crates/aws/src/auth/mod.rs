//! Authentication with AWS Signature Version 4: signing requests, and verifying the signatures of callers.

pub(crate) mod access;
pub(crate) mod authorization;
mod expected_signature;
pub mod presign;
pub mod signature;
