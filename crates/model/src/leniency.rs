//! The relaxed limits of SoftHSM mode, in which Strongroom replaces SoftHSM and accepts the same keys and
//! values.
//!
//! The switch is global, because a process in SoftHSM mode never also serves or uses a regular cluster.

use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::algorithm_sizes::{DH_PRIME_BITS, DSA_PRIME_BITS, MIN_RSA_BITS};
use crate::{KeyType, MechanismType};

/// SoftHSM's smallest modulus or prime, in bits.
const SOFTHSM_MIN_BITS: u32 = 512;
/// The factor by which SoftHSM mode raises the size limits of attributes, objects and records. The largest
/// object still fits into one message.
const SIZE_FACTOR: usize = 32;

static IS_ENABLED: AtomicBool = AtomicBool::new(false);

/// Relaxes the limits for the rest of the process's life, so that weak keys, redundant parameters and large
/// values are accepted.
pub fn enable() {
    IS_ENABLED.store(true, Ordering::Relaxed);
}

/// Returns whether [`enable`] was called.
pub fn is_enabled() -> bool {
    IS_ENABLED.load(Ordering::Relaxed)
}

/// Returns the size limit of an attribute, object or record in bytes. `cluster_limit` is the regular limit.
pub fn max_size(cluster_limit: usize) -> usize {
    if is_enabled() { cluster_limit * SIZE_FACTOR } else { cluster_limit }
}

/// Returns the minimum size of an RSA modulus in bits. Keys that only verify may be smaller.
pub fn min_rsa_bits() -> u32 {
    if is_enabled() { SOFTHSM_MIN_BITS } else { MIN_RSA_BITS }
}

/// Returns the allowed sizes of the prime of a DSA or Diffie-Hellman key, in bits.
pub fn prime_bits(key_type: KeyType) -> RangeInclusive<u32> {
    let default = if key_type == KeyType::Dsa { DSA_PRIME_BITS } else { DH_PRIME_BITS };
    if is_enabled() { SOFTHSM_MIN_BITS..=*default.end() } else { default }
}

/// Returns the minimum length of an AES-GCM tag in bits. SoftHSM mode accepts a length of 0 in the
/// parameters, although decryption without a tag then fails.
pub fn min_gcm_tag_bits() -> u8 {
    if is_enabled() { 0 } else { 8 }
}

/// Returns whether a mechanism may encrypt even if `CKA_ALLOWED_MECHANISMS` or the setting `slots.mechanisms`
/// doesn't list it. SoftHSM mode allows this for RSA.
pub fn encrypts_unlisted(mechanism: MechanismType) -> bool {
    is_enabled() && mechanism.spec().is_some_and(|spec| spec.key_type == Some(KeyType::Rsa))
}
