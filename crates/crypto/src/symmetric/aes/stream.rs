//! AES encryption and decryption of data in parts.

use strongroom_model::algorithm_sizes::{DES_BLOCK, MAX_IV};
use strongroom_model::{Algorithm, Blob, Error, MechanismSpec, Params, Result, ReturnCode, leniency, limits};

use super::{Action, bad_params, check_key, finish_gcm, library_failed, padding};
use crate::ffi::Failed;
use crate::ffi::cipher::{BLOCK, Cipher, Mode};
use crate::operations::stream::Running;

/// A running encryption or decryption of data in parts of any size. Operations in one call and those with DES use it, too.
///
/// GCM decryption returns no data until the tag is verified. It keeps the ciphertext until [`Self::finish`], up to
/// [`limits::MAX_DATA`] bytes.
pub struct AesStream {
    action: Action,
    cipher: Cipher,
    kind: Kind,
}

enum Kind {
    /// ECB and CBC; also OFB and CFB, with blocks of one byte.
    Blocks,
    /// CBC-PAD, encryption.
    Pad,
    /// CBC-PAD, decryption. Keeps the last block so far, which may be padding.
    Unpad { held: Blob },
    /// CTR. Keeps how many bytes the counter still allows.
    Counter { left: u128 },
    /// GCM, encryption.
    Seal { tag_len: usize },
    /// GCM, decryption. Keeps the ciphertext so far.
    Open { tag_len: usize, data: Blob },
}

impl Running for AesStream {
    fn update(&mut self, data: &[u8]) -> Result<Blob> {
        Self::update(self, data)
    }

    fn finish(self: Box<Self>) -> Result<Blob> {
        Self::finish(*self)
    }

    fn held(&self) -> usize {
        match &self.kind {
            Kind::Open { data, .. } => data.len(),
            _ => 0,
        }
    }
}

impl AesStream {
    /// Opens a stream: ECB, CBC, CBC-PAD, CTR, GCM, OFB, CFB. `value` is the key.
    ///
    /// # Errors
    ///
    /// `KEY_SIZE_RANGE`, `MECHANISM_PARAM_INVALID`, and `MECHANISM_INVALID` for mechanisms that need all data at once (KW, KWP)
    /// or don't encrypt with AES.
    pub fn open(encrypt: bool, value: &[u8], spec: &MechanismSpec, params: &Params) -> Result<Self> {
        Self::start(if encrypt { Action::Encrypt } else { Action::Decrypt }, value, spec, params)
    }

    pub(super) fn start(action: Action, value: &[u8], spec: &MechanismSpec, params: &Params) -> Result<Self> {
        if !is_des(spec.algorithm) {
            check_key(action, value)?;
        }
        let cipher =
            |mode, iv: &[u8]| Cipher::new(mode, action.encrypts(), value, iv).map_err(|_| library_failed());
        let padded = || if action.encrypts() { Kind::Pad } else { Kind::Unpad { held: Blob::new() } };
        let (cipher, kind) = match (spec.algorithm, params) {
            (Algorithm::AesEcb, Params::None) => (cipher(Mode::Ecb, &[])?, Kind::Blocks),
            (Algorithm::AesCbc, Params::Iv(iv)) => (cipher(Mode::Cbc, block_of(iv, BLOCK)?)?, Kind::Blocks),
            (Algorithm::AesCbcPad, Params::Iv(iv)) => (cipher(Mode::Cbc, block_of(iv, BLOCK)?)?, padded()),
            (Algorithm::AesOfb, Params::Iv(iv)) => (cipher(Mode::Ofb, block_of(iv, BLOCK)?)?, Kind::Blocks),
            (Algorithm::AesCfb1, Params::Iv(iv)) => (cipher(Mode::Cfb1, block_of(iv, BLOCK)?)?, Kind::Blocks),
            (Algorithm::AesCfb8, Params::Iv(iv)) => (cipher(Mode::Cfb8, block_of(iv, BLOCK)?)?, Kind::Blocks),
            (Algorithm::AesCfb128, Params::Iv(iv)) => {
                (cipher(Mode::Cfb128, block_of(iv, BLOCK)?)?, Kind::Blocks)
            }
            (Algorithm::DesEcb, Params::None) => (cipher(Mode::DesEcb, &[])?, Kind::Blocks),
            (Algorithm::DesCbc, Params::Iv(iv)) => {
                (cipher(Mode::DesCbc, block_of(iv, DES_BLOCK)?)?, Kind::Blocks)
            }
            (Algorithm::DesCbcPad, Params::Iv(iv)) => {
                (cipher(Mode::DesCbc, block_of(iv, DES_BLOCK)?)?, padded())
            }
            (Algorithm::AesCtr, Params::Ctr { bits, block }) => {
                (cipher(Mode::Ctr, block)?, Kind::Counter { left: counter_capacity(*bits, block)? })
            }
            (Algorithm::AesGcm, params) => {
                let gcm = Gcm::from_params(params)?;
                let tag_len = gcm.tag_len;
                let kind = if action.encrypts() {
                    Kind::Seal { tag_len }
                } else {
                    Kind::Open { tag_len, data: Blob::new() }
                };
                (gcm.cipher(action, value)?, kind)
            }
            (Algorithm::AesKw | Algorithm::AesKwPkcs7 | Algorithm::AesKwp, _) => {
                let message = format!("{} doesn't support multi-part operations", spec.name);
                return Err(Error::new(ReturnCode::MECHANISM_INVALID, message));
            }
            (algorithm, _) if is_cipher(algorithm) => {
                return Err(bad_params(format!("{} takes other parameters", spec.name)));
            }
            _ => {
                let message = format!("{} doesn't encrypt", spec.name);
                return Err(Error::new(ReturnCode::MECHANISM_INVALID, message));
            }
        };
        Ok(Self { action, cipher, kind })
    }

