//! `strongroom login` and `logout`.
//!
//! In interactive mode, a login lasts until `logout`. As a single command, `login` only checks credentials.

use strongroom_wire::ChallengeKind;
use zeroize::Zeroizing;

use super::{second_factor, user};
use crate::args::{ClusterSelector, Login, SecondFactor};
use crate::cloudhsm_cli;
use crate::config::secrets::Secrets;
use crate::error::{CliError, ErrorCode};
use crate::input::password;
use crate::output::{Output, paragraph};
use crate::session::{Session, SessionManager};

/// The password for a login.
struct LoginPassword {
    text: Zeroizing<String>,
    /// Whether the password comes from `secrets.json` rather than from the user.
    is_saved: bool,
}

/// Logs in with a password and, if the command line requests it, with a second factor.
pub(crate) fn login(sessions: &SessionManager, arguments: &Login) -> Result<Output, CliError> {
    let Login { selector, username, role, .. } = arguments;
    let session = sessions.connect(selector)?;
    check_not_logged_in(&session, arguments)?;

    let password = read_password(&session, arguments)?;
    let signed_challenges = match &arguments.factor {
        None => None,
        Some(SecondFactor::MfaTokenSign { token }) => Some(second_factor::prompt_for_signatures(
            &session,
            ChallengeKind::Login,
            *role,
            username,
            token,
        )?),
    };

    match session.log_in(*role, username.clone(), &password.text, signed_challenges) {
        Ok(()) => {}
        Err(error) if password.is_saved => return Err(session.saved_login_error(error, *role, username)),
        Err(error) => return Err(error.into()),
    }

    let user = user::display_name(*role, username);
    let cluster = session.cluster();
    let message = if sessions.is_interactive() {
        format!("Logged in to cluster {cluster} as {user}.")
    } else {
        format!(
            "Cluster {cluster} accepts {user}. The login lasts only for this command: to stay logged in, \
             use `strongroom interactive`."
        )
    };
    Ok(paragraph(message).with_json(user::user_json(*role, username)))
}

/// Logs out of the selected cluster. Fails if no user is logged in.
pub(crate) fn logout(sessions: &SessionManager, selector: &ClusterSelector) -> Result<Output, CliError> {
    let session = sessions.connect(selector)?;
    session.require_login()?;
    session.log_out()?;

    let text = paragraph(format!("Logged out of cluster {}.", session.cluster()));
    Ok(text.with_json("Logout successful".into()))
}

/// Fails if a user is already logged in. When this program runs as `cloudhsm-cli`, it may first prompt for a
/// password, which it discards.
fn check_not_logged_in(session: &Session, arguments: &Login) -> Result<(), CliError> {
    let Some(logged_in) = session.logged_in_user() else { return Ok(()) };

    // cloudhsm-cli prompts for the password before it reports this error, so this command does too.
    // Otherwise, the password that a script sends next would be read as a command.
    if cloudhsm_cli::is_invoked() && arguments.password.is_none() {
        password::ask("password")?;
    }

    let message = format!(
        "{} {} is already logged in to cluster {}: run `logout` first",
        logged_in.role,
        logged_in.user,
        session.cluster()
    );
    Err(CliError::new(ErrorCode::Login, message))
}

/// Returns the first available password: the one from `--password`, the saved one, or one from a prompt.
fn read_password(session: &Session, arguments: &Login) -> Result<LoginPassword, CliError> {
    if let Some(option) = &arguments.password {
        return Ok(LoginPassword { text: option.read()?, is_saved: false });
    }
    if let Some(text) = saved_password(session, arguments)? {
        return Ok(LoginPassword { text, is_saved: true });
    }
    Ok(LoginPassword { text: password::ask("password")?, is_saved: false })
}

/// Looks up the user's password in `secrets.json`, where `up` saves the passwords of the users it creates.
fn saved_password(session: &Session, arguments: &Login) -> Result<Option<Zeroizing<String>>, CliError> {
    let mut secrets = Secrets::load_if_readable(session.home())?;
    let saved = secrets.user_mut(session.cluster(), arguments.role, &arguments.username);
    Ok(saved.map(|saved| saved.password.clone().into()))
}
