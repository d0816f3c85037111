//! The cluster that a token becomes.
//!
//! While it's being filled, it has a data object that marks it as unfinished. If the command fails, the next one finds the mark
//! and begins anew, so no object is imported twice.

use serde_json::{Value, json};
use strongroom_daemon_control::{ClusterStatus, CreateCluster, Status};
use strongroom_daemon_home::Home;
use strongroom_model::{
    AttributeType as A, Attributes, CloudHsmOptions, ObjectClass, Profile, ReturnCode, Role, UserName,
};
use strongroom_text::CommandTarget;
use strongroom_wire::{Extras, Request};

use super::journal::Journal;
use super::objects::{self, Imported};
use super::source::Source;
use crate::commands::up::request_cluster;
use crate::config::client_toml;
use crate::config::secrets::{ClusterSecrets, Secrets, UserSecret};
use crate::daemon;
use crate::error::{CliError, ErrorCode};
use crate::input::password;
use crate::input::password::blob;
use crate::session::Session;

/// The cluster that a token becomes.
pub(super) struct Target {
    slot: usize,
    session: Session,
    officer: UserSecret,
}

/// Checks that there is no cluster with the name, or one that an interrupted import has left. Returns the
/// report of that import if it has finished this token.
pub(super) fn check(
    home: &Home,
    status: &Status,
    source: &Source,
    journal: &Journal,
) -> Result<Option<Value>, CliError> {
    let name = &source.cluster;
    let Some(cluster) = status.clusters.iter().find(|cluster| cluster.name == *name) else { return Ok(None) };
    if is_unfinished(home, cluster, source, journal)? {
        return Ok(None);
    }
    let (secrets, user) = (Secrets::load(home)?, user(source)?);
    let saved = secrets.of(name).filter(|saved| saved.crypto_users.contains(&user));
    match journal.report(source, cluster) {
        Some(report) if saved.is_some() => officer(home, source, Some(cluster), saved).map(|_| Some(report)),
        _ => {
            Err(taken(home, name, &format!("cluster {name} already exists, and an import doesn't change it")))
        }
    }
}

/// Returns the error for a cluster that is in the way.
fn taken(home: &Home, name: &str, problem: &str) -> CliError {
    let message = format!(
        "{problem}: choose other tokens with --token, or another name with --token and --cluster, or delete \
         it with all its keys: `{}`",
        CommandTarget::of_home(home.path()).command(&format!("cluster delete --cluster {name}"))
    );
    CliError::new(ErrorCode::ClusterExists, message)
}

/// Returns true if an import has begun to fill the cluster, and hasn't finished.
fn is_unfinished(
    home: &Home,
    cluster: &ClusterStatus,
    source: &Source,
    journal: &Journal,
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
    // Anybody can create an object that looks like the mark, and the import would then empty the cluster.
    if !journal.has_begun(cluster) {
        return Ok(false);
    }
    client_toml::assign_slot(home, &cluster.name)?;
    let find = Request::Find { template: mark(), after: None, limit: 1 };
    let found = Session::from_saved_config(home, &cluster.name)?.call(&find)?.into_found()?;
    Ok(!found.objects.is_empty())
}

/// Creates the cluster without users, unless an interrupted import has left it.
pub(super) fn create(home: &Home, source: &Source, nodes: u16) -> Result<Target, CliError> {
    let status = daemon::running_status(home)?;
    let left = status.clusters.iter().find(|cluster| cluster.name == source.cluster);
    let mut secrets = Secrets::load(home)?;
    let officer = officer(home, source, left, secrets.of(&source.cluster))?;
    // Saved first, so that a crash can't lose them.
    let users = ClusterSecrets::new(officer.clone(), vec![user(source)?]);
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
        request_cluster(home, &mut secrets, request, None, None)?;
    }

    let slot = client_toml::assign_slot(home, &source.cluster)?;
    // Applications read public keys on Edwards and Montgomery curves in SoftHSM's form, also new ones.
    client_toml::edit_cluster(home, &source.cluster, |file, slot| file.set(slot, "ec_point", "der"))?;
    Ok(Target { slot, session: Session::from_saved_config(home, &source.cluster)?, officer })
}

/// Returns the officer of the new cluster, or of one that an interrupted import has left.
fn officer(
    home: &Home,
    source: &Source,
    left: Option<&ClusterStatus>,
    saved: Option<&ClusterSecrets>,
) -> Result<UserSecret, CliError> {
    let fits = |saved: &UserSecret| source.officer_pin.as_ref().is_none_or(|pin| saved.password == **pin);
    match left.zip(saved.and_then(|saved| saved.officer.as_ref())) {
        // Also if the cluster has no officer yet: the daemon may still be hashing this password.
        Some((_, saved)) if fits(saved) => Ok(saved.clone()),
        Some((left, _)) if left.initialized => {
            let name = &source.cluster;
            Err(taken(
                home,
                name,
                &format!("an interrupted import has left the cluster {name} with another SO PIN"),
            ))
        }
        _ => {
            let given = &source.officer_pin;
            let password = given.clone().unwrap_or_else(|| password::generate(&UserName::first_officer()));
            Ok(UserSecret {
                username: UserName::first_officer(),
                password: password.to_string(),
                is_unseen: given.is_some(),
            })
        }
    }
}

fn user(source: &Source) -> Result<UserSecret, CliError> {
    Ok(UserSecret {
        username: UserName::first_user(),
        password: source.pin.to_string(),
        is_unseen: source.is_pin_unseen,
    })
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
    /// Creates the users and the objects of a token, and returns the report. First it deletes what an
    /// interrupted import has left.
    pub(super) fn fill(&self, source: &Source, journal: &mut Journal) -> Result<Value, CliError> {
        let label = source.label.clone();
        let initialize = Request::InitToken { password: blob(&self.officer.password), label };
        match self.done(&initialize) {
            // The last request of an interrupted import may have won the race. There is only one.
            Err(error) if error.has_return_code(ReturnCode::FUNCTION_FAILED) => self.done(&initialize)?,
            result => result?,
        }
        journal.begin(source, self.session.label_and_serial()?.1)?;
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
        let (report, (_, serial)) = (self.report(source, &imported), self.session.label_and_serial()?);
        // In this order, an interruption leaves the mark or the entry.
        journal.add(source, strongroom_model::split_serial(&serial).0.to_owned(), report.clone())?;
        self.done(&Request::Destroy { handle: mark.handle })?;
        Ok(report)
    }

    /// Describes the cluster, without secrets.
    fn report(&self, source: &Source, imported: &Imported) -> Value {
        let changed = imported.changed.iter();
        json!({
            "cluster": source.cluster,
            "slot": self.slot,
            "token_label": source.label,
            "imported": imported.count,
            "refused": imported.refused,
            "changed": changed
                .map(|(attribute, count)| json!({ "attribute": attribute.to_string(), "objects": count }))
                .collect::<Vec<_>>(),
        })
    }

    fn log_in_officer(&self) -> Result<(), CliError> {
        Ok(self.session.log_in(Role::Admin, self.officer.username.clone(), &self.officer.password, None)?)
    }

    fn done(&self, request: &Request) -> Result<(), CliError> {
        self.session.execute(&Extras::default(), request)
    }
}
