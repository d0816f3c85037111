//! The table of CloudHSM's mechanisms. A mechanism's *purposes* are the `CKF_` flags for the functions that
//! it supports.

use strongroom_model::{MechanismType, Purposes, Quirk};

use super::{CIPHER, DERIVE, DIGEST, GENERATE, GENERATE_PAIR, NO_PURPOSES, SIGN, WRAP};

/// A mechanism of AWS CloudHSM (AWS CloudHSM User Guide, "Supported mechanisms for the PKCS #11 library":
/// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/pkcs11-mechanisms.html>).
pub(super) struct CloudHsmMechanism {
    /// The mechanism's `CKM_` number.
    pub(super) kind: u64,
    /// The mechanism's purposes in FIPS mode.
    pub(super) fips: u64,
    /// The mechanism's purposes in non-FIPS mode.
    pub(super) non_fips: u64,
    /// Whether only the HSM type `hsm2m.medium` has the mechanism.
    pub(super) needs_hsm2m: bool,
    /// The maximum length of the data in one call, in bytes.
    pub(super) max_data: Option<usize>,
    /// The quirk (an optional behavior) that must be turned on for the mechanism to exist.
    pub(super) quirk: Option<Quirk>,
}

/// The mechanisms of CloudHSM's HSMs.
///
/// The table also lists Ed25519 and ML-DSA under their standard PKCS#11 numbers, because the `strongroom`
/// command and the libraries for OpenSSL and Java send those numbers. Applications can't use them:
/// Strongroom's PKCS#11 module rejects them, as AWS's library does.
#[rustfmt::skip]
pub(super) static CLOUDHSM: &[CloudHsmMechanism] = {
    use strongroom_model::ck::*;
    &[
        row(CKM_RSA_PKCS_KEY_PAIR_GEN, GENERATE_PAIR),
        row(CKM_RSA_X9_31_KEY_PAIR_GEN, GENERATE_PAIR),
        row(CKM_EC_KEY_PAIR_GEN, GENERATE_PAIR),
        row(CKM_AES_KEY_GEN, GENERATE),
        row(CKM_GENERIC_SECRET_KEY_GEN, GENERATE),
        CloudHsmMechanism { fips: NO_PURPOSES, ..row(CKM_DES3_KEY_GEN, GENERATE) },
        row(CKM_RSA_X_509, SIGN | CIPHER),
        CloudHsmMechanism { fips: SIGN, ..row(CKM_RSA_PKCS, SIGN | CIPHER | WRAP) },
        row(CKM_SHA1_RSA_PKCS, SIGN),
        row(CKM_SHA224_RSA_PKCS, SIGN),
        row(CKM_SHA256_RSA_PKCS, SIGN),
        row(CKM_SHA384_RSA_PKCS, SIGN),
        row(CKM_SHA512_RSA_PKCS, SIGN),
        row(CKM_RSA_PKCS_PSS, SIGN),
        row(CKM_SHA1_RSA_PKCS_PSS, SIGN),
        row(CKM_SHA224_RSA_PKCS_PSS, SIGN),
        row(CKM_SHA256_RSA_PKCS_PSS, SIGN),
        row(CKM_SHA384_RSA_PKCS_PSS, SIGN),
        row(CKM_SHA512_RSA_PKCS_PSS, SIGN),
        row(CKM_ECDSA, SIGN),
        row(CKM_ECDSA_SHA1, SIGN),
        row(CKM_ECDSA_SHA224, SIGN),
        row(CKM_ECDSA_SHA256, SIGN),
        row(CKM_ECDSA_SHA384, SIGN),
        row(CKM_ECDSA_SHA512, SIGN),
        CloudHsmMechanism { fips: NO_PURPOSES, ..hsm2m(CKM_EC_EDWARDS_KEY_PAIR_GEN, GENERATE_PAIR) },
        CloudHsmMechanism { fips: NO_PURPOSES, needs_hsm2m: true, ..limited(CKM_EDDSA, SIGN, 16_000) },
        CloudHsmMechanism { fips: NO_PURPOSES, needs_hsm2m: true, ..limited(MechanismType::CLOUDHSM_EDDSA.0, SIGN, 16_000) },
        hsm2m(MechanismType::CLOUDHSM_ML_DSA_KEY_PAIR_GEN.0, GENERATE_PAIR),
        hsm2m(MechanismType::CLOUDHSM_ML_DSA.0, SIGN),
        hsm2m(MechanismType::CLOUDHSM_EXT_MU_ML_DSA.0, SIGN),
        hsm2m(CKM_ML_DSA_KEY_PAIR_GEN, GENERATE_PAIR),
        hsm2m(CKM_ML_DSA, SIGN),
        hsm2m(MechanismType::STRONGROOM_ML_DSA_EXTERNAL_MU.0, SIGN),
        limited(CKM_SHA_1_HMAC, SIGN, 16_288),
        limited(CKM_SHA224_HMAC, SIGN, 16_256),
        limited(CKM_SHA256_HMAC, SIGN, 16_288),
        limited(CKM_SHA384_HMAC, SIGN, 16_224),
        limited(CKM_SHA512_HMAC, SIGN, 16_224),
        row(CKM_AES_CMAC, SIGN),
        row(CKM_SHA_1, DIGEST),
        row(CKM_SHA224, DIGEST),
        row(CKM_SHA256, DIGEST),
        row(CKM_SHA384, DIGEST),
        row(CKM_SHA512, DIGEST),
        row(CKM_RSA_PKCS_OAEP, CIPHER | WRAP),
        row(CKM_AES_ECB, CIPHER),
        row(CKM_AES_CTR, CIPHER),
        limited(CKM_AES_CBC, CIPHER, 16_272),
        row(CKM_AES_CBC_PAD, CIPHER),
        CloudHsmMechanism { fips: NO_PURPOSES, ..row(CKM_DES3_ECB, CIPHER) },
        CloudHsmMechanism { fips: NO_PURPOSES, ..limited(CKM_DES3_CBC, CIPHER, 16_280) },
        CloudHsmMechanism { fips: NO_PURPOSES, ..row(CKM_DES3_CBC_PAD, CIPHER) },
        limited(CKM_AES_GCM, CIPHER | WRAP, 16_224),
        limited(MechanismType::CLOUDHSM_AES_GCM.0, CIPHER | WRAP, 16_224),
        row(CKM_RSA_AES_KEY_WRAP, WRAP),
        row(MechanismType::CLOUDHSM_AES_KEY_WRAP_NO_PAD.0, WRAP),
        row(MechanismType::CLOUDHSM_AES_KEY_WRAP_PKCS5_PAD.0, WRAP),
        row(MechanismType::CLOUDHSM_AES_KEY_WRAP_ZERO_PAD.0, WRAP),
        CloudHsmMechanism { quirk: Some(Quirk::Sdk3Wraps), ..row(CKM_AES_KEY_WRAP, WRAP) },
        CloudHsmMechanism { quirk: Some(Quirk::Sdk3Wraps), ..row(CKM_AES_KEY_WRAP_PAD, WRAP) },
        row(MechanismType::CLOUDHSM_SP800_108_COUNTER_KDF.0, DERIVE),
        row(CKM_ECDH1_DERIVE, DERIVE),
    ]
};

