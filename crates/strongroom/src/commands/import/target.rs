//! Creates and fills the cluster that a SoftHSM token is imported into.
//!
//! While the cluster is being filled, it contains a marker: a data object labeled "unfinished import". If the
//! command is interrupted, the next import finds the marker and reinitializes the cluster, so that no object
//! is imported twice. The [`Journal`] confirms that the marker really comes from an import.

use serde_json::{Value, json};
use strongroom_daemon_control::{ClusterStatus, CreateCluster, Status};
use strongroom_daemon_home::Home;
use strongroom_model::{
    AttributeType as A, Attributes, CloudHsmOptions, ObjectClass, Profile, ReturnCode, Role, UserName,
};
use strongroom_text::CommandTarget;
use strongroom_wire::{Extras, Request};

use super::journal::Journal;
use super::objects::{self, ImportedObjects};
use super::source::Source;
use crate::commands::up::request_cluster;
use crate::config::client_toml;
use crate::config::secrets::{ClusterSecrets, Secrets, UserSecret};
use crate::daemon;
use crate::error::{CliError, ErrorCode};
use crate::input::password::{self, blob};
use crate::session::Session;

/// The cluster that a token is imported into.
pub(super) struct Target {
    slot: usize,
    session: Session,
    officer: UserSecret,
}

