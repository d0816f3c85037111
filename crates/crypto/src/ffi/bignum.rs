//! Arbitrary-precision integers for the components of keys, backed by AWS-LC's `BIGNUM`.

use std::cmp::Ordering;
use std::ptr::{self, NonNull};

use aws_lc_sys::{
    BIGNUM, BN_CTX, BN_CTX_free, BN_CTX_new, BN_add, BN_bin2bn, BN_bn2bin_padded, BN_clear_free, BN_cmp,
    BN_copy, BN_div, BN_gcd, BN_is_odd, BN_is_one, BN_mod_exp_mont_consttime, BN_mod_inverse, BN_mod_mul,
    BN_mul, BN_new, BN_nnmod, BN_num_bits, BN_num_bytes, BN_rshift1, BN_set_u64, BN_sub, BN_sub_word,
};
use strongroom_model::Blob;

use super::{AwsLcError, check, non_null};

/// A non-negative big integer. Its memory is wiped on drop.
pub(crate) struct Number(NonNull<BIGNUM>);

// SAFETY: A `Number` is the only owner of its `BIGNUM`, which is plain heap memory that isn't tied to a
// thread.
unsafe impl Send for Number {}
// SAFETY: The `ffi` module writes to a `BIGNUM` only while constructing its `Number`, before the value can be
// shared. Afterward AWS-LC only reads it.
unsafe impl Sync for Number {}

impl Drop for Number {
    fn drop(&mut self) {
        // SAFETY: `self` is the only owner of the `BIGNUM`, and nothing uses the pointer after `drop`.
        unsafe { BN_clear_free(self.0.as_ptr()) }
    }
}

impl Number {
    /// Allocates a number with the value 0, which can receive the result of an AWS-LC function.
    pub(super) fn zero() -> Result<Self, AwsLcError> {
        // SAFETY: `BN_new` has no preconditions.
        non_null(unsafe { BN_new() }).map(Self)
    }

    /// Parses big-endian bytes, with or without leading zeros.
    pub(crate) fn from_bytes(bytes: &[u8]) -> Result<Self, AwsLcError> {
        // SAFETY: The pointer and the length come from the slice `bytes`. A null destination makes AWS-LC
        // allocate a new `BIGNUM`, which the returned `Number` owns.
        non_null(unsafe { BN_bin2bn(bytes.as_ptr(), bytes.len(), ptr::null_mut()) }).map(Self)
    }

    pub(crate) fn from_u64(value: u64) -> Result<Self, AwsLcError> {
        let number = Self::zero()?;
        // SAFETY: `number` owns a valid `BIGNUM` that isn't shared yet.
        check(unsafe { BN_set_u64(number.as_ptr(), value) })?;
        Ok(number)
    }

    /// Copies a `BIGNUM` that another object owns. Fails if `source` is null.
    ///
    /// # Safety
    ///
    /// `source` must be null or point to a valid `BIGNUM`.
    pub(super) unsafe fn copy_from_raw(source: *const BIGNUM) -> Result<Self, AwsLcError> {
        let copy = Self::zero()?;
        if source.is_null() {
            return Err(AwsLcError);
        }

        // SAFETY: `copy` owns a valid, unshared `BIGNUM`. `source` isn't null, so the caller guarantees that
        // it's valid.
        non_null(unsafe { BN_copy(copy.as_ptr(), source) })?;
        Ok(copy)
    }

    pub(super) fn try_clone(&self) -> Result<Self, AwsLcError> {
        // SAFETY: `self` owns a valid `BIGNUM`.
        unsafe { Self::copy_from_raw(self.as_ptr()) }
    }

    /// Returns the big-endian bytes without leading zeros. The result is empty for zero.
    pub(crate) fn to_bytes(&self) -> Blob {
        // SAFETY: `self` owns a valid `BIGNUM`, which the call only reads.
        let len = unsafe { BN_num_bytes(self.as_ptr()) } as usize;
        // The number fits into its own length, so the fallback is unreachable.
        self.to_padded(len).unwrap_or_default()
    }

