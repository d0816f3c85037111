//! The entry points for generating key pairs, secret keys and domain parameters.

use strongroom_model::{Attributes, Blob, Mechanism, Purposes, Result};

use crate::Key;
use crate::operations::family::{Derived, KeyGeneration, Parameters};

/// A new key pair, both as PKCS#11 attributes and as parsed keys.
#[derive(Debug)]
pub struct KeyPair {
    /// The key material of the public key:
    ///
    /// - RSA: `MODULUS`, `MODULUS_BITS` and `PUBLIC_EXPONENT`
    /// - elliptic curves: `EC_PARAMS` and `EC_POINT`
    /// - ML-KEM, ML-DSA and SLH-DSA: `PARAMETER_SET` and `VALUE`
    /// - Diffie-Hellman and DSA: the group's numbers and `VALUE`
    pub public: Attributes,
    /// The key material of the private key:
    ///
    /// - RSA: `MODULUS`, both exponents, and `PRIME_1` to `COEFFICIENT`
    /// - elliptic curves: `EC_PARAMS` and `VALUE`
    /// - ML-KEM and ML-DSA: `PARAMETER_SET`, `SEED` and `VALUE`
    /// - SLH-DSA: `PARAMETER_SET` and `VALUE`
    /// - Diffie-Hellman and DSA: the group's numbers and `VALUE`
    pub private: Attributes,
    /// The parsed private key.
    pub key: Key,
    /// The parsed public key.
    pub public_key: Key,
}

/// Generates a key pair. These attributes of the public key's template determine its size or parameters:
///
/// - RSA: `MODULUS_BITS` (even, 1,024 to 8,192) and `PUBLIC_EXPONENT` (odd, 3 to 2^32 - 1, by default 65,537)
/// - elliptic curves: `EC_PARAMS`
/// - ML-KEM, ML-DSA and SLH-DSA: `PARAMETER_SET`
/// - Diffie-Hellman and DSA: `PRIME`, `BASE` and, except for PKCS #3 Diffie-Hellman, `SUBPRIME`
///
/// RSA is slow: a key of 2,048 bits takes about 50 ms, and a key of 8,192 bits takes seconds.
///
/// # Errors
/// - `ATTRIBUTE_VALUE_INVALID` for an invalid RSA exponent, and `TEMPLATE_INCONSISTENT` for an exponent that
///   is too large
/// - `TEMPLATE_INCOMPLETE`, `KEY_SIZE_RANGE`, `CURVE_NOT_SUPPORTED` or `DOMAIN_PARAMS_INVALID` for other
///   problems with the template
/// - `MECHANISM_INVALID` or `MECHANISM_PARAM_INVALID`
pub fn generate_pair(mechanism: &Mechanism, public_template: &Attributes) -> Result<KeyPair> {
    let keygen = KeyGeneration::new(mechanism, Purposes::GENERATE_PAIR)?;
    keygen.family.generate_pair(&keygen, public_template)
}

/// Generates the value of a secret key of `value_len` bytes. An AES key has 16, 24 or 32 bytes, and a generic
/// secret has 1 to 4,096. For the mechanisms that derive a key from a password, use [`generate_key`].
///
/// # Errors
/// `KEY_SIZE_RANGE` for an unsupported length, `MECHANISM_INVALID` or `MECHANISM_PARAM_INVALID`.
pub fn generate_secret(mechanism: &Mechanism, value_len: usize) -> Result<Blob> {
    let keygen = KeyGeneration::new(mechanism, Purposes::GENERATE)?;
    keygen.family.generate_secret(&keygen, value_len)
}

/// Generates the value of a secret key with any mechanism. Unlike [`generate_secret`], this function also
/// returns the mechanism's other outputs, such as an initialization vector.
///
/// The value is random, except that PBKDF2 and PKCS #12 derive it from a password. `len` is in bytes, and may
/// be `None` for mechanisms that determine the length themselves.
///
/// # Errors
/// The errors of [`generate_secret`], and `TEMPLATE_INCOMPLETE` if the mechanism needs a length.
pub fn generate_key(mechanism: &Mechanism, len: Option<usize>) -> Result<Derived> {
    let keygen = KeyGeneration::new(mechanism, Purposes::GENERATE)?;
    keygen.family.generate_all(&keygen, len)
}

/// Generates domain parameters with the sizes in the template's `PRIME_BITS` and `SUBPRIME_BITS`.
///
/// # Errors
/// `TEMPLATE_INCOMPLETE`, `ATTRIBUTE_VALUE_INVALID` for unsupported sizes, or `MECHANISM_INVALID`.
pub fn generate_parameters(mechanism: &Mechanism, template: &Attributes) -> Result<Parameters> {
    let keygen = KeyGeneration::new(mechanism, Purposes::GENERATE)?;
    keygen.family.generate_parameters(&keygen, template)
}
