//! DES and Triple DES with single, double and triple-length keys (FIPS 46-3), for legacy applications.

use strongroom_model::algorithm_sizes::DES_BLOCK;
use strongroom_model::{Algorithm, Blob, Error, Params, Result};
use zeroize::Zeroizing;

use crate::ffi::cipher::{Cipher, Direction, Mode};
use crate::operations::family::{AlgorithmFamily, KeyGeneration, Operation, bad_params, check_no_params};
use crate::operations::stream::{Multipart, StreamKind};
use crate::random;
use crate::symmetric::aes;

/// The length of a single DES key in bytes. A Triple DES key consists of two or three such parts.
const KEY_PART_LEN: usize = 8;

/// The family of DES encryption, key wrapping and key generation. The `aes` module implements ECB and CBC for
/// both ciphers, and this module implements OFB and CFB.
pub(crate) struct Des;

impl AlgorithmFamily for Des {
    fn encrypt(&self, op: &Operation<'_>, data: &[u8]) -> Result<Blob> {
        if let Some(mode) = FeedbackMode::from_algorithm(op.spec.algorithm) {
            return FeedbackStream::start(mode, Direction::Encrypt, op)?.apply(data);
        }
        aes::encrypt(&op.secret()?.value, op.spec, op.params, data)
    }

    fn decrypt(&self, op: &Operation<'_>, data: &[u8]) -> Result<Blob> {
        if let Some(mode) = FeedbackMode::from_algorithm(op.spec.algorithm) {
            return FeedbackStream::start(mode, Direction::Decrypt, op)?.apply(data);
        }
        aes::decrypt(&op.secret()?.value, op.spec, op.params, data)
    }

    fn wrap(&self, op: &Operation<'_>, plain: &[u8]) -> Result<Blob> {
        aes::wrap(&op.secret()?.value, op.spec, op.params, plain)
    }

    fn unwrap(&self, op: &Operation<'_>, wrapped: &[u8], allowed_lens: &[usize]) -> Result<Blob> {
        let key = aes::unwrap(&op.secret()?.value, op.spec, op.params, wrapped)?;
        Ok(aes::strip_zero_padding(op.spec, key, allowed_lens))
    }

    fn generate_secret(&self, keygen: &KeyGeneration<'_>, value_len: usize) -> Result<Blob> {
        check_no_params(keygen.params)?;
        keygen.check_len_in_table(value_len)?;

        let mut value = random_key(value_len);
        while has_equal_adjacent_parts(&value) {
            value = random_key(value_len);
        }
        Ok(value)
    }

    fn open_stream(&self, kind: StreamKind, op: &Operation<'_>) -> Result<Box<dyn Multipart>> {
        let direction = if kind == StreamKind::Encrypt { Direction::Encrypt } else { Direction::Decrypt };
        if let Some(mode) = FeedbackMode::from_algorithm(op.spec.algorithm) {
            return Ok(Box::new(FeedbackStream::start(mode, direction, op)?));
        }
        Ok(Box::new(aes::AesStream::open(direction, &op.secret()?.value, op.spec, op.params)?))
    }
}

/// OFB or CFB, with the length of its segments (FIPS 81; NIST SP 800-38A sections 6.3 and 6.4).
#[derive(Clone, Copy)]
struct FeedbackMode {
    /// The length of a segment in bytes.
    segment_len: usize,
    /// Whether the key stream is fed back into the register (OFB), instead of the ciphertext (CFB).
    is_ofb: bool,
}

impl FeedbackMode {
    /// Returns `None` for the algorithms that use ECB or CBC.
    const fn from_algorithm(algorithm: Algorithm) -> Option<Self> {
        match algorithm {
            Algorithm::DesOfb64 => Some(Self { segment_len: 8, is_ofb: true }),
            Algorithm::DesOfb8 => Some(Self { segment_len: 1, is_ofb: true }),
            Algorithm::DesCfb64 => Some(Self { segment_len: 8, is_ofb: false }),
            Algorithm::DesCfb8 => Some(Self { segment_len: 1, is_ofb: false }),
            _ => None,
        }
    }
}

