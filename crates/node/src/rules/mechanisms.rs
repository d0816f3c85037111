//! The mechanisms of each profile, with their key sizes and their *purposes*: the `CKF_` flags for the
//! functions that they support, such as signing or wrapping.
//!
//! - `standard` has all mechanisms.
//! - `strict` omits the broken mechanisms, and those that can reveal the base key ([`can_reveal_base_key`]).
//!   It wraps only with the mechanisms in [`STRICT_WRAP_MECHANISMS`].
//! - `cloudhsm` has only the mechanisms in [`CLOUDHSM`] and [`CLOUDHSM_JCE`], so a new mechanism can't appear
//!   there by mistake.

mod cloudhsm;
mod parameters;

use strongroom_model::algorithm_sizes::GENERATED_IV;
use strongroom_model::limits::{CLOUDHSM_RSA_BITS, CLOUDHSM_SECRET_LENGTHS};
use strongroom_model::{
    CloudHsmOptions, Error, Hash, HsmType, KeyType, Library, Mechanism, MechanismSpec, MechanismType, Mode,
    Params, Profile, ProfileSettings, Purposes, Quirk, Result, ReturnCode, ck, mechanisms_and_aliases,
};

use self::cloudhsm::{CLOUDHSM, CLOUDHSM_JCE};
use self::parameters::{check_parameters, tag_bits};
use super::derived_attributes::can_reveal_base_key;

/// A mechanism with the restrictions of a profile.
#[derive(Clone, Copy, Debug)]
pub struct Allowed {
    /// The mechanism's row of the mechanism table.
    pub spec: &'static MechanismSpec,
    /// The purposes that the profile allows, which are a subset of those in `spec`.
    pub purposes: Purposes,
    /// The minimum key size, in the same unit as in `spec`.
    pub min_key: u64,
    /// The maximum key size, in the same unit as in `spec`.
    pub max_key: u64,
    /// The maximum length of the data in one call, in bytes, if the profile has such a limit.
    pub max_data: Option<usize>,
}

// Shorthands for sets of purposes.
const NO_PURPOSES: u64 = 0;
const CIPHER: u64 = Purposes::ENCRYPT | Purposes::DECRYPT;
const SIGN: u64 = Purposes::SIGN | Purposes::VERIFY;
const WRAP: u64 = Purposes::WRAP | Purposes::UNWRAP;
const DERIVE: u64 = Purposes::DERIVE;
const DIGEST: u64 = Purposes::DIGEST;
const GENERATE: u64 = Purposes::GENERATE;
const GENERATE_PAIR: u64 = Purposes::GENERATE_PAIR;
/// The flags of a mechanism that are purposes. The other flags describe hardware and curves.
const ALL_PURPOSES: u64 = CIPHER
    | SIGN
    | WRAP
    | DERIVE
    | DIGEST
    | GENERATE
    | GENERATE_PAIR
    | Purposes::ENCAPSULATE
    | Purposes::DECAPSULATE
    | ck::CKF_SIGN_RECOVER
    | ck::CKF_VERIFY_RECOVER
    | ck::CKF_MESSAGE_ENCRYPT
    | ck::CKF_MESSAGE_DECRYPT
    | ck::CKF_MESSAGE_SIGN
    | ck::CKF_MESSAGE_VERIFY;

/// The mechanisms that can wrap with the `strict` profile. They detect a modified wrapped key, and have no
/// padding oracle (docs/reference/attacks.md, A15c and A18).
#[rustfmt::skip]
static STRICT_WRAP_MECHANISMS: &[u64] = {
    use strongroom_model::ck::*;
    &[
        CKM_AES_KEY_WRAP, CKM_AES_KEY_WRAP_PAD, CKM_AES_KEY_WRAP_KWP, CKM_AES_KEY_WRAP_PKCS7, CKM_AES_GCM, CKM_AES_CCM,
        CKM_CHACHA20_POLY1305, CKM_RSA_PKCS_OAEP, CKM_RSA_AES_KEY_WRAP, CKM_ECDH_AES_KEY_WRAP, CKM_ECDH_X_AES_KEY_WRAP,
        CKM_ECDH_COF_AES_KEY_WRAP, MechanismType::CLOUDHSM_AES_GCM.0,
        MechanismType::CLOUDHSM_AES_KEY_WRAP_NO_PAD.0, MechanismType::CLOUDHSM_AES_KEY_WRAP_PKCS5_PAD.0,
        MechanismType::CLOUDHSM_AES_KEY_WRAP_ZERO_PAD.0,
    ]
};

