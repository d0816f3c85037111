//! `up` for a cluster that doesn't exist yet.

use std::thread;

use strongroom_daemon_control::{ControlError, ControlRequest, CreateCluster, Officers, call};
use strongroom_daemon_home::{ApprovalKey, Home};
use strongroom_model::{Blob, Profile, UserName};

use super::DEFAULT_NODES;
use crate::args::{NewCluster, NewUser};
use crate::config::secrets::{ClusterSecrets, Secrets, UserSecret};
use crate::config::twin;
use crate::daemon::map_rejection;
use crate::error::{CliError, ErrorCode};
use crate::input::password::{self, blob};
use crate::seed;
use crate::tokens::SigningKey;

/// Creates the cluster. It saves the passwords first, so that a crash can't lose them.
///
/// The daemon may still be creating the cluster for an `up` that was killed. A repeated command must save the
/// same passwords and approval keys, so this generates only those that aren't saved yet.
pub(super) fn create(new: &NewCluster, home: &Home, secrets: &mut Secrets) -> Result<(), CliError> {
    let earlier = secrets.of(&new.cluster).cloned().unwrap_or_default();
    let mut users = new_users(new, &earlier)?;
    let officers = with_approval_keys(new, home, &mut users, &earlier)?;
    secrets.set(&new.cluster, users.clone());
    secrets.save(home)?;

    let request = CreateCluster {
        name: new.cluster.clone(),
        nodes: new.nodes.unwrap_or(DEFAULT_NODES),
        profile: new.node_profile().unwrap_or(Profile::Standard),
        cloudhsm_options: new.new_cloudhsm_options(),
        officer_password: users.officer.as_ref().map(|officer| blob(&officer.password)),
        crypto_users: logins(&users.crypto_users),
        uninitialized: new.uninitialized || new.own_ca,
        password_reset: new.password_reset,
        own_ca: new.own_ca,
    };
    request_cluster(home, secrets, request, new.token_label.clone(), officers)
}

/// Gives each officer an approval key, unless `admin` is alone and needs no approval.
fn with_approval_keys(
    new: &NewCluster,
    home: &Home,
    users: &mut ClusterSecrets,
    earlier: &ClusterSecrets,
) -> Result<Option<Officers>, CliError> {
    users.approval_keys.clear();
    if users.other_officers.is_empty() && new.quorum.is_none() {
        return Ok(None);
    }

    let mut officers =
        Officers { others: logins(&users.other_officers), quorum: new.quorum, ..Officers::default() };
    let names: Vec<UserName> = users.officers().map(|officer| officer.username.clone()).collect();
    let keys: Vec<_> = thread::scope(|scope| {
        let threads: Vec<_> = names.iter().map(|name| scope.spawn(|| approval_key(name, earlier))).collect();
        threads.into_iter().map(|thread| thread.join().expect("generating a key doesn't panic")).collect()
    });

    for (name, key) in names.into_iter().zip(keys) {
        let key = key?;
        officers.approval_keys.insert(name.clone(), SigningKey::from_saved(home, &key)?.public_key()?);
        users.approval_keys.insert(name, key);
    }
    Ok(Some(officers))
}

fn approval_key(officer: &UserName, earlier: &ClusterSecrets) -> Result<ApprovalKey, CliError> {
    earlier.approval_keys.get(officer).cloned().map_or_else(SigningKey::generate, Ok)
}

fn logins(users: &[UserSecret]) -> Vec<(UserName, Blob)> {
    users.iter().map(|user| (user.username.clone(), blob(&user.password))).collect()
}

/// Asks the daemon for a cluster whose passwords are saved already. Removes them if the daemon refuses.
pub(crate) fn request_cluster(
    home: &Home,
    secrets: &mut Secrets,
    cluster: CreateCluster,
    label: Option<String>,
    officers: Option<Officers>,
) -> Result<(), CliError> {
    let name = cluster.name.clone();
    let request = match (label, officers) {
        (label, Some(officers)) => ControlRequest::CreateClusterWithOfficers { cluster, label, officers },
        (Some(label), None) => ControlRequest::CreateLabeledCluster { cluster, label },
        (None, None) => ControlRequest::CreateCluster(cluster),
    };
    match call(home, request) {
        Ok(()) => {
            twin::remove(home, &name)?;
            seed::remove_public_files(home, &name)
        }
        Err(error) => {
            // After any other error the cluster may exist, and its passwords are needed.
            if matches!(error, ControlError::Refused(_)) {
                secrets.remove(&name);
                secrets.save(home)?;
            }
            Err(map_rejection(ErrorCode::Cluster)(error))
        }
    }
}

/// Returns the users to create: those of the options, those that an interrupted `up` has saved, or the
/// default ones.
fn new_users(new: &NewCluster, earlier: &ClusterSecrets) -> Result<ClusterSecrets, CliError> {
    if new.uninitialized || new.own_ca {
        return Ok(ClusterSecrets::default());
    }
    let nothing_asked =
        new.officer_password.is_none() && new.officers.is_empty() && new.crypto_users.is_empty();
    if nothing_asked && earlier.officer.is_some() {
        return Ok(ClusterSecrets { first_crypto_user: None, ..earlier.clone() });
    }

    let admin = NewUser { name: UserName::first_officer(), password: new.officer_password.clone() };
    let admin = new_secret(&admin, earlier.officers())?;
    let other_officers =
        new.officers.iter().map(|user| new_secret(user, earlier.officers())).collect::<Result<_, _>>()?;

    let usual = [NewUser { name: UserName::first_user(), password: None }];
    let asked: &[NewUser] = if new.crypto_users.is_empty() { &usual } else { &new.crypto_users };
    let crypto_users =
        asked.iter().map(|user| new_secret(user, &earlier.crypto_users)).collect::<Result<_, _>>()?;
    Ok(ClusterSecrets { other_officers, ..ClusterSecrets::new(admin, crypto_users) })
}

/// Reads the password of a user, takes it from the `saved` users, or generates it.
fn new_secret<'a>(
    NewUser { name, password }: &NewUser,
    saved: impl IntoIterator<Item = &'a UserSecret>,
) -> Result<UserSecret, CliError> {
    let username = name.clone();
    if let Some(given) = password {
        let password = given.read_new()?.to_string();
        return Ok(UserSecret { username, password, is_unseen: given.is_from_stdin() });
    }

    // The saved password can also be one that somebody chose for a deleted cluster. It may be weak, or not
    // meant to be printed.
    let password = match saved.into_iter().find(|saved| saved.username == username) {
        Some(saved) if !saved.is_unseen && password::looks_generated(name, &saved.password) => {
            saved.password.clone()
        }
        _ => password::generate(name).to_string(),
    };
    Ok(UserSecret { username, password, is_unseen: false })
}
