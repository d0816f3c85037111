//! Generates the nonces of AEAD messages, randomly or from a counter (PKCS#11 3.2, section 6.13.3).

use strongroom_model::{Blob, Result};

use super::Nodes;
use super::random::random_bytes;
use crate::abi::params::message::{Generator, MessageParams, invalid_params};

/// The minimum number of random bits in a nonce. With 64 bits, the probability of a collision reaches about
/// one half after 2^32 messages. NIST SP 800-38D, section 8.2.2, requires 96 bits for GCM, which a 12-byte
/// nonce without fixed bits provides.
const MIN_RANDOM_BITS: u64 = 64;

/// The source of nonces for the messages of one operation.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct NonceGenerator {
    /// The value for the next counter-based nonce.
    counter: u64,
}

impl NonceGenerator {
    /// Returns the nonce for the next message, from the source that `params` selects.
    ///
    /// # Errors
    ///
    /// `CKR_MECHANISM_PARAM_INVALID` if too few bits would be random, if the counter is exhausted, or if
    /// [`MessageParams::check_generator`] fails.
    pub(super) fn next(&mut self, nodes: &dyn Nodes, params: &MessageParams) -> Result<Blob> {
        params.check_generator()?;
        let supplied = params.nonce()?;
        // The application fixes the first `fixed_bits` bits of the nonce. The remaining bits are generated.
        let free_bits = supplied.len() as u64 * 8 - params.fixed_bits;

        let generated = match params.generator {
            // `check_generator` has already rejected `Unknown`.
            Generator::Application | Generator::Unknown => return Ok(supplied),
            Generator::Random if free_bits < MIN_RANDOM_BITS => {
                return Err(invalid_params("needs at least 64 random bits in a nonce"));
            }
            Generator::Random => random_bytes(nodes, supplied.len())?,
            Generator::Counter => self.next_counter(supplied.len(), free_bits)?,
            Generator::CounterXor => {
                let mut nonce = self.next_counter(supplied.len(), free_bits)?;
                for (byte, supplied_byte) in nonce.iter_mut().zip(supplied.iter()) {
                    *byte ^= supplied_byte;
                }
                nonce
            }
        };
        Ok(with_fixed_prefix(&supplied, &generated, params.fixed_bits))
    }

    /// Returns the counter as a big-endian number of `len` bytes, and increments it. Fails once the counter
    /// no longer fits in `free_bits`.
    fn next_counter(&mut self, len: usize, free_bits: u64) -> Result<Blob> {
        let exceeds_free_bits = free_bits < u64::from(u64::BITS) && self.counter >> free_bits != 0;
        if exceeds_free_bits || self.counter == u64::MAX {
            return Err(invalid_params("has no unused nonce with these fixed bits"));
        }

        let mut nonce = Blob::zeroed(len);
        for (byte, counter_byte) in nonce.iter_mut().rev().zip(self.counter.to_le_bytes()) {
            *byte = counter_byte;
        }
        self.counter += 1;
        Ok(nonce)
    }
}

/// Returns `generated` with its first `fixed_bits` bits replaced by the same bits of `supplied`.
fn with_fixed_prefix(supplied: &[u8], generated: &[u8], fixed_bits: u64) -> Blob {
    let mut nonce = Blob::from(generated);
    for (index, (byte, supplied_byte)) in (0u64..).zip(nonce.iter_mut().zip(supplied)) {
        let fixed_bits_in_byte = fixed_bits.saturating_sub(index * 8).min(8);
        let generated_mask = 0xff_u8.checked_shr(fixed_bits_in_byte as u32).unwrap_or(0);
        *byte = (*byte & generated_mask) | (supplied_byte & !generated_mask);
    }
    nonce
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fixed_bits_stay() {
        let nonce = |bits| with_fixed_prefix(&[0xff; 3], &[0; 3], bits).to_vec();
        assert_eq!(nonce(0), [0, 0, 0]);
        assert_eq!(nonce(1), [0x80, 0, 0]);
        assert_eq!(nonce(8), [0xff, 0, 0]);
        assert_eq!(nonce(12), [0xff, 0xf0, 0]);
        assert_eq!(nonce(24), [0xff; 3]);
        assert_eq!(with_fixed_prefix(&[0; 2], &[0xff; 2], 3).to_vec(), [0x1f, 0xff]);
    }

    #[test]
    fn counters_start_at_zero_and_end_where_their_bits_do() {
        let mut nonces = NonceGenerator::default();
        let counted: Vec<_> = (0..4).map(|_| nonces.next_counter(3, 2).unwrap().to_vec()).collect();
        assert_eq!(counted, [[0, 0, 0], [0, 0, 1], [0, 0, 2], [0, 0, 3]]);
        assert!(nonces.next_counter(3, 2).is_err());
        let mut nonces = NonceGenerator { counter: 0x1_0203 };
        assert_eq!(nonces.next_counter(12, 96).unwrap()[9..], [1, 2, 3]);
        assert!(NonceGenerator { counter: u64::MAX }.next_counter(12, 96).is_err());
        assert!(NonceGenerator::default().next_counter(12, 0).is_ok(), "one message takes no counting");
    }
}
