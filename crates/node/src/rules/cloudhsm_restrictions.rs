//! The rules of real CloudHSM clusters that AWS's tables of attributes and mechanisms don't express.
//! `docs/reference/fidelity.md` lists the observations behind them.
//!
//! Each rule is a [`Quirk`], which can be turned on or off. A check passes if its quirk is off.

use strongroom_crypto::digest::check_value_of_public_key;
use strongroom_model::limits::CLOUDHSM_LABEL;
use strongroom_model::{
    Algorithm, AttributeType as A, Attributes, Hash, KeyType, Library, MechanismSpec, ObjectClass, Params,
    ProfileSettings, Quirk, Result, ReturnCode, Value,
};

/// Checks the length of the label in a template. CloudHSM counts characters, not bytes.
///
/// # Errors
///
/// `CKR_ATTRIBUTE_VALUE_INVALID` if the label is too long. The code is a guess, because CloudHSM's code is
/// unknown.
pub(super) fn check_label(profile_settings: ProfileSettings, template: &Attributes) -> Result<()> {
    if !profile_settings.has(Quirk::ShortLabels) {
        return Ok(());
    }

    let length = template.bytes(A::LABEL).map_or(0, |label| String::from_utf8_lossy(label).chars().count());
    if length <= CLOUDHSM_LABEL {
        return Ok(());
    }

    let message = format!("the label has {length} characters, but CloudHSM allows at most {CLOUDHSM_LABEL}");
    Err(Quirk::ShortLabels.refusal(ReturnCode::ATTRIBUTE_VALUE_INVALID, message))
}

/// Checks that a key of a type can be imported or unwrapped. Only the JCE provider may import Ed25519 keys,
/// and only outside FIPS mode.
///
/// # Errors
///
/// `CKR_ATTRIBUTE_VALUE_INVALID` for an Ed25519 key that can't be imported.
pub(super) fn check_import(profile_settings: ProfileSettings, key_type: Option<KeyType>) -> Result<()> {
    if key_type != Some(KeyType::EcEdwards) || !profile_settings.has(Quirk::VendorEddsa) {
        return Ok(());
    }
    if profile_settings.library == Library::Jce && !profile_settings.is_fips() {
        return Ok(());
    }

    let message = "CloudHSM imports Ed25519 keys only with the Java provider, and with `--mode NON_FIPS`";
    Err(Quirk::VendorEddsa.refusal(ReturnCode::ATTRIBUTE_VALUE_INVALID, message))
}

/// Replaces the check value of a public or private key with CloudHSM's, which is computed from the public
/// key.
pub(super) fn replace_check_value(profile_settings: ProfileSettings, attributes: &mut Attributes) {
    // The test for `CKA_KEY_TYPE` excludes certificates, which can have a `CKA_PUBLIC_KEY_INFO` too.
    if profile_settings.has(Quirk::VendorCli)
        && attributes.contains(A::KEY_TYPE)
        && let Some(info) = attributes.bytes(A::PUBLIC_KEY_INFO)
    {
        attributes.set(A::CHECK_VALUE, &check_value_of_public_key(info)[..]);
    }
}

/// Adds the `CKA_EC_POINT` of the public key to the attributes of a private EC key.
pub(super) fn add_point(attributes: &mut Attributes) -> Result<()> {
    let Some(info) = attributes.bytes(A::PUBLIC_KEY_INFO) else { return Ok(()) };

    let (_, mut public_key) = strongroom_crypto::from_public_key_info(info)?;
    if let Some(point) = public_key.remove(A::EC_POINT) {
        attributes.set(A::EC_POINT, point);
    }
    Ok(())
}

/// Returns whether CloudHSM accepts an attribute in a template, although the new key won't have that
/// attribute.
pub(super) fn is_ignored(
    profile_settings: ProfileSettings,
    class: ObjectClass,
    attribute: A,
    value: &Value,
) -> bool {
    profile_settings.has(Quirk::ExtraAttributes)
        && matches!((class, attribute, value), (ObjectClass::PublicKey, A::EXTRACTABLE, Value::Bool(true)))
}

