//! Warns of a system clock that has jumped ahead of the *confirmed time*. The confirmed time decides when
//! keys and backups are deleted, and follows a jump only after a day.

use strongroom_daemon_control::{Problem, Severity};
use strongroom_model::SECONDS_PER_DAY;

use crate::manager::ClusterManager;

/// The smallest jump that is reported. A shorter jump usually means only that the machine was turned off, so
/// it needs no warning, although it may postpone deletions too.
const MIN_REPORTED_DAYS: u64 = 7;

/// Returns a warning if the system clock is at least [`MIN_REPORTED_DAYS`] ahead of the confirmed time.
pub(super) fn problem(manager: &ClusterManager) -> Option<Problem> {
    let days = manager.confirmed_time().lag() / SECONDS_PER_DAY;
    if days < MIN_REPORTED_DAYS {
        return None;
    }

    let text = format!("The clock is {days} days ahead of the last time that the daemon saw");
    let cause = "Keys and backups that are due for deletion are kept until the daemon has run for 24 hours. \
        Fix the clock, or run `strongroom clock confirm` if the time is right";
    Some(Problem::of_daemon(Severity::Warning, text, cause))
}
