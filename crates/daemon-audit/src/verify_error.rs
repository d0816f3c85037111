//! What the check of a stream can find.

/// A difference between a stream and what its node wrote. Records are named by their sequence numbers.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VerifyError {
    #[error("the line has no end")]
    NoLineEnd,
    /// The MAC of a record or of the head is wrong.
    #[error("this isn't as it was written")]
    Changed,
    #[error("{}", missing(*first, *last))]
    Missing { first: u64, last: u64 },
    #[error("of the stream {hsm} only the end is there: {}", missing(*first, *last))]
    OnlyHead { hsm: String, first: u64, last: u64 },
    #[error("record {sequence:#x} is of another stream, {hsm}")]
    OtherStream { sequence: u64, hsm: String },
    #[error("record {sequence:#x} again, or out of its place")]
    OutOfPlace { sequence: u64 },
    #[error("record {sequence:#x} doesn't follow the one before it")]
    BrokenChain { sequence: u64 },
    #[error("record {sequence:#x} has a lower reboot counter than the one before it")]
    LowerRebootCounter { sequence: u64 },
    /// The node has recorded that it found its log damaged.
    #[error("record {sequence:#x} tells of damage before it: {note}")]
    EarlierDamage { sequence: u64, note: String },
    #[error("record {sequence:#x} isn't the one that is known to have been written")]
    KnownRecordDiffers { sequence: u64 },
    #[error("record {sequence:#x} is known to have been written and isn't there")]
    KnownRecordMissing { sequence: u64 },
    #[error("it's missing, so it isn't known where the stream ends")]
    NoHead,
    #[error("this is the end of another stream, {hsm}")]
    OtherHead { hsm: String },
    #[error("it's an old one: {written:#x} records were written by it, and there are {found:#x}")]
    OldHead { written: u64, found: u64 },
}

fn missing(first: u64, last: u64) -> String {
    if first == last {
        format!("record {first:#x} is missing")
    } else {
        format!("records {first:#x} to {last:#x} are missing")
    }
}
