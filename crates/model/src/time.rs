//! Conversions between seconds since 1970 and calendar dates, always in UTC.

use time::{Date, Month, OffsetDateTime, Time};

/// The number of seconds in a day.
pub const SECONDS_PER_DAY: u64 = 24 * 3600;

/// A date and a time of day in the Gregorian calendar, in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DateTime {
    /// The year, from 1970 to 9999.
    pub year: u16,
    /// The month, from 1 to 12.
    pub month: u8,
    /// The day of the month, from 1 to 31.
    pub day: u8,
    /// The hour, from 0 to 23.
    pub hour: u8,
    /// The minute, from 0 to 59.
    pub minute: u8,
    /// The second, from 0 to 59, or 60 for a leap second.
    pub second: u8,
}

impl DateTime {
    /// The Unix time of 9999-12-31 23:59:59, the last second that a four-digit year can express.
    const MAX_UNIX_TIME: i64 = 253_402_300_799;

    /// Converts seconds since 1970. Times after the year 9999 are clamped to the last second of that year.
    pub fn from_unix(seconds: u64) -> Self {
        let seconds = i64::try_from(seconds).unwrap_or(i64::MAX).min(Self::MAX_UNIX_TIME);
        let time = OffsetDateTime::from_unix_timestamp(seconds).unwrap_or(OffsetDateTime::UNIX_EPOCH);

        Self {
            year: time.year().unsigned_abs() as u16,
            month: time.month().into(),
            day: time.day(),
            hour: time.hour(),
            minute: time.minute(),
            second: time.second(),
        }
    }

    /// Converts to seconds since 1970, clamping earlier times to 0. Returns `None` for a date or time that
    /// doesn't exist.
    pub fn to_unix(self) -> Option<u64> {
        // A `Time` has no second 60, so a leap second is converted as second 59 plus one. In Unix
        // time, it then has the same number as the second that follows it.
        let leap_second = u8::from(self.second == 60);

        let month = Month::try_from(self.month).ok()?;
        let date = Date::from_calendar_date(self.year.into(), month, self.day).ok()?;
        let time = Time::from_hms(self.hour, self.minute, self.second - leap_second).ok()?;

        let seconds = date.with_time(time).assume_utc().unix_timestamp() + i64::from(leap_second);
        Some(u64::try_from(seconds).unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_and_seconds_are_converted_both_ways() {
        for (seconds, [year, month, day, hour, minute, second]) in [
            (0, [1970, 1, 1, 0, 0, 0]),
            (951_782_399, [2000, 2, 28, 23, 59, 59]),
            (951_782_400, [2000, 2, 29, 0, 0, 0]),
            (1_709_251_199, [2024, 2, 29, 23, 59, 59]),
            (1_735_689_599, [2024, 12, 31, 23, 59, 59]),
            (4_107_542_400, [2100, 3, 1, 0, 0, 0]),
            (253_402_300_799, [9999, 12, 31, 23, 59, 59]),
        ] {
            let [month, day, hour, minute, second] =
                [month, day, hour, minute, second].map(|part| part as u8);
            let time = DateTime { year, month, day, hour, minute, second };
            assert_eq!(DateTime::from_unix(seconds), time);
            assert_eq!(time.to_unix(), Some(seconds));
        }
        assert_eq!(DateTime::from_unix(u64::MAX), DateTime::from_unix(253_402_300_799));
    }

    #[test]
    fn times_that_do_not_exist_are_refused() {
        let midnight = DateTime { year: 2023, month: 3, day: 1, hour: 0, minute: 0, second: 0 };
        assert_eq!(DateTime { year: 1950, ..midnight }.to_unix(), Some(0));
        assert_eq!(
            DateTime { second: 60, ..midnight }.to_unix(),
            DateTime { minute: 1, ..midnight }.to_unix()
        );
        for bad in [
            DateTime { month: 0, ..midnight },
            DateTime { month: 13, ..midnight },
            DateTime { month: 2, day: 29, ..midnight },
            DateTime { day: 0, ..midnight },
            DateTime { hour: 24, ..midnight },
            DateTime { minute: 60, ..midnight },
            DateTime { second: 61, ..midnight },
        ] {
            assert_eq!(bad.to_unix(), None, "{bad:?}");
        }
    }
}
