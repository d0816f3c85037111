//! The AES modes with ciphertext stealing: CBC-CS1 (addendum to NIST SP 800-38A) and XTS (IEEE 1619, NIST SP
//! 800-38E).
//!
//! If the last block is incomplete, these modes fill it with ciphertext that they "steal" from the previous
//! block. A stream can't know which block is the last, so it holds back the end of its data until it
//! finishes.

use strongroom_model::algorithm_sizes::MAX_DATA_UNIT;
use strongroom_model::{Algorithm, Blob, MechanismSpec, Params, Result};
use zeroize::Zeroizing;

use super::stream::validated_iv;
use super::{Action, check_key_len, library_error};
use crate::ffi::cipher::{BLOCK_LEN, BlockCipher, Cipher, Direction, Mode};
use crate::operations::family::bad_params;
use crate::operations::stream::Multipart;

/// The number of bytes that XTS processes at a time. XTS works on a copy of its input, and this limit bounds
/// the size of the copy.
const CHUNK_LEN: usize = 4096;

/// An incremental encryption or decryption with CBC-CS1 or XTS.
pub(super) struct CtsXtsStream {
    action: Action,
    mode: StealingMode,
    /// The end of the input so far, which ciphertext stealing needs if no more input follows.
    held: Blob,
    /// The number of input bytes so far.
    total_len: usize,
}

enum StealingMode {
    Cts(Cts),
    Xts(Xts),
}

impl CtsXtsStream {
    pub(super) fn start(action: Action, key: &[u8], spec: &MechanismSpec, params: &Params) -> Result<Self> {
        let Params::Iv(iv) = params else {
            return Err(bad_params(format!("{} takes an initialization vector", spec.name)));
        };
        let iv = validated_iv(iv, BLOCK_LEN)?;

        let mode = if spec.algorithm == Algorithm::AesXts {
            StealingMode::Xts(Xts::new(action, key, iv)?)
        } else {
            check_key_len(action, key)?;
            StealingMode::Cts(Cts::new(action, key, iv)?)
        };
        Ok(Self { action, mode, held: Blob::new(), total_len: 0 })
    }

    /// Processes all data of a single-part operation.
    pub(super) fn run(mut self, data: &[u8]) -> Result<Blob> {
        let mut out = self.update(data)?;
        out.extend(&self.process_held()?);
        Ok(out)
    }

    /// Finishes the operation by processing the data that was held back.
    fn process_held(self) -> Result<Blob> {
        if self.held.len() < BLOCK_LEN {
            return Err(self.action.length_error("the mode takes a block of 16 bytes or more"));
        }

        match self.mode {
            StealingMode::Cts(cts) => cts.finish(&self.held),
            StealingMode::Xts(xts) => xts.finish(&self.held),
        }
    }
}

impl Multipart for CtsXtsStream {
    fn update(&mut self, data: &[u8]) -> Result<Blob> {
        self.total_len = self.total_len.saturating_add(data.len());
        if matches!(self.mode, StealingMode::Xts(_)) && self.total_len > MAX_DATA_UNIT {
            let message = format!("a data unit of AES-XTS has {MAX_DATA_UNIT} bytes at most");
            return Err(self.action.length_error(message));
        }

        let mut input = std::mem::take(&mut self.held);
        input.extend(data);

        // Ciphertext stealing changes the end of the message, so hold back the bytes that could turn out to
        // be that end: up to 32 bytes for CTS, and up to 31 for XTS.
        let min_held = if matches!(self.mode, StealingMode::Cts(_)) { BLOCK_LEN + 1 } else { BLOCK_LEN };
        let ready_len = input.len().saturating_sub(min_held) / BLOCK_LEN * BLOCK_LEN;
        self.held = Blob::from(&input[ready_len..]);
        input.truncate(ready_len);

        let mut out = Blob::zeroed(ready_len);
        match &mut self.mode {
            StealingMode::Cts(cts) => cts.process_blocks(&input, &mut out)?,
            StealingMode::Xts(xts) => xts.process_blocks(&input, &mut out)?,
        }
        Ok(out)
    }

