//! `up` for a cluster that exists. It changes nothing, and fails if an option asks for something else.

use strongroom_daemon_control::{ClusterStatus, ControlRequest, PasswordCheck, call};
use strongroom_daemon_home::Home;
use strongroom_model::{Blob, Role, Service, UserName};
use zeroize::Zeroizing;

use crate::args::{NewCluster, ProfileArg};
use crate::config::secrets::{self, ClusterSecrets, Secrets, UserSecret};
use crate::config::twin;
use crate::error::{CliError, ErrorCode};
use crate::input::password;

fn refuse<T>(cluster: &str, what: &str) -> Result<T, CliError> {
    Err(CliError::new(
        ErrorCode::ClusterExists,
        format!(
            "cluster {cluster} already exists, and {what}. `up` doesn't change an existing cluster: \
             choose another --cluster or --home"
        ),
    ))
}

/// Fails if the cluster differs from what the options ask for.
pub(super) fn check_same(
    new: &NewCluster,
    home: &Home,
    cluster: &ClusterStatus,
    known: Option<&ClusterSecrets>,
) -> Result<(), CliError> {
    let refuse = |what: &str| refuse(&cluster.name, what);
    if let Some(nodes) = new.nodes.filter(|nodes| usize::from(*nodes) != cluster.nodes.len()) {
        return refuse(&format!("it has {} nodes, not {nodes}", cluster.nodes.len()));
    }
    if let Some(label) = new.token_label.as_ref().filter(|label| **label != cluster.label) {
        return refuse(&format!("its token's label is {:?}, not {label:?}", cluster.label));
    }
    match (&new.profile, twin::describe_all(home).get(&cluster.name).and_then(twin::title)) {
        (Some(ProfileArg::Twin(_)), None) if home.twin_files(&cluster.name).is_empty() => {
            return refuse(&format!("it isn't a twin, and has the profile {}", cluster.profile));
        }
        (Some(ProfileArg::BuiltIn(_)), Some(title)) => return refuse(&format!("it's a {title}")),
        _ => {}
    }
    if let Some(profile) = new.node_profile().filter(|profile| *profile != cluster.profile) {
        return refuse(&format!("its profile is {}, not {profile}", cluster.profile));
    }
    if new.cloudhsm_options(cluster.cloudhsm_options) != cluster.cloudhsm_options {
        return refuse("its HSM type, mode or quirks differ");
    }
    if let Some(wanted) = new.password_reset
        && wanted != call::<bool>(home, ControlRequest::HasPasswordReset { cluster: cluster.name.clone() })?
    {
        return refuse(if wanted { "it forbids password resets" } else { "it allows password resets" });
    }
    let has_users = known.is_some_and(|known| *known != ClusterSecrets::default());
    if has_users && (new.uninitialized || new.own_ca) {
        return refuse("it has users");
    }
    Ok(())
}

/// Fails if the cluster has another quorum than `--quorum` asks for.
pub(super) fn check_quorum(new: &NewCluster, home: &Home) -> Result<(), CliError> {
    let Some(wanted) = new.quorum else { return Ok(()) };

    let settings = secrets::quorum_settings(home, &new.cluster)?;
    for service in Service::ALL {
        if let Some(value) = settings.of(service)
            && value != wanted
        {
            return refuse(&new.cluster, &format!("its quorum value for {service} is {value}, not {wanted}"));
        }
    }
    Ok(())
}

/// Checks the given and the saved passwords, because users can change them, for example with `C_SetPIN`.
/// Saves the new ones, forgets wrong ones, and returns warnings.
pub(super) fn check_passwords(
    new: &NewCluster,
    home: &Home,
    secrets: &mut Secrets,
) -> Result<Vec<String>, CliError> {
    let cluster = &new.cluster;
    let before = secrets.of(cluster).cloned();
    let asked = asked(new)?;

    for (role, saved) in before.iter().flat_map(ClusterSecrets::users) {
        // The password stays if the daemon can't check it.
        if let Ok(PasswordCheck::Wrong | PasswordCheck::NoUser) =
            check(home, cluster, role, &saved.username, Some(&saved.password))
        {
            secrets.forget_password(cluster, role, &saved.username);
        }
    }

    let mut warnings = Vec::new();
    for user in asked {
        warnings.extend(check_user(home, cluster, user, secrets)?);
    }

    if secrets.of(cluster) != before.as_ref() {
        secrets.save(home)?;
    }
    Ok(warnings)
}

