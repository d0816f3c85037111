//! Decodes what a client or node may send: frames, messages and attributes. `tests/workspace/fuzz.rs` runs
//! this without a fuzzer.

#![allow(dead_code, reason = "each target uses a part")]

use std::io::Read;

use serde::Serialize;
use serde::de::DeserializeOwned;
use strongroom_model::{Attributes, Value, limits};
use strongroom_wire::{Envelope, Frames, Hello, Numbered, Reply, Welcome, decode, encode};

/// The longest frame, in bytes.
const LIMIT: usize = 1 << 16;

/// Reads frames from a stream that comes in parts, and decodes each as every kind of message.
///
/// # Panics
///
/// If a decoded message has another encoding than before, or a buffer grows beyond the received data.
pub(crate) fn wire(input: &[u8]) {
    let (step, stream) = match input.split_first() {
        Some((first, rest)) => (usize::from(*first) + 1, rest),
        None => (1, input),
    };
    let mut pieces = Pieces { stream, step };
    let mut frames = Frames::new();
    // Stops at an error and at the end of the stream.
    while let Ok(Some(body)) = frames.next(&mut pieces, LIMIT) {
        messages(body);
        frames.wipe();
    }
    assert!(frames.size() <= 2 * (LIMIT + 4).max(16 << 10), "the buffer has {} bytes", frames.size());
    messages(stream);
}

/// Decodes attributes, as in messages and stored records.
///
/// # Panics
///
/// If decoded attributes violate a rule, or have another encoding than before.
pub(crate) fn attributes(input: &[u8]) {
    if let Some(attributes) = both_ways::<Attributes>(input) {
        check(&attributes, 0);
    }
    if let Some(value) = both_ways::<Value>(input) {
        let alone: Attributes = [(strongroom_model::AttributeType::LABEL, value)].into_iter().collect();
        drop(alone);
    }
}

fn messages(body: &[u8]) {
    both_ways::<Numbered<Envelope>>(body);
    both_ways::<Numbered<Reply>>(body);
    both_ways::<Envelope>(body);
    both_ways::<Reply>(body);
    both_ways::<Hello>(body);
    both_ways::<Welcome>(body);
}

/// Decodes a message, encodes it, and checks that decoding it again gives the same.
fn both_ways<T: Serialize + DeserializeOwned>(body: &[u8]) -> Option<T> {
    let message: T = decode(body).ok()?;
    let mut first = Vec::new();
    encode(&message, &mut first).expect("a decoded message can be encoded");
    let again: T = decode(&first[4..]).expect("an encoded message can be decoded");
    let mut second = Vec::new();
    encode(&again, &mut second).expect("a decoded message can be encoded");
    assert!(first == second, "encoding and decoding changes the message");
    Some(message)
}

fn check(attributes: &Attributes, depth: usize) {
    assert!(attributes.len() <= limits::MAX_TEMPLATE && depth <= limits::MAX_TEMPLATE_DEPTH);
    let kinds: Vec<_> = attributes.iter().map(|(kind, _)| kind).collect();
    assert!(kinds.is_sorted_by(|one, other| one < other));
    for (kind, value) in attributes.iter() {
        assert!(kind.shape().is_none_or(|shape| value.has_shape(shape)));
        if let Value::Template(inner) = value {
            check(inner, depth + 1);
        }
    }
}

/// A stream that returns a few bytes at a time.
struct Pieces<'a> {
    stream: &'a [u8],
    step: usize,
}

impl Read for Pieces<'_> {
    fn read(&mut self, out: &mut [u8]) -> std::io::Result<usize> {
        let len = self.step.min(self.stream.len()).min(out.len());
        let (now, later) = self.stream.split_at(len);
        out[..len].copy_from_slice(now);
        self.stream = later;
        Ok(len)
    }
}