    fn finish(self: Box<Self>) -> Result<Blob> {
        self.process_held()
    }
}

/// CBC-CS1. If the last block of the plaintext is incomplete, the second-to-last block of the ciphertext is
/// truncated to the same length.
struct Cts {
    cbc: Cipher,
    /// The plain block cipher, which decrypts the last block without chaining. It's `None` when encrypting.
    block_decryptor: Option<BlockCipher>,
}

impl Cts {
    fn new(action: Action, key: &[u8], iv: &[u8]) -> Result<Self> {
        let cbc = Cipher::new(Mode::Cbc, action.direction(), key, iv).map_err(library_error)?;
        let block_decryptor = match action.direction() {
            Direction::Encrypt => None,
            Direction::Decrypt => Some(BlockCipher::new(Direction::Decrypt, key).map_err(library_error)?),
        };
        Ok(Self { cbc, block_decryptor })
    }

    fn process_blocks(&mut self, data: &[u8], out: &mut [u8]) -> Result<()> {
        self.cbc.update(data, out).map_err(library_error)?;
        Ok(())
    }

    /// Processes the last 16 to 32 bytes of the input.
    fn finish(mut self, tail: &[u8]) -> Result<Blob> {
        let mut out = Blob::zeroed(tail.len());
        if tail.len().is_multiple_of(BLOCK_LEN) {
            self.process_blocks(tail, &mut out)?;
        } else if let Some(decryptor) = self.block_decryptor.take() {
            self.decrypt_partial(&decryptor, tail, &mut out)?;
        } else {
            self.encrypt_partial(tail, &mut out)?;
        }
        Ok(out)
    }

    /// Encrypts a complete block that is followed by an incomplete block.
    fn encrypt_partial(&mut self, tail: &[u8], out: &mut [u8]) -> Result<()> {
        let (complete, partial) = tail.split_at(BLOCK_LEN);
        let mut padded = Zeroizing::new([0; BLOCK_LEN]);
        padded[..partial.len()].copy_from_slice(partial);

        let mut ciphertext = Zeroizing::new([0; 2 * BLOCK_LEN]);
        let (second_to_last, last) = ciphertext.split_at_mut(BLOCK_LEN);
        self.process_blocks(complete, second_to_last)?;
        self.process_blocks(&*padded, last)?;

        out[..partial.len()].copy_from_slice(&second_to_last[..partial.len()]);
        out[partial.len()..].copy_from_slice(last);
        Ok(())
    }

    /// Decrypts a truncated block that is followed by a complete block.
    fn decrypt_partial(&mut self, decryptor: &BlockCipher, tail: &[u8], out: &mut [u8]) -> Result<()> {
        let (truncated, last) = tail.split_at(tail.len() - BLOCK_LEN);

        // Decrypt the last block without chaining. The result is the zero-padded last plaintext block, XORed
        // with the previous ciphertext block as it was before truncation.
        let mut unchained = Zeroizing::new([0; BLOCK_LEN]);
        unchained.copy_from_slice(last);
        decryptor.apply(&mut unchained);

        // XOR with the zero padding changes nothing, so the end of `unchained` equals the bytes that were cut
        // off the previous block. Those bytes complete that block, which can then be decrypted normally.
        let mut restored = Zeroizing::new([0; BLOCK_LEN]);
        restored[..truncated.len()].copy_from_slice(truncated);
        restored[truncated.len()..].copy_from_slice(&unchained[truncated.len()..]);
        self.process_blocks(&*restored, &mut out[..BLOCK_LEN])?;

        // In the other positions, XORing with the truncated block yields the last bytes of plaintext.
        for (plain, (byte, mask)) in out[BLOCK_LEN..].iter_mut().zip(unchained.iter().zip(truncated)) {
            *plain = byte ^ mask;
        }
        Ok(())
    }
}

