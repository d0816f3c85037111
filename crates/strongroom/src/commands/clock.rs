//! `strongroom clock confirm`, which tells the daemon that the system time is correct.
//!
//! After the clock has jumped far ahead, the daemon postpones the scheduled deletions of keys, CAs and
//! backups, because they can't be undone. A confirmation lets these deletions proceed.

use serde_json::json;
use strongroom_daemon_control::{ControlRequest, call};

use crate::args::ClockCommand;
use crate::error::CliError;
use crate::output::{Output, paragraph};

/// Sends the confirmation to the daemon.
pub(crate) fn run(command: &ClockCommand) -> Result<Output, CliError> {
    let ClockCommand::Confirm(home_option) = command;
    let home = super::enter_home(home_option)?;
    call::<()>(&home, ControlRequest::ConfirmClock)?;

    let message = "The daemon now trusts the system time, and resumes scheduled deletions";
    Ok(paragraph(format!("{message}.")).with_json(json!({ "message": message })))
}