/// Checks that an ECDSA mechanism's hash is at least as long as the signing key, as CloudHSM requires in FIPS
/// mode. SHA-512 is enough for P-521. `curve_bits` returns the key's size, and is called only if the rule
/// applies.
///
/// # Errors
///
/// `CKR_FUNCTION_FAILED` if the hash is too short.
pub(crate) fn check_signing_hash(
    profile_settings: ProfileSettings,
    spec: &MechanismSpec,
    curve_bits: impl FnOnce() -> u32,
) -> Result<()> {
    if spec.algorithm != Algorithm::Ecdsa
        || !profile_settings.is_fips()
        || !profile_settings.has(Quirk::FipsStrength)
    {
        return Ok(());
    }

    // `CKM_ECDSA` has no hash of its own, so there's nothing to check.
    let Some(hash) = spec.hash else { return Ok(()) };

    let curve_bits = curve_bits();
    let min_hash_len = (curve_bits as usize / 8).min(Hash::Sha512.len());
    if hash.len() >= min_hash_len {
        return Ok(());
    }

    let message = format!(
        "in FIPS mode, CloudHSM doesn't sign with {} and a key of {curve_bits} bits: use a hash as long as the key",
        spec.name
    );
    Err(Quirk::FipsStrength.refusal(ReturnCode::FUNCTION_FAILED, message))
}

/// Checks the template for a key from ECDH without a KDF. CloudHSM requires such a key to be extractable.
///
/// # Errors
///
/// `CKR_ATTRIBUTE_VALUE_INVALID` if the template sets `CKA_EXTRACTABLE` to false.
pub(crate) fn check_agreement(
    profile_settings: ProfileSettings,
    params: &Params,
    template: &Attributes,
) -> Result<()> {
    if profile_settings.has(Quirk::ExtractableEcdh)
        && matches!(params, Params::Ecdh { kdf: None, .. })
        && template.bool(A::EXTRACTABLE) == Some(false)
    {
        let message = "on CloudHSM, a key from ECDH without a KDF must have CKA_EXTRACTABLE";
        return Err(Quirk::ExtractableEcdh.refusal(ReturnCode::ATTRIBUTE_VALUE_INVALID, message));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use strongroom_model::{CloudHsmOptions, HsmType, MechanismType, Mode, Profile};

    use super::*;

    fn cloudhsm(mode: Mode) -> ProfileSettings {
        ProfileSettings::new(Profile::CloudHsm, CloudHsmOptions::of(HsmType::Hsm2m, mode))
    }

    #[test]
    fn fips_mode_needs_a_hash_as_strong_as_the_curve() {
        for (kind, largest_curve) in [
            (MechanismType::ECDSA_SHA1, 0),
            (MechanismType::ECDSA_SHA224, 224),
            (MechanismType::ECDSA_SHA256, 256),
            (MechanismType::ECDSA_SHA384, 384),
            (MechanismType::ECDSA_SHA512, 521),
            (MechanismType::ECDSA, 521),
        ] {
            for bits in [224, 256, 384, 521] {
                let signs = |mode| check_signing_hash(cloudhsm(mode), kind.spec().unwrap(), || bits).is_ok();
                assert_eq!(signs(Mode::Fips), bits <= largest_curve, "{kind} {bits}");
                assert!(signs(Mode::NonFips), "{kind} {bits}");
            }
        }
    }

    #[test]
    fn label_limit_counts_characters() {
        let check = |label: String| {
            check_label(cloudhsm(Mode::Fips), &Attributes::new().with(A::LABEL, label.as_bytes()))
        };
        assert_eq!(check("\u{e9}".repeat(127)), Ok(()));
        assert_eq!(check("x".repeat(128)).unwrap_err().code, ReturnCode::ATTRIBUTE_VALUE_INVALID);
    }
}
