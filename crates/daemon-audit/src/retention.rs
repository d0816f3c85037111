//! The record that allows a stream to begin after its first records.
//!
//! It's chained and authenticated like any other, so only the daemon can declare records expired, and an
//! export carries the proof with it.

use strongroom_model::SECONDS_PER_DAY;
use strongroom_node::audit::{Event, log_expired, opcode};

use super::chain::ChainKey;
use super::record::Record;

/// The text before the first sequence number that remains. Stored logs depend on it.
const BEFORE: &str = "records before 0x";

/// Returns whether a record is older than the retention. `now` is in seconds since 1970.
pub(super) fn has_expired(record: &Record, retention_days: u32, now: u64) -> bool {
    record.time_usecs / 1_000_000 < now.saturating_sub(u64::from(retention_days) * SECONDS_PER_DAY)
}

/// Returns the event that declares all records before `first` expired.
pub(super) fn event(first: u64, retention_days: u32) -> Event {
    log_expired(format!("{BEFORE}{first:x} expired, with retention_days = {retention_days}"))
}

/// Returns the stream and its first remaining record for each authentic line of [`event`].
pub(super) fn declared<'a>(key: &ChainKey, lines: impl Iterator<Item = &'a [u8]>) -> Vec<(String, u64)> {
    let name = opcode::LOG_EXPIRED.name;
    let candidates = lines.filter(|line| str::from_utf8(line).is_ok_and(|line| line.contains(name)));
    let declarations = candidates.filter_map(|line| {
        let record = key.open(line).filter(|record| record.opcode_name() == name)?;
        let (first, _) = record.note.as_deref()?.strip_prefix(BEFORE)?.split_once(' ')?;
        Some((record.hsm, u64::from_str_radix(first, 16).ok()?))
    });
    declarations.collect()
}

/// Returns the first record that a stream must have: `from`, unless more have expired.
pub(super) fn first_required(declared: &[(String, u64)], hsm: &str, from: u64) -> u64 {
    declared.iter().filter(|(of, _)| of == hsm).map(|(_, first)| *first).fold(from, u64::max)
}