    /// Returns the big-endian bytes, padded with leading zeros to `len`. Fails if the number doesn't fit.
    pub(crate) fn to_padded(&self, len: usize) -> Result<Blob, AwsLcError> {
        let mut bytes = Blob::zeroed(len);
        // SAFETY: `bytes` is valid for writes of `len` bytes, and `self` owns a valid `BIGNUM`.
        check(unsafe { BN_bn2bin_padded(bytes.as_mut_ptr(), len, self.as_ptr()) })?;
        Ok(bytes)
    }

    /// Returns the number of significant bits, which is 0 for zero.
    pub(crate) fn bits(&self) -> u32 {
        // SAFETY: `self` owns a valid `BIGNUM`, which the call only reads.
        unsafe { BN_num_bits(self.as_ptr()) }
    }

    pub(crate) fn is_odd(&self) -> bool {
        // SAFETY: `self` owns a valid `BIGNUM`, which the call only reads.
        unsafe { BN_is_odd(self.as_ptr()) == 1 }
    }

    pub(crate) fn is_one(&self) -> bool {
        // SAFETY: `self` owns a valid `BIGNUM`, which the call only reads.
        unsafe { BN_is_one(self.as_ptr()) == 1 }
    }

    pub(crate) fn add(&self, other: &Self) -> Result<Self, AwsLcError> {
        let sum = Self::zero()?;
        // SAFETY: Each `Number` owns a valid `BIGNUM`. AWS-LC writes only to `sum`, which isn't shared yet.
        check(unsafe { BN_add(sum.as_ptr(), self.as_ptr(), other.as_ptr()) })?;
        Ok(sum)
    }

    /// Returns `self - other`. `other` must not be greater than `self`.
    pub(crate) fn sub(&self, other: &Self) -> Result<Self, AwsLcError> {
        let difference = Self::zero()?;
        // SAFETY: Each `Number` owns a valid `BIGNUM`. AWS-LC writes only to the unshared `difference`.
        check(unsafe { BN_sub(difference.as_ptr(), self.as_ptr(), other.as_ptr()) })?;
        Ok(difference)
    }

    /// Returns `self - subtrahend`. AWS-LC doesn't reject a negative result.
    pub(crate) fn sub_u64(&self, subtrahend: u64) -> Result<Self, AwsLcError> {
        let difference = self.try_clone()?;
        // SAFETY: `difference` owns a valid `BIGNUM` that isn't shared yet.
        check(unsafe { BN_sub_word(difference.as_ptr(), subtrahend) })?;
        Ok(difference)
    }

    /// Returns `self / 2`, rounded down.
    pub(crate) fn halved(&self) -> Result<Self, AwsLcError> {
        let half = Self::zero()?;
        // SAFETY: Each `Number` owns a valid `BIGNUM`. AWS-LC writes only to `half`, which isn't shared yet.
        check(unsafe { BN_rshift1(half.as_ptr(), self.as_ptr()) })?;
        Ok(half)
    }

    pub(crate) fn mul(&self, other: &Self) -> Result<Self, AwsLcError> {
        let product = Self::zero()?;
        let scratch = Scratch::new()?;

        // SAFETY: Each pointer comes from the wrapper that owns it. AWS-LC writes only to `product` and
        // `scratch`, which aren't shared.
        check(unsafe { BN_mul(product.as_ptr(), self.as_ptr(), other.as_ptr(), scratch.as_ptr()) })?;
        Ok(product)
    }

    /// Returns `self / divisor`, rounded down. Fails if the divisor is zero.
    pub(crate) fn div(&self, divisor: &Self) -> Result<Self, AwsLcError> {
        let quotient = Self::zero()?;
        let scratch = Scratch::new()?;

        // SAFETY: Each pointer comes from the wrapper that owns it, and the remainder may be null. AWS-LC
        // writes only to `quotient` and `scratch`, which aren't shared.
        check(unsafe {
            BN_div(quotient.as_ptr(), ptr::null_mut(), self.as_ptr(), divisor.as_ptr(), scratch.as_ptr())
        })?;
        Ok(quotient)
    }

    /// Returns `self mod modulus`. Fails if the modulus is zero.
    pub(crate) fn modulo(&self, modulus: &Self) -> Result<Self, AwsLcError> {
        let remainder = Self::zero()?;
        let scratch = Scratch::new()?;

        // SAFETY: Each pointer comes from the wrapper that owns it. AWS-LC writes only to `remainder` and
        // `scratch`, which aren't shared.
        check(unsafe { BN_nnmod(remainder.as_ptr(), self.as_ptr(), modulus.as_ptr(), scratch.as_ptr()) })?;
        Ok(remainder)
    }

