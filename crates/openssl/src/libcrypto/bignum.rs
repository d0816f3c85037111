//! Converts between OpenSSL's `BIGNUM` and big-endian bytes.

use std::ffi::c_int;

use strongroom_model::Blob;

use super::{Opaque, functions};
use crate::error::{Error, Result};

functions! {
    /// OpenSSL's functions for `BIGNUM`.
    pub(crate) struct Bignums {
        fn BN_bin2bn(*const u8, c_int, Opaque) -> Opaque;
        fn BN_bn2bin(Opaque, *mut u8) -> c_int;
        fn BN_clear_free(Opaque);
        fn BN_is_bit_set(Opaque, c_int) -> c_int;
        fn BN_num_bits(Opaque) -> c_int;
    }
}

impl Bignums {
    /// Returns the big-endian bytes of a number. They are in a `Blob`, which is wiped when dropped, because
    /// the number may be secret. A null pointer yields no bytes.
    ///
    /// # Safety
    ///
    /// `number` must be null or a valid `BIGNUM`.
    pub(crate) unsafe fn to_bytes(&self, number: Opaque) -> Blob {
        if number.is_null() {
            return Blob::new();
        }

        // SAFETY: the caller guarantees that `number` is valid. `BN_bn2bin` writes as many bytes as the
        // number's bits occupy, which is the length of `bytes`.
        unsafe {
            let bits = (self.BN_num_bits)(number).unsigned_abs() as usize;
            let mut bytes = Blob::zeroed(bits.div_ceil(8));
            (self.BN_bn2bin)(number, bytes.as_mut_ptr());
            bytes
        }
    }

    /// Returns the 32 most significant bits of a number, starting at its highest set bit. The running time
    /// doesn't depend on the values of these bits.
    ///
    /// # Safety
    ///
    /// `number` must be a valid `BIGNUM`.
    pub(crate) unsafe fn leading_bits(&self, number: Opaque) -> u32 {
        // SAFETY: the caller guarantees that `number` is valid. For a number of fewer than 32 bits, the
        // position becomes negative, for which `BN_is_bit_set` returns 0.
        unsafe {
            let bit_len = (self.BN_num_bits)(number);
            let mut bits = 0;
            for offset in 1..=32 {
                bits = bits << 1 | (self.BN_is_bit_set)(number, bit_len - offset).cast_unsigned();
            }
            bits
        }
    }

    /// Creates a `BIGNUM` from each big-endian byte string. The caller must free them all, or pass their
    /// ownership to OpenSSL.
    pub(crate) fn create<const N: usize>(&self, values: [&[u8]; N]) -> Result<[Opaque; N]> {
        let numbers = values.map(|bytes| {
            let len = c_int::try_from(bytes.len()).unwrap_or(0);
            // SAFETY: `bytes` has at least `len` bytes, and the null pointer requests a new `BIGNUM`.
            unsafe { (self.BN_bin2bn)(bytes.as_ptr(), len, std::ptr::null_mut()) }
        });

        if numbers.iter().any(|number| number.is_null()) {
            for number in numbers {
                // SAFETY: `number` is null, or a `BIGNUM` that this function has created and still owns.
                unsafe { (self.BN_clear_free)(number) };
            }
            return Err(Error::from_openssl("BN_bin2bn"));
        }
        Ok(numbers)
    }
}
