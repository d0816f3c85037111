//! Sends a reply's *long data* without copying it into the buffer of unsent replies. Long data is a payload,
//! such as a ciphertext, that comes last in the reply and has at least [`MIN_LONG_DATA_LEN`] bytes.

use std::io;

use strongroom_model::Blob;
use strongroom_wire::{self as wire, MIN_LONG_DATA_LEN, Numbered, Reply, Response};

use crate::channel::Channel;

/// A payload that was moved out of a reply, and the way in which it will reach the client.
pub(super) enum LongData {
    /// The payload is written directly after the reply's frame, whose length already includes the payload.
    EndOfFrame(Blob),
    /// The payload is passed through the data area, the region for payloads in the connection's shared
    /// memory.
    InDataArea(Blob),
}

/// Appends the frame of a reply to `out`. If the reply has long data, that payload is moved out of the reply
/// and returned, and the caller must send it with [`LongData::send_after`].
///
/// # Errors
///
/// Fails like [`wire::encode`] if the reply is too long for a frame.
pub(super) fn encode(
    reply: &mut Numbered<Reply>,
    channel: &Channel<'_>,
    out: &mut Vec<u8>,
) -> io::Result<Option<LongData>> {
    let payload = reply.message.result.as_mut().ok().and_then(Response::last_data);
    let payload = match payload {
        Some(payload) if payload.len() >= MIN_LONG_DATA_LEN => std::mem::take(payload),
        _ => {
            wire::encode(reply, out)?;
            return Ok(None);
        }
    };

    if channel.fits_data_area(payload.len()) {
        // The frame has an empty payload, which the client fills in from the data area.
        wire::encode(reply, out)?;
        return Ok(Some(LongData::InDataArea(payload)));
    }

    wire::encode_before_data(reply, payload.len(), out)?;
    Ok(Some(LongData::EndOfFrame(payload)))
}

impl LongData {
    /// Sends `frames`, followed by this payload. The last of the frames must be the payload's reply.
    pub(super) fn send_after(self, frames: &[u8], channel: &Channel<'_>) -> io::Result<()> {
        match self {
            Self::EndOfFrame(payload) => channel.write_both(frames, &payload),
            Self::InDataArea(payload) => channel.write_with_data(frames, &payload),
        }
    }
}
