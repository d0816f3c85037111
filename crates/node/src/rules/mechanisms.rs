//! The mechanisms of each profile, with their purposes and key sizes.
//!
//! `standard` has all mechanisms. `strict` lacks broken ones and those that can reveal the base key ([`can_reveal_base_key`]), and wraps
//! only with those in [`STRICT_WRAPS`]. `cloudhsm` has only those in [`CLOUDHSM`] and [`CLOUDHSM_JCE`], so a new mechanism isn't
//! there by mistake.

mod cloudhsm;

use strongroom_model::algorithm_sizes::GENERATED_IV;
use strongroom_model::limits::{CLOUDHSM_RSA_BITS, CLOUDHSM_SECRET_LENGTHS};
use strongroom_model::{
    CloudHsmOptions, Error, Hash, HsmType, Kbkdf, KbkdfField, KeyType, Library, Mechanism, MechanismSpec,
    MechanismType, Mode, NumberFormat, Params, Profile, ProfileSettings, Purposes, Quirk, Result, ReturnCode,
    ck, mechanisms_and_aliases,
};

use self::cloudhsm::{CLOUDHSM, CLOUDHSM_JCE};
use super::derived_attributes::can_reveal_base_key;

/// A mechanism of a profile.
#[derive(Clone, Copy, Debug)]
pub struct Allowed {
    /// Its row in the mechanism table.
    pub spec: &'static MechanismSpec,
    /// Its purposes under the profile; some of those in the row.
    pub purposes: Purposes,
    /// The smallest key, in the row's unit.
    pub min_key: u64,
    /// The largest key, in the row's unit.
    pub max_key: u64,
    /// The most data for one call, in bytes.
    pub max_data: Option<usize>,
}

const CIPHER: u64 = Purposes::ENCRYPT | Purposes::DECRYPT;
const SIGN: u64 = Purposes::SIGN | Purposes::VERIFY;
const WRAP: u64 = Purposes::WRAP | Purposes::UNWRAP;
const DERIVE: u64 = Purposes::DERIVE;
const DIGEST: u64 = Purposes::DIGEST;
const MAKE: u64 = Purposes::GENERATE;
const PAIR: u64 = Purposes::GENERATE_PAIR;
/// The shortest tag of a wrapped key under `strict`, in bits: the shortest for general use (NIST SP 800-38D section 5.2.1.2).
const MIN_WRAP_TAG: u8 = 96;
/// All purposes of mechanisms. Other flags of mechanisms describe hardware and curves.
const USES: u64 = CIPHER
    | SIGN
    | WRAP
    | DERIVE
    | DIGEST
    | MAKE
    | PAIR
    | Purposes::ENCAPSULATE
    | Purposes::DECAPSULATE
    | ck::CKF_SIGN_RECOVER
    | ck::CKF_VERIFY_RECOVER
    | ck::CKF_MESSAGE_ENCRYPT
    | ck::CKF_MESSAGE_DECRYPT
    | ck::CKF_MESSAGE_SIGN
    | ck::CKF_MESSAGE_VERIFY;

/// The mechanisms that wrap under `strict`. They detect changed wrapped keys, and their padding reveals nothing (docs/reference/attacks.md,
/// A15c and A18).
#[rustfmt::skip]
static STRICT_WRAPS: &[u64] = {
    use strongroom_model::ck::*;
    &[
        CKM_AES_KEY_WRAP, CKM_AES_KEY_WRAP_PAD, CKM_AES_KEY_WRAP_KWP, CKM_AES_KEY_WRAP_PKCS7, CKM_AES_GCM, CKM_AES_CCM,
        CKM_CHACHA20_POLY1305, CKM_RSA_PKCS_OAEP, CKM_RSA_AES_KEY_WRAP, CKM_ECDH_AES_KEY_WRAP, CKM_ECDH_X_AES_KEY_WRAP,
        CKM_ECDH_COF_AES_KEY_WRAP, MechanismType::CLOUDHSM_AES_GCM.0,
        MechanismType::CLOUDHSM_AES_KEY_WRAP_NO_PAD.0, MechanismType::CLOUDHSM_AES_KEY_WRAP_PKCS5_PAD.0,
        MechanismType::CLOUDHSM_AES_KEY_WRAP_ZERO_PAD.0,
    ]
};

