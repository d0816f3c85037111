//! The table of CloudHSM's mechanisms.

use strongroom_model::{MechanismType, Purposes, Quirk};

use super::{CIPHER, DERIVE, DIGEST, MAKE, PAIR, SIGN, WRAP};

/// A mechanism of AWS CloudHSM (AWS CloudHSM User Guide, "Supported mechanisms for the PKCS #11 library":
/// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/pkcs11-mechanisms.html>).
pub(super) struct CloudHsmMechanism {
    pub(super) kind: u64,
    /// Its purposes in FIPS mode.
    pub(super) fips: u64,
    /// Its purposes in the other mode.
    pub(super) non_fips: u64,
    /// Whether only `hsm2m.medium` has it.
    pub(super) newer: bool,
    /// The most data for one call, in bytes.
    pub(super) max_data: Option<usize>,
    /// The quirk that it needs.
    pub(super) quirk: Option<Quirk>,
}

/// What the HSMs can do. The command, OpenSSL and Java ask for Ed25519 and ML-DSA by the standard's numbers,
/// which the module refuses, as AWS's PKCS#11 library does.
#[rustfmt::skip]
pub(super) static CLOUDHSM: &[CloudHsmMechanism] = {
    use strongroom_model::ck::*;
    &[
        both(CKM_RSA_PKCS_KEY_PAIR_GEN, PAIR),
        both(CKM_RSA_X9_31_KEY_PAIR_GEN, PAIR),
        both(CKM_EC_KEY_PAIR_GEN, PAIR),
        both(CKM_AES_KEY_GEN, MAKE),
        both(CKM_GENERIC_SECRET_KEY_GEN, MAKE),
        CloudHsmMechanism { fips: 0, ..both(CKM_DES3_KEY_GEN, MAKE) },
        both(CKM_RSA_X_509, SIGN | CIPHER),
        CloudHsmMechanism { fips: SIGN, ..both(CKM_RSA_PKCS, SIGN | CIPHER | WRAP) },
        both(CKM_SHA1_RSA_PKCS, SIGN),
        both(CKM_SHA224_RSA_PKCS, SIGN),
        both(CKM_SHA256_RSA_PKCS, SIGN),
        both(CKM_SHA384_RSA_PKCS, SIGN),
        both(CKM_SHA512_RSA_PKCS, SIGN),
        both(CKM_RSA_PKCS_PSS, SIGN),
        both(CKM_SHA1_RSA_PKCS_PSS, SIGN),
        both(CKM_SHA224_RSA_PKCS_PSS, SIGN),
        both(CKM_SHA256_RSA_PKCS_PSS, SIGN),
        both(CKM_SHA384_RSA_PKCS_PSS, SIGN),
        both(CKM_SHA512_RSA_PKCS_PSS, SIGN),
        both(CKM_ECDSA, SIGN),
        both(CKM_ECDSA_SHA1, SIGN),
        both(CKM_ECDSA_SHA224, SIGN),
        both(CKM_ECDSA_SHA256, SIGN),
        both(CKM_ECDSA_SHA384, SIGN),
        both(CKM_ECDSA_SHA512, SIGN),
        CloudHsmMechanism { fips: 0, newer: true, ..both(CKM_EC_EDWARDS_KEY_PAIR_GEN, PAIR) },
        CloudHsmMechanism { fips: 0, newer: true, ..limited(CKM_EDDSA, SIGN, 16_000) },
        CloudHsmMechanism { fips: 0, newer: true, ..limited(MechanismType::CLOUDHSM_EDDSA.0, SIGN, 16_000) },
        newer(MechanismType::CLOUDHSM_ML_DSA_KEY_PAIR_GEN.0, PAIR),
        newer(MechanismType::CLOUDHSM_ML_DSA.0, SIGN),
        newer(MechanismType::CLOUDHSM_EXT_MU_ML_DSA.0, SIGN),
        newer(CKM_ML_DSA_KEY_PAIR_GEN, PAIR),
        newer(CKM_ML_DSA, SIGN),
        newer(MechanismType::STRONGROOM_ML_DSA_EXTERNAL_MU.0, SIGN),
        limited(CKM_SHA_1_HMAC, SIGN, 16_288),
        limited(CKM_SHA224_HMAC, SIGN, 16_256),
        limited(CKM_SHA256_HMAC, SIGN, 16_288),
        limited(CKM_SHA384_HMAC, SIGN, 16_224),
        limited(CKM_SHA512_HMAC, SIGN, 16_224),
        both(CKM_AES_CMAC, SIGN),
        both(CKM_SHA_1, DIGEST),
        both(CKM_SHA224, DIGEST),
        both(CKM_SHA256, DIGEST),
        both(CKM_SHA384, DIGEST),
        both(CKM_SHA512, DIGEST),
        both(CKM_RSA_PKCS_OAEP, CIPHER | WRAP),
        both(CKM_AES_ECB, CIPHER),
        both(CKM_AES_CTR, CIPHER),
        limited(CKM_AES_CBC, CIPHER, 16_272),
        both(CKM_AES_CBC_PAD, CIPHER),
        CloudHsmMechanism { fips: 0, ..both(CKM_DES3_ECB, CIPHER) },
        CloudHsmMechanism { fips: 0, ..limited(CKM_DES3_CBC, CIPHER, 16_280) },
        CloudHsmMechanism { fips: 0, ..both(CKM_DES3_CBC_PAD, CIPHER) },
        limited(CKM_AES_GCM, CIPHER | WRAP, 16_224),
        limited(MechanismType::CLOUDHSM_AES_GCM.0, CIPHER | WRAP, 16_224),
        both(CKM_RSA_AES_KEY_WRAP, WRAP),
        both(MechanismType::CLOUDHSM_AES_KEY_WRAP_NO_PAD.0, WRAP),
        both(MechanismType::CLOUDHSM_AES_KEY_WRAP_PKCS5_PAD.0, WRAP),
        both(MechanismType::CLOUDHSM_AES_KEY_WRAP_ZERO_PAD.0, WRAP),
        CloudHsmMechanism { quirk: Some(Quirk::Sdk3Wraps), ..both(CKM_AES_KEY_WRAP, WRAP) },
        CloudHsmMechanism { quirk: Some(Quirk::Sdk3Wraps), ..both(CKM_AES_KEY_WRAP_PAD, WRAP) },
        both(MechanismType::CLOUDHSM_SP800_108_COUNTER_KDF.0, DERIVE),
        both(CKM_ECDH1_DERIVE, DERIVE),
    ]
};

/// The rows that AWS's JCE provider adds to [`CLOUDHSM`] or replaces (AWS CloudHSM User Guide, "Supported mechanisms for JCE
/// provider": <https://docs.aws.amazon.com/cloudhsm/latest/userguide/java-lib-supported_5.html>).
#[rustfmt::skip]
pub(super) static CLOUDHSM_JCE: &[CloudHsmMechanism] = &[
    limited(MechanismType::AES_CBC.0, CIPHER | Purposes::UNWRAP, 16_272),
];

const fn both(kind: u64, purposes: u64) -> CloudHsmMechanism {
    CloudHsmMechanism { kind, fips: purposes, non_fips: purposes, newer: false, max_data: None, quirk: None }
}

const fn newer(kind: u64, purposes: u64) -> CloudHsmMechanism {
    CloudHsmMechanism { newer: true, ..both(kind, purposes) }
}

const fn limited(kind: u64, purposes: u64, most: usize) -> CloudHsmMechanism {
    CloudHsmMechanism { max_data: Some(most), ..both(kind, purposes) }
}