/// Checks a user that an option names, and saves the option's password. Returns a warning, if there is one.
fn check_user(
    home: &Home,
    cluster: &str,
    (role, name, mut given): Asked,
    secrets: &mut Secrets,
) -> Result<Option<String>, CliError> {
    let saved = secrets.user_mut(cluster, role, &name).map(|saved| Zeroizing::new(saved.password.clone()));
    // `up` with the same options saved the password as it's typed.
    if let Some((password, _)) = &mut given
        && saved == Some(password::trimmed(password))
    {
        *password = password::trimmed(password);
    }

    let password = given.as_ref().map(|(password, _)| password.as_str());
    let is_checked = saved.as_ref().is_some_and(|saved| password.is_none_or(|given| given == **saved));
    let result = if is_checked { PasswordCheck::Right } else { check(home, cluster, role, &name, password)? };

    match (result, given) {
        (PasswordCheck::NoUser, _) => {
            let remedy = format!("create one with `strongroom user create --cluster {cluster}`");
            refuse(cluster, &format!("it has no {role} {name} ({remedy})"))
        }
        (_, None) if saved.is_none() && role == Role::CryptoUser => Ok(unsaved(cluster, &name, secrets)),
        (_, None) => Ok(None),
        (PasswordCheck::Right, Some((password, is_unseen))) => {
            secrets.note(
                cluster,
                role,
                UserSecret { username: name, password: password.to_string(), is_unseen },
            );
            Ok(None)
        }
        // The guide tells the officers of a quorum to change their passwords and to remove their entries.
        (PasswordCheck::Wrong, Some(_))
            if role == Role::Admin
                && saved.is_none()
                && secrets::quorum_settings(home, cluster)?.smallest_quorum().is_some() =>
        {
            Ok(Some(format!(
                "The officer {name} has another password than the given one, which wasn't saved"
            )))
        }
        (PasswordCheck::Wrong, Some(_)) => {
            let is_first_officer = role == Role::Admin && name == UserName::first_officer();
            let user = if is_first_officer { "the officer" } else { name.as_str() };
            let remedy = format!("change it with `strongroom user change-password --cluster {cluster}`");
            refuse(cluster, &format!("{user} has another password ({remedy})"))
        }
    }
}

/// Returns the warning for a crypto user whose PIN `up` can't print. The first crypto user has a warning of
/// its own.
fn unsaved(cluster: &str, name: &UserName, secrets: &Secrets) -> Option<String> {
    if secrets.first(cluster, Role::CryptoUser).as_ref() == Some(name) {
        return None;
    }
    Some(format!("The password of {name} isn't saved: add `--crypto-user {name}:-` to save it"))
}

/// A user that an option names, with the password if it has one, and whether that is unseen.
type Asked = (Role, UserName, Option<(Zeroizing<String>, bool)>);

/// Returns the users that the options name. Passwords are read in the same order as for a new cluster, because each can be a
/// line of standard input.
fn asked(new: &NewCluster) -> Result<Vec<Asked>, CliError> {
    let read = |given: &password::PasswordArg| given.read().map(|password| (password, given.is_from_stdin()));
    let mut asked = Vec::new();
    if let Some(given) = &new.officer_password {
        asked.push((Role::Admin, UserName::first_officer(), Some(read(given)?)));
    }
    for (role, users) in [(Role::Admin, &new.officers), (Role::CryptoUser, &new.crypto_users)] {
        for user in users {
            asked.push((role, user.name.clone(), user.password.as_ref().map(read).transpose()?));
        }
    }
    Ok(asked)
}

/// Asks the daemon about a user. A login with an outdated password would count toward the user's lockout.
fn check(
    home: &Home,
    cluster: &str,
    role: Role,
    user: &UserName,
    password: Option<&str>,
) -> Result<PasswordCheck, CliError> {
    let password = password.map(|password| Blob::from(password.as_bytes().to_vec()));
    Ok(call(
        home,
        ControlRequest::CheckPassword { cluster: cluster.to_owned(), role, user: user.clone(), password },
    )?)
}
