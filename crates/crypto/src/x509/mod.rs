//! X.509 certificates (RFC 5280) and certificate requests (PKCS #10, RFC 2986).
//!
//! This module parses and creates certificates, and checks whether a certificate is acceptable as a CA. The
//! `x509-cert` crate handles the encoding, and AWS-LC creates and verifies the signatures.

mod algorithms;
mod authority;
mod certificate;
mod issue;
mod name_constraints;
mod pem;
mod signature;
#[cfg(test)]
mod tests;

pub use algorithms::{SignatureAlgorithm, SignatureScheme};
pub use authority::{AuthorityError, check_authority};
pub use certificate::{Certificate, MAX_CERTIFICATE_LEN};
pub use issue::{CertificateTemplate, Issuer, Usage, normalized_name, request};
pub use name_constraints::PermittedNames;
pub use pem::{PemKind, all_from_pem, from_pem, is_blank, to_pem};
pub use signature::{ecdsa_der_to_raw, ecdsa_raw_to_der, is_valid_signature};
