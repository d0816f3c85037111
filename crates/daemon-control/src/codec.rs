//! The encoding that the control socket and the connections for remote faults share. Each message is one
//! length-prefixed frame, which contains the protocol version and then the body, both encoded with postcard.

use std::io::{self, Write};

use serde::{Deserialize, Serialize};
use strongroom_wire::{decode, encode};
use zeroize::Zeroize;

/// The maximum length of a request, in bytes. Responses have the higher limit of a frame, because they can
/// list thousands of backups.
pub(crate) const MAX_REQUEST_LEN: usize = 1024 * 1024;

/// A message with its protocol version. The version comes first in every release, so that a peer can read the
/// version even if it can't decode the body.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Versioned<T> {
    pub(crate) version: u16,
    pub(crate) body: T,
}

/// Sends a message as one frame. The encoded frame is wiped afterward, because messages can contain passwords
/// and keys.
pub(crate) fn send(stream: &mut impl Write, message: &impl Serialize) -> io::Result<()> {
    let mut frame = Vec::new();
    encode(message, &mut frame)?;

    let result = stream.write_all(&frame);
    frame.zeroize();
    result
}

/// Returns the protocol version of an encoded [`Versioned`] message, without decoding its body.
pub(crate) fn peek_version(message: &[u8]) -> Option<u16> {
    #[derive(Deserialize)]
    struct Version(u16);

    // postcard encodes a `u16` in one to three bytes, and `decode` rejects trailing bytes, so try each
    // length.
    (1..=3).find_map(|len| decode::<Version>(message.get(..len)?).ok()).map(|Version(version)| version)
}
