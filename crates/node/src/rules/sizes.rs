//! Checks key sizes, RSA exponents and curves. Small exponents don't protect data (docs/reference/attacks.md, A12).

use std::ops::Range;

use strongroom_model::limits::{CLOUDHSM_RSA_BITS, CLOUDHSM_SECRET_LENGTHS};
use strongroom_model::{
    AttributeType as A, Attributes, Error, KeyType, ProfileSettings, Quirk, Result, ReturnCode, leniency,
    without_leading_zeros,
};

/// CloudHSM's curves: secp224r1, secp256r1, secp384r1, secp521r1, secp256k1 and edwards25519, as OIDs in DER.
const CURVES: [&[u8]; 6] = [
    &[6, 5, 0x2b, 0x81, 4, 0, 0x21],
    &[6, 8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7],
    &[6, 5, 0x2b, 0x81, 4, 0, 0x22],
    &[6, 5, 0x2b, 0x81, 4, 0, 0x23],
    &[6, 5, 0x2b, 0x81, 4, 0, 0x0a],
    &[6, 3, 0x2b, 0x65, 0x70],
];
/// The usual RSA exponent, 65,537.
const F4: u64 = 65_537;
/// The steps between the sizes of CloudHSM's RSA keys, in bits.
const RSA_STEP: u64 = 256;
/// The sizes of private RSA keys that CloudHSM doesn't generate, but imports outside FIPS mode.
const SHORT_IMPORTED_RSA_BITS: Range<u64> = 1024..2048;
/// The shortest secret that CloudHSM generates in FIPS mode, in bytes. It was seen to refuse 1 and accept 16;
/// this is the 112 bits of NIST SP 800-131A.
const MIN_FIPS_SECRET: u64 = 14;

/// What the profile doesn't allow about a key.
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
/// `CKR_ATTRIBUTE_VALUE_INVALID` for an RSA exponent, `CKR_KEY_SIZE_RANGE`, `CKR_CURVE_NOT_SUPPORTED`.
pub(crate) fn check_generated(
    profile_settings: ProfileSettings,
    key: KeyType,
    template: &Attributes,
) -> Result<()> {
    let Some(defect) = defect(profile_settings, key, template) else {
        return check_fips_secret(profile_settings, key, template);
    };
    let code = match defect {
        KeyDefect::Exponent => ReturnCode::ATTRIBUTE_VALUE_INVALID,
        KeyDefect::Size => ReturnCode::KEY_SIZE_RANGE,
        KeyDefect::Curve => ReturnCode::CURVE_NOT_SUPPORTED,
    };
    Err(profile_settings.recode(refusal(code, profile_settings, defect), ReturnCode::ATTRIBUTE_VALUE_INVALID))
}

/// Checks the attributes of a key that wasn't generated here.
///
/// # Errors
///
/// `CKR_ATTRIBUTE_VALUE_INVALID`, `CKR_CURVE_NOT_SUPPORTED`.
pub(crate) fn check_imported(
    profile_settings: ProfileSettings,
    key: KeyType,
    attributes: &Attributes,
) -> Result<()> {
    let Some(defect) = defect(profile_settings, key, attributes) else { return Ok(()) };
    let code = match defect {
        KeyDefect::Curve => ReturnCode::CURVE_NOT_SUPPORTED,
        KeyDefect::Exponent | KeyDefect::Size => ReturnCode::ATTRIBUTE_VALUE_INVALID,
    };
    let error = refusal(code, profile_settings, defect);
    if !(profile_settings.has(Quirk::VendorSizes)
        && defect == KeyDefect::Size
        && attributes.contains(A::PRIVATE_EXPONENT))
    {
        return Err(profile_settings.recode(error, ReturnCode::ATTRIBUTE_VALUE_INVALID));
    }
    // AWS's library leaves the size of a private RSA key to the HSM, which has its own limits and code.
    let bits = attributes.bytes(A::MODULUS).map_or(0, bit_length);
    if !profile_settings.is_fips() && SHORT_IMPORTED_RSA_BITS.contains(&bits) && bits.is_multiple_of(RSA_STEP)
    {
        return Ok(());
    }
    Err(profile_settings.recode(error, ReturnCode::FUNCTION_FAILED))
}

