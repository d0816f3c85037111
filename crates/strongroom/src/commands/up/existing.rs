//! Checks the options of `strongroom up` against a cluster that already exists.
//!
//! `up` never changes an existing cluster, so it fails if an option requests something different. It only
//! updates the passwords that are saved for the cluster in `secrets.json`.

use strongroom_daemon_control::{ClusterStatus, ControlRequest, PasswordCheck, call};
use strongroom_daemon_home::Home;
use strongroom_model::{Role, Service, UserName};
use zeroize::Zeroizing;

use crate::args::{NewCluster, ProfileArg};
use crate::config::secrets::{self, ClusterSecrets, Secrets, UserSecret};
use crate::config::twin;
use crate::error::{CliError, ErrorCode};
use crate::input::password::{self, PasswordArg};

/// A user that is named in an option of `up`, such as `--crypto-user`.
struct RequestedUser {
    role: Role,
    name: UserName,
    /// The password from the option, if the option has one.
    password: Option<Zeroizing<String>>,
    /// Whether the password came from standard input. Such a password is never printed.
    is_password_hidden: bool,
}

impl RequestedUser {
    /// Reads the option's password, which may consume a line of standard input.
    fn read(role: Role, name: UserName, password: Option<&PasswordArg>) -> Result<Self, CliError> {
        Ok(Self {
            role,
            name,
            password: password.map(PasswordArg::read).transpose()?,
            is_password_hidden: password.is_some_and(PasswordArg::is_from_stdin),
        })
    }
}

/// Fails if the cluster's settings differ from those that the options request. Options that the user has
/// omitted match any cluster.
pub(super) fn check_settings(
    options: &NewCluster,
    home: &Home,
    cluster: &ClusterStatus,
    saved: Option<&ClusterSecrets>,
) -> Result<(), CliError> {
    let name = &cluster.name;
    if let Some(nodes) = options.nodes
        && usize::from(nodes) != cluster.nodes.len()
    {
        return Err(conflict_error(name, &format!("it has {} nodes, not {nodes}", cluster.nodes.len())));
    }
    if let Some(label) = &options.token_label
        && *label != cluster.label
    {
        return Err(conflict_error(
            name,
            &format!("its token's label is {:?}, not {label:?}", cluster.label),
        ));
    }

    check_profile(options, home, cluster)?;

    if let Some(allows_reset) = options.password_reset
        && allows_reset != call::<bool>(home, ControlRequest::HasPasswordReset { cluster: name.clone() })?
    {
        let difference =
            if allows_reset { "it forbids password resets" } else { "it allows password resets" };
        return Err(conflict_error(name, difference));
    }

    let has_users = saved.is_some_and(|saved| *saved != ClusterSecrets::default());
    if has_users && (options.uninitialized || options.own_ca) {
        return Err(conflict_error(name, "it has users"));
    }
    Ok(())
}

/// Checks `--profile`, and the options that refine the `cloudhsm` profile.
fn check_profile(options: &NewCluster, home: &Home, cluster: &ClusterStatus) -> Result<(), CliError> {
    let name = &cluster.name;
    // A twin is a cluster that imitates another device. Only such a cluster has a title.
    let twin_title = twin::describe_all(home).get(name).and_then(twin::title);
    match (&options.profile, twin_title) {
        (Some(ProfileArg::Twin(_)), None) if home.twin_files(name).is_empty() => {
            return Err(conflict_error(
                name,
                &format!("it isn't a twin, and has the profile {}", cluster.profile),
            ));
        }
        (Some(ProfileArg::BuiltIn(_)), Some(title)) => {
            return Err(conflict_error(name, &format!("it's a {title}")));
        }
        _ => {}
    }

    if let Some(profile) = options.node_profile()
        && profile != cluster.profile
    {
        return Err(conflict_error(name, &format!("its profile is {}, not {profile}", cluster.profile)));
    }

    // An existing cluster is reused only if it matches the options, so that applying them to its current
    // settings would change nothing.
    if options.cloudhsm_options(cluster.cloudhsm_options) != cluster.cloudhsm_options {
        return Err(conflict_error(name, "its HSM type, mode or quirks differ"));
    }
    Ok(())
}

/// Fails if one of the cluster's quorum values differs from `--quorum`.
pub(super) fn check_quorum(options: &NewCluster, home: &Home) -> Result<(), CliError> {
    let Some(requested) = options.quorum else { return Ok(()) };

    let settings = secrets::quorum_settings(home, &options.cluster)?;
    for service in Service::ALL {
        if let Some(value) = settings.of(service)
            && value != requested
        {
            let difference = format!("its quorum value for {service} is {value}, not {requested}");
            return Err(conflict_error(&options.cluster, &difference));
        }
    }
    Ok(())
}

/// Brings the saved passwords up to date, because users can change their passwords, for example with
/// `C_SetPIN`. Removes the saved passwords that have become wrong, and saves correct ones from the options.
///
/// Returns warnings for the user. Fails if an option names an unknown user or has a wrong password.
pub(super) fn sync_passwords(
    options: &NewCluster,
    home: &Home,
    secrets: &mut Secrets,
) -> Result<Vec<String>, CliError> {
    let cluster = &options.cluster;
    let before = secrets.get(cluster).cloned();
    let requested_users = read_requested_users(options)?;

    for (role, saved) in before.iter().flat_map(ClusterSecrets::users) {
        // A saved password is kept if the daemon can't verify it.
        let result = verify_password(home, cluster, role, &saved.username, Some(&saved.password));
        if let Ok(PasswordCheck::Wrong | PasswordCheck::NoUser) = result {
            secrets.discard_wrong_password(cluster, role, &saved.username);
        }
    }

    let mut warnings = Vec::new();
    for user in requested_users {
        warnings.extend(verify_and_save_password(home, cluster, user, secrets)?);
    }

    if secrets.get(cluster) != before.as_ref() {
        secrets.save(home)?;
    }
    Ok(warnings)
}

