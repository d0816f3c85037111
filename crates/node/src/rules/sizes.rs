//! Checks key sizes, RSA exponents, curves and Diffie-Hellman groups against the profile.
//!
//! CloudHSM's limits apply if the cluster has turned on the optional rule [`Quirk::VendorSizes`]. The
//! `strict` profile has limits of its own for RSA. Both reject small public exponents, which make RSA
//! encryption weak (docs/reference/attacks.md, A12).
//!
//! Most rejections have two return codes: the standard's, and the one of AWS's library. The client gets the
//! second if the cluster imitates that library's codes.

use std::ops::Range;

use strongroom_model::limits::{CLOUDHSM_RSA_BITS, CLOUDHSM_SECRET_LENGTHS};
use strongroom_model::{
    AttributeType as A, Attributes, Error, KeyType, ProfileSettings, Quirk, Result, ReturnCode, leniency,
    without_leading_zeros,
};

/// CloudHSM's curves, as OIDs in DER.
const CLOUDHSM_CURVES: [&[u8]; 6] = [
    &[0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x21], // secp224r1, 1.3.132.0.33
    &[0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07], // secp256r1, 1.2.840.10045.3.1.7
    &[0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x22], // secp384r1, 1.3.132.0.34
    &[0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x23], // secp521r1, 1.3.132.0.35
    &[0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x0a], // secp256k1, 1.3.132.0.10
    &[0x06, 0x03, 0x2b, 0x65, 0x70],             // edwards25519, 1.3.101.112
];
/// The standard RSA exponent, which is the Fermat number F4.
const F4: u64 = 65_537;
/// The minimum size of an imported RSA modulus with the `strict` profile, in bits.
const MIN_STRICT_RSA_BITS: u64 = 1024;
/// The size of an RSA key on CloudHSM must be a multiple of this number of bits.
const CLOUDHSM_RSA_STEP_BITS: u64 = 256;
/// The sizes of private RSA keys that CloudHSM doesn't generate, but imports outside FIPS mode.
const SHORT_IMPORTED_RSA_BITS: Range<u64> = 1024..2048;
/// The minimum length of a generic secret that CloudHSM generates in FIPS mode, in bytes.
///
/// CloudHSM's true limit is unknown: a real cluster rejected 1 byte, and accepted 16 bytes. Strongroom
/// assumes 14 bytes, which is the minimum of 112 bits in NIST SP 800-131A.
const MIN_FIPS_SECRET_LEN: u64 = 14;

/// The property of a key that the profile doesn't allow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum KeyDefect {
    Exponent,
    /// The size of a key, or any flaw of a group for DSA or Diffie-Hellman.
    Size,
    Curve,
}

/// Checks the template for a key that will be generated.
///
/// # Errors
///
/// The standard codes are `CKR_ATTRIBUTE_VALUE_INVALID` for an RSA exponent, `CKR_KEY_SIZE_RANGE` for a size,
/// and `CKR_CURVE_NOT_SUPPORTED` for a curve that the profile doesn't allow. `CKR_FUNCTION_FAILED` for a
/// secret that is too short for FIPS mode.
pub(crate) fn check_generated(
    profile_settings: ProfileSettings,
    key_type: KeyType,
    template: &Attributes,
) -> Result<()> {
    if let Some(defect) = find_defect(profile_settings, key_type, template) {
        let standard_code = match defect {
            KeyDefect::Exponent => ReturnCode::ATTRIBUTE_VALUE_INVALID,
            KeyDefect::Size => ReturnCode::KEY_SIZE_RANGE,
            KeyDefect::Curve => ReturnCode::CURVE_NOT_SUPPORTED,
        };
        let aws_code = ReturnCode::ATTRIBUTE_VALUE_INVALID;
        return Err(defect_error(profile_settings, defect, standard_code, aws_code));
    }

    check_fips_secret_len(profile_settings, key_type, template)
}

/// Checks the attributes of a key that is imported, unwrapped or derived.
///
/// # Errors
///
/// The standard codes are `CKR_ATTRIBUTE_VALUE_INVALID` for a size or an RSA exponent, and
/// `CKR_CURVE_NOT_SUPPORTED` for a curve that the profile doesn't allow.
pub(crate) fn check_imported(
    profile_settings: ProfileSettings,
    key_type: KeyType,
    attributes: &Attributes,
) -> Result<()> {
    let Some(defect) = find_defect(profile_settings, key_type, attributes) else { return Ok(()) };

    // AWS's library checks most sizes itself, but leaves the size of a private RSA key to the HSM. The HSM
    // accepts some shorter keys, and rejects the others with its own return code.
    let is_checked_by_hsm = profile_settings.has(Quirk::VendorSizes)
        && defect == KeyDefect::Size
        && attributes.contains(A::PRIVATE_EXPONENT);
    if is_checked_by_hsm && hsm_imports_short_rsa_key(profile_settings, attributes) {
        return Ok(());
    }

    let standard_code = match defect {
        KeyDefect::Curve => ReturnCode::CURVE_NOT_SUPPORTED,
        KeyDefect::Exponent | KeyDefect::Size => ReturnCode::ATTRIBUTE_VALUE_INVALID,
    };
    let aws_code =
        if is_checked_by_hsm { ReturnCode::FUNCTION_FAILED } else { ReturnCode::ATTRIBUTE_VALUE_INVALID };
    Err(defect_error(profile_settings, defect, standard_code, aws_code))
}

