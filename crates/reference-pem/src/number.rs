//! The placeholder for the private number in a reference PEM, a key file that refers to a key in a cluster.
//!
//! A placeholder consists of marker words, the key's handle, and more marker words up to the length of a real
//! private number.

use strongroom_model::without_leading_zeros;

/// The word that is repeated around the handle, and that distinguishes a placeholder from a real private
/// number.
const MARKER: [u8; 4] = [0xea, 0xfc, 0xfc, 0xee];
/// The length of a handle in bytes. The handle is stored in little-endian order.
const HANDLE_LEN: usize = 8;

/// The position of the handle in a placeholder, which depends on the type of key.
#[derive(Clone, Copy, Debug)]
pub struct Layout {
    /// The number of marker bytes before the handle.
    handle_offset: usize,
}

impl Layout {
    /// The layout of an RSA key's private exponent.
    pub const RSA: Self = Self { handle_offset: 2 * MARKER.len() };
    /// The layout of an EC key's private scalar.
    pub const EC: Self = Self { handle_offset: MARKER.len() };

    /// Builds a placeholder of `len` bytes that contains `handle`. Returns `None` if `len` is too short for
    /// at least one marker word after the handle.
    pub fn build_placeholder(self, handle: u64, len: usize) -> Option<Vec<u8>> {
        if len < self.handle_offset + HANDLE_LEN + MARKER.len() {
            return None;
        }

        let mut number: Vec<u8> = MARKER.into_iter().cycle().take(len).collect();
        number[self.handle_offset..][..HANDLE_LEN].copy_from_slice(&handle.to_le_bytes());
        Some(number)
    }

    /// Extracts the handle from a placeholder, or returns `None` if `number` is a real private number.
    ///
    /// A real private number is secret, so the running time depends only on the number's length without
    /// leading zeros, and on the result.
    pub fn extract_handle(self, number: &[u8]) -> Option<u64> {
        let (before, rest) = without_leading_zeros(number).split_at_checked(self.handle_offset)?;
        let (handle, after) = rest.split_first_chunk::<HANDLE_LEN>()?;

        // All bytes are compared, and `black_box` keeps the compiler from stopping at the first mismatch.
        let pairs = before.iter().chain(after).zip(MARKER.iter().cycle());
        let difference = pairs.fold(0, |difference, (byte, expected)| difference | (byte ^ expected));
        if std::hint::black_box(difference) != 0 || after.len() < MARKER.len() {
            return None;
        }
        Some(u64::from_le_bytes(*handle))
    }
}

/// Returns whether `bytes` contain the marker word. This is a quick test: a file without the marker can't be
/// a reference PEM.
pub fn has_marker(bytes: &[u8]) -> bool {
    let marker = u32::from_ne_bytes(MARKER);
    bytes
        .windows(MARKER.len())
        .filter_map(|word| word.try_into().ok())
        .any(|word| u32::from_ne_bytes(word) == marker)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_has_the_published_bytes() {
        let number = Layout::EC.build_placeholder(262_169, 32).unwrap();
        assert_eq!(number[..16], [0xea, 0xfc, 0xfc, 0xee, 0x19, 0, 4, 0, 0, 0, 0, 0, 0xea, 0xfc, 0xfc, 0xee]);
        assert!(has_marker(&number) && !has_marker(&number[1..15]));
    }

    #[test]
    fn only_filler_around_the_handle_makes_a_reference() {
        for (layout, len) in [(Layout::EC, 32), (Layout::EC, 66), (Layout::RSA, 256), (Layout::RSA, 257)] {
            let number = layout.build_placeholder(u64::MAX - 1, len).unwrap();
            assert_eq!(layout.extract_handle(&number), Some(u64::MAX - 1));
            assert_eq!(layout.extract_handle(&[&[0], number.as_slice()].concat()), Some(u64::MAX - 1));
            for at in 0..len {
                let mut changed = number.clone();
                changed[at] ^= 1;
                let is_in_handle = (layout.handle_offset..layout.handle_offset + HANDLE_LEN).contains(&at);
                assert_eq!(layout.extract_handle(&changed).is_some(), is_in_handle, "byte {at} of {len}");
            }
            assert_eq!(layout.extract_handle(&number[..layout.handle_offset + HANDLE_LEN]), None);
        }
        assert_eq!(Layout::RSA.build_placeholder(1, 16), None);
    }
}
