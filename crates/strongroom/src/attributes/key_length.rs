//! Computes `key-length-bytes`, an attribute in cloudhsm-cli's output that has no counterpart in PKCS#11.

use strongroom_model::{KeyType, ObjectClass, ObjectInfo, Profile, ProfileSettings, Quirk};

/// A parameter set of ML-DSA, with the lengths of its keys in bytes (FIPS 204, table 2).
#[derive(Clone, Copy)]
pub(crate) struct MlDsaParameters {
    pub(crate) name: &'static str,
    public_key_len: u32,
    private_key_len: u32,
}

/// The parameter sets in the order of their `CKP_ML_DSA_*` numbers, which start at 1.
const ML_DSA_PARAMETERS: [MlDsaParameters; 3] = [
    MlDsaParameters { name: "ML-DSA-44", public_key_len: 1312, private_key_len: 2560 },
    MlDsaParameters { name: "ML-DSA-65", public_key_len: 1952, private_key_len: 4032 },
    MlDsaParameters { name: "ML-DSA-87", public_key_len: 2592, private_key_len: 4896 },
];

/// Returns the length of a key in bytes. `curve` is the name of an EC key's curve.
///
/// Normally, this is the length of the modulus, of the curve's field elements, or of the secret. If the
/// cluster imitates cloudhsm-cli, it's the length that cloudhsm-cli reports.
pub(crate) fn in_bytes(
    key: &ObjectInfo,
    curve: Option<&str>,
    profile_settings: ProfileSettings,
) -> Option<u32> {
    let length = super::bits(key).map(|bits| bits.div_ceil(8));

    // AWS CloudHSM stores an RSA key's public exponent in as many bytes as the modulus, so a public key is
    // twice as long as its modulus.
    let is_rsa_public_key = key.class == ObjectClass::PublicKey && key.key_type == Some(KeyType::Rsa);
    if is_rsa_public_key && profile_settings.profile == Profile::CloudHsm {
        return length.map(|length| 2 * length);
    }
    let imitates_cloudhsm_cli = profile_settings.has(Quirk::VendorCli);
    if !imitates_cloudhsm_cli {
        return length;
    }

    // For RSA and EC private keys, cloudhsm-cli reports the length of the PKCS #8 encoding. For EC public
    // keys, it reports the length of the uncompressed point: a tag byte and two coordinates.
    match (key.class, key.key_type?, curve) {
        (ObjectClass::PublicKey, KeyType::MlDsa, _) => Some(ml_dsa_parameters(key)?.public_key_len),
        (ObjectClass::PrivateKey, KeyType::MlDsa, _) => Some(ml_dsa_parameters(key)?.private_key_len),
        (ObjectClass::PublicKey, KeyType::Ec, _) => length.map(|length| 2 * length + 1),
        (ObjectClass::PrivateKey, KeyType::Ec, Some("secp224r1")) => Some(122),
        (ObjectClass::PrivateKey, KeyType::Ec, Some("secp256k1")) => Some(135),
        (ObjectClass::PrivateKey, KeyType::Ec, Some("secp256r1")) => Some(138),
        (ObjectClass::PrivateKey, KeyType::Ec, Some("secp384r1")) => Some(185),
        (ObjectClass::PrivateKey, KeyType::Ec, Some("secp521r1")) => Some(241),
        // The encoding has two numbers as long as the modulus, five of half that length, and about 65 other
        // bytes. This is an estimate, because the command can't read the private numbers.
        (ObjectClass::PrivateKey, KeyType::Rsa, _) => length.map(|modulus_len| modulus_len * 9 / 2 + 65),
        _ => length,
    }
}

/// Returns the parameter set of an ML-DSA key, or `None` for any other key.
pub(crate) fn ml_dsa_parameters(key: &ObjectInfo) -> Option<MlDsaParameters> {
    if key.key_type != Some(KeyType::MlDsa) {
        return None;
    }

    // For an ML-DSA key, `size` holds the `CKP_ML_DSA_*` number of the parameter set, which starts at 1.
    let index = key.size.checked_sub(1)?;
    ML_DSA_PARAMETERS.get(index as usize).copied()
}
