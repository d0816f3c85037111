//! Builds and checks certificates, CRLs and OCSP responses by the rules of AWS Private CA
//! (<https://docs.aws.amazon.com/privateca/latest/userguide/>).
//!
//! This crate has no private keys, no clock and no randomness, and does no I/O. An [`Issuer`] creates an
//! [`Unsigned`] object, the caller signs that object with the CA's key in an HSM cluster, and
//! [`Unsigned::finish`] attaches the signature. All times are seconds since 1970.

#![forbid(unsafe_code)]

mod algorithms;
mod asn1;
mod certificate;
mod chain;
mod configuration;
mod constraints;
mod crl;
mod csr;
mod error;
mod extensions;
mod import;
mod issuer;
pub mod model;
mod names;
mod ocsp;
mod oid;
mod passthrough;
mod serial;
mod subject;
mod template;
mod unsigned;
mod usage;
mod validity;
mod verify;

pub use algorithms::{KeyAlgorithm, SigningAlgorithm};
pub use certificate::{Summary, certificate_pem};
pub use chain::Chain;
pub use configuration::{AuthorityType, Configuration};
pub use crl::{Crl, RevocationReason, Revoked};
pub use error::{PkiError, Result};
pub use issuer::{Issuer, Order};
pub use ocsp::{OcspRequest, OcspResponseStatus, key_hashes};
pub use passthrough::ApiPassthrough;
pub use serial::Serial;
pub use template::Template;
pub use unsigned::{ToSign, Unsigned};
pub use validity::Validity;
