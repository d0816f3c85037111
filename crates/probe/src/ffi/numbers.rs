//! Conversions between a PKCS#11 module's `CK_ULONG`, which has only 32 bits on Windows, and the 64-bit
//! numbers that the probe records.

#![allow(
    clippy::useless_conversion,
    clippy::unnecessary_fallible_conversions,
    reason = "each conversion changes the type on some system"
)]

use cryptoki_sys::{CK_ULONG, CK_UNAVAILABLE_INFORMATION};
use strongroom_model::ck;

/// Converts a handle, a code or flags from the module to 64 bits.
pub(crate) fn widen(number: CK_ULONG) -> u64 {
    number.into()
}

/// Like [`widen`], but converts `CK_UNAVAILABLE_INFORMATION` (all bits set) to its 64-bit form, so that the
/// recorded number is the same on every system.
pub(crate) fn widen_value(number: CK_ULONG) -> u64 {
    if number == CK_UNAVAILABLE_INFORMATION { ck::CK_UNAVAILABLE_INFORMATION } else { widen(number) }
}

/// Converts a number to the module's `CK_ULONG`. This is the inverse of [`widen_value`].
///
/// # Panics
///
/// If the number doesn't fit.
pub(super) fn narrow(number: u64) -> CK_ULONG {
    if number == ck::CK_UNAVAILABLE_INFORMATION {
        return CK_UNAVAILABLE_INFORMATION;
    }

    number.try_into().expect("each number comes from the module or the standard, or is a small size")
}
