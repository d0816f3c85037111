//! OpenSSL's constants for the RSA padding modes (`openssl/rsa.h`).

use std::ffi::c_int;

use crate::error::{Error, Reason};

pub(crate) const PKCS1: c_int = 1;
pub(crate) const NONE: c_int = 3;
pub(crate) const OAEP: c_int = 4;
pub(crate) const PSS: c_int = 6;
/// PKCS#1 v1.5 padding around a TLS premaster secret, which must be checked without revealing errors.
pub(crate) const PKCS1_WITH_TLS: c_int = 7;
/// PKCS#1 v1.5 padding, where invalid padding is an error instead of yielding a random plaintext.
pub(crate) const PKCS1_WITHOUT_IMPLICIT_REJECTION: c_int = 8;

/// Creates the error for a padding mode that an operation in the cluster doesn't support.
pub(crate) fn unsupported(padding: c_int) -> Error {
    Reason::Unsupported.because(format!(
        "a key in a cluster can't do this with RSA padding {padding}: use PKCS#1, PSS or OAEP"
    ))
}
