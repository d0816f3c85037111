//! `strongroom down`, which stops the daemon of a data directory.

use serde_json::json;

use crate::args::HomeOption;
use crate::daemon;
use crate::error::CliError;
use crate::output::{Output, paragraph};

/// Stops the daemon, and its systemd service if it has one. It isn't an error if no daemon is running.
pub(crate) fn run(option: &HomeOption) -> Result<Output, CliError> {
    let home = super::enter_home(option)?;
    let was_running = daemon::stop_with_service(&home)?;

    let path = home.path();
    let message = if !was_running {
        format!("No daemon is running in {}.", path.display())
    } else if strongroom_softhsm_files::homes::is_home(path) {
        // In SoftHSM mode, each token has its own data directory and daemon, so the message refers to the
        // token.
        "Stopped the token's daemon. Its keys are kept.".to_owned()
    } else {
        format!("Stopped the daemon. Its clusters and keys stay in {}.", path.display())
    };

    let data = json!({"home": path.to_string_lossy(), "running": false, "was_running": was_running});
    Ok(paragraph(message).with_json(data))
}
