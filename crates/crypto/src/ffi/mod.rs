//! A safe interface to AWS-LC, and the only module of this crate with `unsafe` code.
//!
//! Each wrapper type owns the AWS-LC object that it points to, and frees the object when dropped. Every
//! return code is checked, and a failed call leaves the thread's error queue empty.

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

/// The error of a failed AWS-LC call.
///
/// The error deliberately omits AWS-LC's reason code, because some reasons would help an attacker. Instead,
/// each caller chooses a message that fits its own call.
#[derive(Debug)]
pub(crate) struct AwsLcError;

impl From<AwsLcError> for Error {
    /// Converts the error of a call whose inputs are known to be valid. The message therefore suggests the
    /// likely remaining cause, which is a lack of memory.
    fn from(_: AwsLcError) -> Self {
        Self::new(
            ReturnCode::FUNCTION_FAILED,
            "AWS-LC failed unexpectedly: check whether the system is out of memory",
        )
    }
}

/// Checks the return code of an AWS-LC function that returns 1 on success.
pub(crate) fn check(code: i32) -> Result<(), AwsLcError> {
    if code == 1 { Ok(()) } else { Err(take_error()) }
}

/// Checks the result of an AWS-LC function that returns null on failure.
pub(crate) fn non_null<T>(pointer: *mut T) -> Result<ptr::NonNull<T>, AwsLcError> {
    ptr::NonNull::new(pointer).ok_or_else(take_error)
}

/// Clears this thread's AWS-LC error queue after a failed call, and returns the error for that call.
pub(crate) fn take_error() -> AwsLcError {
    // SAFETY: `ERR_clear_error` has no preconditions, and touches only the calling thread's error queue.
    unsafe { ERR_clear_error() };
    AwsLcError
}

/// Returns AWS-LC's static descriptor of a hash function.
pub(crate) fn evp_md(hash: Hash) -> *const EVP_MD {
    // SAFETY: The `EVP_*` hash getters have no preconditions, and return pointers to static data.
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
