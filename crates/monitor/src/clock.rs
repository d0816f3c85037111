//! The time of calls and marks. It never jumps: only answers convert it to the system's time.

use std::sync::LazyLock;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;

/// The system's clock has jumped if it differs by more than this, in microseconds.
const JUMP: u64 = 2_000_000;

static START: LazyLock<Instant> = LazyLock::new(Instant::now);

/// A moment, as the time since the process first asked for one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment(pub(crate) Duration);

impl Moment {
    /// Returns the present moment.
    pub fn now() -> Self {
        Self(START.elapsed())
    }

    /// Returns the moment of an instant.
    pub fn of(instant: Instant) -> Self {
        Self(instant.saturating_duration_since(*START))
    }

    /// Returns the time since an earlier moment.
    pub const fn since(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }

    pub(crate) const fn second(self) -> u64 {
        self.0.as_secs()
    }

    pub(crate) const fn of_second(second: u64) -> Self {
        Self(Duration::from_secs(second))
    }
}

/// Converts between moments and the system's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Epoch {
    /// The system's time at the first moment, in microseconds since 1970.
    pub(crate) micros: i64,
}

impl Epoch {
    fn now() -> Self {
        let now = Moment::now();
        let since_1970 = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        Self { micros: micros(since_1970) - micros(now.0) }
    }

    /// Returns a moment in milliseconds since 1970.
    pub fn time(self, moment: Moment) -> f64 {
        self.micros.saturating_add(micros(moment.0)) as f64 / 1e3
    }

    /// Returns the moment of a time in milliseconds since 1970; the first moment for an earlier one.
    pub fn moment(self, time: f64) -> Moment {
        let micros = ((time * 1e3).round() as i64).saturating_sub(self.micros);
        Moment(Duration::from_micros(u64::try_from(micros).unwrap_or(0)))
    }
}

/// Keeps one epoch as long as the system's clock doesn't jump, so that a call has the same time in each answer.
#[derive(Debug)]
pub struct Clock(Mutex<Epoch>);

impl Default for Clock {
    fn default() -> Self {
        Self(Mutex::new(Epoch::now()))
    }
}

impl Clock {
    /// Returns the epoch.
    pub fn epoch(&self) -> Epoch {
        *self.0.lock()
    }

    /// Follows the system's clock. If that has jumped, returns how far and which way, such as `3 days back`.
    pub fn follow(&self) -> Option<String> {
        self.follow_to(Epoch::now()).map(distance)
    }

    fn follow_to(&self, now: Epoch) -> Option<i64> {
        let mut epoch = self.0.lock();
        let jump = now.micros - epoch.micros;
        (jump.unsigned_abs() > JUMP).then(|| {
            *epoch = now;
            (jump as f64 / 1e6).round() as i64
        })
    }
}

/// Describes a jump in the largest unit of which it has two, as the page does with ages.
fn distance(seconds: i64) -> String {
    let (length, direction) = (seconds.unsigned_abs(), if seconds < 0 { "back" } else { "ahead" });
    let units = [("days", 86_400), ("h", 3600), ("min", 60)];
    let (unit, size) = units.into_iter().find(|(_, size)| length >= 2 * size).unwrap_or(("s", 1));
    format!("{} {unit} {direction}", (length + size / 2) / size)
}

fn micros(duration: Duration) -> i64 {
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

        assert_eq!(clock.follow_to(Epoch { micros: start.micros + 900_000 }), None);
        assert_eq!(clock.epoch(), start);
        assert_eq!(clock.follow_to(Epoch { micros: start.micros - 3_600_000_000 }), Some(-3600));
        assert_eq!(clock.epoch().time(moment), start.time(moment) - 3_600_000.0);
    }

    #[test]
    fn a_jump_has_a_unit_that_people_can_read() {
        assert_eq!(
            [3, -119, 3599, -7200, 259_199, -315_360_000].map(distance),
            ["3 s ahead", "119 s back", "60 min ahead", "2 h back", "3 days ahead", "3650 days back"]
        );
    }
}
