//! The wider limits of a process that takes SoftHSM's place: a token's daemon, or the switched module.
//!
//! They apply to the whole process, because such a process never serves or uses a cluster.

use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::algorithm_sizes::{DH_PRIME_BITS, DSA_PRIME_BITS, MIN_RSA_BITS};
use crate::{KeyType, MechanismType};

/// SoftHSM's smallest modulus or prime, in bits.
const MIN_BITS: u32 = 512;
/// How many times larger attributes, objects and records may be. An object still fits into a message.
const SIZE_FACTOR: usize = 32;

static IS_ENABLED: AtomicBool = AtomicBool::new(false);

/// Accepts the weak keys, needless parameters and large values that SoftHSM does, until the process ends.
pub fn enable() {
    IS_ENABLED.store(true, Ordering::Relaxed);
}

/// Returns whether [`enable`] was called.
pub fn is_enabled() -> bool {
    IS_ENABLED.load(Ordering::Relaxed)
}

/// Returns the largest attribute, object or record in bytes, given that of a cluster.
pub fn max_size(usual: usize) -> usize {
    if is_enabled() { usual * SIZE_FACTOR } else { usual }
}

/// Returns the smallest modulus of an RSA key that does more than verify, in bits.
pub fn min_rsa_bits() -> u32 {
    if is_enabled() { MIN_BITS } else { MIN_RSA_BITS }
}

/// Returns the sizes of the prime of a DSA or Diffie-Hellman key, in bits.
pub fn prime_bits(key_type: KeyType) -> RangeInclusive<u32> {
    let usual = if key_type == KeyType::Dsa { DSA_PRIME_BITS } else { DH_PRIME_BITS };
    if is_enabled() { MIN_BITS..=*usual.end() } else { usual }
}

/// Returns the shortest tag of AES-GCM, in bits. Without a tag, no decryption succeeds.
pub fn min_gcm_tag_bits() -> u8 {
    if is_enabled() { 0 } else { 8 }
}

/// Returns whether a mechanism can encrypt although `CKA_ALLOWED_MECHANISMS` or `slots.mechanisms` lacks it.
pub fn encrypts_unlisted(mechanism: MechanismType) -> bool {
    is_enabled() && mechanism.spec().is_some_and(|spec| spec.key_type == Some(KeyType::Rsa))
}