    /// Processes the next part. Returns the output so far, which can be empty. After an error the stream can't be used any more.
    ///
    /// # Errors
    ///
    /// `DATA_LEN_RANGE` or `ENCRYPTED_DATA_LEN_RANGE` if there's more data than the mode allows: the counter's bits for CTR,
    /// [`limits::MAX_DATA`] for GCM decryption.
    pub fn update(&mut self, data: &[u8]) -> Result<Blob> {
        let mut out = Blob::zeroed(self.update_len(data.len()));
        let written = self.update_into(data, &mut out)?;
        out.truncate(written);
        Ok(out)
    }

    /// Ends the stream. Returns the rest of the output: a padded block, the tag, or all data for GCM decryption.
    ///
    /// # Errors
    ///
    /// As [`super::encrypt`] and [`super::decrypt`].
    pub fn finish(self) -> Result<Blob> {
        let mut out = Blob::zeroed(self.finish_len());
        if let Kind::Open { tag_len, data } = self.kind {
            return finish_gcm(self.action, self.cipher, tag_len, data);
        }
        let written = self.finish_into(&mut out)?;
        out.truncate(written);
        Ok(out)
    }

    /// Processes all data of an operation in one call, with one buffer.
    pub(super) fn run(mut self, data: &[u8]) -> Result<Blob> {
        let len = self.update_len(data.len());
        let mut out = Blob::zeroed(len + self.finish_len());
        let written = self.update_into(data, &mut out[..len])?;
        let written = written + self.finish_into(&mut out[written..])?;
        out.truncate(written);
        Ok(out)
    }

    /// Returns the size of the output of an update with `len` bytes.
    fn update_len(&self, len: usize) -> usize {
        let blocks = self.cipher.output_len(len);
        match &self.kind {
            Kind::Blocks | Kind::Pad | Kind::Counter { .. } | Kind::Seal { .. } => blocks,
            Kind::Unpad { held } => blocks + held.len(),
            Kind::Open { .. } => 0,
        }
    }

    /// Returns the size of the output at the end.
    fn finish_len(&self) -> usize {
        match &self.kind {
            Kind::Pad | Kind::Unpad { .. } => self.cipher.block(),
            Kind::Seal { tag_len } => *tag_len,
            Kind::Blocks | Kind::Counter { .. } | Kind::Open { .. } => 0,
        }
    }

    fn update_into(&mut self, data: &[u8], out: &mut [u8]) -> Result<usize> {
        let too_much = || self.action.bad_length("too much data for one operation");
        match &mut self.kind {
            Kind::Blocks | Kind::Pad | Kind::Seal { .. } => {
                self.cipher.update(data, out).map_err(|_| too_much())
            }
            Kind::Counter { left } => {
                *left = left.checked_sub(data.len() as u128).ok_or_else(|| {
                    self.action.bad_length("the counter would wrap around: use more bits or a lower start")
                })?;
                self.cipher.update(data, out).map_err(|_| too_much())
            }
            Kind::Unpad { held } => hold_back(&mut self.cipher, held, data, out).map_err(|_| too_much()),
            Kind::Open { tag_len, data: buffer } => {
                if buffer.len() + data.len() > limits::MAX_DATA + *tag_len {
                    let message = format!("GCM decrypts {} bytes at most in one operation", limits::MAX_DATA);
                    return Err(self.action.bad_length(message));
                }
                buffer.extend(data);
                Ok(0)
            }
        }
    }

