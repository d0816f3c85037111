//! Symmetric ciphers: AES as a block cipher and in its modes, and DES in ECB and CBC mode.

pub(crate) mod ccm;
pub(crate) mod chacha;

use std::mem::MaybeUninit;
use std::os::raw::{c_int, c_void};
use std::ptr::{self, NonNull};

use aws_lc_sys as c;
use strongroom_model::algorithm_sizes::{AES_BLOCK, DES_BLOCK};
use zeroize::{Zeroize, Zeroizing};

use super::{AwsLcError, check, non_null, take_error};

/// The length of an AES block in bytes.
pub(crate) const BLOCK_LEN: usize = AES_BLOCK;

/// The maximum number of bytes in one call to AWS-LC, which takes lengths as a C `int`.
const MAX_CHUNK_LEN: usize = 1 << 30;

/// Whether a cipher encrypts or decrypts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// From plaintext to ciphertext.
    Encrypt,
    /// From ciphertext to plaintext.
    Decrypt,
}

impl Direction {
    /// Returns the value for the `enc` parameter of `EVP_CipherInit_ex`.
    fn to_evp(self) -> c_int {
        c_int::from(self == Self::Encrypt)
    }
}

/// A block cipher and its mode of operation. The variants without the prefix `Des` use AES.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    Ecb,
    Cbc,
    Ctr,
    Gcm,
    Ofb,
    Cfb1,
    Cfb8,
    Cfb128,
    /// DES in ECB mode. Both DES modes take a key of 8, 16 or 24 bytes.
    DesEcb,
    DesCbc,
}

impl Mode {
    /// Returns the block length in bytes, or 1 for modes that accept incomplete blocks.
    pub(crate) const fn block_len(self) -> usize {
        match self {
            Self::Ecb | Self::Cbc => BLOCK_LEN,
            Self::DesEcb | Self::DesCbc => DES_BLOCK,
            Self::Ctr | Self::Gcm | Self::Ofb | Self::Cfb1 | Self::Cfb8 | Self::Cfb128 => 1,
        }
    }

    /// Returns whether the mode takes an IV of `len` bytes.
    const fn accepts_iv_len(self, len: usize) -> bool {
        match self {
            Self::Ecb | Self::DesEcb => len == 0,
            Self::Gcm => len > 0,
            Self::DesCbc => len == DES_BLOCK,
            Self::Cbc | Self::Ctr | Self::Ofb | Self::Cfb1 | Self::Cfb8 | Self::Cfb128 => len == BLOCK_LEN,
        }
    }
}

/// An incremental encryption or decryption with AES or DES. The caller is responsible for padding.
pub(crate) struct Cipher {
    context: NonNull<c::EVP_CIPHER_CTX>,
    mode: Mode,
    /// The number of bytes of an incomplete block that AWS-LC has buffered.
    pending_len: usize,
}

// SAFETY: A `Cipher` is the only owner of its context. The context owns everything that it points to, and
// isn't tied to a thread.
unsafe impl Send for Cipher {}

impl Cipher {
    /// Starts an operation. Fails unless the key has 16, 24 or 32 bytes (8, 16 or 24 for DES), and the IV
    /// fits the mode: empty for ECB, at least 1 byte for GCM, and one block otherwise.
    pub(crate) fn new(mode: Mode, direction: Direction, key: &[u8], iv: &[u8]) -> Result<Self, AwsLcError> {
        // All DES keys are expanded to 24 bytes, so that three-key Triple DES can serve for every length.
        let des3_key;
        let key = if matches!(mode, Mode::DesEcb | Mode::DesCbc) {
            des3_key = to_des3_key(key).ok_or(AwsLcError)?;
            &des3_key[..]
        } else {
            key
        };
        let algorithm = evp_cipher(mode, key.len()).ok_or(AwsLcError)?;

        if !mode.accepts_iv_len(iv.len()) {
            return Err(AwsLcError);
        }
        let iv_len = c_int::try_from(iv.len()).map_err(|_| AwsLcError)?;

        // SAFETY: `EVP_CIPHER_CTX_new` has no preconditions.
        let context = non_null(unsafe { c::EVP_CIPHER_CTX_new() })?;
        let cipher = Self { context, mode, pending_len: 0 };
        let raw = context.as_ptr();
        let no_engine = ptr::null_mut();
        let direction = direction.to_evp();

        // SAFETY: `cipher` owns the context, and `algorithm` was chosen by the length of `key`. AWS-LC reads
        // `iv.len()` bytes of the IV: `accepts_iv_len` has checked the fixed lengths, and for GCM the length
        // is set on the context before the IV is passed.
        unsafe {
            if mode == Mode::Gcm {
                check(c::EVP_CipherInit_ex(raw, algorithm, no_engine, ptr::null(), ptr::null(), direction))?;
                check(c::EVP_CIPHER_CTX_ctrl(raw, c::EVP_CTRL_AEAD_SET_IVLEN, iv_len, ptr::null_mut()))?;
                check(c::EVP_CipherInit_ex(
                    raw,
                    ptr::null(),
                    no_engine,
                    key.as_ptr(),
                    iv.as_ptr(),
                    direction,
                ))?;
            } else {
                check(c::EVP_CipherInit_ex(raw, algorithm, no_engine, key.as_ptr(), iv.as_ptr(), direction))?;
                check(c::EVP_CIPHER_CTX_set_padding(raw, 0))?;
            }
        }
        Ok(cipher)
    }

