//! AES-CFB with segments of 64 bits (NIST SP 800-38A section 6.3). AWS-LC doesn't have this segment size, so
//! the mode is built on the plain block cipher.

use strongroom_model::{Blob, Params, Result};
use zeroize::Zeroizing;

use super::stream::validated_iv;
use super::{Action, check_key_len, library_error};
use crate::ffi::cipher::{BLOCK_LEN, BlockCipher, Direction};
use crate::operations::family::bad_params;
use crate::operations::stream::Multipart;

/// The length of a segment in bytes.
const SEGMENT_LEN: usize = 8;

/// An incremental encryption or decryption with AES-CFB64.
pub(super) struct Cfb64 {
    cipher: BlockCipher,
    encrypts: bool,
    /// The shift register, whose encryption is the key stream of the next segment.
    register: [u8; BLOCK_LEN],
    /// The key stream of the current segment. Only the first `SEGMENT_LEN` bytes are used.
    key_stream: Zeroizing<[u8; BLOCK_LEN]>,
    /// The number of bytes of the current segment that have been processed. It starts at `SEGMENT_LEN`, so
    /// that the first byte of data starts a new segment.
    used: usize,
}

impl Cfb64 {
    pub(super) fn start(action: Action, key: &[u8], params: &Params) -> Result<Self> {
        check_key_len(action, key)?;
        let Params::Iv(iv) = params else { return Err(bad_params("AES-CFB takes an initialization vector")) };
        let mut register = [0; BLOCK_LEN];
        register.copy_from_slice(validated_iv(iv, BLOCK_LEN)?);

        // CFB only generates a key stream with the block cipher, so even decryption uses AES encryption.
        let cipher = BlockCipher::new(Direction::Encrypt, key).map_err(library_error)?;
        let key_stream = Zeroizing::new([0; BLOCK_LEN]);
        Ok(Self { cipher, encrypts: action.encrypts(), register, key_stream, used: SEGMENT_LEN })
    }

    /// Encrypts or decrypts the next part of the data, which can have any length.
    pub(super) fn apply(&mut self, data: &[u8]) -> Blob {
        let mut out = Blob::from(data);
        for byte in out.iter_mut() {
            if self.used == SEGMENT_LEN {
                self.start_segment();
            }

            let input = *byte;
            *byte ^= self.key_stream[self.used];

            let ciphertext = if self.encrypts { *byte } else { input };
            self.register[BLOCK_LEN - SEGMENT_LEN + self.used] = ciphertext;
            self.used += 1;
        }
        out
    }

    /// Computes the key stream of the next segment, and shifts the register to receive that segment's
    /// ciphertext.
    fn start_segment(&mut self) {
        self.key_stream.copy_from_slice(&self.register);
        self.cipher.apply(&mut self.key_stream);
        self.register.copy_within(SEGMENT_LEN.., 0);
        self.used = 0;
    }
}

impl Multipart for Cfb64 {
    fn update(&mut self, data: &[u8]) -> Result<Blob> {
        Ok(self.apply(data))
    }

    fn finish(self: Box<Self>) -> Result<Blob> {
        Ok(Blob::new())
    }
}
