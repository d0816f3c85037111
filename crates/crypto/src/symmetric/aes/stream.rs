//! Incremental encryption and decryption in the modes that AWS-LC implements: ECB, CBC, CTR, GCM, OFB and
//! CFB. This file adds CBC's padding (CBC-PAD), the limit of CTR's counter, and the handling of GCM's tag.

use strongroom_model::algorithm_sizes::DES_BLOCK;
use strongroom_model::{Algorithm, Blob, Error, MechanismSpec, Params, Result, ReturnCode, leniency, limits};

use super::gcm::{self, GcmParams};
use super::{Action, check_key_len, library_error, padding};
use crate::ffi::AwsLcError;
use crate::ffi::cipher::{BLOCK_LEN, Cipher, Direction, Mode};
use crate::operations::family::{bad_params, wrong_params};
use crate::operations::stream::Multipart;

/// An encryption or decryption whose data arrives in parts of any size. Despite its name, this type also
/// implements DES in ECB and CBC mode. Single-part operations use it too.
///
/// GCM decryption releases no plaintext before the tag is verified, so it buffers up to [`limits::MAX_DATA`]
/// bytes of ciphertext until [`Self::finish`].
pub struct AesStream {
    action: Action,
    cipher: Cipher,
    state: State,
}

/// The state that a mode needs in addition to the cipher.
enum State {
    /// ECB, CBC, OFB or CFB, whose data passes straight through the cipher.
    Unpadded,
    /// CBC-PAD encryption, which appends the padding when it finishes.
    Pad,
    /// CBC-PAD decryption. `held` is the last block of plaintext so far, which may turn out to contain the
    /// padding.
    Unpad { held: Blob },
    /// CTR. `remaining` is the number of bytes that can be processed before the counter wraps around.
    Counter { remaining: u128 },
    /// GCM encryption, which appends the tag when it finishes.
    GcmEncrypt { tag_len: usize },
    /// GCM decryption. `buffer` is the input so far, which ends with the tag once it's complete.
    GcmDecrypt { tag_len: usize, buffer: Blob },
}

impl Multipart for AesStream {
    fn update(&mut self, data: &[u8]) -> Result<Blob> {
        Self::update(self, data)
    }

    fn finish(self: Box<Self>) -> Result<Blob> {
        Self::finish(*self)
    }

    fn buffered_len(&self) -> usize {
        match &self.state {
            State::GcmDecrypt { buffer, .. } => buffer.len(),
            _ => 0,
        }
    }
}

impl AesStream {
    /// Starts an encryption or decryption in ECB, CBC, CBC-PAD, CTR, GCM, OFB or CFB mode.
    ///
    /// # Errors
    ///
    /// `MECHANISM_INVALID` if the mechanism needs all data at once (KW and KWP) or doesn't encrypt with AES,
    /// `KEY_SIZE_RANGE` or `MECHANISM_PARAM_INVALID`.
    pub fn open(direction: Direction, key: &[u8], spec: &MechanismSpec, params: &Params) -> Result<Self> {
        let action = match direction {
            Direction::Encrypt => Action::Encrypt,
            Direction::Decrypt => Action::Decrypt,
        };
        Self::start(action, key, spec, params)
    }

    pub(super) fn start(action: Action, key: &[u8], spec: &MechanismSpec, params: &Params) -> Result<Self> {
        // `check_key_len` knows only AES. The length of a DES key is checked when the cipher is created.
        if !is_des(spec.algorithm) {
            check_key_len(action, key)?;
        }
        if spec.algorithm == Algorithm::AesGcm {
            return Self::start_gcm(action, key, params);
        }

        let (mode, iv) = mode_and_iv(spec, params)?;
        let cipher = Cipher::new(mode, action.direction(), key, iv).map_err(library_error)?;

        let is_padded = matches!(spec.algorithm, Algorithm::AesCbcPad | Algorithm::DesCbcPad);
        let state = if let Params::Ctr { bits, block } = params {
            State::Counter { remaining: counter_capacity(*bits, block)? }
        } else if !is_padded {
            State::Unpadded
        } else if action.encrypts() {
            State::Pad
        } else {
            State::Unpad { held: Blob::new() }
        };
        Ok(Self { action, cipher, state })
    }

    fn start_gcm(action: Action, key: &[u8], params: &Params) -> Result<Self> {
        let params = GcmParams::new(params)?;
        let cipher = params.start_cipher(action, key)?;

        let tag_len = params.tag_len;
        let state = if action.encrypts() {
            State::GcmEncrypt { tag_len }
        } else {
            State::GcmDecrypt { tag_len, buffer: Blob::new() }
        };
        Ok(Self { action, cipher, state })
    }