impl Allowed {
    /// Returns the minimum and maximum key size in the unit of `C_GetMechanismInfo`.
    ///
    /// The units are those of the mechanism table, except for four mechanisms. Their sizes are in bytes in
    /// the table, but PKCS#11 3.2 reports them in bits (sections 6.8, 6.39 and 6.58). The `cloudhsm` profile
    /// reports bytes for them too.
    pub fn stated_sizes(&self, profile: Profile) -> (u64, u64) {
        let is_in_bits = matches!(
            self.spec.kind,
            MechanismType::GENERIC_SECRET_KEY_GEN
                | MechanismType::CHACHA20
                | MechanismType::SSL3_MD5_MAC
                | MechanismType::SSL3_SHA1_MAC
        );
        let factor = if is_in_bits && profile != Profile::CloudHsm { 8 } else { 1 };
        (self.min_key * factor, self.max_key * factor)
    }

    /// Checks that one call may have `len` bytes of data.
    ///
    /// # Errors
    ///
    /// `CKR_DATA_LEN_RANGE` if the data is too long.
    pub(crate) fn check_data_len(&self, len: usize) -> Result<()> {
        if let Some(max) = self.max_data
            && len > max
        {
            let name = self.spec.name;
            let message = format!(
                "{name} accepts at most {max} bytes in one call with the `cloudhsm` profile, not {len}"
            );
            return Err(Quirk::DataLimits.refusal(ReturnCode::DATA_LEN_RANGE, message));
        }
        Ok(())
    }

    /// Returns a mechanism with all purposes and key sizes of its row.
    fn unrestricted(spec: &'static MechanismSpec) -> Self {
        Self { spec, purposes: spec.purposes, min_key: spec.min_key, max_key: spec.max_key, max_data: None }
    }

    /// Removes purposes from the mechanism. Returns `None` if no purpose is left.
    fn without_purposes(self, removed: u64) -> Option<Self> {
        let purposes = Purposes(self.purposes.0 & !removed);
        if purposes.0 & ALL_PURPOSES == NO_PURPOSES {
            return None;
        }
        Some(Self { purposes, ..self })
    }
}

/// Returns a mechanism with the restrictions of a profile, or `None` if the profile doesn't have the
/// mechanism.
pub fn allowed(profile_settings: ProfileSettings, kind: MechanismType) -> Option<Allowed> {
    kind.spec().and_then(|spec| apply_profile(profile_settings, spec))
}

/// Returns all mechanisms of a profile, in the order of the mechanism table.
pub fn all_allowed(profile_settings: ProfileSettings) -> impl Iterator<Item = Allowed> {
    mechanisms_and_aliases().filter_map(move |spec| apply_profile(profile_settings, spec))
}

/// Checks that a profile allows a mechanism with its parameters for a purpose.
///
/// # Errors
///
/// `CKR_MECHANISM_INVALID` if the profile doesn't have the mechanism for the purpose,
/// `CKR_MECHANISM_PARAM_INVALID` if it doesn't allow the parameters.
pub(crate) fn check_mechanism(
    profile_settings: ProfileSettings,
    mechanism: &Mechanism,
    purpose: u64,
) -> Result<Allowed> {
    let Some(allowed) = allowed_for(profile_settings, mechanism.kind, purpose) else {
        return Err(unsupported_mechanism(profile_settings, mechanism.kind, purpose));
    };
    check_parameters(profile_settings, mechanism, purpose)?;

    // Ed25519ph has no limit on the data, because AWS's guide recommends it for messages of any length.
    if matches!(mechanism.params, Params::Eddsa { prehash: true, .. }) {
        return Ok(Allowed { max_data: None, ..allowed });
    }
    Ok(allowed)
}