    /// Returns how many bytes of an incomplete block AWS-LC has buffered.
    pub(crate) fn pending_len(&self) -> usize {
        self.pending_len
    }

    /// Returns how many bytes [`Self::update`] will write for `len` more bytes.
    pub(crate) fn output_len(&self, len: usize) -> usize {
        let block_len = self.mode.block_len();
        (self.pending_len + len) / block_len * block_len
    }

    /// Returns the block length in bytes, or 1 for modes that accept incomplete blocks.
    pub(crate) fn block_len(&self) -> usize {
        self.mode.block_len()
    }

    /// Adds additional authenticated data. Only GCM supports this, and only before [`Self::update`].
    pub(crate) fn add_aad(&mut self, aad: &[u8]) -> Result<(), AwsLcError> {
        assert_eq!(self.mode, Mode::Gcm, "only GCM has additional data");

        for chunk in aad.chunks(MAX_CHUNK_LEN) {
            let mut written = 0;
            let len = c_int::try_from(chunk.len()).map_err(|_| AwsLcError)?;
            // SAFETY: `self` owns the context, and `len` is the length of `chunk`. A null output marks the
            // input as additional data, so AWS-LC writes only to `written`.
            check(unsafe {
                c::EVP_CipherUpdate(
                    self.context.as_ptr(),
                    ptr::null_mut(),
                    &raw mut written,
                    chunk.as_ptr(),
                    len,
                )
            })?;
        }
        Ok(())
    }

    /// Encrypts or decrypts `data` into the start of `out`, and returns the number of bytes written.
    ///
    /// # Panics
    ///
    /// If `out` is shorter than [`Self::output_len`] for this data.
    pub(crate) fn update(&mut self, data: &[u8], out: &mut [u8]) -> Result<usize, AwsLcError> {
        assert!(out.len() >= self.output_len(data.len()), "output too short");

        let mut total = 0;
        for chunk in data.chunks(MAX_CHUNK_LEN) {
            let expected = self.output_len(chunk.len());
            let mut written = 0;
            let len = c_int::try_from(chunk.len()).map_err(|_| AwsLcError)?;

            // SAFETY: `self` owns the context, and `len` is the length of `chunk`. `new` has turned padding
            // off, so AWS-LC writes `expected` bytes: the blocks that are now complete, or the whole chunk in
            // a stream mode. The assertion above ensures that `out` is long enough for all chunks. `out` is
            // borrowed mutably, so it can't overlap `data`.
            check(unsafe {
                c::EVP_CipherUpdate(
                    self.context.as_ptr(),
                    out[total..].as_mut_ptr(),
                    &raw mut written,
                    chunk.as_ptr(),
                    len,
                )
            })?;
            if usize::try_from(written) != Ok(expected) {
                return Err(take_error());
            }

            self.pending_len = (self.pending_len + chunk.len()) % self.mode.block_len();
            total += expected;
        }
        Ok(total)
    }

    /// Encrypts or decrypts `data` in place. Only GCM supports this.
    pub(crate) fn update_in_place(&mut self, data: &mut [u8]) -> Result<(), AwsLcError> {
        assert_eq!(self.mode, Mode::Gcm, "other modes can write more than they read");

        for chunk in data.chunks_mut(MAX_CHUNK_LEN) {
            let len = c_int::try_from(chunk.len()).map_err(|_| AwsLcError)?;
            let start = chunk.as_mut_ptr();
            let mut written = 0;
            // SAFETY: `self` owns the context, and `len` is the length of `chunk`. GCM writes as many bytes
            // as it reads, and AWS-LC allows the input and the output to be the same buffer.
            check(unsafe {
                c::EVP_CipherUpdate(self.context.as_ptr(), start, &raw mut written, start, len)
            })?;
        }
        Ok(())
    }

