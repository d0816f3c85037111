//! Conversions between the application's `CK_ULONG` and the 64 bits of messages.
//!
//! `CK_ULONG` has 32 bits on Windows, and 64 on Linux and macOS. A cast would silently turn a large number
//! into another one, so every number that goes to the application passes one of these functions.

#![allow(
    clippy::useless_conversion,
    clippy::unnecessary_fallible_conversions,
    reason = "each conversion changes the type on some system"
)]

use std::fmt::Display;

use cryptoki_sys::{CK_RV, CK_ULONG, CK_UNAVAILABLE_INFORMATION, CKR_GENERAL_ERROR};
use strongroom_model::{Error, Result, ReturnCode, ck};

/// True if `CK_ULONG` has 32 bits.
pub(crate) const IS_NARROW: bool = CK_ULONG::BITS < u64::BITS;

/// Widens a number from the application.
#[inline]
pub(crate) fn widen(number: CK_ULONG) -> u64 {
    number.into()
}

/// Converts a length or a count from the application.
#[inline]
pub(crate) fn to_usize(number: CK_ULONG) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

/// Narrows a number for the application.
///
/// # Errors
///
/// `GENERAL_ERROR` if it doesn't fit.
#[inline]
pub(crate) fn narrow<T: Copy + Display + TryInto<CK_ULONG>>(number: T) -> Result<CK_ULONG> {
    number.try_into().map_err(|_| {
        let message = format!("{number} doesn't fit in a CK_ULONG of {} bits", CK_ULONG::BITS);
        Error::new(ReturnCode::GENERAL_ERROR, message)
    })
}

/// Narrows a limit, such as the largest size of a key. The application can't exceed one that doesn't fit, so
/// that becomes the largest number.
pub(crate) fn narrow_limit(limit: u64) -> CK_ULONG {
    limit.try_into().unwrap_or(CK_ULONG::MAX)
}

/// Narrows a return code. A fault plan or a twin's file may have one that doesn't fit, which must not become
/// `CKR_OK`.
#[inline]
pub(super) fn narrow_code(code: ReturnCode) -> CK_RV {
    code.0.try_into().unwrap_or(CKR_GENERAL_ERROR)
}

/// Widens the value of an attribute, which may be `CK_UNAVAILABLE_INFORMATION`.
pub(crate) fn widen_value(value: CK_ULONG) -> u64 {
    if value == CK_UNAVAILABLE_INFORMATION { ck::CK_UNAVAILABLE_INFORMATION } else { widen(value) }
}

/// Narrows the value of an attribute, which may be `CK_UNAVAILABLE_INFORMATION`. Returns `None` if it doesn't
/// fit.
pub(crate) fn narrow_value(value: u64) -> Option<CK_ULONG> {
    if value == ck::CK_UNAVAILABLE_INFORMATION {
        Some(CK_UNAVAILABLE_INFORMATION)
    } else {
        value.try_into().ok()
    }
}

/// Narrows a number of a test, which is known to fit.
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
