//! Single-part AES-CCM (NIST SP 800-38C, RFC 3610).

use std::os::raw::{c_int, c_void};
use std::ptr::{self, NonNull};

use aws_lc_sys as c;

use super::Direction;
use crate::ffi::{AwsLcError, check, non_null, take_error};

/// The inputs of an AES-CCM operation, apart from the data.
#[derive(Clone, Copy)]
pub(crate) struct Ccm<'a> {
    pub(crate) key: &'a [u8],
    /// The nonce, of 7 to 13 bytes.
    pub(crate) nonce: &'a [u8],
    /// The additional authenticated data.
    pub(crate) aad: &'a [u8],
}

impl Ccm<'_> {
    /// Encrypts `data` into `out`, which must have the same length, and fills `mac`. The length of `mac` must
    /// be an even number from 4 to 16.
    pub(crate) fn seal(self, data: &[u8], out: &mut [u8], mac: &mut [u8]) -> Result<(), AwsLcError> {
        let context = Context::new(self, Direction::Encrypt, mac.len(), None)?;
        context.start(self.aad, data.len())?;
        context.process(data, out)?;

        // SAFETY: The command writes `mac.len()` bytes, and the pointer comes from the same slice.
        unsafe { context.control(c::EVP_CTRL_AEAD_GET_TAG, mac.len(), mac.as_mut_ptr().cast()) }
    }

    /// Decrypts `data` into `out`, which must have the same length. If the MAC is wrong, wipes `out` and
    /// fails.
    pub(crate) fn open(self, data: &[u8], mac: &[u8], out: &mut [u8]) -> Result<(), AwsLcError> {
        let context = Context::new(self, Direction::Decrypt, mac.len(), Some(mac))?;
        context.start(self.aad, data.len())?;
        context.process(data, out)
    }
}

/// An `EVP_CIPHER_CTX` that is set up for one CCM operation.
struct Context(NonNull<c::EVP_CIPHER_CTX>);

impl Context {
    /// Creates a context. For decryption, `expected_mac` is the MAC to verify, of `mac_len` bytes.
    fn new(
        ccm: Ccm<'_>,
        direction: Direction,
        mac_len: usize,
        expected_mac: Option<&[u8]>,
    ) -> Result<Self, AwsLcError> {
        if !(7..=13).contains(&ccm.nonce.len()) {
            return Err(AwsLcError);
        }

        // SAFETY: The `EVP_aes_*` getters have no preconditions, and return pointers to static data.
        let cipher = unsafe {
            match ccm.key.len() {
                16 => c::EVP_aes_128_ccm(),
                24 => c::EVP_aes_192_ccm(),
                32 => c::EVP_aes_256_ccm(),
                _ => return Err(AwsLcError),
            }
        };
        // SAFETY: `EVP_CIPHER_CTX_new` has no preconditions.
        let context = Self(non_null(unsafe { c::EVP_CIPHER_CTX_new() })?);
        let raw = context.0.as_ptr();
        let no_engine = ptr::null_mut();
        let direction = direction.to_evp();

        // The setup takes three steps, because AWS-LC needs them in this order: first the cipher, then the
        // lengths of the nonce and the MAC, and finally the key and the nonce.
        // SAFETY: `context` owns `raw`, and `cipher` is static. A null key and a null nonce aren't read.
        check(unsafe { c::EVP_CipherInit_ex(raw, cipher, no_engine, ptr::null(), ptr::null(), direction) })?;
        // SAFETY: `EVP_CTRL_AEAD_SET_IVLEN` takes only a length, so its buffer may be null.
        unsafe { context.control(c::EVP_CTRL_AEAD_SET_IVLEN, ccm.nonce.len(), ptr::null_mut()) }?;
        context.set_mac(mac_len, expected_mac)?;

        // SAFETY: `context` owns `raw`. `cipher` was chosen by the length of the key, and the length of the
        // nonce was set on the context, so AWS-LC reads exactly these two slices.
        check(unsafe {
            c::EVP_CipherInit_ex(raw, ptr::null(), no_engine, ccm.key.as_ptr(), ccm.nonce.as_ptr(), direction)
        })?;
        Ok(context)
    }