/// Returns the users that the options name. Passwords can come from successive lines of standard input, so
/// they are read in the same order as for a new cluster.
fn read_requested_users(options: &NewCluster) -> Result<Vec<RequestedUser>, CliError> {
    let mut users = Vec::new();
    if let Some(password) = &options.officer_password {
        users.push(RequestedUser::read(Role::Admin, UserName::first_officer(), Some(password))?);
    }

    for (role, new_users) in [(Role::Admin, &options.officers), (Role::CryptoUser, &options.crypto_users)] {
        for user in new_users {
            users.push(RequestedUser::read(role, user.name.clone(), user.password.as_ref())?);
        }
    }
    Ok(users)
}

/// Checks that a user exists and has the requested password, and records that password in `secrets`. Returns
/// a warning if the user's password remains unsaved.
fn verify_and_save_password(
    home: &Home,
    cluster: &str,
    RequestedUser { role, name, mut password, is_password_hidden }: RequestedUser,
    secrets: &mut Secrets,
) -> Result<Option<String>, CliError> {
    // When `up` created the cluster, it trimmed any byte-order mark and line ending from the password. If the
    // trimmed password is the saved one, use it here too, so that repeating the same `up` succeeds.
    let saved = secrets.user_mut(cluster, role, &name).map(|saved| Zeroizing::new(saved.password.clone()));
    if let Some(password) = &mut password
        && saved == Some(password::trimmed(password))
    {
        *password = password::trimmed(password);
    }

    // The caller has already verified the saved passwords, so skip the daemon's check if the user has a saved
    // password and the option doesn't give a different one.
    let given = password.as_ref().map(|password| password.as_str());
    let is_verified = saved.as_ref().is_some_and(|saved| given.is_none_or(|given| given == **saved));
    let result =
        if is_verified { PasswordCheck::Right } else { verify_password(home, cluster, role, &name, given)? };

    match (result, password) {
        (PasswordCheck::NoUser, _) => {
            let hint = format!(
                "create one with `strongroom user create --cluster {cluster} --username {name} --role \
                 {role}`"
            );
            Err(conflict_error(cluster, &format!("it has no {role} {name} ({hint})")))
        }
        (_, None) if saved.is_none() && role == Role::CryptoUser => {
            Ok(unsaved_password_warning(cluster, &name, secrets))
        }
        (_, None) => Ok(None),
        (PasswordCheck::Right, Some(password)) => {
            let user =
                UserSecret { username: name, password: password.to_string(), is_unseen: is_password_hidden };
            secrets.save_password(cluster, role, user);
            Ok(None)
        }
        // The manual tells the officers of a quorum to change their passwords and to remove them from
        // `secrets.json`. Repeating the original `up` must still succeed after that, so only warn.
        (PasswordCheck::Wrong, Some(_))
            if role == Role::Admin && saved.is_none() && requires_quorum(home, cluster)? =>
        {
            Ok(Some(format!("The given password for the officer {name} is wrong, so it wasn't saved")))
        }
        (PasswordCheck::Wrong, Some(_)) => Err(wrong_password_error(cluster, role, &name)),
    }
}

fn requires_quorum(home: &Home, cluster: &str) -> Result<bool, CliError> {
    Ok(secrets::quorum_settings(home, cluster)?.smallest_quorum().is_some())
}

/// Returns a warning that `up` can't print a crypto user's PIN, because the password isn't saved. Returns
/// `None` for the first crypto user, who gets a separate warning in the cluster's description.
fn unsaved_password_warning(cluster: &str, name: &UserName, secrets: &Secrets) -> Option<String> {
    if secrets.first(cluster, Role::CryptoUser).as_ref() == Some(name) {
        return None;
    }
    Some(format!("The password of {name} isn't saved: add `--crypto-user {name}:-` to save it"))
}

/// Has the daemon check that a user exists and, if `password` is set, that the password is correct. A login
/// isn't used for this, because an outdated password would count toward the user's lockout.
fn verify_password(
    home: &Home,
    cluster: &str,
    role: Role,
    user: &UserName,
    password: Option<&str>,
) -> Result<PasswordCheck, CliError> {
    let password = password.map(password::blob);
    let request =
        ControlRequest::CheckPassword { cluster: cluster.to_owned(), role, user: user.clone(), password };
    Ok(call(home, request)?)
}

fn wrong_password_error(cluster: &str, role: Role, name: &UserName) -> CliError {
    let is_first_officer = role == Role::Admin && *name == UserName::first_officer();
    let user = if is_first_officer { "the officer" } else { name.as_str() };
    let hint = format!(
        "change it with `strongroom user change-password --cluster {cluster} --username {name} --role \
         {role}`"
    );
    conflict_error(cluster, &format!("{user} has a different password ({hint})"))
}

/// Returns the error for an existing cluster that differs from the options in the described way.
fn conflict_error(cluster: &str, difference: &str) -> CliError {
    let message = format!(
        "cluster {cluster} already exists, and {difference}. `up` can't change that in an existing cluster: \
         choose another --cluster or --home"
    );
    CliError::new(ErrorCode::ClusterExists, message)
}
