//! A safe interface to AWS-LC. Its types free what they own, it checks each return code, and it leaves the error queue empty. All
//! `unsafe` code of this crate is here.

pub(crate) mod bignum;
pub(crate) mod cipher;
pub(crate) mod curve25519;
pub(crate) mod custom_curves;
pub(crate) mod derive;
pub(crate) mod dh;
pub(crate) mod dsa;
pub(crate) mod ec;
pub(crate) mod kem;
pub(crate) mod key_files;
pub(crate) mod mac;
mod pkey;
pub(crate) mod pqdsa;
pub(crate) mod prime;
pub(crate) mod rsa;
pub(crate) mod shake;

use std::ptr;

use aws_lc_sys::{
    ERR_clear_error, EVP_MD, EVP_md5, EVP_sha1, EVP_sha3_224, EVP_sha3_256, EVP_sha3_384, EVP_sha3_512,
    EVP_sha224, EVP_sha256, EVP_sha384, EVP_sha512, EVP_sha512_224, EVP_sha512_256,
};
use strongroom_model::{Error, Hash, ReturnCode};

/// A call of AWS-LC failed. The caller knows what that means. AWS-LC's own reasons aren't returned, because some of them would
/// help attackers.
#[derive(Debug)]
pub(crate) struct Failed;

impl From<Failed> for Error {
    /// Converts the failure of a call that can only fail without memory.
    fn from(_: Failed) -> Self {
        Self::new(
            ReturnCode::FUNCTION_FAILED,
            "AWS-LC failed unexpectedly: check whether the system is out of memory",
        )
    }
}

/// Checks a return code that is 1 for success.
pub(crate) fn check(code: i32) -> Result<(), Failed> {
    if code == 1 { Ok(()) } else { Err(failed()) }
}

/// Checks a pointer that is null for failure.
pub(crate) fn non_null<T>(pointer: *mut T) -> Result<ptr::NonNull<T>, Failed> {
    ptr::NonNull::new(pointer).ok_or_else(failed)
}

/// Empties this thread's error queue, after a failed call.
pub(crate) fn failed() -> Failed {
    // SAFETY: takes no arguments, touches only this thread's queue.
    unsafe { ERR_clear_error() };
    Failed
}

/// Returns AWS-LC's description of a hash function, which is never freed.
pub(crate) fn md(hash: Hash) -> *const EVP_MD {
    // SAFETY: these return pointers to static data and have no preconditions.
    unsafe {
        match hash {
            Hash::Sha1 => EVP_sha1(),
            Hash::Sha224 => EVP_sha224(),
            Hash::Sha256 => EVP_sha256(),
            Hash::Sha384 => EVP_sha384(),
            Hash::Sha512 => EVP_sha512(),
            Hash::Sha512_224 => EVP_sha512_224(),
            Hash::Sha512_256 => EVP_sha512_256(),
            Hash::Sha3_224 => EVP_sha3_224(),
            Hash::Sha3_256 => EVP_sha3_256(),
            Hash::Sha3_384 => EVP_sha3_384(),
            Hash::Sha3_512 => EVP_sha3_512(),
            Hash::Md5 => EVP_md5(),
        }
    }
}
