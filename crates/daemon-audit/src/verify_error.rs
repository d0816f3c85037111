//! What the check of a stream can find.

/// A difference between a stream and what its node wrote. Records are named by their sequence numbers.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VerifyError {
    #[error("the line is incomplete")]
    NoLineEnd,
    /// The MAC of a record or of the head is wrong.
    #[error("this has been altered")]
    Changed,
    #[error("{}", missing(*first, *last))]
    Missing { first: u64, last: u64 },
    #[error("only the end of the stream {hsm} exists: {}", missing(*first, *last))]
    OnlyHead { hsm: String, first: u64, last: u64 },
    #[error("record {sequence:#x} belongs to another stream, {hsm}")]
    OtherStream { sequence: u64, hsm: String },
    #[error("record {sequence:#x} is duplicated or out of order")]
    OutOfPlace { sequence: u64 },
    #[error("record {sequence:#x} doesn't follow the one before it")]
    BrokenChain { sequence: u64 },
    #[error("record {sequence:#x} has a lower reboot counter than the one before it")]
    LowerRebootCounter { sequence: u64 },
    /// The node has recorded that it found its log damaged.
    #[error("record {sequence:#x} reports earlier damage: {note}")]
    EarlierDamage { sequence: u64, note: String },
    #[error("record {sequence:#x} differs from the one that was written")]
    KnownRecordDiffers { sequence: u64 },
    #[error("record {sequence:#x} was written, but is missing")]
    KnownRecordMissing { sequence: u64 },
    #[error("it's missing, so it isn't known where the stream ends")]
    NoHead,
    #[error("this is the end of another stream, {hsm}")]
    OtherHead { hsm: String },
    #[error("it's outdated: it counts {written:#x} records, and there are {found:#x}")]
    OldHead { written: u64, found: u64 },
}

fn missing(first: u64, last: u64) -> String {
    if first == last {
        format!("record {first:#x} is missing")
    } else {
        format!("records {first:#x} to {last:#x} are missing")
    }
}