    /// Finishes a GCM encryption, and fills `tag` (at most 16 bytes) with the leading bytes of the tag.
    pub(crate) fn write_tag(self, tag: &mut [u8]) -> Result<(), AwsLcError> {
        assert!(self.mode == Mode::Gcm && tag.len() <= 16, "a GCM tag has at most 16 bytes");

        self.finalize()?;
        if tag.is_empty() { Ok(()) } else { self.transfer_tag(c::EVP_CTRL_AEAD_GET_TAG, tag) }
    }

    /// Finishes a GCM decryption, and fails unless `tag` (1 to 16 bytes) is correct. The caller must not use
    /// the decrypted data until this check has succeeded.
    pub(crate) fn check_tag(self, tag: &[u8]) -> Result<(), AwsLcError> {
        assert!(self.mode == Mode::Gcm && tag.len() <= 16, "a GCM tag has at most 16 bytes");
        if tag.is_empty() {
            return Err(AwsLcError);
        }

        // AWS-LC takes the tag through a mutable pointer, so it receives a copy.
        let mut copy = [0; 16];
        copy[..tag.len()].copy_from_slice(tag);
        self.transfer_tag(c::EVP_CTRL_AEAD_SET_TAG, &mut copy[..tag.len()])?;
        self.finalize()
    }

    /// Runs `EVP_CTRL_AEAD_GET_TAG` or `EVP_CTRL_AEAD_SET_TAG` on `tag`.
    fn transfer_tag(&self, command: c_int, tag: &mut [u8]) -> Result<(), AwsLcError> {
        let len = c_int::try_from(tag.len()).map_err(|_| AwsLcError)?;
        let tag = tag.as_mut_ptr().cast::<c_void>();
        // SAFETY: `self` owns the context. Both callers pass a tag command, which reads or writes exactly
        // `len` bytes, the length of `tag`.
        check(unsafe { c::EVP_CIPHER_CTX_ctrl(self.context.as_ptr(), command, len, tag) })
    }

    /// Finishes a GCM operation. When decrypting, this is the step that verifies the tag.
    fn finalize(&self) -> Result<(), AwsLcError> {
        let mut block = [0; BLOCK_LEN];
        let mut written = 0;
        // SAFETY: `self` owns the context. GCM writes no final output, and no mode writes more than `block`
        // holds.
        check(unsafe { c::EVP_CipherFinal_ex(self.context.as_ptr(), block.as_mut_ptr(), &raw mut written) })
    }
}

impl Drop for Cipher {
    fn drop(&mut self) {
        // SAFETY: `self` is the only owner of the context, and nothing uses the pointer after `drop`. AWS-LC
        // wipes the memory that it frees.
        unsafe { c::EVP_CIPHER_CTX_free(self.context.as_ptr()) };
    }
}

/// Expands a DES key of 8, 16 or 24 bytes to the equivalent three-key Triple DES key. Returns `None` for any
/// other length.
pub(super) fn to_des3_key(key: &[u8]) -> Option<Zeroizing<[u8; 24]>> {
    let parts = match key.len() {
        8 => [key, key, key],
        16 => [&key[..8], &key[8..], &key[..8]],
        24 => [&key[..8], &key[8..16], &key[16..]],
        _ => return None,
    };

    let mut des3_key = Zeroizing::new([0; 24]);
    for (target, part) in des3_key.as_chunks_mut::<8>().0.iter_mut().zip(parts) {
        target.copy_from_slice(part);
    }
    Some(des3_key)
}

