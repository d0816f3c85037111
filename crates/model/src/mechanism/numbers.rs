//! The numbers of mechanisms: those of the standard, of AWS CloudHSM, and of Strongroom.
//!
//! AWS's numbers and structures are in `cloudhsm_pkcs11_vendor_defs.h` of
//! <https://github.com/aws-samples/aws-cloudhsm-pkcs11-examples>.

pub(super) use crate::ck::*;

/// NIST SP 800-108 in counter mode, with CloudHSM's structures.
pub(super) const CKM_CLOUDHSM_SP800_108_COUNTER_KDF: u64 = CKM_VENDOR_DEFINED | 1;

/// AES-GCM with an initialisation vector that the HSM generates and puts before the ciphertext.
pub(super) const CKM_CLOUDHSM_AES_GCM: u64 = CKM_VENDOR_DEFINED | 0x1087;
/// AES key wrap without padding (RFC 3394).
pub(super) const CKM_CLOUDHSM_AES_KEY_WRAP_NO_PAD: u64 = CKM_VENDOR_DEFINED | 0x2109;
/// AES key wrap with PKCS #5 padding (RFC 3394).
pub(super) const CKM_CLOUDHSM_AES_KEY_WRAP_PKCS5_PAD: u64 = CKM_VENDOR_DEFINED | 0x210a;
/// AES key wrap with zero padding (RFC 5649).
pub(super) const CKM_CLOUDHSM_AES_KEY_WRAP_ZERO_PAD: u64 = CKM_VENDOR_DEFINED | 0x216f;

/// ML-DSA of mu, 64 bytes that the caller computes (FIPS 204 algorithm 7, line 6). AWS hasn't published the number of CloudHSM's
/// mechanism, so Strongroom has its own.
pub(super) const CKM_STRONGROOM_ML_DSA_EXTERNAL_MU: u64 = CKM_VENDOR_DEFINED | 0x5352_0001;
