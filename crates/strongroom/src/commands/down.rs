//! `strongroom down`.

use serde_json::json;

use crate::args::HomeOption;
use crate::daemon;
use crate::error::CliError;
use crate::output::{Output, paragraph};

/// Stops the daemon if one runs, and its service.
pub(crate) fn run(option: &HomeOption) -> Result<Output, CliError> {
    let home = super::enter_home(option)?;
    let was_running = daemon::stop_with_service(&home)?;
    let text = match was_running {
        true if strongroom_softhsm_files::homes::is_home(home.path()) => {
            paragraph("Stopped the token's daemon. Its keys stay.")
        }
        true => {
            paragraph(format!("Stopped the daemon. Its clusters and keys stay in {}.", home.path().display()))
        }
        false => paragraph(format!("No daemon runs in {}.", home.path().display())),
    };
    Ok(text.with_json(
        json!({"home": home.path().to_string_lossy(), "running": false, "was_running": was_running}),
    ))
}
