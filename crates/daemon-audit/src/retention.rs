//! Decides when records expire, and defines the record that declares their expiry.
//!
//! Verification accepts that the oldest records of a log (a *stream*) are missing only if the stream contains
//! an expiry record that covers them. That record is chained and authenticated like any other, so only the
//! daemon can declare records expired, and an export includes the proof.

use std::collections::BTreeMap;
use std::fmt;

use strongroom_model::SECONDS_PER_DAY;
use strongroom_node::audit::{Event, log_expired, opcode};

use super::chain::ChainKey;
use super::record::Record;

/// Returns whether a record is older than `retention_days`. `now` is in seconds since 1970.
pub(super) fn has_expired(record: &Record, retention_days: u32, now: u64) -> bool {
    let cutoff = now.saturating_sub(u64::from(retention_days) * SECONDS_PER_DAY);
    record.time_usecs / 1_000_000 < cutoff
}

/// The `note` of an `SR_LOG_EXPIRED` record, such as `records before 0x1f expired, with retention_days = 30`.
///
/// The text reads like a message, but **it's a stored format**. A record has no other member for the sequence
/// number, so the verification in every Strongroom version parses that number out of the note. If the text
/// changed, expired records would be reported as missing, in existing logs or by other versions.
#[derive(Debug)]
pub(super) struct ExpiryNote {
    /// The sequence number of the first record that hasn't expired.
    pub(super) first_kept: u64,
    /// The retention period that was configured when the records expired. Verification ignores it.
    pub(super) retention_days: u32,
}

impl ExpiryNote {
    const PREFIX: &str = "records before 0x";

    /// Returns [`Self::first_kept`] from the text of a note. Whatever follows the number is ignored, so that
    /// a later version can reword it.
    fn parse_first_kept(text: &str) -> Option<u64> {
        let (first_kept, _) = text.strip_prefix(Self::PREFIX)?.split_once(' ')?;
        u64::from_str_radix(first_kept, 16).ok()
    }

    pub(super) fn to_event(&self) -> Event {
        log_expired(self.to_string())
    }
}

impl fmt::Display for ExpiryNote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}{:x} expired, with retention_days = {}",
            Self::PREFIX,
            self.first_kept,
            self.retention_days
        )
    }
}

/// Maps each stream's name to the first sequence number that hasn't expired, according to the stream's
/// authentic expiry records.
pub(super) struct Expiries(BTreeMap<String, u64>);

impl Expiries {
    /// Collects the expiry records among `lines`, which may belong to several streams.
    pub(super) fn collect<'a>(key: &ChainKey, lines: impl Iterator<Item = &'a [u8]>) -> Self {
        let mut by_stream = BTreeMap::new();
        for (hsm, declared) in lines.filter_map(|line| open_expiry_record(key, line)) {
            let first_kept = by_stream.entry(hsm).or_default();
            *first_kept = declared.max(*first_kept);
        }
        Self(by_stream)
    }

    /// Returns the sequence number of the first record that the stream named `hsm` must contain: `from`, or
    /// the first record that hasn't expired, whichever is later.
    pub(super) fn first_required(&self, hsm: &str, from: u64) -> u64 {
        self.0.get(hsm).map_or(from, |first_kept| from.max(*first_kept))
    }
}

/// Returns the stream name and its first kept sequence number, if `line` is an authentic expiry record.
fn open_expiry_record(key: &ChainKey, line: &[u8]) -> Option<(String, u64)> {
    // Search for the opcode's name first, which avoids computing the MACs of all the other lines.
    let opcode_name = opcode::LOG_EXPIRED.name;
    if !str::from_utf8(line).ok()?.contains(opcode_name) {
        return None;
    }

    let record = key.open(line).filter(|record| record.opcode_name() == opcode_name)?;
    let first_kept = ExpiryNote::parse_first_kept(record.note.as_deref()?)?;
    Some((record.hsm, first_kept))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Existing logs contain exactly this text, so the expected string must never change.
    #[test]
    fn expiry_note_format_is_stable() {
        const STORED: &str = "records before 0x1f4a expired, with retention_days = 365";
        let note = ExpiryNote { first_kept: 0x1f4a, retention_days: 365 };

        let event = note.to_event();
        assert_eq!((event.opcode.name, event.note.as_deref()), ("SR_LOG_EXPIRED", Some(STORED)));
        assert_eq!(ExpiryNote::parse_first_kept(STORED), Some(0x1f4a));
        assert_eq!(ExpiryNote::parse_first_kept("records before 0x1f4a are gone"), Some(0x1f4a));
    }

    #[test]
    fn expiry_note_round_trips_at_its_limits() {
        for (first_kept, retention_days) in [(1, 1), (u64::MAX, u32::MAX)] {
            let note = ExpiryNote { first_kept, retention_days };
            assert_eq!(ExpiryNote::parse_first_kept(&note.to_string()), Some(first_kept));
        }
    }

    #[test]
    fn other_text_is_not_an_expiry_note() {
        for text in [
            "",
            "records before 0x expired, with retention_days = 30",
            "records before 0x10000000000000000 expired, with retention_days = 30",
            "records after 0x5 expired, with retention_days = 30",
        ] {
            assert_eq!(ExpiryNote::parse_first_kept(text), None, "{text}");
        }
    }
}
