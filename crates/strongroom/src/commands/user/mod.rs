//! `strongroom user ...`.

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

/// Manages users. The output is that of cloudhsm-cli.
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
            Some(token) => mfa::register(sessions, user, token, *change_password, *change_quorum),
            None => mfa::deregister(sessions, user, approval),
        },
        UserCommand::ChangeQuorum(ChangeQuorum::TokenSign(ChangeQuorumTokenSign::Register {
            access,
            public_key,
            signed_token,
        })) => register::run(sessions, access, public_key, signed_token),
        UserCommand::Replicate { user, clusters, approval } => replicate(sessions, user, clusters, approval),
    }
}

fn create(sessions: &SessionManager, arguments: &UserWithPassword) -> Result<Output, CliError> {
    let (session, extras) =
        sessions.login_with_approval(&arguments.user.access, Role::Admin, &arguments.approval)?;
    let password = new_password(&session, arguments)?;
    session.execute(&extras, &Request::CreateUser(new_login(&arguments.user, &password)))?;
    Ok(described("Created", &arguments.user))
}

fn delete(sessions: &SessionManager, user: &User, approval: &ApprovalOption) -> Result<Output, CliError> {
    let (session, extras) = sessions.login_with_approval(&user.access, Role::Admin, approval)?;
    session.execute(&extras, &Request::DeleteUser { role: user.role, user: user.username.clone() })?;

    let firsts = Secrets::update(session.home(), |secrets| {
        let before = secrets.first(session.cluster(), user.role);
        secrets.forget_user(session.cluster(), user.role, &user.username);
        [before, secrets.first(session.cluster(), user.role)]
    });

    let mut text =
        paragraph(format!("Deleted {} {}.", named(user.role, &user.username), session.describe_login()));
    if let Some([Some(before), Some(now)]) =
        firsts.map_err(|error| error.after_success("the user was deleted"))?
        && before != now
    {
        text = text.warning(format!("Commands that name no user now log in as {now}."));
    }
    Ok(text.with_json(name_and_role(&user.username, user.role)))
}

fn change_password(
    sessions: &SessionManager,
    arguments: &UserWithPassword,
    deregister_mfa: bool,
    deregister_quorum: bool,
) -> Result<Output, CliError> {
    let user = &arguments.user;
    let (session, extras) = sessions.login_with_approval(&user.access, Role::Admin, &arguments.approval)?;
    let password = new_password(&session, arguments)?;
    // The second factor and the approvals have the same key. A user without a second factor stays an approver unless the option
    // says otherwise.
    let has_factor = || Ok::<_, CliError>(known(&session, user)?.is_some_and(|known| known.mfa));
    let request: fn(Login) -> Request = match deregister_quorum || (deregister_mfa && has_factor()?) {
        true => Request::ChangePasswordAndDeregister,
        false => Request::ChangePassword,
    };
    let saved = set_password(&session, user, &password, arguments.password.as_ref(), &extras, request)?;
    let text = paragraph(format!("Changed the password of {}.", named(user.role, &user.username)));
    Ok(with_saved(text, name_and_role(&user.username, user.role), saved))
}

/// Sets a password with the given kind of request. Changing one's own password ends the login, so the function logs in again.
fn set_password(
    session: &Session,
    user: &User,
    password: &str,
    given: Option<&PasswordArg>,
    extras: &Extras,
    request: fn(Login) -> Request,
) -> Result<Option<PathBuf>, CliError> {
    let logged_in = session.logged_in_user();
    session.execute(extras, &request(new_login(user, password)))?;
    let saved = save_password(session.home(), session.cluster(), user.role, &user.username, password, given)?;
    if logged_in.is_some_and(|logged_in| (logged_in.role, &logged_in.user) == (user.role, &user.username)) {
        // A user with a second factor can't log in this way. The next command then asks for a login.
        let _ = session.log_in(user.role, user.username.clone(), password, None);
    }
    Ok(saved)
}

/// Replaces a saved password. `up` prints those of users that it created, so they must be current.
/// `given` is the option that the password comes from. Returns the file if it has the password now.
fn save_password(
    home: &Home,
    cluster: &str,
    role: Role,
    name: &UserName,
    password: &str,
    given: Option<&PasswordArg>,
) -> Result<Option<PathBuf>, CliError> {
    let noted = Secrets::update(home, |secrets| {
        secrets.user_mut(cluster, role, name).is_some_and(|known| {
            known.password = password.to_string();
            known.is_unseen = given.is_none_or(PasswordArg::is_from_stdin);
            true
        })
    });
    let is_saved = noted.map_err(|error| error.after_success("the password was changed"))? == Some(true);
    Ok(is_saved.then(|| home.secrets()))
}