fn check_fips_secret(profile_settings: ProfileSettings, key: KeyType, template: &Attributes) -> Result<()> {
    if key == KeyType::GenericSecret
        && profile_settings.is_fips()
        && profile_settings.has(Quirk::FipsStrength)
        && template.ulong(A::VALUE_LEN).is_some_and(|len| len < MIN_FIPS_SECRET)
    {
        let why = format!("in FIPS mode, CloudHSM generates no secret of fewer than {MIN_FIPS_SECRET} bytes");
        return Err(Quirk::FipsStrength.refusal(ReturnCode::FUNCTION_FAILED, why));
    }
    Ok(())
}

fn refusal(code: ReturnCode, profile_settings: ProfileSettings, defect: KeyDefect) -> Error {
    let what = match defect {
        KeyDefect::Exponent => "RSA keys with this exponent",
        KeyDefect::Size => "keys or groups of this size",
        KeyDefect::Curve => "keys on this curve",
    };
    let why = format!("the profile {} has no {what}", profile_settings.profile);
    if profile_settings.has(Quirk::VendorSizes) {
        Quirk::VendorSizes.refusal(code, why)
    } else {
        Error::new(code, why)
    }
}

fn defect(profile_settings: ProfileSettings, key: KeyType, attributes: &Attributes) -> Option<KeyDefect> {
    let cloudhsm = profile_settings.has(Quirk::VendorSizes);
    let exponent = attributes.bytes(A::PUBLIC_EXPONENT).map(number);
    match key {
        KeyType::Rsa if profile_settings.is_strict() => {
            let short = attributes.bytes(A::MODULUS).map(bit_length).filter(|bits| *bits < 1024);
            let unusual = exponent.filter(|e| *e != Some(F4)).map(|_| KeyDefect::Exponent);
            unusual.or(short.map(|_| KeyDefect::Size))
        }
        KeyType::Rsa if cloudhsm => {
            // An exponent of more than 64 bits is large enough.
            if exponent.flatten().is_some_and(|e| e < F4 || e % 2 == 0) {
                return Some(KeyDefect::Exponent);
            }
            let bits =
                attributes.bytes(A::MODULUS).map(bit_length).or_else(|| attributes.ulong(A::MODULUS_BITS));
            bits.filter(|bits| !CLOUDHSM_RSA_BITS.contains(bits) || !bits.is_multiple_of(RSA_STEP))
                .map(|_| KeyDefect::Size)
        }
        KeyType::Ec | KeyType::EcEdwards if cloudhsm => {
            attributes.bytes(A::EC_PARAMS).filter(|curve| !CURVES.contains(curve)).map(|_| KeyDefect::Curve)
        }
        KeyType::GenericSecret if cloudhsm => {
            let len = attributes.bytes(A::VALUE).map(|value| value.len() as u64);
            let len = len.or_else(|| attributes.ulong(A::VALUE_LEN));
            len.filter(|len| !CLOUDHSM_SECRET_LENGTHS.contains(len)).map(|_| KeyDefect::Size)
        }
        KeyType::Dsa | KeyType::Dh | KeyType::X942Dh => {
            let odd = |attribute| {
                attributes.bytes(attribute).is_none_or(|number| number.last().is_some_and(|low| low % 2 == 1))
            };
            let base = attributes.bytes(A::BASE).map(bit_length);
            let primes = leniency::prime_bits(key);
            let fits = |bits: u64| u32::try_from(bits).is_ok_and(|bits| primes.contains(&bits));
            let sound = odd(A::PRIME)
                && odd(A::SUBPRIME)
                && attributes.bytes(A::PRIME).map(bit_length).is_none_or(fits)
                && base.is_none_or(|base| {
                    base > 1 && attributes.bytes(A::PRIME).map(bit_length).is_none_or(|prime| base <= prime)
                });
            (!sound).then_some(KeyDefect::Size)
        }
        _ => None,
    }
}

/// Reads a big-endian number, if it fits.
fn number(bytes: &[u8]) -> Option<u64> {
    let bytes = without_leading_zeros(bytes);
    (bytes.len() <= 8).then(|| bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
}

/// Returns the length of a big-endian number in bits.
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
