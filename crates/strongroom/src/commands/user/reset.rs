//! `strongroom user reset-password`.

use strongroom_daemon_control::{ControlRequest, ResetPassword, call};

use super::{name_and_role, named, save_password, with_saved};
use crate::args;
use crate::commands::node::select;
use crate::daemon::map_rejection;
use crate::error::{CliError, ErrorCode};
use crate::input::password::{self, blob};
use crate::output::{Output, paragraph};

/// Sets a password over the control socket, which only the daemon's owner can use.
pub(super) fn run(arguments: &args::ResetPassword) -> Result<Output, CliError> {
    let args::ResetPassword { selector, username, role, password: given, deregister_mfa } = arguments;
    let (home, cluster) = select(&selector.home, selector.cluster.as_deref())?;
    let password = password::read_new(&format!("the new password of {username}"), given.as_ref())?;
    let reset = ResetPassword {
        cluster: cluster.clone(),
        role: *role,
        user: username.clone(),
        password: blob(&password),
        deregister_mfa: *deregister_mfa,
    };
    call::<()>(&home, ControlRequest::ResetPassword(reset)).map_err(map_rejection(ErrorCode::Cluster))?;
    let saved = save_password(&home, &cluster, *role, username, &password, given.as_ref())?;
    let text = paragraph(format!(
        "Reset the password of {}. The audit log has recorded it.",
        named(*role, username)
    ));
    Ok(with_saved(text, name_and_role(username, *role), saved))
}
