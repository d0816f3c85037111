//! `strongroom user`, which creates, lists, replicates and deletes users, and changes their credentials.
//!
//! The subcommands print the same JSON as cloudhsm-cli. `up` saves the passwords of the users that it creates
//! in `secrets.json`, so the subcommands also keep that file up to date.

mod mfa;
pub(super) mod register;
mod reset;

use std::path::PathBuf;

use serde_json::{Value, json};
use strongroom_daemon_home::Home;
use strongroom_model::{Role, UserName};
use strongroom_wire::{Extras, Login, Request, Response, UserInfo};
use zeroize::Zeroizing;

use crate::args::{
    Access, ApprovalOption, ChangeMfa, ChangeQuorum, ChangeQuorumTokenSign, ReplicationClusters, User,
    UserCommand, UserWithPassword,
};
use crate::cloudhsm_cli;
use crate::config::secrets::Secrets;
use crate::error::CliError;
use crate::input::password::{self, PasswordArg, blob};
use crate::output::Column::{Fixed, Label, Optional};
use crate::output::{Output, Row, Text, paragraph, plain_text};
use crate::session::{Session, SessionManager, node_views};
use crate::tokens::read_tokens;

/// Runs a subcommand of `user`.
pub(crate) fn run(sessions: &SessionManager, command: &UserCommand) -> Result<Output, CliError> {
    match command {
        UserCommand::Create(arguments) => create(sessions, arguments),
        UserCommand::Delete { user, approval } => delete(sessions, user, approval),
        UserCommand::List { access } => list(sessions, access),
        UserCommand::ChangePassword { user, deregister_mfa, deregister_quorum } => {
            change_password(sessions, user, *deregister_mfa, *deregister_quorum)
        }
        UserCommand::ResetPassword(arguments) => reset::run(arguments),
        UserCommand::ChangeMfa(ChangeMfa::TokenSign {
            user,
            token,
            change_password,
            change_quorum,
            deregister: _,
            approval,
        }) => match token {
            // The command line has either `--token` or `--deregister`.
            Some(token) => mfa::register(sessions, user, token, *change_password, *change_quorum),
            None => mfa::deregister(sessions, user, approval),
        },
        UserCommand::ChangeQuorum(ChangeQuorum::TokenSign(ChangeQuorumTokenSign::Register {
            access,
            public_key,
            signed_token,
        })) => register::with_signed_token(sessions, access, public_key, signed_token),
        UserCommand::Replicate { user, clusters, approval } => replicate(sessions, user, clusters, approval),
    }
}

fn create(sessions: &SessionManager, arguments: &UserWithPassword) -> Result<Output, CliError> {
    let user = &arguments.user;
    let (session, extras) = sessions.login_with_approval(&user.access, Role::Admin, &arguments.approval)?;
    let password = read_new_password(&session, arguments)?;
    session.execute(&extras, &Request::CreateUser(credentials(user, &password)))?;

    let text = paragraph(format!("Created {}.", display_name(user.role, &user.username)));
    Ok(text.with_json(user_json(user.role, &user.username)))
}

fn delete(sessions: &SessionManager, user: &User, approval: &ApprovalOption) -> Result<Output, CliError> {
    let (session, extras) = sessions.login_with_approval(&user.access, Role::Admin, approval)?;
    session.execute(&extras, &Request::DeleteUser { role: user.role, user: user.username.clone() })?;
    let new_default_user =
        remove_saved_user(&session, user).map_err(|error| error.after_success("the user was deleted"))?;

    let name = display_name(user.role, &user.username);
    let mut text = paragraph(format!("Deleted {name} {}.", session.describe_login()));
    if let Some(default_user) = new_default_user {
        text = text.warning(format!("Commands that don't specify a user now log in as {default_user}."));
    }
    Ok(text.with_json(user_json(user.role, &user.username)))
}

/// Removes a user from `secrets.json`.
///
/// By default, commands log in as the first saved user of a role. If the removal makes a different user the
/// first, that user's name is returned.
fn remove_saved_user(session: &Session, user: &User) -> Result<Option<UserName>, CliError> {
    let new_default_user = Secrets::update(session.home(), |secrets| {
        let previous = secrets.first(session.cluster(), user.role);
        secrets.remove_user(session.cluster(), user.role, &user.username);

        let current = secrets.first(session.cluster(), user.role);
        if previous.is_some() && current != previous { current } else { None }
    })?;
    Ok(new_default_user.flatten())
}