/// Returns a mechanism of a profile.
pub fn allowed(profile_settings: ProfileSettings, kind: MechanismType) -> Option<Allowed> {
    kind.spec().and_then(|spec| allowed_row(profile_settings, spec))
}

/// Returns all mechanisms of a profile, in the order of the mechanism table.
pub fn all_allowed(profile_settings: ProfileSettings) -> impl Iterator<Item = Allowed> {
    mechanisms_and_aliases().filter_map(move |spec| allowed_row(profile_settings, spec))
}

/// Checks that a profile allows a mechanism with its parameters for a purpose.
///
/// # Errors
///
/// `CKR_MECHANISM_INVALID`; `CKR_MECHANISM_PARAM_INVALID` for parameters that the profile doesn't allow.
pub(crate) fn check_mechanism(
    profile_settings: ProfileSettings,
    mechanism: &Mechanism,
    purpose: u64,
) -> Result<Allowed> {
    let allowed = allowed(profile_settings, mechanism.kind)
        .filter(|row| row.purposes.contains(purpose))
        .ok_or_else(|| missing(profile_settings, mechanism.kind, purpose))?;
    let is_jce = profile_settings.library == Library::Jce;
    let by_quirk = |quirk: Quirk, why| Err(quirk.refusal(ReturnCode::MECHANISM_PARAM_INVALID, why));
    let refusal = match &mechanism.params {
        Params::Kbkdf(params)
            if mechanism.kind == MechanismType::CLOUDHSM_SP800_108_COUNTER_KDF
                && !is_cloudhsm_kdf(params, if is_jce { &[8, 16, 24, 32] } else { &[16, 32] }) =>
        {
            "CloudHSM's KDF derives one key from a counter of 16 or 32 bits, bytes, and the key's length in 8 to 64 bits"
        }
        // The Java provider checks its own option for this.
        Params::Ecdh { kdf: None, .. }
            if profile_settings.has(Quirk::KdfRequired) && profile_settings.library == Library::Pkcs11 =>
        {
            return by_quirk(
                Quirk::KdfRequired,
                "CloudHSM needs an X9.63 KDF, or the client's option --enable-ecdh-without-kdf for CKD_NULL",
            );
        }
        // docs/reference/attacks.md, A25.
        Params::Gcm { iv, .. }
            if !iv.is_empty()
                && purpose & (Purposes::ENCRYPT | Purposes::WRAP) != 0
                && profile_settings.has(Quirk::DrawnIv) =>
        {
            return by_quirk(Quirk::DrawnIv, "CloudHSM generates the initialization vector: leave it empty");
        }
        // Two keys that are wrapped with the same vector reveal each other, if one of them is known (docs/reference/attacks.md, A25).
        Params::Gcm { iv, .. }
            if !iv.is_empty() && purpose == ck::CKF_WRAP && profile_settings.is_strict() =>
        {
            "under the profile strict the node generates the initialization vector for wrapping: leave it empty"
        }
        Params::Ccm { .. } if purpose == ck::CKF_WRAP && profile_settings.is_strict() => {
            "under the profile strict CCM can't wrap: use GCM with an empty initialization vector"
        }
        // A short tag can be guessed. An attacker could then unwrap the first byte of a key alone, find it out with a MAC, and
        // go on byte by byte (docs/reference/attacks.md, A13 and A18).
        params
            if tag_bits(params).is_some_and(|bits| bits < MIN_WRAP_TAG)
                && purpose & WRAP != 0
                && profile_settings.is_strict() =>
        {
            "under the profile strict the tag of a wrapped key must have at least 96 bits"
        }
        Params::Pss { hash, mgf, .. }
        | Params::Oaep { hash, mgf, .. }
        | Params::RsaAesWrap { hash, mgf, .. }
            if profile_settings.is_strict() && [hash, mgf].contains(&&Hash::Md5) =>
        {
            "the profile strict doesn't allow MD5"
        }
        Params::Oaep { hash, mgf, .. } | Params::RsaAesWrap { hash, mgf, .. }
            if hash != mgf && profile_settings.has(Quirk::OaepSameHash) =>
        {
            return by_quirk(
                Quirk::OaepSameHash,
                "on CloudHSM, OAEP and its mask generation must use the same hash",
            );
        }
        // AWS's guide recommends Ed25519ph for messages of any length.
        Params::Eddsa { prehash: true, .. } => return Ok(Allowed { max_data: None, ..allowed }),
        _ => return Ok(allowed),
    };
    Err(Error::new(ReturnCode::MECHANISM_PARAM_INVALID, refusal))
}

