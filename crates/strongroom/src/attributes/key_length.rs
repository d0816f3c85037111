//! The value of `key-length-bytes`.

use strongroom_model::{KeyType, ObjectClass, ObjectInfo, Profile, ProfileSettings, Quirk};

use crate::attributes;

/// The parameter sets of ML-DSA in the order of their numbers, with the lengths of public and private keys
/// (FIPS 204, table 2).
const ML_DSA: [(&str, u32, u32); 3] =
    [("ML-DSA-44", 1312, 2560), ("ML-DSA-65", 1952, 4032), ("ML-DSA-87", 2592, 4896)];

/// Returns the length of a key in bytes: of the modulus, the curve's field or the secret, or that of
/// cloudhsm-cli. `curve` is the name of an EC key's curve.
pub(crate) fn in_bytes(
    key: &ObjectInfo,
    curve: Option<&str>,
    profile_settings: ProfileSettings,
) -> Option<u32> {
    let length = attributes::bits(key).map(|bits| bits.div_ceil(8));
    if (key.class, key.key_type, profile_settings.profile)
        == (ObjectClass::PublicKey, Some(KeyType::Rsa), Profile::CloudHsm)
    {
        // AWS CloudHSM stores the exponent in as many bytes as the modulus.
        return length.map(|length| 2 * length);
    }
    if !profile_settings.has(Quirk::VendorCli) {
        return length;
    }
    // A private key has the length of its PKCS #8 encoding, and a public EC key that of its uncompressed
    // point.
    match (key.class, key.key_type?, curve) {
        (ObjectClass::PublicKey, KeyType::MlDsa, _) => ml_dsa_parameters(key).map(|(_, public, _)| public),
        (ObjectClass::PrivateKey, KeyType::MlDsa, _) => ml_dsa_parameters(key).map(|(_, _, private)| private),
        (ObjectClass::PublicKey, KeyType::Ec, _) => length.map(|length| 2 * length + 1),
        (ObjectClass::PrivateKey, KeyType::Ec, Some("secp224r1")) => Some(122),
        (ObjectClass::PrivateKey, KeyType::Ec, Some("secp256k1")) => Some(135),
        (ObjectClass::PrivateKey, KeyType::Ec, Some("secp256r1")) => Some(138),
        (ObjectClass::PrivateKey, KeyType::Ec, Some("secp384r1")) => Some(185),
        (ObjectClass::PrivateKey, KeyType::Ec, Some("secp521r1")) => Some(241),
        // The exact length varies by a few bytes with the private numbers, which the command can't see.
        (ObjectClass::PrivateKey, KeyType::Rsa, _) => length.map(|modulus| modulus * 9 / 2 + 65),
        _ => length,
    }
}

/// Returns the name of an ML-DSA key's parameter set, and the lengths of its keys.
pub(crate) fn ml_dsa_parameters(key: &ObjectInfo) -> Option<(&'static str, u32, u32)> {
    let index = key.size.checked_sub(1).filter(|_| key.key_type == Some(KeyType::MlDsa))?;
    ML_DSA.get(index as usize).copied()
}