/// Completes the output about a new password with the file in which it was saved.
fn with_saved(text: Text, mut data: Value, saved: Option<PathBuf>) -> Output {
    let Some(file) = saved else { return text.with_json(data) };

    data["password_file"] = json!(file.to_string_lossy());
    let sentence = format!(
        "The new password is saved in plaintext in {}, as the former one was. To keep it off the disk and out of \
         backups, delete the user's entry there.",
        file.display()
    );
    text.paragraph(sentence).with_json(data)
}

fn list(sessions: &SessionManager, access: &Access) -> Result<Output, CliError> {
    let session = sessions.connect(&access.selector)?;
    let users = node_views::describe_users(&node_views::query_all_nodes(
        &session,
        &Request::ListUsers,
        Response::into_users,
    )?);
    let columns = [
        Label("username"),
        Fixed("role"),
        Fixed("locked"),
        Optional("mfa"),
        Optional("quorum"),
        Fixed("coverage"),
    ];
    Ok(Text::new()
        .table_or(&columns, users.iter().map(row), "The cluster has no users, because it isn't initialized.")
        .with_json(json!({"users": users})))
}

/// Returns the line of a user, from its JSON.
fn row(user: &Value) -> Row {
    let [name, role, locked, coverage] =
        ["username", "role", "locked", "cluster-coverage"].map(|member| plain_text(&user[member]));
    let [mfa, quorum] = ["mfa", "quorum"].map(|member| plain_text(&user[member][0]["status"]));
    let is_trouble = locked != "false"
        || [&role, &coverage, &mfa, &quorum].iter().any(|cell| *cell == node_views::INCONSISTENT);
    let role = if role == Role::Appliance.name() { "internal" } else { &role };
    let locked = locked.parse().map_or(locked.as_str(), |is_locked| if is_locked { "yes" } else { "no" });
    Row::new(&[&name, &role, &locked, &mfa, &quorum, &coverage]).highlighted(is_trouble)
}

fn replicate(
    sessions: &SessionManager,
    user: &User,
    clusters: &ReplicationClusters,
    approval: &ApprovalOption,
) -> Result<Output, CliError> {
    let tokens = read_tokens([&approval.approval])?;
    let (role, name) = (user.role, user.username.clone());
    match sessions.replication_pair(&user.access, clusters)? {
        None => {
            let session = sessions.login(&user.access, Role::Admin)?;
            session.execute(&Extras::default(), &Request::ReplicateUser { role, user: name })?;
        }
        Some(both) => {
            let [from, to] = sessions.login_to_both(&both, Role::Admin)?;
            let (_, serial) = to.label_and_serial()?;
            let request = Request::ExtractMaskedUser { role, user: name.clone(), to: serial };
            let masked = from.call(&request)?.into_bytes()?;
            to.execute(
                &to.approval_extras(tokens)?,
                &Request::InsertMaskedUser { role, user: name, masked },
            )?;
        }
    }
    Ok(paragraph(format!("Replicated {}.", named(role, &user.username)))
        .with_json(json!({"message": "Successfully replicated user"})))
}

/// Returns true if the user has registered a key.
fn is_registered(session: &Session, user: &User) -> Result<bool, CliError> {
    Ok(known(session, user)?.is_some_and(|known| known.mfa || known.quorum))
}

/// Returns what a node knows about the user.
fn known(session: &Session, user: &User) -> Result<Option<UserInfo>, CliError> {
    let users = session.call(&Request::ListUsers)?.into_users()?;
    Ok(users.into_iter().find(|known| (known.role, &known.name) == (user.role, &user.username)))
}

fn new_password(session: &Session, arguments: &UserWithPassword) -> Result<Zeroizing<String>, CliError> {
    let UserWithPassword { user, password, approval } = arguments;

    // AWS's tool asks first, and scripted dialogs wait for that.
    let prompts = password.is_none() && !cloudhsm_cli::is_invoked();
    if prompts && approval.approval.is_none() && session.require_login()?.user != user.username {
        session.check_users_need_no_approval()?;
    }

    password::read_new(&format!("the new password of {}", user.username), password.as_ref())
}

fn new_login(user: &User, password: &str) -> Login {
    Login { role: user.role, user: Some(user.username.clone()), password: blob(password) }
}

/// Returns the output of a change to a user. The sentence about it begins with `done`.
fn described(done: &str, User { username, role, .. }: &User) -> Output {
    paragraph(format!("{done} {}.", named(*role, username))).with_json(name_and_role(username, *role))
}

/// Returns words such as "the crypto user bob".
pub(super) fn named(role: Role, username: &UserName) -> String {
    match role {
        Role::Admin | Role::UnactivatedAdmin => format!("the officer {username}"),
        Role::CryptoUser => format!("the crypto user {username}"),
        Role::Appliance => format!("the internal user {username}"),
    }
}

fn name_and_role(username: &UserName, role: Role) -> Value {
    json!({"username": username.as_str(), "role": role.to_string()})
}