/// Returns the error for a mechanism that a profile doesn't have for a purpose.
fn missing(profile_settings: ProfileSettings, kind: MechanismType, purpose: u64) -> Error {
    let works_with = |cloudhsm_options| {
        let settings = ProfileSettings { cloudhsm_options, ..profile_settings };
        allowed(settings, kind).is_some_and(|row| row.purposes.contains(purpose))
    };
    let options = profile_settings.cloudhsm_options;
    let refusal = |why: &str| {
        Error::new(ReturnCode::MECHANISM_INVALID, format!("{kind} can't be used for this: {why}"))
    };
    if works_with(CloudHsmOptions { mode: Mode::NonFips, ..options }) {
        let error = refusal(
            "the profile cloudhsm doesn't allow it in FIPS mode; create the cluster with `--mode NON_FIPS`",
        );
        return match (kind, purpose) {
            (MechanismType::DES3_KEY_GEN, _) => profile_settings.recode(error, ReturnCode::FUNCTION_FAILED),
            (MechanismType::RSA_PKCS, Purposes::DECRYPT) => {
                profile_settings.recode(error, ReturnCode::ENCRYPTED_DATA_INVALID)
            }
            _ => error,
        };
    }
    if works_with(CloudHsmOptions { quirks: options.quirks.with(Quirk::Sdk3Wraps, true), ..options }) {
        let instead = if kind == MechanismType::AES_KEY_WRAP {
            MechanismType::CLOUDHSM_AES_KEY_WRAP_NO_PAD
        } else {
            MechanismType::CLOUDHSM_AES_KEY_WRAP_ZERO_PAD
        };
        let why = format!("CloudHSM lists {kind}, but refuses it: use {instead} ({:#x})", instead.0);
        return Quirk::Sdk3Wraps.refusal(ReturnCode::MECHANISM_INVALID, why);
    }
    if kind.spec().is_some_and(|spec| spec.purposes.contains(purpose)) {
        return refusal(&format!("the profile {} doesn't allow it", profile_settings.profile));
    }
    refusal("it has other purposes")
}

/// Returns the length of the tag in bits, if the caller can choose it.
const fn tag_bits(params: &Params) -> Option<u8> {
    match params {
        Params::Gcm { tag_bits, .. } => Some(*tag_bits),
        Params::Ccm { mac_len, .. } => Some(mac_len.saturating_mul(8)),
        _ => None,
    }
}

/// Returns how many bytes a ciphertext has in addition to the data: its tag, and an initialisation vector that a node generated.
/// Limits count only the data.
pub(crate) fn ciphertext_overhead(mechanism: &Mechanism) -> usize {
    let vector = match &mechanism.params {
        Params::Gcm { iv, .. } if iv.is_empty() => GENERATED_IV,
        _ => 0,
    };
    vector + tag_bits(&mechanism.params).map_or(0, |bits| usize::from(bits / 8))
}

/// Returns whether CloudHSM's KDF accepts these parameters. `counters` are the sizes of counters in bits.
fn is_cloudhsm_kdf(params: &Kbkdf, counters: &[u8]) -> bool {
    let plain = |format: &NumberFormat, sizes: &[u8]| !format.little_endian && sizes.contains(&format.bits);
    let fits = |field: &KbkdfField| match field {
        KbkdfField::Counter(format) => plain(format, counters),
        KbkdfField::Length { of_segments, format } => !of_segments && plain(format, &[8, 16, 32, 64]),
        KbkdfField::Bytes(_) => true,
        KbkdfField::Iteration | KbkdfField::Key(_) => false,
    };
    params.iv.is_empty() && params.further.is_empty() && params.fields.iter().all(fits)
}

