//! Support for long payloads, which are sent from the caller's buffer instead of being copied into a frame.
//!
//! A long payload is always the last field of its message. The sender writes the output of
//! [`encode_before_data`] and then the payload, so the receiver gets the same bytes as from
//! [`encode`](crate::encode).
//!
//! With shared memory, the payload can instead go through a separate region, the *data area*. The receiver
//! then puts it back into the message with [`fill_last_data`].
//!
//! [`encode_before_data`]: crate::encode_before_data

use std::io;

use strongroom_model::Blob;

use crate::{Request, Response};

/// The minimum length in bytes of a payload that counts as long. A shorter payload is cheap to copy, and can
/// be sent in a batch.
pub const MIN_LONG_DATA_LEN: usize = 8 * 1024;

impl Request {
    /// Returns the request's payload, if the payload is the last field of the encoded request.
    pub fn last_data(&mut self) -> Option<&mut Blob> {
        match self {
            Self::Encrypt(operation) | Self::Decrypt(operation) | Self::Open { operation, .. } => {
                Some(&mut operation.data)
            }
            Self::Update { data, .. } => Some(data),
            _ => None,
        }
    }
}

impl Response {
    /// Returns the response's payload, if the payload is the last field of the encoded response.
    pub fn last_data(&mut self) -> Option<&mut Blob> {
        match self {
            Self::Bytes(data) | Self::Streaming { output: data, .. } => Some(data),
            _ => None,
        }
    }
}

/// Stores a payload from the shared memory's data area in the empty blob at the end of its message.
/// `last_data` is the result of [`Request::last_data`] or [`Response::last_data`].
///
/// # Errors
///
/// Returns `InvalidData` if the message doesn't end with an empty blob.
pub fn fill_last_data(last_data: Option<&mut Blob>, payload: Blob) -> io::Result<()> {
    let Some(placeholder) = last_data.filter(|blob| blob.is_empty()) else {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "data came with a message that has no place for it",
        ));
    };

    *placeholder = payload;
    Ok(())
}

#[cfg(test)]
mod tests {
    use strongroom_model::{Handle, Mechanism, MechanismType, limits};

    use super::*;
    use crate::{Envelope, Numbered, Operation, Readiness, Reply, StreamKind, encode, encode_before_data};

    /// Checks that the frame of a message consists of the part before the data, and the data.
    fn check<T: serde::Serialize>(mut message: T, data: impl Fn(&mut T) -> &mut Blob) {
        let mut whole = vec![9];
        encode(&message, &mut whole).unwrap();
        let data = std::mem::take(data(&mut message));
        let mut parts = vec![9];
        encode_before_data(&message, data.len(), &mut parts).unwrap();
        parts.extend_from_slice(&data);
        assert!(parts == whole, "{} bytes of data", data.len());
    }

    #[test]
    fn a_frame_in_two_parts_has_the_same_bytes() {
        for len in [0, 1, 127, 128, MIN_LONG_DATA_LEN, 1 << 20, limits::MAX_DATA] {
            let data = || Blob::from(vec![7; len]);
            let mechanism = Mechanism::plain(MechanismType::AES_ECB);
            let operation = || Operation { key: Handle(1), mechanism: mechanism.clone(), data: data() };
            for request in [
                Request::Encrypt(operation()),
                Request::Decrypt(operation()),
                Request::Open { kind: StreamKind::Sign, operation: operation() },
                Request::Update { stream: 5, data: data() },
            ] {
                let envelope = Envelope { attach: None, session: 3, extras: None, request };
                check(Numbered::new(1, envelope), |sent| sent.message.request.last_data().unwrap());
            }
            for response in [Response::Bytes(data()), Response::Streaming { stream: 5, output: data() }] {
                let (readiness, result) = (Readiness::Ready, Ok(response));
                let reply = Reply { revision: 1, epoch: 2, detached: false, readiness, result };
                check(Numbered::new(1, reply), |sent| {
                    sent.message.result.as_mut().unwrap().last_data().unwrap()
                });
            }
        }
    }

    #[test]
    fn oversized_or_mismatched_frame_is_refused() {
        let mut out = vec![9];
        for (message, len) in [(vec![0u8; 0], limits::MAX_FRAME), (vec![1], 5), (vec![1, 0], usize::MAX)] {
            assert!(encode_before_data(&message, len, &mut out).is_err(), "{message:?}, {len}");
            assert_eq!(out, [9]);
        }
    }
}