/// An incremental encryption or decryption with OFB or CFB. AWS-LC has neither mode for DES, so both are
/// built on ECB.
struct FeedbackStream {
    cipher: Cipher,
    mode: FeedbackMode,
    direction: Direction,
    /// The shift register, whose encryption is the key stream of the next segment.
    register: [u8; DES_BLOCK],
    /// The key stream of the current segment.
    key_stream: Zeroizing<[u8; DES_BLOCK]>,
    /// The number of bytes of the current segment that have been processed. It starts at the segment length,
    /// so that the first byte of data starts a new segment.
    used: usize,
}

impl FeedbackStream {
    fn start(mode: FeedbackMode, direction: Direction, op: &Operation<'_>) -> Result<Self> {
        let Params::Iv(iv) = op.params else { return Err(bad_iv()) };
        let register = iv.as_slice().try_into().map_err(|_| bad_iv())?;

        // OFB and CFB only generate a key stream with the block cipher, so even decryption uses DES
        // encryption.
        let cipher = Cipher::new(Mode::DesEcb, Direction::Encrypt, &op.secret()?.value, &[])?;
        let key_stream = Zeroizing::new([0; DES_BLOCK]);
        Ok(Self { cipher, mode, direction, register, key_stream, used: mode.segment_len })
    }

    /// Encrypts or decrypts the next part of the data, which can have any length.
    fn apply(&mut self, data: &[u8]) -> Result<Blob> {
        let FeedbackMode { segment_len, is_ofb } = self.mode;
        let mut out = Blob::from(data);

        for byte in out.iter_mut() {
            if self.used == segment_len {
                // Start a new segment: compute its key stream, and shift the register to receive its
                // feedback.
                self.cipher.update(&self.register, &mut self.key_stream[..])?;
                self.register.copy_within(segment_len.., 0);
                self.used = 0;
            }

            let input = *byte;
            let mask = self.key_stream[self.used];
            *byte ^= mask;

            let ciphertext = if self.direction == Direction::Encrypt { *byte } else { input };
            self.register[DES_BLOCK - segment_len + self.used] = if is_ofb { mask } else { ciphertext };
            self.used += 1;
        }
        Ok(out)
    }
}

impl Multipart for FeedbackStream {
    fn update(&mut self, data: &[u8]) -> Result<Blob> {
        self.apply(data)
    }

    fn finish(self: Box<Self>) -> Result<Blob> {
        Ok(Blob::new())
    }
}

fn bad_iv() -> Error {
    bad_params("DES takes an initialization vector of 8 bytes")
}

fn random_key(len: usize) -> Blob {
    let mut value = random::blob(len);
    set_odd_parity(&mut value);
    value
}

/// Returns whether two adjacent parts of a Triple DES key are equal, which makes the key as weak as single
/// DES.
fn has_equal_adjacent_parts(key: &[u8]) -> bool {
    let (parts, _) = key.as_chunks::<KEY_PART_LEN>();
    parts.windows(2).any(|pair| pair[0] == pair[1])
}

/// Sets the lowest bit of each byte so that the byte has odd parity, as DES keys require.
fn set_odd_parity(key: &mut [u8]) {
    for byte in key {
        *byte = (*byte & !1) | u8::from((*byte >> 1).count_ones().is_multiple_of(2));
    }
}

/// Returns whether every byte of a key has odd parity. The check doesn't stop at the first wrong byte, so its
/// timing doesn't reveal that byte's position.
pub(crate) fn has_odd_parity(key: &[u8]) -> bool {
    key.iter().fold(1, |all, byte| all & byte.count_ones()) & 1 == 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parity_is_odd_in_every_byte() {
        let mut key: Vec<u8> = (0..=255).collect();
        assert!(!has_odd_parity(&key));
        set_odd_parity(&mut key);
        assert!(has_odd_parity(&key));
        assert!(key.iter().zip(0..=255_u8).all(|(set, was)| set >> 1 == was >> 1));
        for at in 0..256 {
            let mut other = key.clone();
            other[at] ^= 1;
            assert!(!has_odd_parity(&other));
        }
    }
}
