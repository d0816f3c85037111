//! Both sides of the External Key Store (XKS) Proxy API (<https://github.com/aws/aws-kms-xksproxy-api-spec>).
//!
//! [`client`] and [`external_keys`] let this KMS use keys behind a customer's proxy. [`server`] is the other
//! side: a proxy that offers the keys of a Strongroom cluster to the real AWS KMS.

pub(crate) mod client;
pub(crate) mod error;
mod external_keys;
pub(crate) mod server;

/// The service name in the credential scope of a request's Signature Version 4.
const SIGNING_SERVICE: &str = "kms-xks-proxy";

/// The length of an AES-GCM authentication tag, in bytes.
const TAG_LEN: usize = 16;
