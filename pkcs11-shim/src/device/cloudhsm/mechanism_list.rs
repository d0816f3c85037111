//! The result of `C_GetMechanismList` in AWS CloudHSM's library.
//!
//! The list is the same in FIPS and non-FIPS mode, and differs from the set of mechanisms that actually work.

use std::ops::RangeInclusive;

use strongroom_model::limits::{CLOUDHSM_RSA_BITS, CLOUDHSM_SECRET_LENGTHS};
use strongroom_model::{MechanismType as M, ck};
use strongroom_wire::MechanismEntry;

// The combinations of mechanism flags.
const CIPHER: u64 = ck::CKF_HW | ck::CKF_ENCRYPT | ck::CKF_DECRYPT;
const SIGN: u64 = ck::CKF_HW | ck::CKF_SIGN | ck::CKF_VERIFY;
/// HMAC mechanisms are listed without `CKF_VERIFY`, although they can verify.
const HMAC: u64 = ck::CKF_HW | ck::CKF_SIGN;
const WRAP: u64 = ck::CKF_HW | ck::CKF_WRAP | ck::CKF_UNWRAP;
const DERIVE: u64 = ck::CKF_HW | ck::CKF_DERIVE;
const GENERATE: u64 = ck::CKF_HW | ck::CKF_GENERATE;
const PAIR: u64 = ck::CKF_HW | ck::CKF_GENERATE_KEY_PAIR;

// The ranges of `ulMinKeySize` and `ulMaxKeySize`: in bits for RSA and EC keys, and in bytes for the others.
const RSA: RangeInclusive<u64> = CLOUDHSM_RSA_BITS;
const SECRET: RangeInclusive<u64> = CLOUDHSM_SECRET_LENGTHS;
const EC: RangeInclusive<u64> = 224..=521;
const AES: RangeInclusive<u64> = 16..=32;
const ML_DSA: RangeInclusive<u64> = 1312..=2592;

/// The listed mechanisms. Each row has a group of mechanisms, their range of key sizes, and their flags.
#[rustfmt::skip]
const LISTED: &[(&[M], RangeInclusive<u64>, u64)] = &[
    (&[M::RSA_PKCS_KEY_PAIR_GEN], RSA, PAIR),
    (&[M::RSA_PKCS], RSA, CIPHER | SIGN | WRAP),
    (&[M::RSA_X_509], RSA, CIPHER | SIGN),
    (&[M::RSA_PKCS_OAEP], RSA, CIPHER | WRAP),
    (&[M::RSA_AES_KEY_WRAP], RSA, WRAP),
    (&[M::SHA1_RSA_PKCS, M::SHA256_RSA_PKCS, M::SHA384_RSA_PKCS, M::SHA512_RSA_PKCS, M::RSA_PKCS_PSS], RSA, SIGN),
    (&[M::SHA1_RSA_PKCS_PSS, M::SHA256_RSA_PKCS_PSS, M::SHA384_RSA_PKCS_PSS, M::SHA512_RSA_PKCS_PSS], RSA, SIGN),
    (&[M::EC_KEY_PAIR_GEN], 256..=521, PAIR),
    (&[M::ECDSA, M::ECDSA_SHA1, M::ECDSA_SHA256, M::ECDSA_SHA384, M::ECDSA_SHA512], EC, SIGN),
    (&[M::ECDH1_DERIVE], EC, DERIVE),
    (&[M::CLOUDHSM_EDDSA], 255..=255, SIGN),
    (&[M::CLOUDHSM_ML_DSA_KEY_PAIR_GEN], ML_DSA, PAIR),
    (&[M::CLOUDHSM_ML_DSA, M::CLOUDHSM_EXT_MU_ML_DSA], ML_DSA, SIGN),
    (&[M::AES_KEY_GEN], AES, GENERATE),
    (&[M::AES_ECB, M::AES_CBC, M::AES_CBC_PAD, M::AES_CTR], AES, CIPHER),
    (&[M::AES_GCM, M::CLOUDHSM_AES_GCM], AES, CIPHER | WRAP),
    (&[M::AES_CMAC], AES, SIGN | DERIVE),
    (&[M::AES_KEY_WRAP, M::AES_KEY_WRAP_PAD, M::CLOUDHSM_AES_KEY_WRAP_NO_PAD], AES, WRAP),
    (&[M::CLOUDHSM_AES_KEY_WRAP_PKCS5_PAD, M::CLOUDHSM_AES_KEY_WRAP_ZERO_PAD], AES, WRAP),
    (&[M::DES3_KEY_GEN], 24..=24, GENERATE),
    (&[M::DES3_ECB], 24..=24, CIPHER),
    (&[M::GENERIC_SECRET_KEY_GEN], SECRET, GENERATE),
    (&[M::SHA_1_HMAC], 1..=64, HMAC),
    (&[M::SHA224_HMAC, M::SHA256_HMAC, M::SHA384_HMAC, M::SHA512_HMAC], SECRET, HMAC),
    (&[M::CLOUDHSM_SP800_108_COUNTER_KDF], SECRET, DERIVE),
    (&[M::SHA_1, M::SHA256, M::SHA384, M::SHA512], 0..=0, ck::CKF_DIGEST),
];

/// Returns one entry for each listed mechanism.
pub(crate) fn entries() -> impl Iterator<Item = MechanismEntry> {
    LISTED.iter().flat_map(|(kinds, sizes, flags)| {
        kinds.iter().map(|kind| MechanismEntry {
            kind: kind.0,
            min_key: *sizes.start(),
            max_key: *sizes.end(),
            flags: *flags,
        })
    })
}