    /// Returns `self * other mod modulus`. Fails if the modulus is zero.
    pub(crate) fn mod_mul(&self, other: &Self, modulus: &Self) -> Result<Self, AwsLcError> {
        let product = Self::zero()?;
        let scratch = Scratch::new()?;

        // SAFETY: Each pointer comes from the wrapper that owns it. AWS-LC writes only to `product` and
        // `scratch`, which aren't shared.
        check(unsafe {
            BN_mod_mul(product.as_ptr(), self.as_ptr(), other.as_ptr(), modulus.as_ptr(), scratch.as_ptr())
        })?;
        Ok(product)
    }

    /// Returns `self ^ exponent mod modulus`, in constant time. The modulus must be odd and greater than
    /// `self`.
    pub(crate) fn mod_exp(&self, exponent: &Self, modulus: &Self) -> Result<Self, AwsLcError> {
        let power = Self::zero()?;
        let scratch = Scratch::new()?;

        // SAFETY: Each pointer comes from the wrapper that owns it, and a null Montgomery context makes
        // AWS-LC create its own. AWS-LC writes only to `power` and `scratch`, which aren't shared.
        check(unsafe {
            BN_mod_exp_mont_consttime(
                power.as_ptr(),
                self.as_ptr(),
                exponent.as_ptr(),
                modulus.as_ptr(),
                scratch.as_ptr(),
                ptr::null(),
            )
        })?;
        Ok(power)
    }

    /// Returns the modular inverse, in constant time if the modulus is even. Fails if no inverse exists.
    pub(crate) fn mod_inverse(&self, modulus: &Self) -> Result<Self, AwsLcError> {
        let inverse = Self::zero()?;
        let scratch = Scratch::new()?;

        // SAFETY: Each pointer comes from the wrapper that owns it. AWS-LC writes only to `inverse` and
        // `scratch`, which aren't shared, and returns either `inverse` or null, so nothing needs freeing.
        non_null(unsafe {
            BN_mod_inverse(inverse.as_ptr(), self.as_ptr(), modulus.as_ptr(), scratch.as_ptr())
        })?;
        Ok(inverse)
    }

    pub(crate) fn gcd(&self, other: &Self) -> Result<Self, AwsLcError> {
        let gcd = Self::zero()?;
        let scratch = Scratch::new()?;

        // SAFETY: Each pointer comes from the wrapper that owns it. AWS-LC writes only to `gcd` and
        // `scratch`, which aren't shared.
        check(unsafe { BN_gcd(gcd.as_ptr(), self.as_ptr(), other.as_ptr(), scratch.as_ptr()) })?;
        Ok(gcd)
    }

    /// Returns the raw pointer without giving up ownership. AWS-LC may write through the pointer only while
    /// the number isn't shared.
    pub(super) fn as_ptr(&self) -> *mut BIGNUM {
        self.0.as_ptr()
    }

    /// Gives up ownership. The receiver of the pointer must free the `BIGNUM`.
    pub(super) fn into_raw(self) -> *mut BIGNUM {
        let number = self.as_ptr();
        std::mem::forget(self);
        number
    }
}

impl PartialEq for Number {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Number {}

impl PartialOrd for Number {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Number {
    fn cmp(&self, other: &Self) -> Ordering {
        // SAFETY: Both operands own a valid `BIGNUM`, which the call only reads.
        unsafe { BN_cmp(self.as_ptr(), other.as_ptr()) }.cmp(&0)
    }
}

/// A `BN_CTX`: the pool of temporary numbers that AWS-LC's arithmetic needs.
struct Scratch(NonNull<BN_CTX>);

impl Scratch {
    fn new() -> Result<Self, AwsLcError> {
        // SAFETY: `BN_CTX_new` has no preconditions.
        non_null(unsafe { BN_CTX_new() }).map(Self)
    }

    fn as_ptr(&self) -> *mut BN_CTX {
        self.0.as_ptr()
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // SAFETY: `self` is the only owner of the `BN_CTX`, and nothing uses the pointer after `drop`.
        unsafe { BN_CTX_free(self.as_ptr()) }
    }
}
