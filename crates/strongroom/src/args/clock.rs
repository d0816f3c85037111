//! The arguments of `strongroom clock`, which confirms the system time after the clock has jumped.

use clap::Subcommand;

use super::HomeOption;

pub(super) const HELP: &str = "\
Examples:
  strongroom clock confirm    the system's time is right";

#[derive(Debug, Subcommand)]
pub(crate) enum ClockCommand {
    /// Trust the system's time, so that due deletions happen now
    ///
    /// After the clock has jumped ahead by more than a day, the daemon deletes no keys, CAs and backups
    /// because of the new time until it has run for 24 hours. This command ends that wait.
    Confirm(HomeOption),
}