/// Returns whether CloudHSM imports a private RSA key although the key is too short to be generated.
fn hsm_imports_short_rsa_key(profile_settings: ProfileSettings, attributes: &Attributes) -> bool {
    let bits = attributes.bytes(A::MODULUS).map_or(0, bit_length);
    !profile_settings.is_fips()
        && SHORT_IMPORTED_RSA_BITS.contains(&bits)
        && bits.is_multiple_of(CLOUDHSM_RSA_STEP_BITS)
}

fn check_fips_secret_len(
    profile_settings: ProfileSettings,
    key_type: KeyType,
    template: &Attributes,
) -> Result<()> {
    if key_type == KeyType::GenericSecret
        && profile_settings.is_fips()
        && profile_settings.has(Quirk::FipsStrength)
        && template.ulong(A::VALUE_LEN).is_some_and(|len| len < MIN_FIPS_SECRET_LEN)
    {
        let message = format!(
            "in FIPS mode, CloudHSM doesn't generate secret keys of fewer than {MIN_FIPS_SECRET_LEN} bytes"
        );
        return Err(Quirk::FipsStrength.refusal(ReturnCode::FUNCTION_FAILED, message));
    }
    Ok(())
}

/// Returns the error for a defect. It has `aws_code` if the cluster imitates the codes of AWS's library, and
/// otherwise `standard_code`.
fn defect_error(
    profile_settings: ProfileSettings,
    defect: KeyDefect,
    standard_code: ReturnCode,
    aws_code: ReturnCode,
) -> Error {
    let description = match defect {
        KeyDefect::Exponent => "RSA keys with this exponent",
        KeyDefect::Size => "keys or groups of this size",
        KeyDefect::Curve => "keys on this curve",
    };
    let message = format!("the {} profile doesn't support {description}", profile_settings.profile);

    let error = if profile_settings.has(Quirk::VendorSizes) {
        Quirk::VendorSizes.refusal(standard_code, message)
    } else {
        Error::new(standard_code, message)
    };
    profile_settings.with_vendor_code(error, aws_code)
}

/// Returns the property of a key or a template that the profile doesn't allow. Missing attributes aren't
/// defects.
fn find_defect(
    profile_settings: ProfileSettings,
    key_type: KeyType,
    attributes: &Attributes,
) -> Option<KeyDefect> {
    let has_cloudhsm_limits = profile_settings.has(Quirk::VendorSizes);
    match key_type {
        KeyType::Rsa if profile_settings.is_strict() => strict_rsa_defect(attributes),
        KeyType::Rsa if has_cloudhsm_limits => cloudhsm_rsa_defect(attributes),
        KeyType::Ec | KeyType::EcEdwards if has_cloudhsm_limits => cloudhsm_curve_defect(attributes),
        KeyType::GenericSecret if has_cloudhsm_limits => cloudhsm_secret_defect(attributes),
        KeyType::Dsa | KeyType::Dh | KeyType::X942Dh if !has_plausible_group(key_type, attributes) => {
            Some(KeyDefect::Size)
        }
        _ => None,
    }
}

fn strict_rsa_defect(attributes: &Attributes) -> Option<KeyDefect> {
    if attributes.bytes(A::PUBLIC_EXPONENT).is_some_and(|exponent| parse_u64(exponent) != Some(F4)) {
        return Some(KeyDefect::Exponent);
    }
    if attributes.bytes(A::MODULUS).is_some_and(|modulus| bit_length(modulus) < MIN_STRICT_RSA_BITS) {
        return Some(KeyDefect::Size);
    }
    None
}

fn cloudhsm_rsa_defect(attributes: &Attributes) -> Option<KeyDefect> {
    // `parse_u64` returns `None` for an exponent of more than 64 bits. Such an exponent is large enough, and
    // passes.
    let exponent = attributes.bytes(A::PUBLIC_EXPONENT).and_then(parse_u64);
    if exponent.is_some_and(|exponent| exponent < F4 || exponent.is_multiple_of(2)) {
        return Some(KeyDefect::Exponent);
    }

    let bits = attributes.bytes(A::MODULUS).map(bit_length).or_else(|| attributes.ulong(A::MODULUS_BITS))?;
    if !CLOUDHSM_RSA_BITS.contains(&bits) || !bits.is_multiple_of(CLOUDHSM_RSA_STEP_BITS) {
        return Some(KeyDefect::Size);
    }
    None
}

