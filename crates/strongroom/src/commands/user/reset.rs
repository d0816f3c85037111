//! `strongroom user reset-password`, which sets a user's password without a login.

use strongroom_daemon_control::{ControlRequest, ResetPassword, call};

use super::{display_name, password_output, update_saved_password, user_json};
use crate::args;
use crate::commands::node::select;
use crate::daemon::map_rejection;
use crate::error::{CliError, ErrorCode};
use crate::input::password::{self, blob};
use crate::output::{Output, paragraph};

/// Resets a password through the daemon's control socket, which only the daemon's owner can use.
pub(super) fn run(arguments: &args::ResetPassword) -> Result<Output, CliError> {
    let args::ResetPassword { selector, username, role, password: password_option, deregister_mfa } =
        arguments;
    let (home, cluster) = select(&selector.home, selector.cluster.as_deref())?;
    let password = password::read_new(&format!("the new password of {username}"), password_option.as_ref())?;

    let reset = ResetPassword {
        cluster: cluster.clone(),
        role: *role,
        user: username.clone(),
        password: blob(&password),
        deregister_mfa: *deregister_mfa,
    };
    call::<()>(&home, ControlRequest::ResetPassword(reset)).map_err(map_rejection(ErrorCode::Cluster))?;
    let password_file =
        update_saved_password(&home, &cluster, *role, username, &password, password_option.as_ref())?;

    let name = display_name(*role, username);
    let text = paragraph(format!("Reset the password of {name}. The audit log has recorded it."));
    Ok(password_output(text, user_json(*role, username), password_file))
}