    /// Sets the length of the MAC and, for decryption, the MAC to verify.
    fn set_mac(&self, len: usize, expected: Option<&[u8]>) -> Result<(), AwsLcError> {
        // AWS-LC takes the MAC through a mutable pointer, so it receives a copy.
        let mut copy = [0; 16];
        let buffer = match expected {
            Some(mac) if mac.len() <= copy.len() => {
                copy[..mac.len()].copy_from_slice(mac);
                copy.as_mut_ptr().cast()
            }
            Some(_) => return Err(AwsLcError),
            None => ptr::null_mut(),
        };

        // SAFETY: `buffer` is null, which sets only the length, or points to the 16 bytes of `copy`. AWS-LC
        // rejects a `len` above 16 before it reads the buffer.
        unsafe { self.control(c::EVP_CTRL_AEAD_SET_TAG, len, buffer) }
    }

    /// Declares the length of the data, which CCM needs in advance, and authenticates the additional data.
    fn start(&self, aad: &[u8], data_len: usize) -> Result<(), AwsLcError> {
        // SAFETY: Both pointers are null, in which case AWS-LC only records the length.
        unsafe { self.update(ptr::null_mut(), ptr::null(), data_len)? };

        if !aad.is_empty() {
            // SAFETY: The input pointer and the length come from `aad`. A null output marks the input as
            // additional data.
            unsafe { self.update(ptr::null_mut(), aad.as_ptr(), aad.len())? };
        }
        Ok(())
    }

    /// Encrypts or decrypts all of the data.
    fn process(&self, data: &[u8], out: &mut [u8]) -> Result<(), AwsLcError> {
        assert_eq!(data.len(), out.len(), "the output is as long as the data");
        // SAFETY: The assertion above ensures that both slices have `data.len()` bytes.
        unsafe { self.update(out.as_mut_ptr(), data.as_ptr(), data.len()) }
    }

    /// Calls `EVP_CipherUpdate`, and checks that all `len` bytes were processed.
    ///
    /// # Safety
    ///
    /// `input` must be null or valid for reads of `len` bytes, and `out` must be null or valid for writes of
    /// `len` bytes.
    unsafe fn update(&self, out: *mut u8, input: *const u8, len: usize) -> Result<(), AwsLcError> {
        let mut written = 0;
        let len = c_int::try_from(len).map_err(|_| AwsLcError)?;

        // SAFETY: `self` owns the context, and the caller guarantees that `input` and `out` are null or valid
        // for `len` bytes.
        check(unsafe { c::EVP_CipherUpdate(self.0.as_ptr(), out, &raw mut written, input, len) })?;
        if written == len { Ok(()) } else { Err(take_error()) }
    }

    /// Calls `EVP_CIPHER_CTX_ctrl`.
    ///
    /// # Safety
    ///
    /// `buffer` must be valid for the bytes that `command` reads or writes with this `len`. It may be null
    /// only if the command allows that.
    unsafe fn control(&self, command: c_int, len: usize, buffer: *mut c_void) -> Result<(), AwsLcError> {
        let len = c_int::try_from(len).map_err(|_| AwsLcError)?;
        // SAFETY: `self` owns the context, and the caller guarantees that `buffer` is valid for the command.
        check(unsafe { c::EVP_CIPHER_CTX_ctrl(self.0.as_ptr(), command, len, buffer) })
    }
}

impl Drop for Context {
    fn drop(&mut self) {
        // SAFETY: `self` is the only owner of the context, and nothing uses the pointer after `drop`. AWS-LC
        // wipes the memory that it frees.
        unsafe { c::EVP_CIPHER_CTX_free(self.0.as_ptr()) };
    }
}