/// Returns AWS-LC's static descriptor of a cipher, or `None` if the mode has no keys of `key_len` bytes.
fn evp_cipher(mode: Mode, key_len: usize) -> Option<*const c::EVP_CIPHER> {
    // SAFETY: The `EVP_*` cipher getters have no preconditions, and return pointers to static data.
    Some(unsafe {
        match (mode, key_len) {
            (Mode::Ecb, 16) => c::EVP_aes_128_ecb(),
            (Mode::Ecb, 24) => c::EVP_aes_192_ecb(),
            (Mode::Ecb, 32) => c::EVP_aes_256_ecb(),
            (Mode::Cbc, _) => return evp_cbc(key_len),
            (Mode::Ctr, 16) => c::EVP_aes_128_ctr(),
            (Mode::Ctr, 24) => c::EVP_aes_192_ctr(),
            (Mode::Ctr, 32) => c::EVP_aes_256_ctr(),
            (Mode::Gcm, 16) => c::EVP_aes_128_gcm(),
            (Mode::Gcm, 24) => c::EVP_aes_192_gcm(),
            (Mode::Gcm, 32) => c::EVP_aes_256_gcm(),
            (Mode::Ofb, 16) => c::EVP_aes_128_ofb(),
            (Mode::Ofb, 24) => c::EVP_aes_192_ofb(),
            (Mode::Ofb, 32) => c::EVP_aes_256_ofb(),
            (Mode::Cfb1, 16) => c::EVP_aes_128_cfb1(),
            (Mode::Cfb1, 24) => c::EVP_aes_192_cfb1(),
            (Mode::Cfb1, 32) => c::EVP_aes_256_cfb1(),
            (Mode::Cfb8, 16) => c::EVP_aes_128_cfb8(),
            (Mode::Cfb8, 24) => c::EVP_aes_192_cfb8(),
            (Mode::Cfb8, 32) => c::EVP_aes_256_cfb8(),
            (Mode::Cfb128, 16) => c::EVP_aes_128_cfb128(),
            (Mode::Cfb128, 24) => c::EVP_aes_192_cfb128(),
            (Mode::Cfb128, 32) => c::EVP_aes_256_cfb128(),
            (Mode::DesEcb, 24) => c::EVP_des_ede3(),
            (Mode::DesCbc, 24) => c::EVP_des_ede3_cbc(),
            _ => return None,
        }
    })
}

/// Returns AWS-LC's static descriptor of AES-CBC for a key length. CMAC uses it to select the block cipher.
pub(super) fn evp_cbc(key_len: usize) -> Option<*const c::EVP_CIPHER> {
    // SAFETY: The `EVP_aes_*` getters have no preconditions, and return pointers to static data.
    Some(unsafe {
        match key_len {
            16 => c::EVP_aes_128_cbc(),
            24 => c::EVP_aes_192_cbc(),
            32 => c::EVP_aes_256_cbc(),
            _ => return None,
        }
    })
}

/// The AES block cipher with its key expanded for one direction.
pub(crate) struct BlockCipher {
    /// The key schedule. It's boxed, so that moving the cipher leaves no unwiped copies.
    key: Box<c::AES_KEY>,
    direction: Direction,
}

impl BlockCipher {
    /// Expands a key for encryption or decryption. Fails unless the key has 16, 24 or 32 bytes.
    pub(crate) fn new(direction: Direction, key: &[u8]) -> Result<Self, AwsLcError> {
        let bits = match key.len() {
            16 => 128,
            24 => 192,
            32 => 256,
            _ => return Err(AwsLcError),
        };

        // SAFETY: `AES_KEY` consists of plain integers, so all zeros is a valid value.
        let key_schedule = unsafe { MaybeUninit::<c::AES_KEY>::zeroed().assume_init() };
        let mut cipher = Self { key: Box::new(key_schedule), direction };
        let expanded = &raw mut *cipher.key;

        // SAFETY: `bits` is the length of `key` in bits, and `expanded` points to the `AES_KEY` that `cipher`
        // owns.
        let code = unsafe {
            match direction {
                Direction::Encrypt => c::AES_set_encrypt_key(key.as_ptr(), bits, expanded),
                Direction::Decrypt => c::AES_set_decrypt_key(key.as_ptr(), bits, expanded),
            }
        };

        // `check` doesn't apply here: unlike most AWS-LC functions, the key expansion returns 0 on success.
        if code == 0 { Ok(cipher) } else { Err(take_error()) }
    }

    /// Encrypts or decrypts one block in place.
    pub(crate) fn apply(&self, block: &mut [u8; BLOCK_LEN]) {
        let block = block.as_mut_ptr();
        // SAFETY: `new` has expanded the key for this direction. `block` points to one whole block, and
        // AWS-LC allows the input and the output to be the same buffer.
        unsafe {
            match self.direction {
                Direction::Encrypt => c::AES_encrypt(block, block, &raw const *self.key),
                Direction::Decrypt => c::AES_decrypt(block, block, &raw const *self.key),
            }
        }
    }
}

impl Drop for BlockCipher {
    fn drop(&mut self) {
        self.key.rd_key.zeroize();
    }
}
