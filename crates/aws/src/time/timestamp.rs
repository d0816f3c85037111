//! Points in time.

use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use strongroom_model::{DateTime, SECONDS_PER_DAY};

/// The seconds of a day, for [`Timestamp::plus_seconds`].
pub const DAY: i64 = SECONDS_PER_DAY.cast_signed();

/// A point in time, in milliseconds since 1970. Stored records contain this number; the API uses seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Timestamp(i64);

impl Timestamp {
    /// Returns the present time.
    pub fn now() -> Self {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
    }

    /// Creates a time from milliseconds since 1970.
    pub const fn from_millis(millis: i64) -> Self {
        Self(millis)
    }

    /// Creates a time from seconds since 1970.
    pub const fn from_seconds(seconds: i64) -> Self {
        Self(0).plus_seconds(seconds)
    }

    /// Returns the milliseconds since 1970.
    pub const fn millis(self) -> i64 {
        self.0
    }

    /// Returns the time `seconds` later.
    pub const fn plus_seconds(self, seconds: i64) -> Self {
        Self(self.0.saturating_add(seconds.saturating_mul(1000)))
    }

    /// Returns the whole seconds since 1970.
    pub const fn whole_seconds(self) -> i64 {
        self.0 / 1000
    }

    /// Returns the seconds since 1970.
    #[expect(clippy::cast_precision_loss, reason = "2^53 milliseconds are 285,000 years")]
    pub fn seconds(self) -> f64 {
        self.0 as f64 / 1000.0
    }
}

impl Timestamp {
    /// Returns the time in the form of records, such as `2026-11-22T03:40:59Z`.
    pub fn to_text(self) -> String {
        let DateTime { year, month, day, hour, minute, second } =
            DateTime::from_unix(u64::try_from(self.0 / 1000).unwrap_or_default());
        format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}Z")
    }

    /// Parses a time as people write it in policies: seconds since 1970, or a date such as `2026-11-22` with
    /// or without a time in UTC, such as `T03:40:59Z`.
    pub fn read(text: &str) -> Option<Self> {
        if let Ok(seconds) = text.parse::<u32>() {
            return Some(Self(i64::from(seconds) * 1000));
        }
        let (date, time) = text.split_once('T').unwrap_or((text, "00:00:00"));
        let time = time.strip_suffix('Z').unwrap_or(time);
        let time = time.split_once('.').map_or(time, |(whole, _)| whole);
        let parts = |text: &str, separator| -> Option<[u16; 3]> {
            text.split(separator).map(|part| part.parse().ok()).collect::<Option<Vec<_>>>()?.try_into().ok()
        };
        let ([year, month, day], [hour, minute, second]) = (parts(date, '-')?, parts(time, ':')?);
        let small = |number: u16| u8::try_from(number).ok();
        let time = DateTime {
            year,
            month: small(month)?,
            day: small(day)?,
            hour: small(hour)?,
            minute: small(minute)?,
            second: small(second)?,
        };
        Some(Self(i64::try_from(time.to_unix()?).ok()?.checked_mul(1000)?))
    }

    /// Returns the time in the form of signatures, such as `20261122T034059Z`.
    pub fn to_instant(self) -> String {
        self.to_text().replace(['-', ':'], "")
    }
}

/// Encodes times for the API: a number in JSON, tag 1 in CBOR.
pub mod wire {
    use ciborium::tag::Required;
    use serde::{Serialize, Serializer};

    use super::Timestamp;

    /// Encodes a time.
    ///
    /// # Errors
    ///
    /// The encoder's.
    pub fn serialize<S: Serializer>(instant: &Option<Timestamp>, to: S) -> Result<S::Ok, S::Error> {
        let Some(instant) = instant else { return to.serialize_none() };
        let whole = (instant.0 % 1000 == 0).then_some(instant.0 / 1000);
        match (to.is_human_readable(), whole) {
            (true, Some(whole)) => to.serialize_i64(whole),
            (true, None) => to.serialize_f64(instant.seconds()),
            (false, Some(whole)) => Required::<i64, 1>(whole).serialize(to),
            (false, None) => Required::<f64, 1>(instant.seconds()).serialize(to),
        }
    }
}
