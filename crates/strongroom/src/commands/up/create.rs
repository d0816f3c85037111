//! `up` for a cluster that doesn't exist yet.

use strongroom_daemon_control::{ControlError, ControlRequest, CreateCluster, call};
use strongroom_daemon_home::Home;
use strongroom_model::{Profile, UserName};

use super::DEFAULT_NODES;
use crate::args::{CryptoUser, NewCluster};
use crate::daemon::refused;
use crate::error::{CliError, ErrorCode};
use crate::password::{self, blob};
use crate::secrets::{ClusterSecrets, Secrets, UserSecret};
use crate::twin;

/// Creates the cluster. It saves the passwords first, so that a crash can't lose them.
pub(super) fn create(new: &NewCluster, home: &Home, secrets: &mut Secrets) -> Result<(), CliError> {
    let users = new_users(new, secrets.of(&new.cluster))?;
    secrets.set(&new.cluster, users.clone());
    secrets.save(home)?;
    let request = CreateCluster {
        name: new.cluster.clone(),
        nodes: new.nodes.unwrap_or(DEFAULT_NODES),
        profile: new.node_profile().unwrap_or(Profile::Standard),
        cloudhsm_options: new.new_cloudhsm_options(),
        officer_password: users.officer.as_ref().map(|officer| blob(&officer.password)),
        crypto_users: users
            .crypto_users
            .iter()
            .map(|user| (user.username.clone(), blob(&user.password)))
            .collect(),
        uninitialized: new.uninitialized || new.own_ca,
        password_reset: new.password_reset,
        own_ca: new.own_ca,
    };
    request_cluster(home, secrets, request, new.token_label.clone())
}

/// Asks the daemon for a cluster whose passwords are saved already. Removes them if the daemon refuses.
pub(crate) fn request_cluster(
    home: &Home,
    secrets: &mut Secrets,
    cluster: CreateCluster,
    label: Option<String>,
) -> Result<(), CliError> {
    let name = cluster.name.clone();
    let request = match label {
        Some(label) => ControlRequest::CreateLabeledCluster { cluster, label },
        None => ControlRequest::CreateCluster(cluster),
    };
    match call(home, request) {
        Ok(()) => twin::forget(home, &name),
        Err(error) => {
            // After any other error the cluster may exist, and its passwords are needed.
            if matches!(error, ControlError::Refused(_)) {
                secrets.remove(&name);
                secrets.save(home)?;
            }
            Err(refused(ErrorCode::Cluster)(error))
        }
    }
}

/// Returns the users to create: those of the options, those that an interrupted `up` has saved, or the
/// default ones.
fn new_users(new: &NewCluster, earlier: Option<&ClusterSecrets>) -> Result<ClusterSecrets, CliError> {
    if new.uninitialized || new.own_ca {
        return Ok(ClusterSecrets::default());
    }
    let nothing_asked = new.officer_password.is_none() && new.crypto_users.is_empty();
    if let Some(earlier) = earlier.filter(|earlier| nothing_asked && earlier.officer.is_some()) {
        return Ok(ClusterSecrets { first_crypto_user: None, ..earlier.clone() });
    }
    let secret =
        |username: UserName, given: Option<&password::PasswordArg>| -> Result<UserSecret, CliError> {
            let password = match given {
                Some(given) => given.read_new()?,
                None => password::generate(),
            };
            Ok(UserSecret {
                username,
                password: password.to_string(),
                is_unseen: given.is_some_and(password::PasswordArg::is_unseen),
            })
        };
    let officer = secret(UserName::first_officer(), new.officer_password.as_ref())?;
    let usual = [CryptoUser { name: UserName::first_user(), password: None }];
    let asked: &[CryptoUser] = if new.crypto_users.is_empty() { &usual } else { &new.crypto_users };
    let crypto_users = asked
        .iter()
        .map(|user| secret(user.name.clone(), user.password.as_ref()))
        .collect::<Result<_, _>>()?;
    Ok(ClusterSecrets::new(officer, crypto_users))
}
