//! The restrictions that the `strict` and `cloudhsm` profiles put on the parameters of mechanisms. Most of
//! the `cloudhsm` profile's restrictions are [`Quirk`]s, which can be turned on or off individually.

use strongroom_model::{
    Error, Hash, Kbkdf, KbkdfField, Library, Mechanism, MechanismType, NumberFormat, Params, ProfileSettings,
    Purposes, Quirk, Result, ReturnCode, ck,
};

use super::WRAP;

/// The minimum tag length of a wrapped key with the `strict` profile, in bits. It's the shortest tag for
/// general use (NIST SP 800-38D section 5.2.1.2).
const MIN_WRAP_TAG_BITS: u8 = 96;

/// Checks that a profile allows a mechanism's parameters for a purpose.
///
/// # Errors
///
/// `CKR_MECHANISM_PARAM_INVALID` if the profile doesn't allow the parameters.
pub(super) fn check_parameters(
    profile_settings: ProfileSettings,
    mechanism: &Mechanism,
    purpose: u64,
) -> Result<()> {
    let params = &mechanism.params;
    match params {
        Params::Kbkdf(kdf) if mechanism.kind == MechanismType::CLOUDHSM_SP800_108_COUNTER_KDF => {
            check_cloudhsm_kdf(kdf, profile_settings.library)?;
        }
        Params::Ecdh { kdf: None, .. } => check_ecdh_without_kdf(profile_settings)?,
        Params::Gcm { iv, .. } if !iv.is_empty() => check_caller_iv(profile_settings, purpose)?,
        // With CCM the caller chooses the nonce. If two keys are wrapped with the same nonce, knowing one of
        // them reveals the other.
        Params::Ccm { .. } if purpose == ck::CKF_WRAP && profile_settings.is_strict() => {
            return Err(invalid_parameters(
                "with the `strict` profile, CCM can't wrap: use GCM with an empty initialization vector",
            ));
        }
        Params::Pss { hash, mgf, .. } => check_no_md5(profile_settings, *hash, *mgf)?,
        Params::Oaep { hash, mgf, .. } | Params::RsaAesWrap { hash, mgf, .. } => {
            check_no_md5(profile_settings, *hash, *mgf)?;
            check_same_hash(profile_settings, *hash, *mgf)?;
        }
        _ => {}
    }

    check_wrap_tag(profile_settings, params, purpose)
}

/// Returns the length of the authentication tag in bits, for the mechanisms whose caller chooses that length.
pub(super) const fn tag_bits(params: &Params) -> Option<u8> {
    match params {
        Params::Gcm { tag_bits, .. } => Some(*tag_bits),
        Params::Ccm { mac_len, .. } => Some(mac_len.saturating_mul(8)),
        _ => None,
    }
}

/// Checks that CloudHSM's own variant of the NIST SP 800-108 KDF supports the parameters. AWS's JCE provider
/// allows more counter sizes than AWS's PKCS#11 library does.
fn check_cloudhsm_kdf(params: &Kbkdf, library: Library) -> Result<()> {
    let counter_bits: &[u8] = if library == Library::Jce { &[8, 16, 24, 32] } else { &[16, 32] };
    let fields_are_supported = params.fields.iter().all(|field| match field {
        KbkdfField::Counter(format) => is_big_endian_with_size(format, counter_bits),
        KbkdfField::Length { of_segments, format } => {
            !of_segments && is_big_endian_with_size(format, &[8, 16, 32, 64])
        }
        KbkdfField::Bytes(_) => true,
        KbkdfField::Iteration | KbkdfField::Key(_) => false,
    });

    if params.iv.is_empty() && params.further.is_empty() && fields_are_supported {
        return Ok(());
    }
    Err(invalid_parameters(
        "CloudHSM's KDF derives one key from a counter of 16 or 32 bits, bytes, and the key's length in 8 to 64 bits",
    ))
}

fn is_big_endian_with_size(format: &NumberFormat, allowed_bits: &[u8]) -> bool {
    !format.little_endian && allowed_bits.contains(&format.bits)
}

/// Checks that the client may use ECDH without a KDF. A PKCS#11 client that has enabled this option
/// identifies itself as another [`Library`], and so passes. The JCE provider passes too, because it checks
/// its own option.
fn check_ecdh_without_kdf(profile_settings: ProfileSettings) -> Result<()> {
    if profile_settings.has(Quirk::KdfRequired) && profile_settings.library == Library::Pkcs11 {
        let message =
            "CloudHSM needs an X9.63 KDF, or the client's option --enable-ecdh-without-kdf for CKD_NULL";
        return Err(Quirk::KdfRequired.refusal(ReturnCode::MECHANISM_PARAM_INVALID, message));
    }
    Ok(())
}

/// Checks that the caller may choose the initialization vector of GCM, instead of letting the node generate
/// it.
///
/// If two keys are wrapped with the same vector, knowing one of the keys reveals the other
/// (docs/reference/attacks.md, A25).
fn check_caller_iv(profile_settings: ProfileSettings, purpose: u64) -> Result<()> {
    let encrypts = purpose & (Purposes::ENCRYPT | Purposes::WRAP) != 0;
    if encrypts && profile_settings.has(Quirk::DrawnIv) {
        let message = "CloudHSM generates the initialization vector: leave it empty";
        return Err(Quirk::DrawnIv.refusal(ReturnCode::MECHANISM_PARAM_INVALID, message));
    }

    if purpose == ck::CKF_WRAP && profile_settings.is_strict() {
        return Err(invalid_parameters(
            "with the `strict` profile, the node generates the initialization vector for wrapping: leave it \
             empty",
        ));
    }
    Ok(())
}

/// With the `strict` profile, checks that the tag of a wrapped key is long enough that it can't be guessed.
///
/// An attacker who can guess tags could truncate a wrapped key to its first byte, unwrap it, and find that
/// byte from a MAC. The attacker could then continue byte by byte (docs/reference/attacks.md, A13 and A18).
fn check_wrap_tag(profile_settings: ProfileSettings, params: &Params, purpose: u64) -> Result<()> {
    let is_short = tag_bits(params).is_some_and(|bits| bits < MIN_WRAP_TAG_BITS);
    if is_short && purpose & WRAP != 0 && profile_settings.is_strict() {
        return Err(invalid_parameters(format!(
            "with the `strict` profile, the tag of a wrapped key must have at least {MIN_WRAP_TAG_BITS} bits"
        )));
    }
    Ok(())
}

fn check_no_md5(profile_settings: ProfileSettings, hash: Hash, mgf: Hash) -> Result<()> {
    if profile_settings.is_strict() && (hash == Hash::Md5 || mgf == Hash::Md5) {
        return Err(invalid_parameters("the `strict` profile doesn't allow MD5"));
    }
    Ok(())
}

fn check_same_hash(profile_settings: ProfileSettings, hash: Hash, mgf: Hash) -> Result<()> {
    if hash != mgf && profile_settings.has(Quirk::OaepSameHash) {
        let message = "on CloudHSM, OAEP and its mask generation must use the same hash";
        return Err(Quirk::OaepSameHash.refusal(ReturnCode::MECHANISM_PARAM_INVALID, message));
    }
    Ok(())
}

fn invalid_parameters(message: impl Into<String>) -> Error {
    Error::new(ReturnCode::MECHANISM_PARAM_INVALID, message)
}
