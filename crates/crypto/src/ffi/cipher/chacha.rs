//! ChaCha20, Poly1305 and ChaCha20-Poly1305 (RFC 8439).

use std::ptr::{self, NonNull};

use aws_lc_sys as c;
use strongroom_model::algorithm_sizes::{CHACHA20_BLOCK, POLY1305_TAG};

use crate::ffi::{AwsLcError, check, non_null, take_error};

/// The length of a key in bytes.
pub(crate) const KEY_LEN: usize = 32;
/// The length of a block of the key stream in bytes.
pub(crate) const BLOCK_LEN: usize = CHACHA20_BLOCK;
/// The length of a tag in bytes.
pub(crate) const TAG_LEN: usize = POLY1305_TAG;

/// XORs `data` with the key stream that starts at block `counter`, and writes the result to `out`, which must
/// have the same length. The counter wraps around from 2^32 - 1 to 0.
pub(crate) fn apply_key_stream(
    key: &[u8; KEY_LEN],
    nonce: &[u8; 12],
    counter: u32,
    data: &[u8],
    out: &mut [u8],
) {
    assert_eq!(data.len(), out.len(), "the output is as long as the data");

    // SAFETY: The assertion above ensures that both slices have `data.len()` bytes. The array types give the
    // key and the nonce the lengths that AWS-LC reads.
    unsafe {
        c::CRYPTO_chacha_20(
            out.as_mut_ptr(),
            data.as_ptr(),
            data.len(),
            key.as_ptr(),
            nonce.as_ptr(),
            counter,
        );
    }
}

/// A keyed ChaCha20-Poly1305 cipher, or XChaCha20-Poly1305 if the nonce has 24 bytes.
pub(crate) struct Aead(NonNull<c::EVP_AEAD_CTX>);

impl Aead {
    /// Creates the cipher for nonces of `nonce_len` bytes. Fails unless that length is 12 or 24.
    pub(crate) fn new(key: &[u8; KEY_LEN], nonce_len: usize) -> Result<Self, AwsLcError> {
        // SAFETY: The `EVP_aead_*` getters have no preconditions, and return pointers to static data.
        let algorithm = unsafe {
            match nonce_len {
                12 => c::EVP_aead_chacha20_poly1305(),
                24 => c::EVP_aead_xchacha20_poly1305(),
                _ => return Err(AwsLcError),
            }
        };

        // SAFETY: `algorithm` is static, and the pointer and the length come from `key`.
        non_null(unsafe { c::EVP_AEAD_CTX_new(algorithm, key.as_ptr(), key.len(), TAG_LEN) }).map(Self)
    }

    /// Encrypts `data`, and writes the ciphertext followed by the tag to `out`. `out` must be exactly
    /// `TAG_LEN` bytes longer than `data`.
    pub(crate) fn seal(
        &self,
        nonce: &[u8],
        aad: &[u8],
        data: &[u8],
        out: &mut [u8],
    ) -> Result<(), AwsLcError> {
        assert_eq!(data.len() + TAG_LEN, out.len(), "the output has room for the tag");

        let mut written = 0;
        // SAFETY: `self` owns the context. Each pointer is passed with the length of its slice, and `out`
        // can't overlap the inputs, because it's borrowed mutably.
        check(unsafe {
            c::EVP_AEAD_CTX_seal(
                self.0.as_ptr(),
                out.as_mut_ptr(),
                &raw mut written,
                out.len(),
                nonce.as_ptr(),
                nonce.len(),
                data.as_ptr(),
                data.len(),
                aad.as_ptr(),
                aad.len(),
            )
        })?;
        if written == out.len() { Ok(()) } else { Err(take_error()) }
    }

    /// Decrypts `data`, which ends with the tag, into `out`. `out` must be exactly `TAG_LEN` bytes shorter
    /// than `data`. If the tag is wrong, fails and leaves no plaintext in `out`.
    pub(crate) fn open(
        &self,
        nonce: &[u8],
        aad: &[u8],
        data: &[u8],
        out: &mut [u8],
    ) -> Result<(), AwsLcError> {
        assert_eq!(data.len(), out.len() + TAG_LEN, "the data ends in the tag");

        // The pointer of an empty slice may dangle, but AWS-LC needs a valid pointer even for empty output.
        let mut placeholder = [0; 1];
        let target = if out.is_empty() { placeholder.as_mut_ptr() } else { out.as_mut_ptr() };

        let mut written = 0;
        // SAFETY: `self` owns the context. `target` is valid for writes of `out.len()` bytes and overlaps no
        // input, and each input pointer is passed with the length of its slice.
        check(unsafe {
            c::EVP_AEAD_CTX_open(
                self.0.as_ptr(),
                target,
                &raw mut written,
                out.len(),
                nonce.as_ptr(),
                nonce.len(),
                data.as_ptr(),
                data.len(),
                aad.as_ptr(),
                aad.len(),
            )
        })?;
        if written == out.len() { Ok(()) } else { Err(take_error()) }
    }
}

impl Drop for Aead {
    fn drop(&mut self) {
        // SAFETY: `self` is the only owner of the context, and nothing uses the pointer after `drop`.
        unsafe { c::EVP_AEAD_CTX_free(self.0.as_ptr()) };
    }
}

/// An incremental Poly1305 computation. Its state is wiped on drop.
pub(crate) struct Poly1305(Box<c::poly1305_state>);

impl Poly1305 {
    pub(crate) fn new(key: &[u8; KEY_LEN]) -> Self {
        let mut state = Box::new([0; size_of::<c::poly1305_state>()]);
        // SAFETY: `state` has the size of a `poly1305_state`, and `key` has the 32 bytes that AWS-LC reads.
        unsafe { c::CRYPTO_poly1305_init(ptr::from_mut(&mut *state), key.as_ptr()) };
        Self(state)
    }

    pub(crate) fn update(&mut self, data: &[u8]) {
        // SAFETY: `new` has initialized the state, and the pointer and the length come from `data`.
        unsafe { c::CRYPTO_poly1305_update(ptr::from_mut(&mut *self.0), data.as_ptr(), data.len()) };
    }

    pub(crate) fn finish(mut self) -> [u8; TAG_LEN] {
        let mut tag = [0; TAG_LEN];
        // SAFETY: `new` has initialized the state, and `tag` has the 16 bytes that AWS-LC writes.
        unsafe { c::CRYPTO_poly1305_finish(ptr::from_mut(&mut *self.0), tag.as_mut_ptr()) };
        tag
    }
}

impl Drop for Poly1305 {
    fn drop(&mut self) {
        zeroize::Zeroize::zeroize(&mut self.0[..]);
    }
}
