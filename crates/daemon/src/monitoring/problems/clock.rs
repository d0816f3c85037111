//! Warns of a system clock that has jumped ahead of the confirmed time.

use strongroom_daemon_control::{Severity, Trouble};
use strongroom_model::SECONDS_PER_DAY;

use crate::manager::ClusterManager;

/// A shorter jump of the clock, in days, is usually a machine that was off. Deletions wait in any case.
const NOTABLE_JUMP: u64 = 7;

pub(super) fn problem(manager: &ClusterManager) -> Option<Trouble> {
    let days = manager.confirmed_time().lag() / SECONDS_PER_DAY;
    if days < NOTABLE_JUMP {
        return None;
    }
    let text = format!("The clock is {days} days ahead of the last time that the daemon knows");
    let cause = "Keys and backups whose deletion is due stay until the daemon has run for 24 hours. Correct the \
                 clock, or run `strongroom clock confirm` if it's right";
    Some(Trouble::of_daemon(Severity::Warning, text, cause))
}
