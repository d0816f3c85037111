//! Plain CBC-MAC (FIPS 113) and AES-XCBC-MAC (RFC 3566).

use strongroom_model::Result;
use zeroize::Zeroizing;

use super::library_error;
use crate::ffi::AwsLcError;
use crate::ffi::cipher::{BLOCK_LEN, BlockCipher, Cipher, Direction, Mode};

/// The number of bytes to encrypt at a time, which bounds the stack buffer for the discarded ciphertext.
const CHUNK_LEN: usize = 4096;

/// An incremental CBC-MAC. The MAC is the last block of a CBC encryption with an IV of zeros.
pub(super) struct CbcMac {
    cbc: Cipher,
    /// The most recent block of ciphertext.
    last_block: Zeroizing<[u8; BLOCK_LEN]>,
    /// Whether any data has been encrypted yet. An empty message needs a whole block of padding.
    has_data: bool,
    /// The additional state of XCBC, or `None` for a plain CBC-MAC.
    xcbc: Option<Xcbc>,
}

/// The state that XCBC needs to mask the last block of the message.
struct Xcbc {
    /// The mask for a complete last block, which RFC 3566 calls K2.
    complete_mask: Zeroizing<[u8; BLOCK_LEN]>,
    /// The mask for a padded last block, which RFC 3566 calls K3.
    padded_mask: Zeroizing<[u8; BLOCK_LEN]>,
    /// The last block of the data so far, which may be incomplete and isn't encrypted yet.
    held: Zeroizing<Vec<u8>>,
}

impl CbcMac {
    /// Starts a plain CBC-MAC. An incomplete last block is padded with zeros, and an empty message is treated
    /// as one block of zeros.
    pub(super) fn new(mode: Mode, key: &[u8]) -> Result<Self> {
        let iv = &[0; BLOCK_LEN][..mode.block_len()];
        let cbc = Cipher::new(mode, Direction::Encrypt, key, iv).map_err(library_error)?;
        Ok(Self { cbc, last_block: Zeroizing::default(), has_data: false, xcbc: None })
    }

    /// Starts an AES-XCBC-MAC.
    pub(super) fn xcbc(key: &[u8]) -> Result<Self> {
        // XCBC derives its subkeys K1, K2 and K3 by encrypting blocks that are filled with 1, 2 and 3.
        let cipher = BlockCipher::new(Direction::Encrypt, key).map_err(library_error)?;
        let [cbc_key, complete_mask, padded_mask] = [1, 2, 3].map(|byte| {
            let mut subkey = Zeroizing::new([byte; BLOCK_LEN]);
            cipher.apply(&mut subkey);
            subkey
        });

        let mut mac = Self::new(Mode::Cbc, &cbc_key[..])?;
        mac.xcbc =
            Some(Xcbc { complete_mask, padded_mask, held: Zeroizing::new(Vec::with_capacity(BLOCK_LEN)) });
        Ok(mac)
    }

    pub(super) fn update(&mut self, data: &[u8]) -> std::result::Result<(), AwsLcError> {
        let Some(xcbc) = &mut self.xcbc else { return self.process(data) };

        // XCBC masks the last block before encrypting it, so each block is held back until more data shows
        // that it isn't the last. First fill up the block that is already held.
        let (head, rest) = data.split_at(data.len().min(BLOCK_LEN - xcbc.held.len()));
        xcbc.held.extend_from_slice(head);
        if rest.is_empty() {
            return Ok(());
        }

        // More data follows the held block. Hold back the last 1 to 16 bytes instead, and encrypt all others.
        let (ready, last) = rest.split_at((rest.len() - 1) / BLOCK_LEN * BLOCK_LEN);
        let previously_held = Zeroizing::new(xcbc.held.to_vec());
        xcbc.held.clear();
        xcbc.held.extend_from_slice(last);

        self.process(&previously_held)?;
        self.process(ready)
    }

    /// Pads the message, and returns the last block of ciphertext. A DES block fills only the first 8 bytes
    /// of the result.
    pub(super) fn finish(mut self) -> std::result::Result<Zeroizing<[u8; BLOCK_LEN]>, AwsLcError> {
        if let Some(Xcbc { complete_mask, padded_mask, held }) = self.xcbc.take() {
            let mut block = Zeroizing::new([0; BLOCK_LEN]);
            block[..held.len()].copy_from_slice(&held);
            let mask = if held.len() == BLOCK_LEN {
                complete_mask
            } else {
                // The padding is a single 1 bit, followed by zeros.
                block[held.len()] = 0x80;
                padded_mask
            };

            for (byte, mask) in block.iter_mut().zip(mask.iter()) {
                *byte ^= mask;
            }
            self.process(&block[..])?;
            return Ok(self.last_block);
        }

        let block_len = self.cbc.block_len();
        let padding_len =
            if self.has_data { (block_len - self.cbc.pending_len()) % block_len } else { block_len };
        self.process(&[0; BLOCK_LEN][..padding_len])?;
        Ok(self.last_block)
    }

    /// Encrypts `data`, and keeps only the last complete block of ciphertext.
    fn process(&mut self, data: &[u8]) -> std::result::Result<(), AwsLcError> {
        self.has_data |= !data.is_empty();

        let block_len = self.cbc.block_len();
        let mut ciphertext = Zeroizing::new([0; CHUNK_LEN + BLOCK_LEN]);
        for chunk in data.chunks(CHUNK_LEN) {
            let written = self.cbc.update(chunk, &mut ciphertext[..])?;
            if written > 0 {
                self.last_block[..block_len].copy_from_slice(&ciphertext[written - block_len..written]);
            }
        }
        Ok(())
    }
}
