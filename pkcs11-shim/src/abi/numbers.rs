//! Conversions between the application's `CK_ULONG` and the 64-bit numbers that the module uses internally.
//!
//! `CK_ULONG` has 32 bits on Windows, and 64 on Linux and macOS. A cast would silently truncate a large
//! number, so every number that goes to the application must pass through one of these functions.

#![allow(
    clippy::useless_conversion,
    clippy::unnecessary_fallible_conversions,
    reason = "each conversion changes the type on some system"
)]

use std::fmt::Display;

use cryptoki_sys::{CK_RV, CK_ULONG, CK_UNAVAILABLE_INFORMATION, CKR_GENERAL_ERROR};
use strongroom_model::{Error, Result, ReturnCode, ck};

/// Whether `CK_ULONG` has 32 bits, as on Windows.
pub(crate) const IS_NARROW: bool = CK_ULONG::BITS < u64::BITS;

/// Converts a number from the application to 64 bits.
#[inline]
pub(crate) fn widen(number: CK_ULONG) -> u64 {
    number.into()
}

/// Converts a length or a count from the application to `usize`, saturating if it doesn't fit.
#[inline]
pub(crate) fn to_usize(number: CK_ULONG) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

/// Converts a number to `CK_ULONG` for the application.
///
/// # Errors
///
/// `CKR_GENERAL_ERROR` if the number doesn't fit.
#[inline]
pub(crate) fn narrow<T: Copy + Display + TryInto<CK_ULONG>>(number: T) -> Result<CK_ULONG> {
    number.try_into().map_err(|_| {
        let message = format!("{number} doesn't fit in a CK_ULONG of {} bits", CK_ULONG::BITS);
        Error::new(ReturnCode::GENERAL_ERROR, message)
    })
}

/// Converts a limit, such as a maximum key size, to `CK_ULONG`. Saturates, because the application couldn't
/// exceed a limit that doesn't fit anyway.
pub(crate) fn narrow_limit(limit: u64) -> CK_ULONG {
    limit.try_into().unwrap_or(CK_ULONG::MAX)
}

/// Converts a return code to `CK_RV`. A fault plan or the description of an imitated device may specify a
/// code that doesn't fit. Such a code becomes `CKR_GENERAL_ERROR`, because truncation could yield `CKR_OK`.
#[inline]
pub(super) fn narrow_code(code: ReturnCode) -> CK_RV {
    code.0.try_into().unwrap_or(CKR_GENERAL_ERROR)
}

/// Converts an attribute's value to 64 bits, and preserves `CK_UNAVAILABLE_INFORMATION` (all bits set).
pub(crate) fn widen_value(value: CK_ULONG) -> u64 {
    if value == CK_UNAVAILABLE_INFORMATION { ck::CK_UNAVAILABLE_INFORMATION } else { widen(value) }
}

/// Converts an attribute's value to `CK_ULONG`, and preserves `CK_UNAVAILABLE_INFORMATION` (all bits set).
/// Returns `None` if the value doesn't fit.
pub(crate) fn narrow_value(value: u64) -> Option<CK_ULONG> {
    if value == ck::CK_UNAVAILABLE_INFORMATION {
        Some(CK_UNAVAILABLE_INFORMATION)
    } else {
        value.try_into().ok()
    }
}

/// Converts a number in a test to `CK_ULONG`, and panics if it doesn't fit.
#[cfg(test)]
pub(crate) fn ulong<T: Copy + Display + TryInto<CK_ULONG>>(number: T) -> CK_ULONG {
    narrow(number).unwrap()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unavailable_information_keeps_its_meaning() {
        assert_eq!(widen_value(CK_UNAVAILABLE_INFORMATION), u64::MAX);
        assert_eq!(narrow_value(u64::MAX), Some(CK_UNAVAILABLE_INFORMATION));
        assert_eq!(narrow_value(0x8000_0001).map(widen_value), Some(0x8000_0001));
    }

    #[test]
    fn large_numbers_are_never_truncated() {
        let large = 1_u64 << 32;
        let exact = (!IS_NARROW).then_some(large);
        assert_eq!(narrow(large).ok().map(widen), exact);
        assert_eq!(narrow_value(large).map(widen), exact);
        assert_eq!(widen(narrow_limit(large)), exact.unwrap_or(0xffff_ffff));
        assert_eq!(widen(narrow_code(ReturnCode(large))), exact.unwrap_or(ck::CKR_GENERAL_ERROR));
    }
}
