//! Converts between OpenSSL's big numbers and bytes, which have their highest one first.

use std::ffi::c_int;

use strongroom_model::Blob;

use super::{Opaque, functions};
use crate::error::{Error, Result};

functions! {
    /// The functions for `BIGNUM`.
    pub(crate) struct Numbers {
        fn BN_bin2bn(*const u8, c_int, Opaque) -> Opaque;
        fn BN_bn2bin(Opaque, *mut u8) -> c_int;
        fn BN_clear_free(Opaque);
        fn BN_is_bit_set(Opaque, c_int) -> c_int;
        fn BN_num_bits(Opaque) -> c_int;
    }
}

impl Numbers {
    /// Returns the bytes of a number, which may be secret. A null pointer has none.
    ///
    /// # Safety
    ///
    /// `number` is null or a `BIGNUM`.
    pub(crate) unsafe fn bytes(&self, number: Opaque) -> Blob {
        if number.is_null() {
            return Blob::new();
        }
        // SAFETY: the caller promises a number, and the buffer has its length.
        unsafe {
            let mut bytes = Blob::zeroed(((self.BN_num_bits)(number).unsigned_abs() as usize).div_ceil(8));
            (self.BN_bn2bin)(number, bytes.as_mut_ptr());
            bytes
        }
    }

    /// Returns the 32 bits that begin at the highest set bit of a number. The time doesn't depend on them.
    ///
    /// # Safety
    ///
    /// `number` is a `BIGNUM`.
    pub(crate) unsafe fn leading_bits(&self, number: Opaque) -> u32 {
        // SAFETY: the caller promises a number. OpenSSL returns 0 for a bit at a negative position.
        unsafe {
            let (len, mut bits) = ((self.BN_num_bits)(number), 0);
            for at in 1..33 {
                bits = bits << 1 | (self.BN_is_bit_set)(number, len - at).cast_unsigned();
            }
            bits
        }
    }

    /// Creates numbers. The caller owns them.
    pub(crate) fn create<const N: usize>(&self, numbers: [&[u8]; N]) -> Result<[Opaque; N]> {
        let created = numbers.map(|bytes| {
            let len = c_int::try_from(bytes.len()).unwrap_or(0);
            // SAFETY: the pointer and the length are those of a slice that outlives the call.
            unsafe { (self.BN_bin2bn)(bytes.as_ptr(), len, std::ptr::null_mut()) }
        });
        if created.iter().any(|number| number.is_null()) {
            // SAFETY: each pointer is null, or a `BIGNUM` that this function created and still owns.
            created.into_iter().for_each(|number| unsafe { (self.BN_clear_free)(number) });
            return Err(Error::of_openssl("BN_bin2bn"));
        }
        Ok(created)
    }
}
