//! The extendable-output functions SHAKE128 and SHAKE256 (FIPS 202).

use std::os::raw::c_void;
use std::ptr::{self, NonNull};

use aws_lc_sys as c;

use super::{AwsLcError, check, non_null};

/// A variant of SHAKE.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shake {
    Shake128,
    Shake256,
}

impl Shake {
    /// Fills `out`, which can have any length, with the hash of the concatenated parts.
    pub(crate) fn hash_into(self, parts: &[&[u8]], out: &mut [u8]) -> Result<(), AwsLcError> {
        let mut sponge = Sponge::new(self)?;
        for part in parts {
            sponge.update(part)?;
        }
        sponge.finish(out)
    }
}

/// An incremental SHAKE computation.
pub(crate) struct Sponge(NonNull<c::EVP_MD_CTX>);

// SAFETY: A `Sponge` is the only owner of its context. The context owns everything that it points to, and
// isn't tied to a thread.
unsafe impl Send for Sponge {}

impl Sponge {
    pub(crate) fn new(shake: Shake) -> Result<Self, AwsLcError> {
        // SAFETY: `EVP_MD_CTX_new` has no preconditions.
        let sponge = Self(non_null(unsafe { c::EVP_MD_CTX_new() })?);

        // SAFETY: The `EVP_shake*` getters have no preconditions, and return pointers to static data.
        let md = unsafe {
            match shake {
                Shake::Shake128 => c::EVP_shake128(),
                Shake::Shake256 => c::EVP_shake256(),
            }
        };
        // SAFETY: `sponge` owns the context, and `md` is a static descriptor.
        check(unsafe { c::EVP_DigestInit_ex(sponge.0.as_ptr(), md, ptr::null_mut()) })?;
        Ok(sponge)
    }

    pub(crate) fn update(&mut self, data: &[u8]) -> Result<(), AwsLcError> {
        // SAFETY: `new` has initialized the context, and the pointer and the length come from `data`.
        check(unsafe { c::EVP_DigestUpdate(self.0.as_ptr(), data.as_ptr().cast::<c_void>(), data.len()) })
    }

    /// Fills `out`, which can have any length, with the hash of all data so far.
    pub(crate) fn finish(self, out: &mut [u8]) -> Result<(), AwsLcError> {
        // SAFETY: `new` has initialized the context, and the pointer and the length come from `out`.
        check(unsafe { c::EVP_DigestFinalXOF(self.0.as_ptr(), out.as_mut_ptr(), out.len()) })
    }
}

impl Drop for Sponge {
    fn drop(&mut self) {
        // SAFETY: `self` is the only owner of the context, and nothing uses the pointer after `drop`.
        unsafe { c::EVP_MD_CTX_free(self.0.as_ptr()) };
    }
}