    fn finish_into(mut self, out: &mut [u8]) -> Result<usize> {
        let (pending, block) = (self.cipher.pending(), self.cipher.block());
        if pending != 0 && !matches!(self.kind, Kind::Pad) {
            return Err(self.action.bad_length(format!("the data isn't a multiple of {block} bytes long")));
        }
        match self.kind {
            Kind::Blocks | Kind::Counter { .. } => Ok(0),
            Kind::Pad => {
                let (padding, count) = padding::pad(pending, block);
                self.cipher.update(&padding[..count], out).map_err(|_| library_failed())
            }
            Kind::Unpad { held } => {
                if held.is_empty() {
                    return Err(self.action.bad_length("there is no data, not even padding"));
                }
                let len = padding::unpad(&held).ok_or_else(|| self.action.corrupt())?;
                out[..len].copy_from_slice(&held[..len]);
                Ok(len)
            }
            Kind::Seal { tag_len } => {
                self.cipher.write_tag(&mut out[..tag_len]).map_err(|_| library_failed())?;
                Ok(tag_len)
            }
            Kind::Open { .. } => unreachable!("GCM decryption ends in finish_gcm"),
        }
    }
}

/// Decrypts all blocks except the last one, and keeps that.
fn hold_back(
    cipher: &mut Cipher,
    held: &mut Blob,
    data: &[u8],
    out: &mut [u8],
) -> std::result::Result<usize, Failed> {
    let before = held.len();
    out[..before].copy_from_slice(held);
    let written = before + cipher.update(data, &mut out[before..])?;
    // A block that more data follows has no padding, and SoftHSM returns it at once.
    let is_followed = cipher.pending() > 0 && leniency::is_enabled();
    let given = if is_followed { written } else { written.saturating_sub(cipher.block()) };
    let last = &mut out[given..written];
    *held = Blob::from(&*last);
    last.fill(0);
    Ok(given)
}

/// Checked parameters of GCM.
pub(super) struct Gcm<'a> {
    iv: &'a [u8],
    aad: &'a [u8],
    pub(super) tag_len: usize,
}

impl<'a> Gcm<'a> {
    pub(super) fn from_params(params: &'a Params) -> Result<Self> {
        let Params::Gcm { iv, aad, tag_bits } = params else {
            return Err(bad_params("AES-GCM takes an IV, additional data and a tag's length"));
        };
        if !(1..=MAX_IV).contains(&iv.len()) {
            return Err(bad_params(format!("the IV of AES-GCM has 1 to 1024 bytes, not {}", iv.len())));
        }
        if !(leniency::min_gcm_tag_bits()..=128).contains(tag_bits) || !tag_bits.is_multiple_of(8) {
            return Err(bad_params(format!(
                "the tag of AES-GCM has 8 to 128 bits in steps of 8, not {tag_bits}"
            )));
        }
        Ok(Self { iv, aad, tag_len: usize::from(tag_bits / 8) })
    }

    /// Creates a cipher, and processes the additional data.
    pub(super) fn cipher(&self, action: Action, value: &[u8]) -> Result<Cipher> {
        let mut cipher =
            Cipher::new(Mode::Gcm, action.encrypts(), value, self.iv).map_err(|_| library_failed())?;
        cipher.aad(self.aad).map_err(|_| library_failed())?;
        Ok(cipher)
    }
}

/// Checks that an IV has the length of a block.
pub(super) fn block_of(iv: &Blob, block: usize) -> Result<&[u8]> {
    if iv.len() == block {
        Ok(iv)
    } else {
        Err(bad_params(format!("the mechanism takes an IV of {block} bytes, not {}", iv.len())))
    }
}

const fn is_des(algorithm: Algorithm) -> bool {
    matches!(algorithm, Algorithm::DesEcb | Algorithm::DesCbc | Algorithm::DesCbcPad)
}

/// Returns whether [`AesStream`] supports an algorithm.
const fn is_cipher(algorithm: Algorithm) -> bool {
    is_des(algorithm)
        || matches!(
            algorithm,
            Algorithm::AesEcb
                | Algorithm::AesCbc
                | Algorithm::AesCbcPad
                | Algorithm::AesCtr
                | Algorithm::AesOfb
                | Algorithm::AesCfb1
                | Algorithm::AesCfb8
                | Algorithm::AesCfb128
        )
}

/// Returns how many bytes can be processed before the low `bits` bits of the counter block wrap around. Then the key stream could
/// repeat (PKCS#11 3.2, `CK_AES_CTR_PARAMS`; NIST SP 800-38A appendix B.1).
fn counter_capacity(bits: u8, block: &[u8; BLOCK]) -> Result<u128> {
    if !(1..=128).contains(&bits) {
        return Err(bad_params(format!("the counter of AES-CTR has 1 to 128 bits, not {bits}")));
    }
    let last = u128::MAX >> (128 - u32::from(bits));
    let first = u128::from_be_bytes(*block) & last;
    Ok((last - first).saturating_add(1).saturating_mul(BLOCK as u128))
}
