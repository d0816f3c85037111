//! `strongroom login` and `logout`.

use serde_json::json;
use strongroom_wire::ChallengeKind;

use super::second_factor;
use super::user::named;
use crate::args::{ClusterSelector, Login, SecondFactor};
use crate::cloudhsm_cli;
use crate::config::secrets::Secrets;
use crate::error::{CliError, ErrorCode};
use crate::input::password;
use crate::output::{Output, paragraph};
use crate::session::{Session, SessionManager};

/// Logs in; in interactive mode until `logout`.
pub(crate) fn login(sessions: &SessionManager, arguments: &Login) -> Result<Output, CliError> {
    let Login { selector, username, role, .. } = arguments;
    let session = sessions.connect(selector)?;
    if let Some(logged_in) = session.logged_in_user() {
        // AWS's tool asks first. Otherwise a scripted dialog would type the password as a command.
        if cloudhsm_cli::is_invoked() && arguments.password.is_none() {
            password::ask("password")?;
        }
        return Err(CliError::new(
            ErrorCode::Login,
            format!(
                "{} {} is already logged in to cluster {}: run `logout` first",
                logged_in.role,
                logged_in.user,
                session.cluster()
            ),
        ));
    }
    let known = match &arguments.password {
        Some(_) => None,
        None => known_password(&session, arguments)?,
    };
    let is_known = known.is_some();
    let password = match (known, &arguments.password) {
        (Some(known), _) => known,
        (None, Some(given)) => given.read()?,
        (None, None) => password::ask("password")?,
    };
    let signed = match &arguments.factor {
        None => None,
        Some(SecondFactor::MfaTokenSign { token }) => {
            Some(second_factor::signed(&session, ChallengeKind::Login, *role, username, token)?)
        }
    };
    session.log_in(*role, username.clone(), &password, signed).map_err(|error| match is_known {
        true => session.saved_login_error(error, *role, username),
        false => error.into(),
    })?;
    let (user, cluster) = (named(*role, username), session.cluster());
    let text = match sessions.is_interactive() {
        true => paragraph(format!("Logged in to cluster {cluster} as {user}.")),
        false => paragraph(format!(
            "Cluster {cluster} accepts {user}. The login ends with this command: `strongroom interactive` keeps one."
        )),
    };
    Ok(text.with_json(json!({"username": username.as_str(), "role": role.to_string()})))
}

/// Logs out.
pub(crate) fn logout(sessions: &SessionManager, selector: &ClusterSelector) -> Result<Output, CliError> {
    let session = sessions.connect(selector)?;
    session.require_login()?;
    session.log_out()?;
    Ok(paragraph(format!("Logged out of cluster {}.", session.cluster()))
        .with_json("Logout successful".into()))
}

/// Returns the saved password of a user that `up` created.
fn known_password(
    session: &Session,
    arguments: &Login,
) -> Result<Option<zeroize::Zeroizing<String>>, CliError> {
    let mut secrets = Secrets::load_if_readable(session.home())?;
    let known = secrets.user_mut(session.cluster(), arguments.role, &arguments.username);
    Ok(known.map(|known| known.password.clone().into()))
}