    /// Processes the next part, and returns the output that is ready, which can be empty. After an error, the
    /// stream must not be used again.
    ///
    /// # Errors
    ///
    /// `DATA_LEN_RANGE` or `ENCRYPTED_DATA_LEN_RANGE` if the total exceeds the mode's limit. The size of the
    /// counter limits CTR, and [`limits::MAX_DATA`] limits GCM decryption.
    pub fn update(&mut self, data: &[u8]) -> Result<Blob> {
        let mut out = Blob::zeroed(self.max_update_len(data.len()));
        let written = self.update_into(data, &mut out)?;
        out.truncate(written);
        Ok(out)
    }

    /// Finishes the stream, and returns the remaining output: the last block of CBC-PAD, the tag of a GCM
    /// encryption, or the whole plaintext of a GCM decryption.
    ///
    /// # Errors
    ///
    /// The errors of [`super::encrypt`] and [`super::decrypt`].
    pub fn finish(self) -> Result<Blob> {
        if let State::GcmDecrypt { tag_len, buffer } = self.state {
            return gcm::decrypt_and_verify(self.action, self.cipher, tag_len, buffer);
        }

        let mut out = Blob::zeroed(self.max_finish_len());
        let written = self.finish_into(&mut out)?;
        out.truncate(written);
        Ok(out)
    }

    /// Processes all data of a single-part operation into one output buffer. Doesn't support GCM decryption.
    pub(super) fn run(mut self, data: &[u8]) -> Result<Blob> {
        let update_len = self.max_update_len(data.len());
        let mut out = Blob::zeroed(update_len + self.max_finish_len());

        let mut written = self.update_into(data, &mut out[..update_len])?;
        written += self.finish_into(&mut out[written..])?;
        out.truncate(written);
        Ok(out)
    }

    /// Returns the buffer size that [`Self::update_into`] needs for an input of `len` bytes.
    fn max_update_len(&self, len: usize) -> usize {
        let cipher_len = self.cipher.output_len(len);
        match &self.state {
            State::Unpadded | State::Pad | State::Counter { .. } | State::GcmEncrypt { .. } => cipher_len,
            State::Unpad { held } => cipher_len + held.len(),
            State::GcmDecrypt { .. } => 0,
        }
    }

    /// Returns the buffer size that [`Self::finish_into`] needs.
    fn max_finish_len(&self) -> usize {
        match &self.state {
            State::Pad | State::Unpad { .. } => self.cipher.block_len(),
            State::GcmEncrypt { tag_len } => *tag_len,
            State::Unpadded | State::Counter { .. } | State::GcmDecrypt { .. } => 0,
        }
    }

    /// Processes the next part into `out`, and returns the number of bytes written.
    fn update_into(&mut self, data: &[u8], out: &mut [u8]) -> Result<usize> {
        let written = match &mut self.state {
            State::Unpadded | State::Pad | State::GcmEncrypt { .. } => self.cipher.update(data, out),
            State::Counter { remaining } => {
                *remaining = remaining.checked_sub(data.len() as u128).ok_or_else(|| {
                    self.action.length_error("the counter would wrap around: use more bits or a lower start")
                })?;
                self.cipher.update(data, out)
            }
            State::Unpad { held } => decrypt_holding_back(&mut self.cipher, held, data, out),
            State::GcmDecrypt { tag_len, buffer } => {
                if buffer.len() + data.len() > limits::MAX_DATA + *tag_len {
                    let message = format!("GCM decrypts {} bytes at most in one operation", limits::MAX_DATA);
                    return Err(self.action.length_error(message));
                }
                buffer.extend(data);
                Ok(0)
            }
        };

        written.map_err(|_| self.action.length_error("too much data for one operation"))
    }

    /// Writes the remaining output to `out`, and returns the number of bytes written.
    fn finish_into(mut self, out: &mut [u8]) -> Result<usize> {
        // An incomplete last block is an error, except in CBC-PAD encryption, which pads it.
        let pending_len = self.cipher.pending_len();
        let block_len = self.cipher.block_len();
        if pending_len != 0 && !matches!(self.state, State::Pad) {
            return Err(self
                .action
                .length_error(format!("the data isn't a multiple of {block_len} bytes long")));
        }

        match self.state {
            State::Unpadded | State::Counter { .. } => Ok(0),
            State::Pad => {
                let (padding, padding_len) = padding::pad(pending_len, block_len);
                self.cipher.update(&padding[..padding_len], out).map_err(library_error)
            }
            State::Unpad { held } => {
                if held.is_empty() {
                    return Err(self.action.length_error("there is no data, not even padding"));
                }
                let len = padding::unpad(&held).ok_or_else(|| self.action.integrity_error())?;
                out[..len].copy_from_slice(&held[..len]);
                Ok(len)
            }
            State::GcmEncrypt { tag_len } => {
                self.cipher.write_tag(&mut out[..tag_len]).map_err(library_error)?;
                Ok(tag_len)
            }
            State::GcmDecrypt { .. } => unreachable!("GCM decryption ends in decrypt_and_verify"),
        }
    }
}