/// The rows for AWS's JCE provider, which add to or override the rows of [`CLOUDHSM`] (AWS CloudHSM User
/// Guide, "Supported mechanisms for JCE provider":
/// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/java-lib-supported_5.html>).
#[rustfmt::skip]
pub(super) static CLOUDHSM_JCE: &[CloudHsmMechanism] = &[
    limited(MechanismType::AES_CBC.0, CIPHER | Purposes::UNWRAP, 16_272),
];

/// Returns a row with the same purposes in FIPS mode and in non-FIPS mode, and no other restrictions.
const fn row(kind: u64, purposes: u64) -> CloudHsmMechanism {
    CloudHsmMechanism {
        kind,
        fips: purposes,
        non_fips: purposes,
        needs_hsm2m: false,
        max_data: None,
        quirk: None,
    }
}

/// Returns a row for a mechanism that only `hsm2m.medium` has.
const fn hsm2m(kind: u64, purposes: u64) -> CloudHsmMechanism {
    CloudHsmMechanism { needs_hsm2m: true, ..row(kind, purposes) }
}

/// Returns a row for a mechanism that accepts at most `max_data` bytes in one call.
const fn limited(kind: u64, purposes: u64, max_data: usize) -> CloudHsmMechanism {
    CloudHsmMechanism { max_data: Some(max_data), ..row(kind, purposes) }
}
