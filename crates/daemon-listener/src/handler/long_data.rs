//! Sends the long data at the end of a reply without copying it into the frame.

use std::io;

use strongroom_model::Blob;
use strongroom_wire::{
    LONG, Numbered, Reply, Response, {self as wire},
};

use crate::channel::Channel;

/// The data that was taken out of a reply.
pub(super) enum LongData {
    /// It's the rest of the frame.
    EndOfFrame(Blob),
    /// It goes through the data area of the shared memory.
    InDataArea(Blob),
}

/// Appends the frame of a reply to `out`, without its long data, and returns that data.
///
/// # Errors
///
/// As [`wire::encode`].
pub(super) fn encode(
    answer: &mut Numbered<Reply>,
    channel: &Channel<'_>,
    out: &mut Vec<u8>,
) -> io::Result<Option<LongData>> {
    let data = answer.message.result.as_mut().ok().and_then(Response::last_data);
    match data.filter(|data| data.len() >= LONG).map(std::mem::take) {
        None => wire::encode(answer, out).map(|()| None),
        Some(data) if channel.has_data_room(data.len()) => {
            wire::encode(answer, out).map(|()| Some(LongData::InDataArea(data)))
        }
        Some(data) => {
            wire::encode_before_data(answer, data.len(), out).map(|()| Some(LongData::EndOfFrame(data)))
        }
    }
}

impl LongData {
    /// Sends the frames, of which the last one is the reply's, and the data.
    pub(super) fn send_after(self, frames: &[u8], channel: &Channel<'_>) -> io::Result<()> {
        match self {
            Self::EndOfFrame(data) => channel.write_both(frames, &data),
            Self::InDataArea(data) => channel.write_with_data(frames, &data),
        }
    }
}