fn cloudhsm_curve_defect(attributes: &Attributes) -> Option<KeyDefect> {
    let curve = attributes.bytes(A::EC_PARAMS)?;
    if CLOUDHSM_CURVES.contains(&curve) { None } else { Some(KeyDefect::Curve) }
}

fn cloudhsm_secret_defect(attributes: &Attributes) -> Option<KeyDefect> {
    let value_len = attributes.bytes(A::VALUE).map(|value| value.len() as u64);
    let len = value_len.or_else(|| attributes.ulong(A::VALUE_LEN))?;
    if CLOUDHSM_SECRET_LENGTHS.contains(&len) { None } else { Some(KeyDefect::Size) }
}

/// Runs cheap checks on a group for DSA or Diffie-Hellman. Both primes must be odd, and the prime must have
/// an allowed size. The base must be above 1, and no longer than the prime. Missing attributes pass.
fn has_plausible_group(key_type: KeyType, attributes: &Attributes) -> bool {
    let prime = attributes.bytes(A::PRIME);
    let primes_are_odd = prime.is_none_or(is_odd) && attributes.bytes(A::SUBPRIME).is_none_or(is_odd);

    let prime_bits = prime.map(bit_length);
    let allowed_bits = leniency::prime_bits(key_type);
    let size_is_allowed =
        prime_bits.is_none_or(|bits| u32::try_from(bits).is_ok_and(|bits| allowed_bits.contains(&bits)));

    let base_bits = attributes.bytes(A::BASE).map(bit_length);
    let base_is_valid = base_bits.is_none_or(|bits| bits > 1 && prime_bits.is_none_or(|max| bits <= max));

    primes_are_odd && size_is_allowed && base_is_valid
}

fn is_odd(big_endian: &[u8]) -> bool {
    big_endian.last().is_some_and(|byte| byte % 2 == 1)
}

/// Parses a big-endian integer, or returns `None` if it has more than 64 bits.
fn parse_u64(big_endian: &[u8]) -> Option<u64> {
    let bytes = without_leading_zeros(big_endian);
    if bytes.len() > size_of::<u64>() {
        return None;
    }
    Some(bytes.iter().fold(0, |number, byte| (number << 8) | u64::from(*byte)))
}

/// Returns the length of a big-endian integer in bits, without leading zeros.
pub(crate) fn bit_length(bytes: &[u8]) -> u64 {
    let bytes = without_leading_zeros(bytes);
    bytes.first().map_or(0, |first| bytes.len() as u64 * 8 - u64::from(first.leading_zeros()))
}

#[cfg(test)]
mod tests {
    use strongroom_model::Profile;

    use super::*;

    #[test]
    fn cloudhsm_has_awss_sizes() {
        let code = |profile, key_type, template: Attributes| {
            check_generated(ProfileSettings::of(profile), key_type, &template).err().map(|error| error.code)
        };
        let rsa = |bits: u64, exponent: &[u8]| {
            Attributes::new().with(A::MODULUS_BITS, bits).with(A::PUBLIC_EXPONENT, exponent)
        };
        let (cloudhsm, strict) = (Profile::CloudHsm, Profile::Strict);
        let usual: &[u8] = &[1, 0, 1];
        assert_eq!(code(cloudhsm, KeyType::Rsa, rsa(2304, usual)), None);
        assert_eq!(code(cloudhsm, KeyType::Rsa, rsa(2048, &[0, 1, 0, 3])), None);
        for bits in [1024, 2176, 4352] {
            assert_eq!(
                code(cloudhsm, KeyType::Rsa, rsa(bits, usual)),
                Some(ReturnCode::ATTRIBUTE_VALUE_INVALID),
                "{bits}"
            );
            assert_eq!(code(Profile::Standard, KeyType::Rsa, rsa(bits, &[3])), None);
        }
        for exponent in [&[3][..], &[1, 0, 0], &[1, 0, 2]] {
            let found = code(cloudhsm, KeyType::Rsa, rsa(2048, exponent));
            assert_eq!(found, Some(ReturnCode::ATTRIBUTE_VALUE_INVALID), "{exponent:?}");
        }
        assert_eq!(
            code(strict, KeyType::Rsa, rsa(2048, &[1, 0, 3])),
            Some(ReturnCode::ATTRIBUTE_VALUE_INVALID)
        );
        assert_eq!(code(strict, KeyType::Rsa, rsa(2048, &[0, 1, 0, 1])), None);
        let len = |len: u64| Attributes::new().with(A::VALUE_LEN, len);
        assert_eq!(code(cloudhsm, KeyType::GenericSecret, len(800)), None);
        assert_eq!(
            code(cloudhsm, KeyType::GenericSecret, len(801)),
            Some(ReturnCode::ATTRIBUTE_VALUE_INVALID)
        );
        let curve = Attributes::new().with(A::EC_PARAMS, &[6, 9, 0x2b, 0x24, 3, 3, 2, 8, 1, 1, 7][..]);
        assert_eq!(code(cloudhsm, KeyType::Ec, curve), Some(ReturnCode::ATTRIBUTE_VALUE_INVALID));
    }
}
