//! `up` for a cluster that exists. It changes nothing, and fails if an option asks for something else.

use strongroom_daemon_control::{ClusterStatus, ControlRequest, call};
use strongroom_daemon_home::Home;
use strongroom_model::{Role, Service, UserName};
use strongroom_wire::Request;
use zeroize::Zeroizing;

use crate::args::{NewCluster, ProfileArg};
use crate::error::{CliError, ErrorCode};
use crate::secrets::{ClusterSecrets, Secrets, UserSecret};
use crate::session::Session;
use crate::{password, twin};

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

    let settings = Session::at(home, &new.cluster)?.call(&Request::QuorumSettings)?.into_quorum_settings()?;
    for service in Service::ALL {
        if let Some(value) = settings.of(service)
            && value != wanted
        {
            return refuse(&new.cluster, &format!("its quorum value for {service} is {value}, not {wanted}"));
        }
    }
    Ok(())
}

/// Checks the given and the saved passwords, because users can change them, for example with `C_SetPIN`. Saves the new ones and
/// forgets wrong ones.
pub(super) fn check_passwords(new: &NewCluster, home: &Home, secrets: &mut Secrets) -> Result<(), CliError> {
    let cluster = &new.cluster;
    let before = secrets.of(cluster).cloned();
    let mut users: Vec<(Role, UserSecret)> = Vec::new();
    if let Some(known) = &before {
        users.extend(known.users().map(|(role, user)| (role, user.clone())));
    }
    for (role, name, password) in asked(new)? {
        let known = users.iter().position(|(of, known)| (*of, &known.username) == (role, &name));
        let Some((password, is_unseen)) = password else {
            if known.is_none() {
                let what = format!("`up` created no user {name} in it");
                return refuse(cluster, &format!("{what} (create one with `strongroom user create`)"));
            }
            continue;
        };
        // `up` with the same options saved the password as it's typed.
        let typed = password::typed(&password);
        let is_typed = known.is_some_and(|known| users[known].1.password == *typed);
        let password = if is_typed { typed } else { password };
        let asked = UserSecret { username: name, password: password.to_string(), is_unseen };
        let is_known = known.is_some_and(|known| users.remove(known).1.password == asked.password);
        match is_right(home, cluster, role, &asked) {
            Ok(true) => secrets.note(cluster, role, asked),
            Ok(false) => {
                let what = match role {
                    Role::Admin if asked.username == UserName::first_officer() => {
                        "the officer has another password".to_owned()
                    }
                    _ => format!("{0} has another password, or there is no {role} {0}", asked.username),
                };
                let remedy = "run `strongroom user list` or `strongroom user change-password`";
                return refuse(cluster, &format!("{what} ({remedy})"));
            }
            // A saved password stays if it can't be checked, for example because no node answers.
            Err(_) if is_known => {}
            Err(error) => return Err(error),
        }
    }
    for (role, known) in users {
        if matches!(is_right(home, cluster, role, &known), Ok(false)) {
            secrets.forget_password(cluster, role, &known.username);
        }
    }
    if secrets.of(cluster) == before.as_ref() { Ok(()) } else { secrets.save(home) }
}

/// A user that an option names, with the password if it has one, and whether that is unseen.
type Asked = (Role, UserName, Option<(Zeroizing<String>, bool)>);

/// Returns the users that the options name. Passwords are read in the same order as for a new cluster, because each can be a
/// line of standard input.
fn asked(new: &NewCluster) -> Result<Vec<Asked>, CliError> {
    let read = |given: &password::PasswordArg| given.read().map(|password| (password, given.is_unseen()));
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

/// Checks the password of a user.
fn is_right(home: &Home, cluster: &str, role: Role, user: &UserSecret) -> Result<bool, CliError> {
    Ok(Session::at(home, cluster)?.is_password_of(role, &user.username, &user.password)?)
}
