//! Nonces of messages: from the application, random, or from a counter (PKCS#11 3.2, section 6.13.3).

use strongroom_model::{Blob, Result};

use super::Nodes;
use super::random::random_bytes;
use crate::abi::params::message::{Generator, MessageParams, invalid_params};

/// The fewest random bits in a nonce. With 64 bits, 2^32 messages have two equal nonces with a probability of about a
/// half. NIST SP 800-38D, section 8.2.2, requires 96 for GCM; a nonce of 12 bytes without fixed bits has that.
const MIN_RANDOM_BITS: u64 = 64;

/// The counter for the messages with one key.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Nonces {
    counter: u64,
}

impl Nonces {
    /// Returns the nonce for the next message.
    ///
    /// # Errors
    ///
    /// `CKR_MECHANISM_PARAM_INVALID` if too few bits are random, or if the counter has no values left; and those of
    /// [`MessageParams::check_generator`].
    pub(super) fn next(&mut self, nodes: &dyn Nodes, params: &MessageParams) -> Result<Blob> {
        params.check_generator()?;
        let given = params.nonce()?;
        let free_bits = given.len() as u64 * 8 - params.fixed_bits;
        let fresh = match params.generator {
            Generator::Application | Generator::Unknown => return Ok(given),
            Generator::Random if free_bits < MIN_RANDOM_BITS => {
                return Err(invalid_params("needs at least 64 random bits in a nonce"));
            }
            Generator::Random => random_bytes(nodes, given.len())?,
            Generator::Counter => self.count(given.len(), free_bits)?,
            Generator::CounterXor => {
                let mut counted = self.count(given.len(), free_bits)?;
                counted.iter_mut().zip(given.iter()).for_each(|(byte, given)| *byte ^= given);
                counted
            }
        };
        Ok(joined(&given, &fresh, params.fixed_bits))
    }

    /// Returns a nonce with the counter in its last bytes.
    fn count(&mut self, len: usize, free_bits: u64) -> Result<Blob> {
        let exhausted = free_bits < 64 && self.counter >> free_bits != 0;
        let next = self.counter.checked_add(1).filter(|_| !exhausted);
        let Some(next) = next else {
            return Err(invalid_params("has no unused nonce with these fixed bits"));
        };
        let counter = std::mem::replace(&mut self.counter, next).to_be_bytes();
        let mut nonce = Blob::zeroed(len);
        nonce.iter_mut().rev().zip(counter.iter().rev()).for_each(|(byte, counted)| *byte = *counted);
        Ok(nonce)
    }
}

/// Combines the first bits of `fixed` with the other bits of `free`.
fn joined(fixed: &[u8], free: &[u8], fixed_bits: u64) -> Blob {
    let mut nonce = Blob::from(free);
    for (at, (byte, fixed)) in (0u64..).zip(nonce.iter_mut().zip(fixed)) {
        let kept = fixed_bits.saturating_sub(at * 8).min(8);
        let mask = 0xff_u8.checked_shr(kept as u32).unwrap_or(0);
        *byte = (*byte & mask) | (fixed & !mask);
    }
    nonce
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fixed_bits_stay() {
        let nonce = |bits| joined(&[0xff; 3], &[0; 3], bits).to_vec();
        assert_eq!(nonce(0), [0, 0, 0]);
        assert_eq!(nonce(1), [0x80, 0, 0]);
        assert_eq!(nonce(8), [0xff, 0, 0]);
        assert_eq!(nonce(12), [0xff, 0xf0, 0]);
        assert_eq!(nonce(24), [0xff; 3]);
        assert_eq!(joined(&[0; 2], &[0xff; 2], 3).to_vec(), [0x1f, 0xff]);
    }

    #[test]
    fn counters_start_at_zero_and_end_where_their_bits_do() {
        let mut nonces = Nonces::default();
        let counted: Vec<_> = (0..4).map(|_| nonces.count(3, 2).unwrap().to_vec()).collect();
        assert_eq!(counted, [[0, 0, 0], [0, 0, 1], [0, 0, 2], [0, 0, 3]]);
        assert!(nonces.count(3, 2).is_err());
        let mut nonces = Nonces { counter: 0x1_0203 };
        assert_eq!(nonces.count(12, 96).unwrap()[9..], [1, 2, 3]);
        assert!(Nonces { counter: u64::MAX }.count(12, 96).is_err());
        assert!(Nonces::default().count(12, 0).is_ok(), "one message takes no counting");
    }
}
