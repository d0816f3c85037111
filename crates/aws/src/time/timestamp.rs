//! Timestamps, and their formats in policies, signatures, CloudTrail records and API responses.

use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use strongroom_model::{DateTime, SECONDS_PER_DAY};

/// The number of seconds in a day, for [`Timestamp::plus_seconds`].
pub const DAY: i64 = SECONDS_PER_DAY.cast_signed();

/// A point in time, in milliseconds since 1970. Stored records contain milliseconds, but the APIs use
/// seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Timestamp(i64);

impl Timestamp {
    /// Reads the system clock.
    pub fn now() -> Self {
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self(i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX))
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

    /// Returns the time `seconds` later, saturating on overflow.
    pub const fn plus_seconds(self, seconds: i64) -> Self {
        Self(self.0.saturating_add(seconds.saturating_mul(1000)))
    }

    /// Returns the whole seconds since 1970.
    pub const fn whole_seconds(self) -> i64 {
        self.0 / 1000
    }

    /// Returns the seconds since 1970, with the milliseconds as a fraction.
    #[expect(clippy::cast_precision_loss, reason = "2^53 milliseconds are 285,000 years")]
    pub fn seconds(self) -> f64 {
        self.0 as f64 / 1000.0
    }

    /// Formats the time as RFC 3339 in UTC, such as `2026-11-22T03:40:59Z`.
    pub fn to_text(self) -> String {
        let DateTime { year, month, day, hour, minute, second } =
            DateTime::from_unix(u64::try_from(self.whole_seconds()).unwrap_or_default());
        format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}Z")
    }

    /// Formats the time for the `X-Amz-Date` header, such as `20261122T034059Z`.
    pub fn to_amz_date(self) -> String {
        self.to_text().replace(['-', ':'], "")
    }

    /// Parses a time in one of the forms that policies allow: seconds since 1970, a date such as
    /// `2026-11-22`, or a date with a time in UTC such as `2026-11-22T03:40:59Z`. A fraction of a second is
    /// ignored.
    pub fn read(text: &str) -> Option<Self> {
        if let Ok(seconds) = text.parse::<u32>() {
            return Some(Self::from_seconds(seconds.into()));
        }

        let (date, time) = text.split_once('T').unwrap_or((text, "00:00:00"));
        let time = time.strip_suffix('Z').unwrap_or(time);
        let time = time.split_once('.').map_or(time, |(whole, _fraction)| whole);

        let [year, month, day] = three_numbers(date, '-')?;
        let [hour, minute, second] = three_numbers(time, ':')?;
        let date_time = DateTime {
            year,
            month: month.try_into().ok()?,
            day: day.try_into().ok()?,
            hour: hour.try_into().ok()?,
            minute: minute.try_into().ok()?,
            second: second.try_into().ok()?,
        };

        let seconds = i64::try_from(date_time.to_unix()?).ok()?;
        Some(Self(seconds.checked_mul(1000)?))
    }
}

/// Parses exactly three numbers with a separator between them, such as `03:40:59`.
fn three_numbers(text: &str, separator: char) -> Option<[u16; 3]> {
    let numbers: Option<Vec<_>> = text.split(separator).map(|part| part.parse().ok()).collect();
    numbers?.try_into().ok()
}

/// Serializes the timestamps of API responses, for use with `#[serde(serialize_with)]`.
pub mod wire {
    use ciborium::tag::Required;
    use serde::{Serialize, Serializer};

    use super::Timestamp;

    /// Serializes a time as seconds since 1970. Whole seconds become an integer, and other times a float.
    ///
    /// # Errors
    ///
    /// Returns the serializer's error.
    pub fn serialize<S: Serializer>(time: &Option<Timestamp>, serializer: S) -> Result<S::Ok, S::Error> {
        let Some(time) = time else { return serializer.serialize_none() };

        if time.millis() % 1000 == 0 {
            serialize_seconds(time.whole_seconds(), serializer)
        } else {
            serialize_seconds(time.seconds(), serializer)
        }
    }

    /// Writes a plain number in JSON, and a number with tag 1 (epoch time) in CBOR.
    fn serialize_seconds<S: Serializer>(seconds: impl Serialize, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            seconds.serialize(serializer)
        } else {
            Required::<_, 1>(seconds).serialize(serializer)
        }
    }
}