impl Allowed {
    /// Returns the smallest and the largest key in the unit of `C_GetMechanismInfo`. That's the row's, except for four mechanisms with
    /// bits in PKCS#11 3.2 (sections 6.8, 6.39 and 6.58).
    pub fn stated_sizes(&self, profile: Profile) -> (u64, u64) {
        let in_bits = matches!(
            self.spec.kind,
            MechanismType::GENERIC_SECRET_KEY_GEN
                | MechanismType::CHACHA20
                | MechanismType::SSL3_MD5_MAC
                | MechanismType::SSL3_SHA1_MAC
        );
        let unit = if in_bits && profile != Profile::CloudHsm { 8 } else { 1 };
        (self.min_key * unit, self.max_key * unit)
    }

    fn has_purpose(&self) -> bool {
        self.purposes.0 & USES != 0
    }

    /// Checks that one call can have so much data.
    ///
    /// # Errors
    ///
    /// `CKR_DATA_LEN_RANGE`.
    pub(crate) fn check_data(&self, len: usize) -> Result<()> {
        match self.max_data {
            Some(most) if len > most => Err(Quirk::DataLimits.refusal(
                ReturnCode::DATA_LEN_RANGE,
                format!(
                    "{} accepts at most {most} bytes in one call under the profile cloudhsm, not {len}",
                    self.spec.name
                ),
            )),
            _ => Ok(()),
        }
    }
}

/// Returns whether anybody can break the mechanism: MD5, and DES with a single key.
fn is_broken(spec: &MechanismSpec) -> bool {
    spec.hash == Some(Hash::Md5) || spec.key_type == Some(KeyType::Des)
}

fn allowed_row(profile_settings: ProfileSettings, spec: &'static MechanismSpec) -> Option<Allowed> {
    let all = Allowed {
        spec,
        purposes: spec.purposes,
        min_key: spec.min_key,
        max_key: spec.max_key,
        max_data: None,
    };
    let without = |flags: u64| Purposes(spec.purposes.0 & !flags);
    match profile_settings.profile {
        Profile::Standard | Profile::Strict if spec.kind.is_cloudhsm_alias() => None,
        Profile::Standard => Some(all),
        Profile::Strict if STRICT_WRAPS.contains(&spec.kind.0) => Some(all),
        Profile::Strict if is_broken(spec) || can_reveal_base_key(spec.algorithm) => None,
        Profile::Strict => Some(Allowed { purposes: without(WRAP), ..all }).filter(Allowed::has_purpose),
        Profile::CloudHsm => {
            let cloudhsm_options = profile_settings.cloudhsm_options;
            let added = if profile_settings.library == Library::Jce { CLOUDHSM_JCE } else { &[] };
            let row = added.iter().chain(CLOUDHSM).find(|row| row.kind == spec.kind.0)?;
            let wanted = if cloudhsm_options.mode == Mode::Fips { row.fips } else { row.non_fips };
            let there = (!row.newer || cloudhsm_options.hsm == HsmType::Hsm2m)
                && row.quirk.is_none_or(|quirk| profile_settings.has(quirk));
            let purposes = without(USES & !wanted);
            let (min_key, max_key) = match spec.key_type.filter(|_| profile_settings.has(Quirk::VendorSizes))
            {
                Some(KeyType::Rsa) => CLOUDHSM_RSA_BITS.into_inner(),
                Some(KeyType::GenericSecret) => CLOUDHSM_SECRET_LENGTHS.into_inner(),
                Some(KeyType::Ec) => (224, 521),
                Some(KeyType::EcEdwards) => (255, 255),
                _ => (spec.min_key, spec.max_key),
            };
            let max_data = row.max_data.filter(|_| profile_settings.has(Quirk::DataLimits));
            let allowed = Allowed { spec, purposes, min_key, max_key, max_data };
            Some(allowed).filter(|allowed| there && allowed.has_purpose())
        }
    }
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