/// XTS, built from ECB: each block is XORed with its tweak both before and after the block cipher.
struct Xts {
    ecb: Cipher,
    /// The tweak of the next block.
    tweak: u128,
    encrypts: bool,
}

impl Xts {
    /// Starts a data unit, which is XTS's term for one message, such as a disk sector. `data_unit` is the
    /// unit's number. The first half of `key` encrypts the data, and the second half encrypts that number
    /// into the first tweak.
    fn new(action: Action, key: &[u8], data_unit: &[u8]) -> Result<Self> {
        let (data_key, tweak_key) = key.split_at(key.len() / 2);
        check_key_len(action, data_key)?;

        let mut tweak = [0; BLOCK_LEN];
        tweak.copy_from_slice(data_unit);
        BlockCipher::new(Direction::Encrypt, tweak_key).map_err(library_error)?.apply(&mut tweak);

        let ecb = Cipher::new(Mode::Ecb, action.direction(), data_key, &[]).map_err(library_error)?;
        Ok(Self { ecb, tweak: u128::from_le_bytes(tweak), encrypts: action.encrypts() })
    }

    fn process_blocks(&mut self, data: &[u8], out: &mut [u8]) -> Result<()> {
        for (data, out) in data.chunks(CHUNK_LEN).zip(out.chunks_mut(CHUNK_LEN)) {
            let first_tweak = self.tweak;
            let mut masked = Blob::from(data);
            self.xor_tweaks(&mut masked);

            self.ecb.update(&masked, out).map_err(library_error)?;

            // The output needs the same tweaks as the input, so the tweak is rewound for the second pass.
            self.tweak = first_tweak;
            self.xor_tweaks(out);
        }
        Ok(())
    }

    /// XORs each complete block with its tweak, and advances the tweak past those blocks.
    fn xor_tweaks(&mut self, blocks: &mut [u8]) {
        for block in blocks.as_chunks_mut::<BLOCK_LEN>().0 {
            for (byte, tweak) in block.iter_mut().zip(self.tweak.to_le_bytes()) {
                *byte ^= tweak;
            }
            self.tweak = next_tweak(self.tweak);
        }
    }

    /// Processes the last complete block, and the incomplete block that may follow it.
    fn finish(mut self, tail: &[u8]) -> Result<Blob> {
        let mut out = Blob::zeroed(tail.len());
        let (complete, partial) = tail.split_at(BLOCK_LEN);
        if partial.is_empty() {
            self.process_blocks(complete, &mut out)?;
            return Ok(out);
        }

        // Stealing takes two block operations, each with its own tweak. Decryption undoes them in reverse
        // order, so it swaps the two tweaks.
        let mut tweaks = [self.tweak, next_tweak(self.tweak)];
        if !self.encrypts {
            tweaks.reverse();
        }

        // First process the complete block. The start of its result becomes the incomplete last block of the
        // output.
        let mut processed = Zeroizing::new([0; BLOCK_LEN]);
        self.tweak = tweaks[0];
        self.process_blocks(complete, &mut *processed)?;
        out[BLOCK_LEN..].copy_from_slice(&processed[..partial.len()]);

        // Then fill up the incomplete input block with the rest of that result, and process the filled block.
        let mut filled = Zeroizing::new([0; BLOCK_LEN]);
        filled[..partial.len()].copy_from_slice(partial);
        filled[partial.len()..].copy_from_slice(&processed[partial.len()..]);
        self.tweak = tweaks[1];
        self.process_blocks(&*filled, &mut out[..BLOCK_LEN])?;
        Ok(out)
    }
}

/// Multiplies a tweak by the primitive element of GF(2^128), in constant time. 0x87 is the low byte of the
/// field's reduction polynomial.
const fn next_tweak(tweak: u128) -> u128 {
    (tweak << 1) ^ ((tweak >> 127) * 0x87)
}