/// Returns the number of bytes by which a ciphertext is longer than its plaintext: the tag, and the
/// initialization vector if a node generated it. A profile's limit on data doesn't count these bytes.
pub(crate) fn ciphertext_overhead(mechanism: &Mechanism) -> usize {
    // An empty IV in the parameters means that the node generates it.
    let iv_len = match &mechanism.params {
        Params::Gcm { iv, .. } if iv.is_empty() => GENERATED_IV,
        _ => 0,
    };
    iv_len + tag_bits(&mechanism.params).map_or(0, |bits| usize::from(bits / 8))
}

fn allowed_for(profile_settings: ProfileSettings, kind: MechanismType, purpose: u64) -> Option<Allowed> {
    allowed(profile_settings, kind).filter(|allowed| allowed.purposes.contains(purpose))
}

/// Returns the error for a mechanism that a profile doesn't have for a purpose. If another option of the
/// cluster would allow the mechanism, the message names that option.
fn unsupported_mechanism(profile_settings: ProfileSettings, kind: MechanismType, purpose: u64) -> Error {
    let options = profile_settings.cloudhsm_options;

    let non_fips = CloudHsmOptions { mode: Mode::NonFips, ..options };
    if is_allowed_with_options(profile_settings, non_fips, kind, purpose) {
        let error = mechanism_invalid(
            kind,
            "the `cloudhsm` profile doesn't allow it in FIPS mode; create the cluster with `--mode NON_FIPS`",
        );

        // For the following two uses, AWS's library doesn't return `CKR_MECHANISM_INVALID`.
        // `with_vendor_code` substitutes AWS's code if the cluster imitates AWS's return codes.
        return match (kind, purpose) {
            (MechanismType::DES3_KEY_GEN, _) => {
                profile_settings.with_vendor_code(error, ReturnCode::FUNCTION_FAILED)
            }
            (MechanismType::RSA_PKCS, Purposes::DECRYPT) => {
                profile_settings.with_vendor_code(error, ReturnCode::ENCRYPTED_DATA_INVALID)
            }
            _ => error,
        };
    }

    let sdk3_wraps = CloudHsmOptions { quirks: options.quirks.with(Quirk::Sdk3Wraps, true), ..options };
    if is_allowed_with_options(profile_settings, sdk3_wraps, kind, purpose) {
        let replacement = if kind == MechanismType::AES_KEY_WRAP {
            MechanismType::CLOUDHSM_AES_KEY_WRAP_NO_PAD
        } else {
            MechanismType::CLOUDHSM_AES_KEY_WRAP_ZERO_PAD
        };
        let message =
            format!("CloudHSM lists {kind}, but rejects it: use {replacement} ({:#x})", replacement.0);
        return Quirk::Sdk3Wraps.refusal(ReturnCode::MECHANISM_INVALID, message);
    }

    if kind.spec().is_some_and(|spec| spec.purposes.contains(purpose)) {
        return mechanism_invalid(
            kind,
            &format!("the {} profile doesn't allow it", profile_settings.profile),
        );
    }
    mechanism_invalid(kind, "it's meant for other operations")
}

/// Returns whether the profile would allow a mechanism for a purpose if the cluster had other options.
fn is_allowed_with_options(
    profile_settings: ProfileSettings,
    cloudhsm_options: CloudHsmOptions,
    kind: MechanismType,
    purpose: u64,
) -> bool {
    allowed_for(ProfileSettings { cloudhsm_options, ..profile_settings }, kind, purpose).is_some()
}

fn mechanism_invalid(kind: MechanismType, reason: &str) -> Error {
    Error::new(ReturnCode::MECHANISM_INVALID, format!("{kind} can't be used for this operation: {reason}"))
}

/// Restricts a row of the mechanism table to what a profile allows.
fn apply_profile(profile_settings: ProfileSettings, spec: &'static MechanismSpec) -> Option<Allowed> {
    let unrestricted = Allowed::unrestricted(spec);
    match profile_settings.profile {
        Profile::Standard | Profile::Strict if spec.kind.is_cloudhsm_alias() => None,
        Profile::Standard => Some(unrestricted),
        Profile::Strict if STRICT_WRAP_MECHANISMS.contains(&spec.kind.0) => Some(unrestricted),
        Profile::Strict if is_broken(spec) || can_reveal_base_key(spec.algorithm) => None,
        Profile::Strict => unrestricted.without_purposes(WRAP),
        Profile::CloudHsm => apply_cloudhsm(profile_settings, unrestricted),
    }
}

