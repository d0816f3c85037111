//! The private number of a key file: filler words, the handle, and filler words to the end.

use strongroom_model::without_leading_zeros;

const FILLER: [u8; 4] = [0xea, 0xfc, 0xfc, 0xee];
/// The bytes of a handle, which has its lowest byte first.
const HANDLE_LEN: usize = 8;

/// The place of the handle in a private number.
#[derive(Clone, Copy, Debug)]
pub struct Layout {
    /// The bytes of filler before the handle.
    before: usize,
}

impl Layout {
    /// The layout of an RSA key's private exponent.
    pub const RSA: Self = Self { before: 2 * FILLER.len() };
    /// The layout of an EC key's private number.
    pub const EC: Self = Self { before: FILLER.len() };

    /// Returns the number with `len` bytes for a handle, or `None` if they leave no room for a filler word after the handle.
    pub fn number(self, handle: u64, len: usize) -> Option<Vec<u8>> {
        if len < self.before + HANDLE_LEN + FILLER.len() {
            return None;
        }
        let mut number: Vec<u8> = FILLER.into_iter().cycle().take(len).collect();
        number[self.before..][..HANDLE_LEN].copy_from_slice(&handle.to_le_bytes());
        Some(number)
    }

    /// Returns the handle in a number, or `None` if the number belongs to a software key. The time depends only on the number's
    /// length and on that result, since a software key's number is secret.
    pub fn handle(self, number: &[u8]) -> Option<u64> {
        let (before, rest) = without_leading_zeros(number).split_at_checked(self.before)?;
        let (handle, after) = rest.split_first_chunk::<HANDLE_LEN>()?;
        let filler = before.iter().chain(after).zip(FILLER.iter().cycle());
        let difference = filler.fold(0, |difference, (byte, filler)| difference | (byte ^ filler));
        (std::hint::black_box(difference) == 0 && after.len() >= FILLER.len())
            .then(|| u64::from_le_bytes(*handle))
    }
}

/// Reports whether bytes contain a filler word. A file without one is no reference PEM.
pub fn has_filler(bytes: &[u8]) -> bool {
    let filler = u32::from_ne_bytes(FILLER);
    bytes
        .windows(FILLER.len())
        .filter_map(|word| word.try_into().ok())
        .any(|word| u32::from_ne_bytes(word) == filler)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_has_the_published_bytes() {
        let number = Layout::EC.number(262_169, 32).unwrap();
        assert_eq!(number[..16], [0xea, 0xfc, 0xfc, 0xee, 0x19, 0, 4, 0, 0, 0, 0, 0, 0xea, 0xfc, 0xfc, 0xee]);
        assert!(has_filler(&number) && !has_filler(&number[1..15]));
    }

    #[test]
    fn only_filler_around_the_handle_makes_a_reference() {
        for (layout, len) in [(Layout::EC, 32), (Layout::EC, 66), (Layout::RSA, 256), (Layout::RSA, 257)] {
            let number = layout.number(u64::MAX - 1, len).unwrap();
            assert_eq!(layout.handle(&number), Some(u64::MAX - 1));
            assert_eq!(layout.handle(&[&[0], number.as_slice()].concat()), Some(u64::MAX - 1));
            for at in 0..len {
                let mut changed = number.clone();
                changed[at] ^= 1;
                let is_in_handle = (layout.before..layout.before + HANDLE_LEN).contains(&at);
                assert_eq!(layout.handle(&changed).is_some(), is_in_handle, "byte {at} of {len}");
            }
            assert_eq!(layout.handle(&number[..layout.before + HANDLE_LEN]), None);
        }
        assert_eq!(Layout::RSA.number(1, 16), None);
    }
}
