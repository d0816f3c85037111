//! ChaCha20 and ChaCha20-Poly1305 (RFC 8439), with nonces of 64, 96 and 192 bits (PKCS#11 3.2 sections 6.58
//! and 6.61).

use strongroom_model::{Algorithm, Blob, Error, Params, Result, ReturnCode, limits};
use zeroize::Zeroizing;

use crate::ffi::cipher::chacha::{self as ffi, Aead, BLOCK_LEN, KEY_LEN, TAG_LEN};
use crate::operations::family::{AlgorithmFamily, KeyGeneration, Operation, bad_params, check_no_params};
use crate::operations::stream::{self, Multipart, StreamKind};
use crate::random;

/// The family of ChaCha20 and ChaCha20-Poly1305 encryption, and of key generation for ChaCha20.
pub(crate) struct ChaCha;

impl AlgorithmFamily for ChaCha {
    fn encrypt(&self, op: &Operation<'_>, data: &[u8]) -> Result<Blob> {
        if op.spec.algorithm == Algorithm::ChaCha20 {
            return KeyStream::new(op, StreamKind::Encrypt)?.apply(data);
        }

        let AeadInputs { aead, nonce, aad } = prepare_aead(op)?;
        let mut out = Blob::zeroed(data.len() + TAG_LEN);
        aead.seal(nonce, aad, data, &mut out).map_err(|_| counter_exhausted(StreamKind::Encrypt))?;
        Ok(out)
    }

    fn decrypt(&self, op: &Operation<'_>, data: &[u8]) -> Result<Blob> {
        if op.spec.algorithm == Algorithm::ChaCha20 {
            return KeyStream::new(op, StreamKind::Decrypt)?.apply(data);
        }

        let AeadInputs { aead, nonce, aad } = prepare_aead(op)?;
        let len = data.len().checked_sub(TAG_LEN).ok_or_else(|| {
            let message = format!("{} bytes are too few for a tag of {TAG_LEN}", data.len());
            Error::new(ReturnCode::ENCRYPTED_DATA_LEN_RANGE, message)
        })?;

        let mut plain = Blob::zeroed(len);
        aead.open(nonce, aad, data, &mut plain).map_err(|_| {
            let message = "the data was changed, or encrypted with another key or other parameters";
            Error::new(ReturnCode::ENCRYPTED_DATA_INVALID, message)
        })?;
        Ok(plain)
    }

    fn generate_secret(&self, keygen: &KeyGeneration<'_>, value_len: usize) -> Result<Blob> {
        check_no_params(keygen.params)?;
        keygen.check_len(value_len, value_len == KEY_LEN)?;
        Ok(random::blob(KEY_LEN))
    }

    fn open_stream(&self, kind: StreamKind, op: &Operation<'_>) -> Result<Box<dyn Multipart>> {
        if op.spec.algorithm == Algorithm::ChaCha20 {
            return Ok(Box::new(KeyStream::new(op, kind)?));
        }

        // AWS-LC's ChaCha20-Poly1305 needs all data at once, so the stream buffers the parts. The cipher is
        // created here only to validate the key and the parameters early.
        prepare_aead(op)?;
        Ok(stream::buffered(kind, op, limits::MAX_DATA + TAG_LEN))
    }
}

fn secret_key<'a>(op: &Operation<'a>) -> Result<&'a [u8; KEY_LEN]> {
    op.secret()?.value.as_slice().try_into().map_err(|_| op.wrong_key())
}

/// The inputs of ChaCha20-Poly1305, apart from the data.
struct AeadInputs<'a> {
    aead: Aead,
    nonce: &'a [u8],
    /// The additional authenticated data.
    aad: &'a [u8],
}

/// Validates the key and the parameters of ChaCha20-Poly1305, and creates the cipher.
fn prepare_aead<'a>(op: &Operation<'a>) -> Result<AeadInputs<'a>> {
    let key = secret_key(op)?;
    let Params::ChaCha20Poly1305 { nonce, aad } = op.params else {
        return Err(bad_params("ChaCha20-Poly1305 takes a nonce and additional data"));
    };

    let aead = Aead::new(key, nonce.len())
        .map_err(|_| bad_params("the nonce of ChaCha20-Poly1305 has 96 bits, or 192 for XChaCha20"))?;
    Ok(AeadInputs { aead, nonce, aad })
}

