//! Creates a new cluster for `strongroom up`, together with its users and their passwords. If there are
//! several officers or a quorum, each officer also gets an *approval key*, which signs quorum approvals.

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

/// Creates a cluster. Its passwords are saved first, so that a crash can't lose them.
///
/// Passwords and approval keys that are already saved are reused. The daemon may still be creating the same
/// cluster for an earlier `up` that was killed, and that cluster will have the saved ones.
pub(super) fn create(options: &NewCluster, home: &Home, secrets: &mut Secrets) -> Result<(), CliError> {
    let saved = secrets.get(&options.cluster).cloned().unwrap_or_default();
    let mut users = choose_users(options, &saved)?;
    let officers = assign_approval_keys(options, home, &mut users, &saved)?;
    secrets.set(&options.cluster, users.clone());
    secrets.save(home)?;

    let request = CreateCluster {
        name: options.cluster.clone(),
        nodes: options.nodes.unwrap_or(DEFAULT_NODES),
        profile: options.node_profile().unwrap_or(Profile::Standard),
        cloudhsm_options: options.new_cloudhsm_options(),
        officer_password: users.officer.as_ref().map(|officer| blob(&officer.password)),
        crypto_users: credentials(&users.crypto_users),
        uninitialized: options.uninitialized || options.own_ca,
        password_reset: options.password_reset,
        own_ca: options.own_ca,
    };
    request_cluster(home, secrets, request, options.token_label.clone(), officers)
}

/// Requests a new cluster from the daemon. The caller must have saved the cluster's passwords in `secrets`.
/// If the daemon rejects the request, this function removes them again.
pub(crate) fn request_cluster(
    home: &Home,
    secrets: &mut Secrets,
    cluster: CreateCluster,
    label: Option<String>,
    officers: Option<Officers>,
) -> Result<(), CliError> {
    let name = cluster.name.clone();
    let request = if let Some(officers) = officers {
        ControlRequest::CreateClusterWithOfficers { cluster, label, officers }
    } else if let Some(label) = label {
        ControlRequest::CreateLabeledCluster { cluster, label }
    } else {
        ControlRequest::CreateCluster(cluster)
    };

    if let Err(error) = call::<()>(home, request) {
        // Remove the passwords only after a rejection. After any other error, the cluster may exist.
        if matches!(error, ControlError::Refused(_)) {
            secrets.remove(&name);
            secrets.save(home)?;
        }
        return Err(map_rejection(ErrorCode::Cluster)(error));
    }

    // The new cluster must not inherit the files of a deleted cluster with the same name.
    twin::remove(home, &name)?;
    seed::remove_public_files(home, &name)
}

/// Returns the users of a new cluster. If the options name none, these are the users that an interrupted `up`
/// has saved, or else the default officer and crypto user. A cluster that starts uninitialized has no users.
fn choose_users(options: &NewCluster, saved: &ClusterSecrets) -> Result<ClusterSecrets, CliError> {
    if options.uninitialized || options.own_ca {
        return Ok(ClusterSecrets::default());
    }

    let has_user_options = options.officer_password.is_some()
        || !options.officers.is_empty()
        || !options.crypto_users.is_empty();
    if !has_user_options && saved.officer.is_some() {
        return Ok(ClusterSecrets { first_crypto_user: None, ..saved.clone() });
    }

    let admin = NewUser { name: UserName::first_officer(), password: options.officer_password.clone() };
    let admin = choose_password(&admin, saved.officers())?;
    let other_officers = options
        .officers
        .iter()
        .map(|user| choose_password(user, saved.officers()))
        .collect::<Result<_, _>>()?;

    let default_users = [NewUser { name: UserName::first_user(), password: None }];
    let requested: &[NewUser] =
        if options.crypto_users.is_empty() { &default_users } else { &options.crypto_users };
    let crypto_users =
        requested.iter().map(|user| choose_password(user, &saved.crypto_users)).collect::<Result<_, _>>()?;

    Ok(ClusterSecrets { other_officers, ..ClusterSecrets::new(admin, crypto_users) })
}

/// Takes a user's password from the command line, or else from `saved_users`, or else generates one.
fn choose_password<'a>(
    NewUser { name, password }: &NewUser,
    saved_users: impl IntoIterator<Item = &'a UserSecret>,
) -> Result<UserSecret, CliError> {
    let username = name.clone();
    if let Some(given) = password {
        let password = given.read_new()?.to_string();
        return Ok(UserSecret { username, password, is_unseen: given.is_from_stdin() });
    }

    // Reuse a saved password only if it was generated. A password that the user chose for a deleted cluster
    // may be weak, or not meant to be printed. `is_unseen` marks the passwords that `up` must not print.
    let password = match saved_users.into_iter().find(|saved| saved.username == username) {
        Some(saved) if !saved.is_unseen && password::looks_generated(name, &saved.password) => {
            saved.password.clone()
        }
        _ => password::generate(name).to_string(),
    };
    Ok(UserSecret { username, password, is_unseen: false })
}

/// Assigns an approval key to each officer in `users`, and returns the officers' settings for the request to
/// the daemon.
///
/// Returns `None` if `admin` is the only officer and there is no quorum, because that needs no approvals.
fn assign_approval_keys(
    options: &NewCluster,
    home: &Home,
    users: &mut ClusterSecrets,
    saved: &ClusterSecrets,
) -> Result<Option<Officers>, CliError> {
    users.approval_keys.clear();
    if users.other_officers.is_empty() && options.quorum.is_none() {
        return Ok(None);
    }

    // Generating a key is slow, so each officer's key is generated in its own thread.
    let names: Vec<UserName> = users.officers().map(|officer| officer.username.clone()).collect();
    let keys: Vec<_> = thread::scope(|scope| {
        let threads: Vec<_> =
            names.iter().map(|name| scope.spawn(|| saved_or_new_key(name, saved))).collect();
        threads.into_iter().map(|thread| thread.join().expect("generating a key doesn't panic")).collect()
    });

    let mut officers = Officers {
        others: credentials(&users.other_officers),
        quorum: options.quorum,
        ..Officers::default()
    };
    for (name, key) in names.into_iter().zip(keys) {
        let key = key?;
        officers.approval_keys.insert(name.clone(), SigningKey::from_saved(home, &key)?.public_key()?);
        users.approval_keys.insert(name, key);
    }
    Ok(Some(officers))
}

fn saved_or_new_key(officer: &UserName, saved: &ClusterSecrets) -> Result<ApprovalKey, CliError> {
    match saved.approval_keys.get(officer) {
        Some(key) => Ok(key.clone()),
        None => SigningKey::generate(),
    }
}

fn credentials(users: &[UserSecret]) -> Vec<(UserName, Blob)> {
    users.iter().map(|user| (user.username.clone(), blob(&user.password))).collect()
}
