//! Monotonic timestamps for the calls and events in a cluster's timeline.
//!
//! The timeline stores [`Moment`]s, which never jump when the system clock is set. They are converted to
//! system time only when the console responds to a request.

use std::sync::LazyLock;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;

/// The maximum drift between the system clock and the monotonic clock, in microseconds. A larger difference
/// counts as a jump of the system clock.
const MAX_DRIFT_MICROS: u64 = 2_000_000;

/// The instant from which all moments are measured. It's fixed when the process creates its first moment.
static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);

/// A point in monotonic time, stored as the duration since the process created its first moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment(pub(crate) Duration);

impl Moment {
    /// Returns the current moment.
    pub fn now() -> Self {
        Self(ORIGIN.elapsed())
    }

    /// Converts an instant to a moment. An instant before the process's first moment maps to that first
    /// moment.
    pub fn from_instant(instant: Instant) -> Self {
        Self(instant.saturating_duration_since(*ORIGIN))
    }

    /// Returns the time that has passed from `earlier` to this moment, or zero if `earlier` is later.
    pub const fn since(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }

    /// Returns the number of the second that contains this moment.
    pub(crate) const fn second(self) -> u64 {
        self.0.as_secs()
    }

    /// Returns the moment at which the second with the given number starts.
    pub(crate) const fn from_second(second: u64) -> Self {
        Self(Duration::from_secs(second))
    }
}

/// The offset that converts between moments and system time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Epoch {
    /// The system time of the process's first moment, in microseconds since 1970.
    pub(crate) micros: i64,
}

impl Epoch {
    /// Computes the offset from the current reading of the system clock.
    fn now() -> Self {
        let now = Moment::now();
        let since_1970 = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        Self { micros: to_micros(since_1970) - to_micros(now.0) }
    }

    /// Converts a moment to milliseconds since 1970, the unit of JavaScript's timestamps.
    pub fn time(self, moment: Moment) -> f64 {
        self.micros.saturating_add(to_micros(moment.0)) as f64 / 1e3
    }

    /// Converts milliseconds since 1970 to a moment. A time before the process's first moment maps to that
    /// first moment.
    pub fn moment(self, time: f64) -> Moment {
        let micros = ((time * 1e3).round() as i64).saturating_sub(self.micros);
        Moment(Duration::from_micros(u64::try_from(micros).unwrap_or(0)))
    }
}

/// The daemon's current [`Epoch`]. The epoch changes only when the system clock jumps, so that a call keeps
/// the same timestamp in all of the console's responses.
#[derive(Debug)]
pub struct Clock(Mutex<Epoch>);

impl Default for Clock {
    fn default() -> Self {
        Self(Mutex::new(Epoch::now()))
    }
}

impl Clock {
    /// Returns the offset with which moments are currently converted to system time.
    pub fn epoch(&self) -> Epoch {
        *self.0.lock()
    }

    /// Checks whether the system clock has jumped. If so, updates the epoch and returns a description of the
    /// jump, such as `3 days back`.
    pub fn follow(&self) -> Option<String> {
        self.adopt_if_jumped(Epoch::now()).map(describe_jump)
    }

    /// Adopts `current` as the epoch if the difference amounts to a jump, and returns that jump in seconds.
    fn adopt_if_jumped(&self, current: Epoch) -> Option<i64> {
        let mut epoch = self.0.lock();
        let jump_micros = current.micros - epoch.micros;
        if jump_micros.unsigned_abs() <= MAX_DRIFT_MICROS {
            return None;
        }

        *epoch = current;
        Some((jump_micros as f64 / 1e6).round() as i64)
    }
}

/// Describes a jump, using the largest unit of which the jump spans at least two. The console's page formats
/// ages by the same rule.
fn describe_jump(seconds: i64) -> String {
    let direction = if seconds < 0 { "back" } else { "ahead" };
    let length = seconds.unsigned_abs();

    let units = [("days", 86_400), ("h", 3600), ("min", 60)];
    let (unit, unit_seconds) = units.into_iter().find(|(_, size)| length >= 2 * size).unwrap_or(("s", 1));
    let rounded = (length + unit_seconds / 2) / unit_seconds;
    format!("{rounded} {unit} {direction}")
}

fn to_micros(duration: Duration) -> i64 {
    i64::try_from(duration.as_micros()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_move_only_when_the_clock_jumps() {
        let start = Epoch { micros: 1_795_350_241_000_123 };
        let clock = Clock(Mutex::new(start));
        let moment = Moment(Duration::from_micros(3_600_000_007));
        assert_eq!(start.moment(start.time(moment)), moment);
        assert_eq!(start.moment(0.0), Moment::default());

        assert_eq!(clock.adopt_if_jumped(Epoch { micros: start.micros + 900_000 }), None);
        assert_eq!(clock.epoch(), start);
        assert_eq!(clock.adopt_if_jumped(Epoch { micros: start.micros - 3_600_000_000 }), Some(-3600));
        assert_eq!(clock.epoch().time(moment), start.time(moment) - 3_600_000.0);
    }

    #[test]
    fn a_jump_has_a_unit_that_people_can_read() {
        assert_eq!(
            [3, -119, 3599, -7200, 259_199, -315_360_000].map(describe_jump),
            ["3 s ahead", "119 s back", "60 min ahead", "2 h back", "3 days ahead", "3650 days back"]
        );
    }
}