fn change_password(
    sessions: &SessionManager,
    arguments: &UserWithPassword,
    deregister_mfa: bool,
    deregister_quorum: bool,
) -> Result<Output, CliError> {
    let user = &arguments.user;
    let (session, extras) = sessions.login_with_approval(&user.access, Role::Admin, &arguments.approval)?;
    let password = read_new_password(&session, arguments)?;

    // One key serves both as the second factor and for approvals. If the user has no second factor,
    // `--deregister-mfa` must not remove that key, so that the user remains an approver.
    let removes_key = deregister_quorum || (deregister_mfa && has_second_factor(&session, user)?);
    let build_request =
        if removes_key { Request::ChangePasswordAndDeregister } else { Request::ChangePassword };
    let password_file =
        set_password(&session, user, &password, arguments.password.as_ref(), &extras, build_request)?;

    let text = paragraph(format!("Changed the password of {}.", display_name(user.role, &user.username)));
    Ok(password_output(text, user_json(user.role, &user.username), password_file))
}

/// Changes a user's password in the cluster, and in `secrets.json` if it's saved there. Returns that file's
/// path if it was updated.
///
/// `option` is the command-line option that supplied the password, or `None` if the user was prompted.
fn set_password(
    session: &Session,
    user: &User,
    password: &str,
    option: Option<&PasswordArg>,
    extras: &Extras,
    build_request: fn(Login) -> Request,
) -> Result<Option<PathBuf>, CliError> {
    let is_own_password = session
        .logged_in_user()
        .is_some_and(|logged_in| logged_in.role == user.role && logged_in.user == user.username);

    session.execute(extras, &build_request(credentials(user, password)))?;
    let password_file = update_saved_password(
        session.home(),
        session.cluster(),
        user.role,
        &user.username,
        password,
        option,
    )?;

    // Changing a password invalidates the user's logins, so log in again. An error is ignored: a user with a
    // second factor can't log in with the password alone, and the next command will ask for a login.
    if is_own_password {
        let _ = session.log_in(user.role, user.username.clone(), password, None);
    }
    Ok(password_file)
}

/// Replaces a user's password in `secrets.json`, and returns the file's path. Returns `None` if the file has
/// no entry for the user.
///
/// `up` prints saved passwords, so they must be current. `option` is the command-line option that supplied
/// the password, if any. A password from a prompt or from standard input is marked so that `up` never prints
/// it.
fn update_saved_password(
    home: &Home,
    cluster: &str,
    role: Role,
    name: &UserName,
    password: &str,
    option: Option<&PasswordArg>,
) -> Result<Option<PathBuf>, CliError> {
    let result = Secrets::update(home, |secrets| {
        let saved = secrets.user_mut(cluster, role, name)?;
        saved.password = password.to_string();
        saved.is_unseen = option.is_none_or(PasswordArg::is_from_stdin);
        Some(home.secrets())
    });

    result.map(Option::flatten).map_err(|error| error.after_success("the password was changed"))
}

/// Builds the output of a command that may have changed a password. If the new password was saved in
/// `password_file`, the output mentions that file.
fn password_output(text: Text, mut data: Value, password_file: Option<PathBuf>) -> Output {
    let Some(file) = password_file else { return text.with_json(data) };

    data["password_file"] = json!(file.to_string_lossy());
    let notice = format!(
        "The new password is saved in plaintext in {}, as the old one was. To keep it off the disk and out \
         of backups, delete the user's entry there.",
        file.display()
    );
    text.paragraph(notice).with_json(data)
}

fn list(sessions: &SessionManager, access: &Access) -> Result<Output, CliError> {
    let session = sessions.connect(&access.selector)?;
    let views = node_views::query_all_nodes(&session, &Request::ListUsers, Response::into_users)?;
    let users = node_views::describe_users(&views);

    let columns = [
        Label("username"),
        Fixed("role"),
        Fixed("locked"),
        Optional("mfa"),
        Optional("quorum"),
        Fixed("coverage"),
    ];
    let empty_message = "The cluster has no users, because it isn't initialized.";
    let text = Text::new().table_or(&columns, users.iter().map(user_row), empty_message);
    Ok(text.with_json(json!({"users": users})))
}

