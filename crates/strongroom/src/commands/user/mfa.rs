//! `strongroom user change-mfa`, which sets up or removes a user's second factor.
//!
//! The second factor is a key pair, which also serves as the user's key for quorum approvals.

use std::path::Path;

use strongroom_model::Role;
use strongroom_wire::{ChallengeKind, Extras, OwnKey, Request};

use super::{display_name, password_output, query_user, set_password, user_json};
use crate::args::{ApprovalOption, User};
use crate::commands::second_factor::prompt_for_signatures;
use crate::error::{CliError, ErrorCode};
use crate::input::{password, prompt};
use crate::output::{Output, paragraph};
use crate::session::{Session, SessionManager};
use crate::system::files::read_key_file;

/// Sets up a second factor for the logged-in user, who must sign the challenges in `token_file`.
///
/// With `change_password`, the command also prompts for a new password and sets it. `change_quorum` (the
/// option `--change-quorum`) allows replacing a key that the user has already registered.
pub(super) fn register(
    sessions: &SessionManager,
    user: &User,
    token_file: &Path,
    change_password: bool,
    change_quorum: bool,
) -> Result<Output, CliError> {
    let session = sessions.login(&user.access, user.role)?;
    check_logged_in_as(&session, user)?;
    if !change_quorum {
        check_has_no_key(&session, user)?;
    }

    // The new password has no command-line option, so it comes from a prompt.
    let password_option = None;
    let new_password =
        if change_password { Some(password::read_new("the new password", password_option)?) } else { None };
    let proof =
        prompt_for_signatures(&session, ChallengeKind::Registration, user.role, &user.username, token_file)?;
    let public_key_file = prompt::ask_path("Enter public key PEM file path")?;
    let key = OwnKey { public_key: read_key_file(&public_key_file)?.public_key()?, proof };

    let request = Request::ChangeMfa { role: user.role, user: user.username.clone(), key: Some(key) };
    session.execute(&Extras::default(), &request)?;

    let mut password_file = None;
    if let Some(password) = new_password {
        let extras = Extras::default();
        password_file =
            set_password(&session, user, &password, password_option, &extras, Request::ChangePassword)
                .map_err(|error| error.after_success("the second factor is set up"))?;
    }

    let text = paragraph(format!("Set up the second factor of {}.", display_name(user.role, &user.username)));
    Ok(password_output(text, user_json(user.role, &user.username), password_file))
}

/// Removes a user's second factor, and with it the user's key for quorum approvals.
pub(super) fn deregister(
    sessions: &SessionManager,
    user: &User,
    approval: &ApprovalOption,
) -> Result<Output, CliError> {
    let (session, extras) = sessions.login_with_approval(&user.access, Role::Admin, approval)?;
    let request = Request::ChangeMfa { role: user.role, user: user.username.clone(), key: None };
    session.execute(&extras, &request)?;

    let text =
        paragraph(format!("Removed the second factor of {}.", display_name(user.role, &user.username)));
    Ok(text.with_json(user_json(user.role, &user.username)))
}

fn check_logged_in_as(session: &Session, user: &User) -> Result<(), CliError> {
    let logged_in = session.require_login()?;
    if logged_in.role == user.role && logged_in.user == user.username {
        return Ok(());
    }

    let message = format!(
        "only {} {} can set up that user's second factor, but {} {} is logged in",
        user.role, user.username, logged_in.role, logged_in.user
    );
    Err(CliError::new(ErrorCode::Login, message))
}

/// Fails if the user has already registered a key, as a second factor or for quorum approvals.
fn check_has_no_key(session: &Session, user: &User) -> Result<(), CliError> {
    if query_user(session, user)?.is_some_and(|info| info.mfa || info.quorum) {
        let message = format!(
            "{} {} has already registered a key: add --change-quorum to replace it",
            user.role, user.username
        );
        return Err(CliError::new(ErrorCode::Login, message));
    }
    Ok(())
}
