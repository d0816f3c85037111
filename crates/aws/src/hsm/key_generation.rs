//! The PKCS#11 mechanisms and public key attributes with which KMS and Private CA generate key pairs.

use strongroom_model::{AttributeType as A, Attributes, MechanismType};

/// The DER-encoded OID of the curve P-256, 1.2.840.10045.3.1.7.
pub const P256: &[u8] = &[0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07];
/// The DER-encoded OID of the curve P-384, 1.3.132.0.34.
pub const P384: &[u8] = &[0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x22];
/// The DER-encoded OID of the curve P-521, 1.3.132.0.35.
pub const P521: &[u8] = &[0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x23];

/// Returns the mechanism and attributes for an RSA key with the public exponent 65537.
pub fn rsa(bits: u64) -> (MechanismType, Attributes) {
    let attributes = Attributes::new().with(A::MODULUS_BITS, bits).with(A::PUBLIC_EXPONENT, &[1, 0, 1][..]);
    (MechanismType::RSA_PKCS_KEY_PAIR_GEN, attributes)
}

/// Returns the mechanism and attributes for an EC key. `curve` is the curve's OID in DER, such as [`P256`].
pub fn ec(curve: &[u8]) -> (MechanismType, Attributes) {
    (MechanismType::EC_KEY_PAIR_GEN, Attributes::new().with(A::EC_PARAMS, curve))
}

/// Returns the mechanism and attributes for an ML-DSA key. `parameter_set` is a `CKP_ML_DSA_*` value.
pub fn ml_dsa(parameter_set: u64) -> (MechanismType, Attributes) {
    (MechanismType::ML_DSA_KEY_PAIR_GEN, Attributes::new().with(A::PARAMETER_SET, parameter_set))
}

/// Returns the mechanism and attributes for an ML-KEM key. `parameter_set` is a `CKP_ML_KEM_*` value.
pub fn ml_kem(parameter_set: u64) -> (MechanismType, Attributes) {
    (MechanismType::ML_KEM_KEY_PAIR_GEN, Attributes::new().with(A::PARAMETER_SET, parameter_set))
}