/// Converts a user's JSON from [`node_views::describe_users`] to a table row. The row is highlighted if the
/// user is locked, or if the nodes disagree about the user.
fn user_row(user: &Value) -> Row {
    let [name, role, locked, coverage] =
        ["username", "role", "locked", "cluster-coverage"].map(|member| plain_text(&user[member]));
    let [mfa, quorum] = ["mfa", "quorum"].map(|member| plain_text(&user[member][0]["status"]));
    let has_problem = locked != "false"
        || [&role, &coverage, &mfa, &quorum].iter().any(|cell| *cell == node_views::INCONSISTENT);

    let role = if role == Role::Appliance.name() { "internal" } else { &role };
    let locked = match locked.as_str() {
        "true" => "yes",
        "false" => "no",
        inconsistent => inconsistent,
    };
    Row::new(&[&name, &role, &locked, &mfa, &quorum, &coverage]).highlighted(has_problem)
}

/// Copies a user to a clone of the cluster, which is a cluster restored from the same backup. The user is
/// transferred *masked*, that is, encrypted with a key that the clones share.
///
/// If source and destination are the same cluster, the user is copied to the nodes that missed its changes.
fn replicate(
    sessions: &SessionManager,
    user: &User,
    clusters: &ReplicationClusters,
    approval: &ApprovalOption,
) -> Result<Output, CliError> {
    let tokens = read_tokens([&approval.approval])?;
    let role = user.role;
    let name = &user.username;

    if let Some(pair) = sessions.replication_pair(&user.access, clusters)? {
        let [source, destination] = sessions.login_to_both(&pair, Role::Admin)?;
        let serial = destination.reported_serial()?;
        let request = Request::ExtractMaskedUser { role, user: name.clone(), to: serial };
        let masked = source.call(&request)?.into_bytes()?;

        let extras = destination.approval_extras(tokens)?;
        destination.execute(&extras, &Request::InsertMaskedUser { role, user: name.clone(), masked })?;
    } else {
        let session = sessions.login(&user.access, Role::Admin)?;
        session.execute(&Extras::default(), &Request::ReplicateUser { role, user: name.clone() })?;
    }

    let text = paragraph(format!("Replicated {}.", display_name(role, name)));
    Ok(text.with_json(json!({"message": "Successfully replicated user"})))
}

fn has_second_factor(session: &Session, user: &User) -> Result<bool, CliError> {
    Ok(query_user(session, user)?.is_some_and(|info| info.mfa))
}

/// Returns a user's entry in the user list of one node, or `None` if that node doesn't have the user.
fn query_user(session: &Session, user: &User) -> Result<Option<UserInfo>, CliError> {
    let users = session.call(&Request::ListUsers)?.into_users()?;
    Ok(users.into_iter().find(|info| info.role == user.role && info.name == user.username))
}

/// Returns the new password from `--password`, or prompts for it.
fn read_new_password(session: &Session, arguments: &UserWithPassword) -> Result<Zeroizing<String>, CliError> {
    let UserWithPassword { user, password, approval } = arguments;

    // Report a missing quorum approval before the user types a password for nothing. When this program runs
    // as `cloudhsm-cli`, the prompt must come first instead, because scripts for AWS's tool wait for it.
    let checks_before_prompt = password.is_none() && !cloudhsm_cli::is_invoked();
    // Changing one's own password needs no approval.
    if checks_before_prompt && approval.approval.is_none() && session.require_login()?.user != user.username {
        session.check_users_need_no_approval()?;
    }

    password::read_new(&format!("the new password of {}", user.username), password.as_ref())
}

fn credentials(user: &User, password: &str) -> Login {
    Login { role: user.role, user: Some(user.username.clone()), password: blob(password) }
}

/// Returns a user's role and name for use in a sentence, such as "the crypto user bob".
pub(super) fn display_name(role: Role, username: &UserName) -> String {
    match role {
        Role::Admin | Role::UnactivatedAdmin => format!("the officer {username}"),
        Role::CryptoUser => format!("the crypto user {username}"),
        Role::Appliance => format!("the internal user {username}"),
    }
}

/// Returns the JSON output of a command that has acted on one user.
pub(super) fn user_json(role: Role, username: &UserName) -> Value {
    json!({"username": username.as_str(), "role": role.to_string()})
}
