//! `strongroom clock confirm`.

use serde_json::json;
use strongroom_daemon_control::{ControlRequest, call};

use crate::args::ClockCommand;
use crate::error::CliError;
use crate::output::{Output, paragraph};

/// Ends the wait that follows a jump of the clock.
pub(crate) fn run(ClockCommand::Confirm(home): &ClockCommand) -> Result<Output, CliError> {
    call::<()>(&super::enter_home(home)?, ControlRequest::ConfirmClock)?;
    let message = "The daemon trusts the system's time, and deletes what is due";
    Ok(paragraph(format!("{message}.")).with_json(json!({ "message": message })))
}