/// Returns the cipher mode and the validated IV of any mechanism except GCM.
fn mode_and_iv<'a>(spec: &MechanismSpec, params: &'a Params) -> Result<(Mode, &'a [u8])> {
    let mode = match spec.algorithm {
        Algorithm::AesEcb => Mode::Ecb,
        Algorithm::AesCbc | Algorithm::AesCbcPad => Mode::Cbc,
        Algorithm::AesCtr => Mode::Ctr,
        Algorithm::AesOfb => Mode::Ofb,
        Algorithm::AesCfb1 => Mode::Cfb1,
        Algorithm::AesCfb8 => Mode::Cfb8,
        Algorithm::AesCfb128 => Mode::Cfb128,
        Algorithm::DesEcb => Mode::DesEcb,
        Algorithm::DesCbc | Algorithm::DesCbcPad => Mode::DesCbc,
        Algorithm::AesKw | Algorithm::AesKwPkcs7 | Algorithm::AesKwp => {
            let message = format!("{} doesn't support multi-part operations", spec.name);
            return Err(Error::new(ReturnCode::MECHANISM_INVALID, message));
        }
        _ => return Err(Error::new(ReturnCode::MECHANISM_INVALID, format!("{} doesn't encrypt", spec.name))),
    };

    let iv = match (mode, params) {
        (Mode::Ecb | Mode::DesEcb, Params::None) => &[],
        (Mode::Ctr, Params::Ctr { block, .. }) => &block[..],
        (Mode::DesCbc, Params::Iv(iv)) => validated_iv(iv, DES_BLOCK)?,
        (Mode::Cbc | Mode::Ofb | Mode::Cfb1 | Mode::Cfb8 | Mode::Cfb128, Params::Iv(iv)) => {
            validated_iv(iv, BLOCK_LEN)?
        }
        _ => return Err(wrong_params(spec.name)),
    };
    Ok((mode, iv))
}

/// Decrypts the next part of CBC-PAD, and returns the number of plaintext bytes that it releases in `out`.
///
/// The output starts with the block that was `held` back by the previous call. The new last block isn't
/// released but moved to `held`, because it may contain the padding.
fn decrypt_holding_back(
    cipher: &mut Cipher,
    held: &mut Blob,
    data: &[u8],
    out: &mut [u8],
) -> std::result::Result<usize, AwsLcError> {
    let held_len = held.len();
    out[..held_len].copy_from_slice(held);
    let written = held_len + cipher.update(data, &mut out[held_len..])?;

    // If the start of another block has already arrived, the last complete block can't contain the padding.
    // SoftHSM releases such a block at once, so this function does too when `leniency` is enabled to imitate
    // SoftHSM. Otherwise the last complete block is always held back.
    let releases_last_block = cipher.pending_len() > 0 && leniency::is_enabled();
    let released = if releases_last_block { written } else { written.saturating_sub(cipher.block_len()) };

    let last_block = &mut out[released..written];
    *held = Blob::from(&*last_block);
    last_block.fill(0);
    Ok(released)
}

/// Returns the IV, and fails unless it's exactly one block long.
pub(super) fn validated_iv(iv: &Blob, block_len: usize) -> Result<&[u8]> {
    if iv.len() == block_len {
        Ok(iv)
    } else {
        Err(bad_params(format!("the mechanism takes an IV of {block_len} bytes, not {}", iv.len())))
    }
}

const fn is_des(algorithm: Algorithm) -> bool {
    matches!(algorithm, Algorithm::DesEcb | Algorithm::DesCbc | Algorithm::DesCbcPad)
}

/// Returns how many bytes CTR can process before its counter wraps around. The counter is the low `bits` bits
/// of `block`. After a wraparound, the key stream could repeat (PKCS#11 3.2, `CK_AES_CTR_PARAMS`; NIST SP
/// 800-38A appendix B.1).
fn counter_capacity(bits: u8, block: &[u8; BLOCK_LEN]) -> Result<u128> {
    if !(1..=128).contains(&bits) {
        return Err(bad_params(format!("the counter of AES-CTR has 1 to 128 bits, not {bits}")));
    }

    let max_counter = u128::MAX >> (128 - u32::from(bits));
    let first_counter = u128::from_be_bytes(*block) & max_counter;
    let blocks = (max_counter - first_counter).saturating_add(1);
    Ok(blocks.saturating_mul(BLOCK_LEN as u128))
}