/// An incremental ChaCha20 encryption or decryption, which tracks its position in the key stream.
struct KeyStream {
    /// The direction of the operation, which only selects the return code of errors.
    kind: StreamKind,
    key: Zeroizing<[u8; KEY_LEN]>,
    nonce: Nonce,
    /// The counter of the next block, or `None` once the counter is exhausted.
    next_counter: Option<u64>,
    /// The key stream of the block in which the previous part ended.
    partial_block: Zeroizing<[u8; BLOCK_LEN]>,
    /// The number of bytes of `partial_block` that have been used. It's `BLOCK_LEN` if none are left.
    used: usize,
}

#[derive(Clone, Copy)]
enum Nonce {
    /// The 96-bit nonce of RFC 8439, which leaves 32 bits for the counter.
    Ietf([u8; 12]),
    /// The 64-bit nonce of the original ChaCha20, which leaves 64 bits for the counter.
    Original([u8; 8]),
}

impl Nonce {
    /// Returns the 96-bit nonce that AWS-LC takes for the block `counter`. AWS-LC's counter has only 32 bits,
    /// so the high half of a 64-bit counter goes into the nonce.
    fn for_counter(self, counter: u64) -> [u8; 12] {
        match self {
            Self::Ietf(nonce) => nonce,
            Self::Original(nonce) => {
                let mut extended = [0; 12];
                extended[..4].copy_from_slice(&((counter >> 32) as u32).to_le_bytes());
                extended[4..].copy_from_slice(&nonce);
                extended
            }
        }
    }

    const fn max_counter(self) -> u64 {
        match self {
            Self::Ietf(_) => u32::MAX as u64,
            Self::Original(_) => u64::MAX,
        }
    }
}

impl KeyStream {
    fn new(op: &Operation<'_>, kind: StreamKind) -> Result<Self> {
        let mut key = Zeroizing::new(*secret_key(op)?);
        let Params::ChaCha20 { counter, nonce } = op.params else {
            return Err(bad_params("ChaCha20 takes a block counter and a nonce"));
        };

        let nonce = match nonce.len() {
            8 => Nonce::Original(nonce_array(nonce)?),
            12 if u32::try_from(*counter).is_ok() => Nonce::Ietf(nonce_array(nonce)?),
            // A nonce of 24 bytes selects XChaCha20. Its first 16 bytes derive a subkey, which replaces the
            // key, and its last 8 bytes are the nonce of the original ChaCha20.
            24 => {
                *key = *hchacha(&key, &nonce_array(&nonce[..16])?);
                Nonce::Original(nonce_array(&nonce[16..])?)
            }
            _ => {
                let message = "ChaCha20 takes a 96-bit nonce with a 32-bit counter, or a 64-bit or 192-bit \
                    nonce with a 64-bit counter";
                return Err(bad_params(message));
            }
        };

        let partial_block = Zeroizing::new([0; BLOCK_LEN]);
        Ok(Self { kind, key, nonce, next_counter: Some(*counter), partial_block, used: BLOCK_LEN })
    }

    /// XORs the next part of the data, which can have any length, with the key stream.
    fn apply(&mut self, data: &[u8]) -> Result<Blob> {
        let mut out = Blob::zeroed(data.len());

        // First use up the key stream that is left over from the previous part.
        let head_len = data.len().min(BLOCK_LEN - self.used);
        xor_into(&mut out, &data[..head_len], &self.partial_block[self.used..]);
        self.used += head_len;

        // Then process all whole blocks.
        let tail_start = head_len + (data.len() - head_len) / BLOCK_LEN * BLOCK_LEN;
        self.process_blocks(&data[head_len..tail_start], &mut out[head_len..tail_start])?;

        // An incomplete last block needs a whole block of key stream, which encrypting zeros yields. The
        // unused rest of that block is kept for the next part.
        let tail = &data[tail_start..];
        if !tail.is_empty() {
            let mut block = Zeroizing::new([0; BLOCK_LEN]);
            self.process_blocks(&[0; BLOCK_LEN], &mut block[..])?;
            xor_into(&mut out[tail_start..], tail, &block[..]);
            self.partial_block = block;
            self.used = tail.len();
        }
        Ok(out)
    }

