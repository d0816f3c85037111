//! The binary layout of the data that users sign: a quorum token, to approve an operation, or a challenge, to
//! prove possession of a key. A token has one part of 80 bytes for each node, and a challenge is a single
//! part.
//!
//! AWS doesn't document the layout. It was derived from the sample in the AWS CloudHSM User Guide, "Using
//! quorum authentication for admins":
//! <https://docs.aws.amazon.com/cloudhsm/latest/userguide/quorum-auth-chsm-cli-admin.html>
//!
//! | offset | size | content, with numbers in big-endian order |
//! |---|---|---|
//! | 0 | 2 | version, 1 |
//! | 2 | 2 | service: the kind of operation |
//! | 4 | 4 | ID: a counter in a challenge, and the cluster's [mark](with_mark) in a quorum token |
//! | 8 | 8 | key handle, or 0 if the service isn't for keys |
//! | 16 | 16 | nonce |
//! | 32 | 32 | user name, padded with zeros |
//! | 64 | 8 | seconds since 1970 |
//! | 72 | 8 | zero |

use std::ops::Range;

use strongroom_crypto::digest::digest;
use strongroom_model::{Handle, Hash, UserName};

/// The length of one part, in bytes.
pub(super) const PART_LEN: usize = 80;
const LAYOUT_VERSION: u16 = 1;

pub(super) const NONCE_LEN: usize = 16;
pub(super) type Nonce = [u8; NONCE_LEN];

// The byte positions of the fields within one 80-byte part of a token or a challenge.
const VERSION: Range<usize> = 0..2;
const SERVICE: Range<usize> = 2..4;
const ID: Range<usize> = 4..8;
const KEY: Range<usize> = 8..16;
pub(super) const NONCE: Range<usize> = 16..32;
const USER: Range<usize> = 32..64;
const TIME: Range<usize> = 64..72;

/// The fields of one part.
pub(super) struct TokenPart<'a> {
    pub(super) service: u16,
    pub(super) id: u32,
    pub(super) key: Option<Handle>,
    pub(super) nonce: Nonce,
    pub(super) user: &'a UserName,
    pub(super) time: u64,
}

impl TokenPart<'_> {
    pub(super) fn encode(&self) -> [u8; PART_LEN] {
        let user = self.user.as_str().as_bytes();

        let mut part = [0; PART_LEN];
        part[VERSION].copy_from_slice(&LAYOUT_VERSION.to_be_bytes());
        part[SERVICE].copy_from_slice(&self.service.to_be_bytes());
        part[ID].copy_from_slice(&self.id.to_be_bytes());
        part[KEY].copy_from_slice(&self.key.map_or(0, |key| key.0).to_be_bytes());
        part[NONCE].copy_from_slice(&self.nonce);
        part[USER][..user.len()].copy_from_slice(user);
        part[TIME].copy_from_slice(&self.time.to_be_bytes());
        part
    }
}

/// Replaces a part's ID with the cluster's mark: a hash of the cluster's serial number, the part's position
/// in the token, and the other fields.
///
/// Anyone can compute the mark, so it proves nothing. If the cluster doesn't know a token, the mark only
/// selects the error message: the token either was deleted, or belongs to another cluster.
pub(super) fn with_mark(mut part: [u8; PART_LEN], position: usize, serial: &str) -> [u8; PART_LEN] {
    let hash = digest(
        Hash::Sha256,
        &[serial.as_bytes(), &(position as u64).to_be_bytes(), &part[..ID.start], &part[ID.end..]],
    );
    part[ID].copy_from_slice(&hash[..ID.len()]);
    part
}

/// Returns whether all parts of a quorum token have the mark of the cluster with the serial number `serial`.
pub(super) fn has_mark(data: &[u8], serial: &str) -> bool {
    let (parts, remainder) = data.as_chunks::<PART_LEN>();
    remainder.is_empty()
        && parts.iter().enumerate().all(|(position, part)| with_mark(*part, position, serial) == *part)
}

/// Returns when a part was created, in seconds since 1970.
pub(super) fn time(part: &[u8; PART_LEN]) -> u64 {
    let mut time = [0; 8];
    time.copy_from_slice(&part[TIME]);
    u64::from_be_bytes(time)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The fields are those of AWS's sample: service `USER_MGMT`, token 0x18.
    #[test]
    fn the_layout_is_that_of_awss_sample() {
        let part = TokenPart {
            service: 3,
            id: 0x18,
            key: None,
            nonce: [7; 16],
            user: &"admin".parse().unwrap(),
            time: 0x63e6_f6de,
        }
        .encode();
        let expected = [
            &[0, 1, 0, 3, 0, 0, 0, 0x18][..],
            &[0; 8],
            &[7; 16],
            b"admin",
            &[0; 27],
            &[0, 0, 0, 0, 0x63, 0xe6, 0xf6, 0xde],
            &[0; 8],
        ]
        .concat();
        assert_eq!(part.to_vec(), expected);
        assert_eq!(time(&part), 0x63e6_f6de);
        let longest = "a".repeat(UserName::MAX_LEN);
        let part = TokenPart {
            service: 7,
            id: 0,
            key: Some(Handle(0x1234)),
            nonce: [0; 16],
            user: &longest.parse().unwrap(),
            time: 0,
        };
        let part = part.encode();
        assert_eq!((&part[8..16], part[63]), (&[0, 0, 0, 0, 0, 0, 0x12, 0x34][..], 0));
    }
}
