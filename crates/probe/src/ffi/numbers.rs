//! Conversions between the module's `CK_ULONG`, which has 32 bits on Windows, and the 64 bits of a twin's
//! file.

#![allow(
    clippy::useless_conversion,
    clippy::unnecessary_fallible_conversions,
    reason = "each conversion changes the type on some system"
)]

use cryptoki_sys::{CK_ULONG, CK_UNAVAILABLE_INFORMATION};
use strongroom_model::ck;

/// Widens a number from the module.
pub(crate) fn widen(number: CK_ULONG) -> u64 {
    number.into()
}

/// Widens a number that may be `CK_UNAVAILABLE_INFORMATION`, so that a twin's file means the same on every
/// system.
pub(crate) fn widen_value(number: CK_ULONG) -> u64 {
    if number == CK_UNAVAILABLE_INFORMATION { ck::CK_UNAVAILABLE_INFORMATION } else { widen(number) }
}

/// Narrows a number for the module.
pub(super) fn narrow(number: u64) -> CK_ULONG {
    if number == ck::CK_UNAVAILABLE_INFORMATION {
        return CK_UNAVAILABLE_INFORMATION;
    }
    number.try_into().expect("each number comes from the module or the standard, or is a small size")
}