    /// Processes whole blocks, and advances the counter. Fails if the counter would wrap around.
    fn process_blocks(&mut self, mut data: &[u8], mut out: &mut [u8]) -> Result<()> {
        while !data.is_empty() {
            let counter = self.next_counter.ok_or_else(|| counter_exhausted(self.kind))?;

            // AWS-LC's counter has only 32 bits. Each call therefore stops before the low half of the counter
            // wraps around, and the next call carries the new high half in its nonce.
            let low_counter = counter as u32;
            let blocks = ((data.len() / BLOCK_LEN) as u64).min((1 << 32) - u64::from(low_counter));
            let len = blocks as usize * BLOCK_LEN;
            let (chunk, rest) = std::mem::take(&mut out).split_at_mut(len);
            ffi::apply_key_stream(
                &self.key,
                &self.nonce.for_counter(counter),
                low_counter,
                &data[..len],
                chunk,
            );

            self.next_counter = counter.checked_add(blocks).filter(|next| *next <= self.nonce.max_counter());
            data = &data[len..];
            out = rest;
        }
        Ok(())
    }
}

impl Multipart for KeyStream {
    fn update(&mut self, data: &[u8]) -> Result<Blob> {
        self.apply(data)
    }

    fn finish(self: Box<Self>) -> Result<Blob> {
        Ok(Blob::new())
    }
}

/// Writes `data` XOR `key_stream` to the start of `out`. `out` and `key_stream` must be at least as long as
/// `data`.
fn xor_into(out: &mut [u8], data: &[u8], key_stream: &[u8]) {
    for ((out, byte), mask) in out.iter_mut().zip(data).zip(key_stream) {
        *out = byte ^ mask;
    }
}

/// Computes HChaCha20 (draft-irtf-cfrg-xchacha section 2.2). The result is the first and the last row of the
/// ChaCha20 state, a matrix of 4 by 4 words, after all rounds.
///
/// This function recovers those rows from an ordinary block of key stream. Such a block is the sum of the
/// final and the initial state, so it suffices to subtract the initial rows: the constants and the nonce.
fn hchacha(key: &[u8; KEY_LEN], nonce: &[u8; 16]) -> Zeroizing<[u8; KEY_LEN]> {
    const CONSTANTS: &[u8; 16] = b"expand 32-byte k";

    // HChaCha20's nonce fills the whole last row, so its first word is passed as the block counter.
    let mut block = Zeroizing::new([0; BLOCK_LEN]);
    let mut nonce_tail = [0; 12];
    nonce_tail.copy_from_slice(&nonce[4..]);
    ffi::apply_key_stream(key, &nonce_tail, word(nonce, 0), &[0; BLOCK_LEN], &mut block[..]);

    let mut subkey = Zeroizing::new([0; KEY_LEN]);
    for column in 0..4 {
        let first_row = word(&block[..], column).wrapping_sub(word(CONSTANTS, column));
        let last_row = word(&block[..], 12 + column).wrapping_sub(word(nonce, column));
        subkey[4 * column..][..4].copy_from_slice(&first_row.to_le_bytes());
        subkey[16 + 4 * column..][..4].copy_from_slice(&last_row.to_le_bytes());
    }
    subkey
}

/// Returns the little-endian 32-bit word at `index`.
fn word(bytes: &[u8], index: usize) -> u32 {
    u32::from_le_bytes(bytes.as_chunks().0[index])
}

fn nonce_array<const N: usize>(bytes: &[u8]) -> Result<[u8; N]> {
    bytes.try_into().map_err(|_| bad_params("the ChaCha20 nonce has the wrong length"))
}

fn counter_exhausted(kind: StreamKind) -> Error {
    Error::new(
        kind.len_range_code(),
        "the block counter would wrap around: use a lower start or a longer counter",
    )
}

#[cfg(test)]
mod tests {
    use strongroom_model::{hex, unhex};

    use super::*;

    /// draft-irtf-cfrg-xchacha-03 section 2.2.1.
    #[test]
    fn hchacha20() {
        let mut key = [0; KEY_LEN];
        key.copy_from_slice(&unhex("000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"));
        let mut nonce = [0; 16];
        nonce.copy_from_slice(&unhex("000000090000004a0000000031415927"));
        assert_eq!(
            hex(&hchacha(&key, &nonce)[..]),
            "82413b4227b27bfed30e42508a877d73a0f9e4d58a74a853c12ec41326d3ecdc"
        );
    }
}
