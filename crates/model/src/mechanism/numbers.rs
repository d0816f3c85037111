//! Mechanism numbers: the standard's, and the vendor-defined ones of AWS CloudHSM and Strongroom.
//!
//! AWS's numbers and structures are in `cloudhsm_pkcs11_vendor_defs.h` of
//! <https://github.com/aws-samples/aws-cloudhsm-pkcs11-examples>.

pub(super) use crate::ck::*;

/// NIST SP 800-108 in counter mode, with CloudHSM's own parameter structures.
pub(super) const CKM_CLOUDHSM_SP800_108_COUNTER_KDF: u64 = CKM_VENDOR_DEFINED | 1;

/// AES-GCM with an initialization vector that the HSM generates and prepends to the ciphertext.
pub(super) const CKM_CLOUDHSM_AES_GCM: u64 = CKM_VENDOR_DEFINED | 0x1087;
/// AES key wrap without padding (RFC 3394).
pub(super) const CKM_CLOUDHSM_AES_KEY_WRAP_NO_PAD: u64 = CKM_VENDOR_DEFINED | 0x2109;
/// AES key wrap with PKCS #5 padding (RFC 3394).
pub(super) const CKM_CLOUDHSM_AES_KEY_WRAP_PKCS5_PAD: u64 = CKM_VENDOR_DEFINED | 0x210a;
/// AES key wrap with zero padding (RFC 5649).
pub(super) const CKM_CLOUDHSM_AES_KEY_WRAP_ZERO_PAD: u64 = CKM_VENDOR_DEFINED | 0x216f;

/// Ed25519, or Ed25519ph if the caller passes `CK_EDDSA_PARAMS`.
pub(super) const CKM_CLOUDHSM_EDDSA: u64 = CKM_VENDOR_DEFINED | 0x1057;
/// Generates an ML-DSA key pair.
pub(super) const CKM_CLOUDHSM_ML_DSA_KEY_PAIR_GEN: u64 = CKM_VENDOR_DEFINED | 0x1c;
/// Pure ML-DSA. Real CloudHSM clusters list two vendor-defined signature mechanisms, 0x1d and 0x1e. The first
/// is assumed to be pure ML-DSA, because 0x1d is also the standard's number for it.
pub(super) const CKM_CLOUDHSM_ML_DSA: u64 = CKM_VENDOR_DEFINED | 0x1d;
/// ML-DSA over the message representative mu, which the caller computes.
pub(super) const CKM_CLOUDHSM_EXT_MU_ML_DSA: u64 = CKM_VENDOR_DEFINED | 0x1e;

/// ML-DSA over the message representative mu, 64 bytes that the caller computes (FIPS 204 algorithm 7, line
/// 6). PKCS#11 has no mechanism for this.
pub(super) const CKM_STRONGROOM_ML_DSA_EXTERNAL_MU: u64 = CKM_VENDOR_DEFINED | 0x5352_0001;
