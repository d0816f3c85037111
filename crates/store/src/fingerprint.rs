//! An incremental fingerprint of all records in a store: updating it needs only the changed records.
//!
//! The fingerprint is the sum, modulo 2^256, of the SHA-256 hashes of all records, so their order doesn't
//! matter. Together with the number of records, it reveals a changed, missing or additional record.
//!
//! The fingerprint detects accidental corruption, not tampering: an attacker could compute other records with
//! the same sum (generalized birthday attack, Wagner 2002). `crates/cluster` authenticates the records.

use sha2::{Digest, Sha256};

use crate::Revision;

/// A SHA-256 digest.
pub(crate) type Hash = [u8; 32];

/// Returns the hash of a record. The hash includes the key's length, so moving bytes between the key and the
/// value changes it.
pub(crate) fn hash_record(key: &[u8], value: &[u8]) -> Hash {
    // This uses `ring` instead of `sha2`, because opening a store hashes all records, and `ring` is faster on
    // CPUs without SHA instructions.
    let mut hash = ring::digest::Context::new(&ring::digest::SHA256);
    for part in [b"strongroom record 1", &(key.len() as u64).to_le_bytes()[..], key, value] {
        hash.update(part);
    }
    hash.finish().as_ref().try_into().expect("SHA-256 has 32 bytes")
}

/// A sum of hashes modulo 2^256, as four limbs with the least significant first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sum([u64; 4]);

impl Sum {
    pub(crate) fn add(&mut self, hash: &Hash) {
        let mut carry = false;
        for (limb, term) in self.0.iter_mut().zip(limbs(hash)) {
            let (partial, term_overflow) = limb.overflowing_add(term);
            let (total, carry_overflow) = partial.overflowing_add(u64::from(carry));
            *limb = total;
            carry = term_overflow || carry_overflow;
        }
    }

    pub(crate) fn subtract(&mut self, hash: &Hash) {
        let mut borrow = false;
        for (limb, term) in self.0.iter_mut().zip(limbs(hash)) {
            let (partial, term_underflow) = limb.overflowing_sub(term);
            let (total, borrow_underflow) = partial.overflowing_sub(u64::from(borrow));
            *limb = total;
            borrow = term_underflow || borrow_underflow;
        }
    }
}

/// A summary of a store's content. Each commit writes the new state in the same batch as its records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct State {
    /// The number of commits.
    pub(crate) generation: u64,
    pub(crate) revision: Revision,
    /// The number of records.
    pub(crate) count: u64,
    /// The sum of the hashes of all records.
    pub(crate) sum: Sum,
    /// The digest of the previous state, which links the states into a hash chain.
    pub(crate) previous: Hash,
}

impl State {
    const VERSION: u32 = 1;
    /// The length of the encoded fields: version, generation, revision, count, sum and previous digest.
    const FIELDS_LEN: usize = 4 + 8 + 8 + 8 + 32 + 32;

    /// Returns a digest of all fields, which identifies this state. The commit marker stores it.
    pub(crate) fn digest(&self) -> Hash {
        Sha256::new().chain_update(b"strongroom state 1").chain_update(self.encode_fields()).finalize().into()
    }

    /// Encodes the fields, with numbers in little-endian, followed by their digest as a checksum.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = self.encode_fields();
        bytes.extend_from_slice(&self.digest());
        bytes
    }

    /// Decodes the result of [`Self::encode`], or returns `None` if the bytes are corrupt.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (fields, digest) = bytes.split_at_checked(Self::FIELDS_LEN)?;
        let (version, fields) = fields.split_first_chunk::<4>()?;
        if u32::from_le_bytes(*version) != Self::VERSION {
            return None;
        }

        // The seven numbers are the generation, the revision, the count and the four limbs of the sum.
        let (numbers, previous) = fields.split_last_chunk()?;
        let numbers: &[[u8; 8]; 7] = numbers.as_chunks().0.try_into().ok()?;
        let [generation, revision, count, sum @ ..] = numbers.map(u64::from_le_bytes);
        let state = Self { generation, revision, count, sum: Sum(sum), previous: *previous };

        if digest != state.digest() {
            return None;
        }
        Some(state)
    }

    fn encode_fields(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(Self::FIELDS_LEN + size_of::<Hash>());
        bytes.extend_from_slice(&Self::VERSION.to_le_bytes());
        for number in [self.generation, self.revision, self.count].iter().chain(&self.sum.0) {
            bytes.extend_from_slice(&number.to_le_bytes());
        }
        bytes.extend_from_slice(&self.previous);
        bytes
    }
}

/// Splits a hash into four little-endian limbs.
fn limbs(hash: &Hash) -> impl Iterator<Item = u64> {
    hash.as_chunks().0.iter().copied().map(u64::from_le_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sum_forgets_the_order_and_what_was_taken_out() {
        let hashes: Vec<Hash> = (0..100u8).map(|n| hash_record(&[n], &[n; 40])).collect();
        let (mut up, mut down) = (Sum::default(), Sum::default());
        for hash in &hashes {
            up.add(hash);
        }
        hashes.iter().rev().for_each(|hash| down.add(hash));
        assert_eq!(up, down);
        hashes[50..].iter().for_each(|hash| up.subtract(hash));
        let mut half = Sum::default();
        hashes[..50].iter().for_each(|hash| half.add(hash));
        assert_eq!(up, half);
    }

    #[test]
    fn the_sum_carries_and_borrows_through_all_limbs() {
        let mut sum = Sum([u64::MAX; 4]);
        let mut one = [0; 32];
        one[0] = 1;
        sum.add(&one);
        assert_eq!(sum, Sum::default());
        sum.subtract(&one);
        assert_eq!(sum, Sum([u64::MAX; 4]));
        sum.add(&[0xff; 32]);
        assert_eq!(sum, Sum([u64::MAX - 1, u64::MAX, u64::MAX, u64::MAX]));
    }

    #[test]
    fn bytes_do_not_move_between_key_and_value() {
        assert_ne!(hash_record(b"ab", b"c"), hash_record(b"a", b"bc"));
    }

    /// What `crates/store` wrote in Strongroom 0.1, in hex.
    const STATE: &str = concat!(
        "0100000003000000000000000700000000000000010000000000000007b81d055b499f78d5b07895e30fd06524716fc0",
        "e4ca226ccb544d272f4f003409090909090909090909090909090909090909090909090909090909090909099834bd2d",
        "107620e547407223f294478420a15fed81f44309c10257c6810d09ca",
    );

    #[test]
    fn a_state_has_the_bytes_that_it_always_had() {
        let mut state = State { generation: 3, revision: 7, count: 1, previous: [9; 32], ..State::default() };
        state.sum.add(&hash_record(b"k", b"v"));
        assert_eq!(strongroom_model::hex(&state.encode()), STATE);
    }

    #[test]
    fn a_state_survives_its_encoding_and_any_flipped_bit_shows() {
        let mut state = State { generation: 3, revision: 7, count: 1, previous: [9; 32], ..State::default() };
        state.sum.add(&hash_record(b"k", b"v"));
        let bytes = state.encode();
        assert_eq!(State::decode(&bytes), Some(state));
        for bit in 0..bytes.len() * 8 {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(State::decode(&damaged), None, "bit {bit}");
        }
        assert_eq!(State::decode(&bytes[..bytes.len() - 1]), None);
    }
}