impl Target {
    /// Creates the cluster without users, or reuses the cluster that an interrupted import has left behind.
    pub(super) fn create(home: &Home, source: &Source, nodes: u16) -> Result<Self, CliError> {
        let status = daemon::running_status(home)?;
        let existing = status.clusters.iter().find(|cluster| cluster.name == source.cluster);

        // The passwords are saved before they are set in the cluster, so that a crash can't lose them.
        let mut secrets = Secrets::load(home)?;
        let officer = choose_officer(home, source, existing, secrets.get(&source.cluster))?;
        secrets.set(&source.cluster, ClusterSecrets::new(officer.clone(), vec![crypto_user(source)]));
        secrets.save(home)?;

        if existing.is_none() {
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

        // SoftHSM returns the `CKA_EC_POINT` of Edwards and Montgomery keys in DER. The module is configured
        // to do the same, because the token's applications expect that encoding, even for keys created later.
        client_toml::edit_cluster(home, &source.cluster, |file, slot| file.set(slot, "ec_point", "der"))?;

        Ok(Self { slot, session: Session::from_saved_config(home, &source.cluster)?, officer })
    }

    /// Creates the token's users and objects in the cluster, and returns the JSON report about the token.
    /// Anything that an interrupted import has left in the cluster is deleted first.
    pub(super) fn fill(&self, source: &Source, journal: &mut Journal) -> Result<Value, CliError> {
        self.initialize(&source.label)?;
        journal.record_start(source, self.token_serial()?)?;
        let marker = self.session.call(&Request::Create { template: marker_attributes() })?.into_object()?;

        let user = crypto_user(source);
        self.log_in_officer()?;
        self.execute(&Request::InitPin {
            user: Some(user.username.clone()),
            password: blob(&user.password),
        })?;
        self.session.log_out()?;

        self.session.log_in(Role::CryptoUser, user.username.clone(), &user.password, None)?;
        let mut imported = objects::import(&self.session, &source.objects)?;
        if !imported.trusted.is_empty() {
            self.session.log_out()?;
            self.log_in_officer()?;
            objects::mark_trusted(&self.session, &mut imported)?;
        }

        // The marker is the object that flags an unfinished import. The report is saved before the marker is
        // deleted, so that after an interruption the next import finds at least one of the two, and
        // recognizes the cluster as the result of an import.
        let report = self.report(source, &imported);
        journal.record_report(source, self.token_serial()?, report.clone())?;
        self.execute(&Request::Destroy { handle: marker.handle })?;
        Ok(report)
    }

    /// Initializes the token like `C_InitToken`, which creates the officer and deletes all objects.
    fn initialize(&self, label: &str) -> Result<(), CliError> {
        let request = Request::InitToken { password: blob(&self.officer.password), label: label.to_owned() };
        match self.execute(&request) {
            // The daemon may still have been executing the last request of an interrupted import, which makes
            // this request fail. An import sends one request at a time, so a single retry is enough.
            Err(error) if error.has_return_code(ReturnCode::FUNCTION_FAILED) => self.execute(&request),
            result => result,
        }
    }

    /// Builds the JSON report about a token. The report is saved in the journal, so it must contain no
    /// secrets.
    fn report(&self, source: &Source, imported: &ImportedObjects) -> Value {
        let changed: Vec<Value> = imported
            .changed
            .iter()
            .map(|(attribute, count)| json!({ "attribute": attribute.to_string(), "objects": count }))
            .collect();

        json!({
            "cluster": source.cluster,
            "slot": self.slot,
            "token_label": source.label,
            "imported": imported.count,
            "refused": imported.rejected,
            "changed": changed,
        })
    }

    /// Returns the serial number by which the journal identifies the cluster.
    fn token_serial(&self) -> Result<String, CliError> {
        let (_label, serial) = self.session.token_label_and_serial()?;
        Ok(serial)
    }

    fn log_in_officer(&self) -> Result<(), CliError> {
        Ok(self.session.log_in(Role::Admin, self.officer.username.clone(), &self.officer.password, None)?)
    }

    fn execute(&self, request: &Request) -> Result<(), CliError> {
        self.session.execute(&Extras::default(), request)
    }
}

/// Returns the saved report if an interrupted import has already finished this token, and `None` if the token
/// must be imported.
///
/// Fails if the token's cluster already exists, unless an interrupted import has left it behind.
pub(super) fn check_existing(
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

    // A token that has already been imported is skipped only if that import used the same PINs.
    let secrets = Secrets::load(home)?;
    if let Some(saved) = secrets.get(name)
        && saved.crypto_users.contains(&crypto_user(source))
        && let Some(report) = journal.finished_report(source, cluster)
    {
        // The result isn't needed. This call fails if `--so-pin` differs from the saved officer password.
        choose_officer(home, source, Some(cluster), Some(saved))?;
        return Ok(Some(report));
    }

    let problem = format!("cluster {name} already exists, and an import doesn't change it");
    Err(cluster_exists_error(home, name, &problem))
}

/// Returns whether the cluster is the incomplete result of an interrupted import, and may be reinitialized.
fn is_unfinished(
    home: &Home,
    cluster: &ClusterStatus,
    source: &Source,
    journal: &Journal,
) -> Result<bool, CliError> {
    if cluster.profile != Profile::Standard {
        return Ok(false);
    }

    // An import that was interrupted before it created its first object leaves an empty cluster. Such a
    // cluster is recognized by being uninitialized, or by having the token's PIN as its only saved user
    // password.
    if cluster.objects == 0 {
        let secrets = Secrets::load(home)?;
        let users = secrets.get(&cluster.name).map(|saved| saved.crypto_users.as_slice()).unwrap_or_default();
        return Ok(!cluster.initialized || *users == [crypto_user(source)]);
    }

    // Any client can create an object that looks like the marker. So the marker counts only if the journal
    // has an entry for this cluster. Otherwise, a forged marker would make the import erase the cluster.
    if !journal.has_started(cluster) {
        return Ok(false);
    }

    // The cluster needs a slot in `client.toml` before a session can connect to it.
    client_toml::assign_slot(home, &cluster.name)?;
    let request = Request::Find { template: marker_attributes(), after: None, limit: 1 };
    let found = Session::from_saved_config(home, &cluster.name)?.call(&request)?.into_found()?;
    Ok(!found.objects.is_empty())
}

/// Returns the officer's name and password: those that an interrupted import has saved for the `existing`
/// cluster, or else new ones. Fails if that cluster's officer has a different password than `--so-pin`.
fn choose_officer(
    home: &Home,
    source: &Source,
    existing: Option<&ClusterStatus>,
    saved: Option<&ClusterSecrets>,
) -> Result<UserSecret, CliError> {
    if let Some(cluster) = existing
        && let Some(saved_officer) = saved.and_then(|saved| saved.officer.as_ref())
    {
        // The saved password is reused even if the cluster has no officer yet, because the daemon may still
        // be hashing that password for the interrupted import.
        if source.officer_pin.as_ref().is_none_or(|pin| saved_officer.password == **pin) {
            return Ok(saved_officer.clone());
        }

        if cluster.initialized {
            let name = &source.cluster;
            let problem = format!("an interrupted import left the cluster {name} with a different SO PIN");
            return Err(cluster_exists_error(home, name, &problem));
        }
    }

    let username = UserName::first_officer();
    let password = source.officer_pin.clone().unwrap_or_else(|| password::generate(&username));
    Ok(UserSecret { username, password: password.to_string(), is_unseen: source.officer_pin.is_some() })
}

fn crypto_user(source: &Source) -> UserSecret {
    UserSecret {
        username: UserName::first_user(),
        password: source.pin.to_string(),
        is_unseen: source.is_pin_hidden,
    }
}

fn marker_attributes() -> Attributes {
    Attributes::new()
        .with(A::CLASS, ObjectClass::Data.to_ck())
        .with(A::TOKEN, true)
        .with(A::PRIVATE, false)
        .with(A::LABEL, &b"unfinished import"[..])
        .with(A::APPLICATION, &b"strongroom import"[..])
}

fn cluster_exists_error(home: &Home, name: &str, problem: &str) -> CliError {
    let message = format!(
        "{problem}: choose other tokens with --token, or another name with --token and --cluster, or delete \
         the cluster with all its keys: `{}`",
        CommandTarget::of_home(home.path()).command(&format!("cluster delete --cluster {name}"))
    );
    CliError::new(ErrorCode::ClusterExists, message)
}
