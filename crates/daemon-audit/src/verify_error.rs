//! The problems that verification can find in a *stream*, which is one node's audit log. The stream's *head*
//! is the file that identifies its last record.

/// A difference between a stream and what its node wrote. Records are identified by their sequence numbers.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VerifyError {
    #[error("the line is incomplete")]
    NoLineEnd,
    /// The MAC of a record or of the head is invalid.
    #[error("this has been altered")]
    Changed,
    #[error("{}", describe_missing(*first, *last))]
    Missing { first: u64, last: u64 },
    /// An export contains the head of a stream, but none of the stream's records.
    #[error("only the end of the stream {hsm} exists: {}", describe_missing(*first, *last))]
    OnlyHead { hsm: String, first: u64, last: u64 },
    #[error("record {sequence:#x} belongs to another stream, {hsm}")]
    OtherStream { sequence: u64, hsm: String },
    #[error("record {sequence:#x} is duplicated or out of order")]
    OutOfPlace { sequence: u64 },
    #[error("record {sequence:#x} doesn't follow the one before it")]
    BrokenChain { sequence: u64 },
    #[error("record {sequence:#x} has a lower reboot counter than the one before it")]
    LowerRebootCounter { sequence: u64 },
    /// The node found its log corrupt at some earlier time, and wrote a record about the damage.
    #[error("record {sequence:#x} reports earlier damage: {note}")]
    EarlierDamage { sequence: u64, note: String },
    /// The record's hash differs from the hash in the head or in an [`Anchor`](crate::Anchor).
    #[error("record {sequence:#x} differs from the one that was written")]
    KnownRecordDiffers { sequence: u64 },
    /// An anchor identifies a record beyond the end of the stream.
    #[error("record {sequence:#x} was written, but is missing")]
    KnownRecordMissing { sequence: u64 },
    /// The head file is missing.
    #[error("it's missing, so the end of the stream is unknown")]
    NoHead,
    /// The head is authentic, but belongs to the stream named `hsm`.
    #[error("this is the end of another stream, {hsm}")]
    OtherHead { hsm: String },
    /// More records follow the head than the daemon ever writes before it updates the head. `written` is the
    /// number of records according to the head, and `found` is the actual number.
    #[error("it's outdated: it counts {written:#x} records, but the stream contains {found:#x}")]
    OldHead { written: u64, found: u64 },
}

fn describe_missing(first: u64, last: u64) -> String {
    if first == last {
        format!("record {first:#x} is missing")
    } else {
        format!("records {first:#x} to {last:#x} are missing")
    }
}
