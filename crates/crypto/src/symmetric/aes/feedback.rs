//! CFB with segments of 64 bits (NIST SP 800-38A section 6.3), which AWS-LC doesn't have.

use strongroom_model::{Blob, Params, Result};
use zeroize::Zeroizing;

use super::stream::block_of;
use super::{Action, bad_params, check_key, library_failed};
use crate::ffi::cipher::{BLOCK, BlockCipher};
use crate::operations::stream::Running;

/// The length of a segment in bytes.
const SEGMENT: usize = 8;

/// A running operation.
pub(super) struct Feedback {
    cipher: BlockCipher,
    encrypts: bool,
    /// The next input of the block cipher.
    register: [u8; BLOCK],
    /// The key stream of this segment.
    stream: Zeroizing<[u8; BLOCK]>,
    /// The number of used bytes of the segment.
    used: usize,
}

impl Feedback {
    pub(super) fn start(action: Action, value: &[u8], params: &Params) -> Result<Self> {
        check_key(action, value)?;
        let Params::Iv(iv) = params else { return Err(bad_params("AES-CFB takes an initialization vector")) };
        let mut register = [0; BLOCK];
        register.copy_from_slice(block_of(iv, BLOCK)?);
        // Both directions encrypt the register.
        let cipher = BlockCipher::new(true, value).map_err(|_| library_failed())?;
        let stream = Zeroizing::new([0; BLOCK]);
        Ok(Self { cipher, encrypts: action.encrypts(), register, stream, used: SEGMENT })
    }

    pub(super) fn apply(&mut self, data: &[u8]) -> Blob {
        let mut out = Blob::from(data);
        for byte in out.iter_mut() {
            if self.used == SEGMENT {
                self.stream.copy_from_slice(&self.register);
                self.cipher.apply(&mut self.stream);
                self.register.copy_within(SEGMENT.., 0);
                self.used = 0;
            }
            let given = *byte;
            *byte ^= self.stream[self.used];
            self.register[BLOCK - SEGMENT + self.used] = if self.encrypts { *byte } else { given };
            self.used += 1;
        }
        out
    }
}

impl Running for Feedback {
    fn update(&mut self, data: &[u8]) -> Result<Blob> {
        Ok(self.apply(data))
    }

    fn finish(self: Box<Self>) -> Result<Blob> {
        Ok(Blob::new())
    }
}
