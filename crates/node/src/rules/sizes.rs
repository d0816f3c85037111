//! Checks key sizes, RSA exponents and curves against the profile. Small RSA exponents don't protect data
//! (docs/reference/attacks.md, A12).

use std::ops::Range;

use strongroom_model::limits::{CLOUDHSM_RSA_BITS, CLOUDHSM_SECRET_LENGTHS};
use strongroom_model::{
    AttributeType as A, Attributes, Error, KeyType, ProfileSettings, Quirk, Result, ReturnCode, leniency,
    without_leading_zeros,
};

/// CloudHSM's curves: secp224r1, secp256r1, secp384r1, secp521r1, secp256k1 and edwards25519, as OIDs in DER.
const CLOUDHSM_CURVES: [&[u8]; 6] = [
    &[6, 5, 0x2b, 0x81, 4, 0, 0x21],
    &[6, 8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7],
    &[6, 5, 0x2b, 0x81, 4, 0, 0x22],
    &[6, 5, 0x2b, 0x81, 4, 0, 0x23],
    &[6, 5, 0x2b, 0x81, 4, 0, 0x0a],
    &[6, 3, 0x2b, 0x65, 0x70],
];
/// The standard RSA exponent, which is the Fermat number F4.
const F4: u64 = 65_537;
/// The minimum size of an imported RSA modulus with the `strict` profile, in bits.
const MIN_STRICT_RSA_BITS: u64 = 1024;
/// The granularity of the sizes of CloudHSM's RSA keys, in bits.
const CLOUDHSM_RSA_STEP: u64 = 256;
/// The sizes of private RSA keys that CloudHSM doesn't generate, but imports outside FIPS mode.
const SHORT_IMPORTED_RSA_BITS: Range<u64> = 1024..2048;
/// The minimum length of a generic secret that CloudHSM generates in FIPS mode, in bytes.
///
/// A real cluster rejected 1 byte and accepted 16 bytes. The value in between is the 112 bits of NIST SP
/// 800-131A.
const MIN_FIPS_SECRET_LEN: u64 = 14;

/// The property of a key that the profile doesn't allow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum KeyDefect {
    Exponent,
    Size,
    Curve,
}

/// Checks the template for a key that will be generated.
///
/// # Errors
///
/// `CKR_ATTRIBUTE_VALUE_INVALID` for an RSA exponent, `CKR_KEY_SIZE_RANGE` for a size, and
/// `CKR_CURVE_NOT_SUPPORTED` for a curve that the profile doesn't allow.
pub(crate) fn check_generated(
    profile_settings: ProfileSettings,
    key: KeyType,
    template: &Attributes,
) -> Result<()> {
    let Some(defect) = find_defect(profile_settings, key, template) else {
        return check_fips_secret(profile_settings, key, template);
    };

    let code = match defect {
        KeyDefect::Exponent => ReturnCode::ATTRIBUTE_VALUE_INVALID,
        KeyDefect::Size => ReturnCode::KEY_SIZE_RANGE,
        KeyDefect::Curve => ReturnCode::CURVE_NOT_SUPPORTED,
    };
    let error = defect_error(code, profile_settings, defect);
    Err(profile_settings.recode(error, ReturnCode::ATTRIBUTE_VALUE_INVALID))
}

/// Checks the attributes of a key that wasn't generated here.
///
/// # Errors
///
/// `CKR_ATTRIBUTE_VALUE_INVALID` for a size or an RSA exponent, and `CKR_CURVE_NOT_SUPPORTED` for a curve
/// that the profile doesn't allow.
pub(crate) fn check_imported(
    profile_settings: ProfileSettings,
    key: KeyType,
    attributes: &Attributes,
) -> Result<()> {
    let Some(defect) = find_defect(profile_settings, key, attributes) else { return Ok(()) };
    let code = match defect {
        KeyDefect::Curve => ReturnCode::CURVE_NOT_SUPPORTED,
        KeyDefect::Exponent | KeyDefect::Size => ReturnCode::ATTRIBUTE_VALUE_INVALID,
    };
    let error = defect_error(code, profile_settings, defect);

    // AWS's library leaves the size check of a private RSA key to the HSM, which has its own limits and
    // return code.
    let is_checked_by_hsm = profile_settings.has(Quirk::VendorSizes)
        && defect == KeyDefect::Size
        && attributes.contains(A::PRIVATE_EXPONENT);
    if !is_checked_by_hsm {
        return Err(profile_settings.recode(error, ReturnCode::ATTRIBUTE_VALUE_INVALID));
    }

    let bits = attributes.bytes(A::MODULUS).map_or(0, bit_length);
    if !profile_settings.is_fips()
        && SHORT_IMPORTED_RSA_BITS.contains(&bits)
        && bits.is_multiple_of(CLOUDHSM_RSA_STEP)
    {
        return Ok(());
    }
    Err(profile_settings.recode(error, ReturnCode::FUNCTION_FAILED))
}

