//! `strongroom user change-mfa`.

use std::path::Path;

use strongroom_model::Role;
use strongroom_wire::{ChallengeKind, Extras, OwnKey, Request};

use super::{described, is_registered, name_and_role, named, set_password, with_saved};
use crate::args::{ApprovalOption, User};
use crate::commands::second_factor;
use crate::error::{CliError, ErrorCode};
use crate::input::{password, prompt};
use crate::output::{Output, paragraph};
use crate::session::{LoggedInUser, SessionManager};
use crate::system::files::read_key_file;

/// Sets up the second factor of the logged-in user, who also approves with its key.
pub(crate) fn register(
    sessions: &SessionManager,
    user: &User,
    token: &Path,
    change_password: bool,
    change_quorum: bool,
) -> Result<Output, CliError> {
    let session = sessions.login(&user.access, user.role)?;
    let logged_in = session.require_login()?;
    if logged_in != (LoggedInUser { role: user.role, user: user.username.clone() }) {
        return Err(CliError::new(
            ErrorCode::Login,
            format!(
                "only {} {} can set up that user's second factor, but {} {} is logged in",
                user.role, user.username, logged_in.role, logged_in.user
            ),
        ));
    }
    if !change_quorum && is_registered(&session, user)? {
        return Err(CliError::new(
            ErrorCode::Login,
            format!(
                "{} {} has already registered a key: add --change-quorum to replace it",
                user.role, user.username
            ),
        ));
    }

    let password = change_password.then(|| password::read_new("the new password", None)).transpose()?;
    let proof =
        second_factor::signed(&session, ChallengeKind::Registration, user.role, &user.username, token)?;
    let public_key = read_key_file(&prompt::ask_path("Enter public key PEM file path")?)?.public_key()?;
    let key = OwnKey { public_key, proof };
    let request = Request::ChangeMfa { role: user.role, user: user.username.clone(), key: Some(key) };
    session.execute(&Extras::default(), &request)?;

    let mut saved = None;
    if let Some(password) = password {
        saved = set_password(&session, user, &password, None, &Extras::default(), Request::ChangePassword)
            .map_err(|error| error.after_success("the second factor is set up"))?;
    }
    let text = paragraph(format!("Set up the second factor of {}.", named(user.role, &user.username)));
    Ok(with_saved(text, name_and_role(&user.username, user.role), saved))
}

/// Removes a second factor, and with it the key for approvals.
pub(crate) fn deregister(
    sessions: &SessionManager,
    user: &User,
    approval: &ApprovalOption,
) -> Result<Output, CliError> {
    let (session, extras) = sessions.login_with_approval(&user.access, Role::Admin, approval)?;
    let request = Request::ChangeMfa { role: user.role, user: user.username.clone(), key: None };
    session.execute(&extras, &request)?;
    Ok(described("Removed the second factor of", user))
}
