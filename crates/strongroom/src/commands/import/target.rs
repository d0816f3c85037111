//! The cluster that a token becomes.
//!
//! While it's being filled, it has a data object that marks it as unfinished. If the command fails, the next one finds the mark
//! and begins anew, so no object is imported twice.

use strongroom_daemon_control::{ClusterStatus, CreateCluster, Status};
use strongroom_daemon_home::Home;
use strongroom_model::{
    AttributeType as A, Attributes, CloudHsmOptions, ObjectClass, Profile, Role, UserName,
};
use strongroom_wire::{Extras, Request};

use super::objects::{self, Imported};
use super::source::Source;
use crate::commands::up::request_cluster;
use crate::error::{CliError, ErrorCode};
use crate::password::blob;
use crate::secrets::{ClusterSecrets, Secrets, UserSecret};
use crate::session::Session;
use crate::{client_config, daemon, password};

/// The crypto user who gets the token's user PIN. A PIN without a name is the password of this user.
pub(super) const USER: &str = "app";

/// The cluster that a token becomes.
pub(super) struct Target {
    pub(super) slot: usize,
    session: Session,
    officer: UserSecret,
}

/// Checks that there is no cluster with the name, or one that an interrupted import has left.
pub(super) fn check(home: &Home, status: &Status, source: &Source) -> Result<(), CliError> {
    match status.clusters.iter().find(|cluster| cluster.name == source.cluster) {
        Some(cluster) if !is_unfinished(home, status, cluster, source)? => Err(CliError::new(
            ErrorCode::ClusterExists,
            format!(
                "there is a cluster {} already, and an import doesn't change it: choose another name with --cluster, \
                 or other tokens with --token",
                cluster.name
            ),
        )),
        _ => Ok(()),
    }
}

/// Returns true if an import has begun to fill the cluster, and hasn't finished.
fn is_unfinished(
    home: &Home,
    status: &Status,
    cluster: &ClusterStatus,
    source: &Source,
) -> Result<bool, CliError> {
    if cluster.profile != Profile::Standard {
        return Ok(false);
    }
    if cluster.objects == 0 {
        // The import may have ended before it created the mark.
        let secrets = Secrets::load(home)?;
        let users = secrets.of(&cluster.name).map(|known| known.crypto_users.as_slice()).unwrap_or_default();
        return Ok(!cluster.initialized || *users == [user(source)?]);
    }
    client_config::update(home, &status.clusters, &cluster.name)?;
    let find = Request::Find { template: mark(), after: None, limit: 1 };
    let found = Session::at(home, &cluster.name)?.call(&find)?.into_found()?;
    Ok(!found.objects.is_empty())
}

/// Creates the cluster without users, unless an interrupted import has left it.
pub(super) fn create(home: &Home, source: &Source, nodes: u16) -> Result<Target, CliError> {
    let status = daemon::running_status(home)?;
    let left = status.clusters.iter().find(|cluster| cluster.name == source.cluster);
    let mut secrets = Secrets::load(home)?;
    let officer = officer(source, left, secrets.of(&source.cluster))?;
    // Saved first, so that a crash can't lose them.
    let users = ClusterSecrets { officer: Some(officer.clone()), crypto_users: vec![user(source)?] };
    secrets.set(&source.cluster, users);
    secrets.save(home)?;
    if left.is_none() {
        let request = CreateCluster {
            name: source.cluster.clone(),
            nodes,
            profile: Profile::Standard,
            cloudhsm_options: CloudHsmOptions::default(),
            officer_password: None,
            crypto_users: Vec::new(),
            uninitialized: true,
            password_reset: None,
            own_ca: false,
        };
        request_cluster(home, &mut secrets, request)?;
    }
    let status = daemon::running_status(home)?;
    let slot = client_config::update(home, &status.clusters, &source.cluster)?;
    Ok(Target { slot, session: Session::at(home, &source.cluster)?, officer })
}

/// Returns the officer of the new cluster, or of one that an interrupted import has left.
fn officer(
    source: &Source,
    left: Option<&ClusterStatus>,
    saved: Option<&ClusterSecrets>,
) -> Result<UserSecret, CliError> {
    let saved =
        saved.and_then(|saved| saved.officer.as_ref()).filter(|_| left.is_some_and(|left| left.initialized));
    match (saved, &source.officer_pin) {
        (Some(saved), Some(pin)) if saved.password != **pin => Err(CliError::new(
            ErrorCode::ClusterExists,
            format!(
                "an interrupted import has left the cluster {} with another SO PIN: choose another name with --cluster",
                source.cluster
            ),
        )),
        (Some(saved), _) => Ok(saved.clone()),
        (None, given) => {
            let password = given.clone().unwrap_or_else(password::generate);
            Ok(UserSecret { username: UserName::first_officer(), password: password.to_string() })
        }
    }
}

fn user(source: &Source) -> Result<UserSecret, CliError> {
    Ok(UserSecret { username: USER.parse()?, password: source.pin.to_string() })
}

/// Returns the object that marks a cluster as unfinished.
fn mark() -> Attributes {
    Attributes::new()
        .with(A::CLASS, ObjectClass::Data.to_ck())
        .with(A::TOKEN, true)
        .with(A::PRIVATE, false)
        .with(A::LABEL, &b"unfinished import"[..])
        .with(A::APPLICATION, &b"strongroom import"[..])
}

impl Target {
    /// Creates the users and the objects of a token. First it deletes what an interrupted import has left.
    pub(super) fn fill(&self, source: &Source) -> Result<Imported, CliError> {
        let label = source.label.clone();
        self.done(&Request::InitToken { password: blob(&self.officer.password), label })?;
        let mark = self.session.call(&Request::Create { template: mark() })?.into_object()?;
        self.log_in_officer()?;
        let user = user(source)?;
        self.done(&Request::InitPin { user: Some(user.username.clone()), password: blob(&user.password) })?;
        self.session.log_out()?;
        self.session.log_in(Role::CryptoUser, user.username.clone(), &user.password, None)?;
        let mut imported = objects::import(&self.session, &source.objects)?;
        if !imported.trusted.is_empty() {
            self.session.log_out()?;
            self.log_in_officer()?;
            objects::trust(&self.session, &mut imported)?;
        }
        self.done(&Request::Destroy { handle: mark.handle })?;
        Ok(imported)
    }

    fn log_in_officer(&self) -> Result<(), CliError> {
        Ok(self.session.log_in(Role::Admin, self.officer.username.clone(), &self.officer.password, None)?)
    }

    fn done(&self, request: &Request) -> Result<(), CliError> {
        self.session.done(&Extras::default(), request)
    }
}