fn check_fips_secret(profile_settings: ProfileSettings, key: KeyType, template: &Attributes) -> Result<()> {
    if key == KeyType::GenericSecret
        && profile_settings.is_fips()
        && profile_settings.has(Quirk::FipsStrength)
        && template.ulong(A::VALUE_LEN).is_some_and(|len| len < MIN_FIPS_SECRET_LEN)
    {
        let message =
            format!("in FIPS mode, CloudHSM generates no secret of fewer than {MIN_FIPS_SECRET_LEN} bytes");
        return Err(Quirk::FipsStrength.refusal(ReturnCode::FUNCTION_FAILED, message));
    }
    Ok(())
}

fn defect_error(code: ReturnCode, profile_settings: ProfileSettings, defect: KeyDefect) -> Error {
    let description = match defect {
        KeyDefect::Exponent => "RSA keys with this exponent",
        KeyDefect::Size => "keys or groups of this size",
        KeyDefect::Curve => "keys on this curve",
    };
    let message = format!("the profile {} has no {description}", profile_settings.profile);

    if profile_settings.has(Quirk::VendorSizes) {
        Quirk::VendorSizes.refusal(code, message)
    } else {
        Error::new(code, message)
    }
}

/// Returns the property of a key or a template that the profile doesn't allow. Missing attributes aren't
/// defects.
fn find_defect(
    profile_settings: ProfileSettings,
    key: KeyType,
    attributes: &Attributes,
) -> Option<KeyDefect> {
    let is_cloudhsm = profile_settings.has(Quirk::VendorSizes);
    match key {
        KeyType::Rsa if profile_settings.is_strict() => strict_rsa_defect(attributes),
        KeyType::Rsa if is_cloudhsm => cloudhsm_rsa_defect(attributes),
        KeyType::Ec | KeyType::EcEdwards if is_cloudhsm && !has_cloudhsm_curve(attributes) => {
            Some(KeyDefect::Curve)
        }
        KeyType::GenericSecret if is_cloudhsm && !has_cloudhsm_secret_len(attributes) => {
            Some(KeyDefect::Size)
        }
        KeyType::Dsa | KeyType::Dh | KeyType::X942Dh if !has_plausible_group(key, attributes) => {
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
    // An exponent of more than 64 bits is large enough, and isn't checked.
    let exponent = attributes.bytes(A::PUBLIC_EXPONENT).and_then(parse_u64);
    if exponent.is_some_and(|exponent| exponent < F4 || exponent.is_multiple_of(2)) {
        return Some(KeyDefect::Exponent);
    }

    let bits = attributes.bytes(A::MODULUS).map(bit_length).or_else(|| attributes.ulong(A::MODULUS_BITS))?;
    if !CLOUDHSM_RSA_BITS.contains(&bits) || !bits.is_multiple_of(CLOUDHSM_RSA_STEP) {
        return Some(KeyDefect::Size);
    }
    None
}

fn has_cloudhsm_curve(attributes: &Attributes) -> bool {
    attributes.bytes(A::EC_PARAMS).is_none_or(|curve| CLOUDHSM_CURVES.contains(&curve))
}

fn has_cloudhsm_secret_len(attributes: &Attributes) -> bool {
    let len =
        attributes.bytes(A::VALUE).map(|value| value.len() as u64).or_else(|| attributes.ulong(A::VALUE_LEN));
    len.is_none_or(|len| CLOUDHSM_SECRET_LENGTHS.contains(&len))
}

/// Runs cheap checks on a group for DSA or Diffie-Hellman: both primes must be odd, the prime must have an
/// allowed size, and the base must be above 1 and no longer than the prime.
fn has_plausible_group(key: KeyType, attributes: &Attributes) -> bool {
    let prime = attributes.bytes(A::PRIME);
    let primes_are_odd = prime.is_none_or(is_odd) && attributes.bytes(A::SUBPRIME).is_none_or(is_odd);

    let prime_bits = prime.map(bit_length);
    let allowed_bits = leniency::prime_bits(key);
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
        let code = |profile, key, template: Attributes| {
            check_generated(ProfileSettings::of(profile), key, &template).err().map(|error| error.code)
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