/// Restricts a mechanism to the purposes, key sizes and data length that CloudHSM allows.
fn apply_cloudhsm(profile_settings: ProfileSettings, mut allowed: Allowed) -> Option<Allowed> {
    // The JCE provider's rows come first, so that they override the general rows.
    let jce_rows = if profile_settings.library == Library::Jce { CLOUDHSM_JCE } else { &[] };
    let row = jce_rows.iter().chain(CLOUDHSM).find(|row| row.kind == allowed.spec.kind.0)?;

    let options = profile_settings.cloudhsm_options;
    if (row.needs_hsm2m && options.hsm != HsmType::Hsm2m)
        || row.quirk.is_some_and(|quirk| !profile_settings.has(quirk))
    {
        return None;
    }

    if profile_settings.has(Quirk::VendorSizes)
        && let Some((min_key, max_key)) = allowed.spec.key_type.and_then(cloudhsm_key_sizes)
    {
        allowed = Allowed { min_key, max_key, ..allowed };
    }
    if profile_settings.has(Quirk::DataLimits) {
        allowed.max_data = row.max_data;
    }

    let purposes = if options.mode == Mode::Fips { row.fips } else { row.non_fips };
    allowed.without_purposes(ALL_PURPOSES & !purposes)
}

/// Returns CloudHSM's minimum and maximum size for a key type, or `None` if the sizes in the mechanism table
/// apply. The sizes are in bytes for generic secrets, and otherwise in bits.
fn cloudhsm_key_sizes(key_type: KeyType) -> Option<(u64, u64)> {
    match key_type {
        KeyType::Rsa => Some(CLOUDHSM_RSA_BITS.into_inner()),
        KeyType::GenericSecret => Some(CLOUDHSM_SECRET_LENGTHS.into_inner()),
        KeyType::Ec => Some((224, 521)),
        KeyType::EcEdwards => Some((255, 255)),
        _ => None,
    }
}

