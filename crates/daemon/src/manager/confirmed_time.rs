//! The confirmed time, which decides when keys and backups are permanently deleted.
//!
//! This time follows a forward jump of the system clock only after the daemon has run for a day with the new
//! time, or after an operator has confirmed the jump. A wrong clock therefore can't cause an early deletion.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use strongroom_cluster::SystemClock;
use strongroom_daemon_home::{Home, files};
use strongroom_model::SECONDS_PER_DAY;
use strongroom_node::Clock;

/// The largest step of the clock that doesn't count as a jump. A step of this size is harmless, because no
/// waiting period for a deletion is shorter than a week.
const MAX_STEP_SECONDS: u64 = SECONDS_PER_DAY;
/// How long the daemon must run after a jump before it trusts the new time.
const PROBATION_SECONDS: u64 = SECONDS_PER_DAY;
const SAVE_INTERVAL: Duration = Duration::from_secs(600);

/// The system time, without its recent jumps.
pub(crate) struct ConfirmedTime {
    file: PathBuf,
    /// The state, and when it was last updated.
    state: Mutex<(State, Instant)>,
    /// When the file was last written, or `None` if it must be written at the next opportunity.
    last_saved: Mutex<Option<Instant>>,
}

/// The content of `clock.json`. All values are in seconds, and times count from 1970.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct State {
    /// The system time at the last update.
    seen: u64,
    /// The confirmed time at the last update, which is never ahead of `seen`.
    confirmed: u64,
    /// How long the daemon has run since the last jump.
    since_jump: u64,
}

impl ConfirmedTime {
    /// Reads the saved state. If the file is missing or invalid, starts at the time of the last backup, or
    /// else at the system time.
    pub(crate) fn open(home: &Home, last_backup: Option<u64>) -> Self {
        let file = home.clock();
        let stored = fs::read(&file).ok().and_then(|text| serde_json::from_slice(&text).ok());
        let state = stored.unwrap_or_else(|| State::at(last_backup.unwrap_or_else(|| SystemClock.now())));

        let time = Self { file, state: Mutex::new((state, Instant::now())), last_saved: Mutex::default() };
        if stored.is_none() {
            time.save_if_due();
        }
        time
    }

    /// Returns the confirmed time, in seconds since 1970.
    pub(crate) fn now(&self) -> u64 {
        self.update().confirmed
    }

    /// Returns by how many seconds the confirmed time is behind the system time.
    pub(crate) fn lag(&self) -> u64 {
        let state = self.update();
        state.seen - state.confirmed
    }

    /// Accepts the system time as correct.
    pub(crate) fn confirm(&self) {
        self.set(SystemClock.now());
    }

    /// Sets the confirmed time to `time`, such as the creation time of a restored backup. If the system time
    /// is far ahead of it, the difference counts as a new jump.
    pub(crate) fn set(&self, time: u64) {
        *self.state.lock() = (State::at(time), Instant::now());
        *self.last_saved.lock() = None;
        self.save_if_due();
    }

    /// Saves the state, unless it was saved within the last [`SAVE_INTERVAL`].
    pub(crate) fn save_if_due(&self) {
        let mut last_saved = self.last_saved.lock();
        if last_saved.is_some_and(|last_saved| last_saved.elapsed() < SAVE_INTERVAL) {
            return;
        }

        *last_saved = Some(Instant::now());
        let text = serde_json::to_vec(&self.update()).expect("it has only numbers");
        // Only log a failure. After a restart, an outdated file can postpone deletions, but can't make them
        // early.
        if let Err(error) = files::replace(&self.file, &text, files::PRIVATE) {
            tracing::info!("{} can't be written: {error}", self.file.display());
        }
    }

    /// Advances the state to the present, and returns it.
    fn update(&self) -> State {
        let (state, updated) = &mut *self.state.lock();
        let elapsed = updated.elapsed().as_secs();
        // Advance by whole seconds only, so that the remaining fraction counts toward the next update.
        *updated += Duration::from_secs(elapsed);
        *state = state.after(elapsed, SystemClock.now());
        *state
    }
}

/// Returns whether the system time `now` is so far ahead of the confirmed time that deletions must wait.
pub(crate) const fn is_jump(confirmed: u64, now: u64) -> bool {
    now > confirmed.saturating_add(MAX_STEP_SECONDS)
}

impl State {
    const fn at(time: u64) -> Self {
        Self { seen: time, confirmed: time, since_jump: 0 }
    }

    /// Returns the state after the daemon has run for `elapsed` more seconds, when the system clock shows
    /// `now`.
    fn after(self, elapsed: u64, now: u64) -> Self {
        let has_jumped = now.abs_diff(self.seen.saturating_add(elapsed)) > MAX_STEP_SECONDS;
        let since_jump = if has_jumped { 0 } else { self.since_jump.saturating_add(elapsed) };
        let confirmed = self.confirmed.saturating_add(elapsed);
        if !is_jump(confirmed, now) || since_jump >= PROBATION_SECONDS {
            return Self::at(now);
        }

        if has_jumped {
            let days = (now - confirmed) / SECONDS_PER_DAY;
            tracing::info!(
                "the clock is {days} days ahead of the last time that the daemon saw, so deletions are \
                 postponed for a day"
            );
        }
        Self { seen: now, confirmed, since_jump }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = SECONDS_PER_DAY;

    #[test]
    fn jump_is_confirmed_after_a_day_of_running() {
        assert_eq!(State::at(9 * DAY).after(0, 10 * DAY).confirmed, 10 * DAY);
        let jumped = State::at(10 * DAY).after(5, 900 * DAY);
        assert_eq!(jumped.confirmed, 10 * DAY + 5);
        let later = jumped.after(DAY - 1, 901 * DAY - 1);
        assert_eq!(later.confirmed, 11 * DAY + 4);
        assert_eq!(later.after(1, 901 * DAY).confirmed, 901 * DAY);
        // A second jump starts the day again, and a corrected clock ends it.
        assert_eq!(later.after(1, 2000 * DAY).after(9, 2000 * DAY + 9).confirmed, 11 * DAY + 14);
        assert_eq!(jumped.after(0, 10 * DAY + 60).confirmed, 10 * DAY + 60);
    }
}