/// Returns whether a mechanism is cryptographically broken, because it uses MD5 or single DES.
fn is_broken(spec: &MechanismSpec) -> bool {
    spec.hash == Some(Hash::Md5) || spec.key_type == Some(KeyType::Des)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cloudhsm(hsm: HsmType, mode: Mode) -> ProfileSettings {
        ProfileSettings::new(Profile::CloudHsm, CloudHsmOptions { hsm, mode, ..CloudHsmOptions::default() })
    }

    #[test]
    fn cloudhsm_has_only_listed_mechanisms() {
        for spec in strongroom_model::MECHANISMS {
            assert!(allowed(ProfileSettings::of(Profile::Standard), spec.kind).is_some(), "{}", spec.name);
            let listed = CLOUDHSM.iter().any(|row| row.kind == spec.kind.0);
            for profile_settings in
                [cloudhsm(HsmType::Hsm1, Mode::NonFips), cloudhsm(HsmType::Hsm2m, Mode::Fips)]
            {
                assert!(listed || allowed(profile_settings, spec.kind).is_none(), "{}", spec.name);
            }
        }
    }

    #[test]
    fn strict_has_neither_md5_nor_single_des() {
        let strict = ProfileSettings::of(Profile::Strict);
        for kind in [
            MechanismType::MD5,
            MechanismType::MD5_HMAC,
            MechanismType::MD5_HMAC_GENERAL,
            MechanismType::DES_KEY_GEN,
            MechanismType::DES_ECB,
            MechanismType::DES_CBC_PAD,
        ] {
            assert!(allowed(strict, kind).is_none(), "{kind}");
        }
        assert!(allowed(strict, MechanismType::SHA3_256_HMAC).is_some());
        let params = |hash| Params::Pss { hash, mgf: hash, salt: 0 };
        for (hash, wanted_code) in
            [(Hash::Md5, ReturnCode::MECHANISM_PARAM_INVALID), (Hash::Sha256, ReturnCode::OK)]
        {
            let pss = Mechanism { kind: MechanismType::RSA_PKCS_PSS, params: params(hash) };
            let code = check_mechanism(strict, &pss, Purposes::SIGN)
                .map_or_else(|error| error.code, |_| ReturnCode::OK);
            assert_eq!(code, wanted_code);
        }
    }

    /// `CKM_RSA_AES_KEY_WRAP` uses OAEP, too.
    #[test]
    fn cloudhsm_has_one_hash_for_oaep() {
        let label = || Vec::new().into();
        let (hash, sha1) = (Hash::Sha256, Hash::Sha1);
        let oaep = |mgf| Mechanism {
            kind: MechanismType::RSA_PKCS_OAEP,
            params: Params::Oaep { hash, mgf, label: label() },
        };
        let hybrid = |mgf| Mechanism {
            kind: MechanismType::RSA_AES_KEY_WRAP,
            params: Params::RsaAesWrap { key_len: 32, hash, mgf, label: label() },
        };
        for (same, other) in [(oaep(hash), oaep(sha1)), (hybrid(hash), hybrid(sha1))] {
            let profile_settings = cloudhsm(HsmType::Hsm2m, Mode::Fips);
            assert!(check_mechanism(profile_settings, &same, Purposes::WRAP).is_ok());
            let refused = check_mechanism(profile_settings, &other, Purposes::WRAP).unwrap_err();
            assert_eq!(refused.code, ReturnCode::MECHANISM_PARAM_INVALID);
            assert!(check_mechanism(ProfileSettings::of(Profile::Standard), &other, Purposes::WRAP).is_ok());
        }
    }

    /// docs/reference/attacks.md, A25.
    #[test]
    fn cloudhsm_generates_the_initialisation_vectors_of_gcm() {
        let profile_settings = cloudhsm(HsmType::Hsm2m, Mode::Fips);
        let gcm = |iv: Vec<u8>| Mechanism {
            kind: MechanismType::AES_GCM,
            params: Params::Gcm { iv: iv.into(), aad: Vec::new().into(), tag_bits: 128 },
        };
        for purpose in [Purposes::ENCRYPT, Purposes::WRAP] {
            let refused = check_mechanism(profile_settings, &gcm(vec![0; 12]), purpose).unwrap_err();
            assert_eq!(refused.code, ReturnCode::MECHANISM_PARAM_INVALID);
            assert!(check_mechanism(profile_settings, &gcm(Vec::new()), purpose).is_ok());
        }
        for purpose in [Purposes::DECRYPT, Purposes::UNWRAP] {
            assert!(check_mechanism(profile_settings, &gcm(vec![0; 12]), purpose).is_ok());
        }
        let quirks = CloudHsmOptions::default().quirks.with(Quirk::DrawnIv, false);
        let without =
            ProfileSettings::new(Profile::CloudHsm, CloudHsmOptions { quirks, ..CloudHsmOptions::default() });
        assert!(check_mechanism(without, &gcm(vec![0; 12]), Purposes::ENCRYPT).is_ok());
    }

    #[test]
    fn no_mechanism_has_two_rows() {
        let mut kinds: Vec<_> = CLOUDHSM.iter().map(|row| row.kind).collect();
        kinds.sort_unstable();
        assert!(kinds.is_sorted_by(|one, other| one < other));
    }

    #[test]
    fn fips_mode_has_no_pkcs1_encryption() {
        let purposes =
            |mode| allowed(cloudhsm(HsmType::Hsm2m, mode), MechanismType::RSA_PKCS).unwrap().purposes;
        assert!(purposes(Mode::NonFips).contains(CIPHER | SIGN | WRAP));
        assert!(purposes(Mode::Fips).contains(SIGN));
        assert!(
            !purposes(Mode::Fips).contains(Purposes::ENCRYPT)
                && !purposes(Mode::Fips).contains(Purposes::UNWRAP)
        );
    }

    #[test]
    fn strict_wraps_only_with_mechanisms_that_detect_changes() {
        let strict = ProfileSettings::of(Profile::Strict);
        for (kind, wraps) in [
            (MechanismType::AES_KEY_WRAP_KWP, true),
            (MechanismType::RSA_PKCS_OAEP, true),
            (MechanismType::AES_CBC_PAD, false),
            (MechanismType::RSA_PKCS, false),
            (MechanismType::RSA_X_509, false),
        ] {
            assert_eq!(allowed(strict, kind).unwrap().purposes.contains(Purposes::WRAP), wraps, "{kind}");
        }
    }
}
