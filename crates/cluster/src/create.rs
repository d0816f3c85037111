//! Validates the options of a new cluster, and writes its initial state with one commit.
//!
//! An *officer* manages users, and a *crypto user* owns and uses keys. With a *quorum value* of N, an
//! officer's operation needs the approval of N officers, each of whom signs with an *approval key*.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::thread;

use serde::{Deserialize, Serialize};
use strongroom_crypto::password::HashCost;
use strongroom_crypto::seal::SealingKey;
use strongroom_crypto::{ApproverKey, random};
use strongroom_model::{
    Blob, CLOUDHSM_TOKEN_LABEL, CloudHsmOptions, NodeId, Profile, ProfileSettings, Quirk, Role, UserName,
    limits,
};
use strongroom_node::state::{Change, Expect, Policy, Record, RecordKey, Replica, User};
use strongroom_node::{PasswordLimits, check_name};
use strongroom_store::{Store, Write};
use strongroom_wire::QuorumSettings;

use crate::ClusterError;
use crate::certificates::CertificateSource;
use crate::commit::batch::{Batch, BatchBase, SealedBatch};
use crate::commit::draft::Draft;
use crate::records::keys::{HANDLES, MEMBERS, META, START_COUNT, encode_machine};
use crate::records::members::{Members, check_node_numbers};
use crate::records::meta::Meta;
use crate::records::registers::Machine;
use crate::records::sealer::{Fingerprint, RecordSealer};
use crate::records::stale::StaleRecords;

/// The maximum length of a cluster's name, in bytes. The name is also the token's default label, which
/// PKCS#11 3.2 limits to 32 bytes (`CK_TOKEN_INFO`).
pub const MAX_NAME: usize = 32;
/// The name of a cluster's first officer.
const FIRST_OFFICER: &str = "admin";

/// The options of a new cluster.
pub struct CreateOptions {
    /// The cluster's name, which is also used in file names. It consists of 1 to [`MAX_NAME`] letters,
    /// digits, `_` or `-`, and starts with a letter or digit.
    pub name: String,
    /// The token's initial label, of 1 to [`MAX_NAME`] bytes. `None` uses the cluster's name.
    pub label: Option<String>,
    /// The number of nodes, from 1 to [`limits::MAX_NODES`].
    pub nodes: u16,
    /// The number of the first node. It is above 0 if an earlier cluster had the same name: the audit logs of
    /// that cluster's nodes may still exist, so their numbers aren't reused.
    pub first_node: u16,
    /// The set of rules that the cluster enforces.
    pub profile: Profile,
    /// The HSM type, the mode and the optional behaviors that the `cloudhsm` profile emulates.
    pub cloudhsm_options: CloudHsmOptions,
    /// The password of the officer `admin`. It must be `None` if and only if `uninitialized` is set.
    pub officer_password: Option<Blob>,
    /// Additional officers, their approval keys and the quorum value.
    pub officers: Officers,
    /// The crypto users with their passwords. The first one is logged in if a PIN names no user.
    pub crypto_users: Vec<(UserName, Blob)>,
    /// Whether to create the cluster without users. `C_InitToken` or CloudHSM's `cluster activate` then
    /// creates the first officer.
    pub uninitialized: bool,
    /// Whether the daemon's owner may reset passwords. `None` selects the profile's default.
    pub password_reset: Option<bool>,
    /// Who issues the cluster's TLS certificate.
    pub certificates: CertificateSource,
}

/// The officers of a new cluster. By default there is only `admin`, who needs no approval.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Officers {
    /// The officers other than `admin`, with their passwords.
    pub others: Vec<(UserName, Blob)>,
    /// The public approval keys of officers, as SubjectPublicKeyInfo in DER.
    pub approval_keys: BTreeMap<UserName, Blob>,
    /// The quorum value for all three kinds of operations by officers: managing users, changing quorum
    /// values, and changing the rules for client certificates.
    pub quorum: Option<u8>,
}

/// A user of a new cluster, with the user's role, name and password.
type NewUser<'a> = (Role, &'a UserName, &'a Blob);

/// The error for a cluster name that doesn't follow the naming rule.
#[derive(Debug, thiserror::Error)]
#[error(
    "a cluster's name has 1 to {MAX_NAME} letters, digits or the characters _ - and starts with a letter or digit"
)]
struct InvalidNameError;

impl Officers {
    /// Checks that enough officers have distinct approval keys to reach the quorum. With too few, the cluster
    /// could never be administered.
    fn check_quorum(&self) -> Result<(), ClusterError> {
        let mut keys = HashSet::new();
        for name in self.others.iter().map(|(name, _)| name).chain([&UserName::first_officer()]) {
            if let Some(key) = self.approval_key(name)?
                && !keys.insert(key)
            {
                return Err(ClusterError::Options(format!(
                    "another officer already has the same approval key as {name}"
                )));
            }
        }

        let Some(quorum) = self.quorum else { return Ok(()) };
        if !(1..=QuorumSettings::MAX).contains(&quorum) {
            let max = QuorumSettings::MAX;
            return Err(ClusterError::Options(format!("a quorum is 1 to {max} officers, not {quorum}")));
        }
        if keys.len() < usize::from(quorum) {
            return Err(ClusterError::Options(format!(
                "a quorum of {quorum} needs {quorum} officers, but the cluster would have {}: add --officer \
                 NAME for each officer other than {FIRST_OFFICER}",
                keys.len()
            )));
        }
        Ok(())
    }

    /// Returns an officer's approval key, re-encoded in the canonical form in which nodes compare keys.
    fn approval_key(&self, name: &UserName) -> Result<Option<Vec<u8>>, ClusterError> {
        let Some(key) = self.approval_keys.get(name) else { return Ok(None) };
        Ok(Some(ApproverKey::from_spki(key)?.to_spki()?))
    }

    fn quorum_settings(&self) -> QuorumSettings {
        let Some(value) = self.quorum else { return QuorumSettings::default() };
        QuorumSettings { user: value, quorum: value, cluster: value, ..QuorumSettings::default() }
    }
}

impl CreateOptions {
    /// Checks that a cluster can be created with these options.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Options`] with a message for the user.
    pub fn check(&self) -> Result<(), ClusterError> {
        check_cluster_name(&self.name).map_err(|error| {
            ClusterError::Options(format!("{error}; `up` and `run` accept any label with --token-label"))
        })?;
        check_node_count(self.nodes)?;
        if let Some(label) = &self.label {
            check_label(label)?;
        }
        check_node_numbers(&self.name, self.first_node, self.nodes)?;

        let Some(officer_password) = &self.officer_password else { return self.check_no_officer_needed() };
        if self.uninitialized {
            let message = "an uninitialized cluster has no users: omit their passwords";
            return Err(ClusterError::Options(message.to_owned()));
        }

        self.check_user_names()?;
        self.check_passwords(officer_password)?;
        self.officers.check_quorum()
    }

    /// Checks that the options describe a cluster without users, which needs no password for an officer.
    fn check_no_officer_needed(&self) -> Result<(), ClusterError> {
        let needs_officer =
            !self.uninitialized || self.additional_users().next().is_some() || self.officers.quorum.is_some();
        if needs_officer {
            let message = "a cluster with users needs a password for its officer";
            return Err(ClusterError::Options(message.to_owned()));
        }
        Ok(())
    }

    /// Checks that the users' names are valid and distinct, and that there aren't too many users.
    fn check_user_names(&self) -> Result<(), ClusterError> {
        let mut names = HashSet::from([FIRST_OFFICER]);
        for (_, name, _) in self.additional_users() {
            check_name(self.profile, name).map_err(|error| ClusterError::Options(error.message))?;
            if !names.insert(name.as_str()) {
                return Err(ClusterError::Options(format!("there is more than one user {name}")));
            }
        }

        if names.len() > limits::MAX_USERS {
            return Err(ClusterError::Options(format!("a cluster has at most {} users", limits::MAX_USERS)));
        }
        Ok(())
    }

    fn check_passwords(&self, officer_password: &Blob) -> Result<(), ClusterError> {
        let passwords = self.additional_users().map(|(_, name, password)| (name.as_str(), password));
        for (name, password) in passwords.chain([(FIRST_OFFICER, officer_password)]) {
            PasswordLimits::check(ProfileSettings::new(self.profile, self.cloudhsm_options), password)
                .map_err(|rule| ClusterError::Options(format!("the password of {name} {rule}")))?;
        }
        Ok(())
    }

    /// Returns all users except `admin`.
    fn additional_users(&self) -> impl Iterator<Item = NewUser<'_>> {
        let officers = self.officers.others.iter().map(|(name, password)| (Role::Admin, name, password));
        officers.chain(self.crypto_users.iter().map(|(name, password)| (Role::CryptoUser, name, password)))
    }

    /// Returns the token's label. Only the cluster named `default` gets CloudHSM's fixed label, so that
    /// applications can still distinguish several clusters by their labels.
    fn token_label(&self) -> &str {
        if let Some(label) = &self.label {
            return label;
        }

        let settings = ProfileSettings::new(self.profile, self.cloudhsm_options);
        if self.name == "default" && settings.has(Quirk::VendorIdentity) {
            CLOUDHSM_TOKEN_LABEL
        } else {
            &self.name
        }
    }

    /// Returns the change that creates the records with the policy, the users, and the TLS key and
    /// certificates.
    fn initial_records(
        &self,
        serial: &str,
        masking_key: &SealingKey,
        now: u64,
        hash_cost: HashCost,
    ) -> Result<Change, ClusterError> {
        let policy = Policy {
            label: self.token_label().to_owned(),
            profile: self.profile,
            cloudhsm_options: self.cloudhsm_options,
            default_user: self.crypto_users.first().map(|(name, _)| name.clone()),
            quorum: self.officers.quorum_settings(),
            password_reset: self.password_reset,
        };
        let mut change =
            Change::of(RecordKey::Policy, Expect::Absent, Some(Record::Policy(Arc::new(policy))));

        let admin = UserName::first_officer();
        let first_officer = self.officer_password.iter().map(|password| (Role::Admin, &admin, password));
        let users: Vec<_> = first_officer.chain(self.additional_users()).collect();
        for (key, mut user) in hash_passwords_in_parallel(&users, hash_cost)? {
            if let RecordKey::User(Role::Admin, name) = &key {
                user.public_key = self.officers.approval_key(name)?.map(Blob::from);
            }
            change = change.and(key, Expect::Absent, Some(Record::User(Arc::new(user))));
        }

        if let Some(identity) =
            self.certificates.generate_identity(serial, self.cloudhsm_options.mode, masking_key, now)?
        {
            let record = Record::Identity(Arc::new(identity));
            change = change.and(RecordKey::Identity, Expect::Absent, Some(record));
        }
        Ok(change)
    }
}

/// Runs [`hash_passwords`] on all CPUs, because hashing is the slowest step of creating a cluster.
fn hash_passwords_in_parallel(
    users: &[NewUser<'_>],
    cost: HashCost,
) -> Result<Vec<(RecordKey, User)>, ClusterError> {
    let cpu_count = thread::available_parallelism().map_or(1, usize::from);
    let chunk_size = users.len().div_ceil(cpu_count).max(1);

    thread::scope(|scope| {
        let threads: Vec<_> =
            users.chunks(chunk_size).map(|chunk| scope.spawn(move || hash_passwords(chunk, cost))).collect();

        let mut records = Vec::with_capacity(users.len());
        for thread in threads {
            records.extend(thread.join().expect("hashing doesn't panic")?);
        }
        Ok(records)
    })
}

/// Hashes the passwords of `users`, and returns each user's record with its key.
fn hash_passwords(users: &[NewUser<'_>], cost: HashCost) -> Result<Vec<(RecordKey, User)>, ClusterError> {
    users
        .iter()
        .map(|&(role, name, password)| {
            Ok((RecordKey::User(role, name.clone()), User::with_password(password, cost)?))
        })
        .collect()
}

/// Checks the name and the number of nodes of a new cluster.
pub(crate) fn check_name_and_node_count(name: &str, nodes: u16) -> Result<(), ClusterError> {
    check_cluster_name(name).map_err(|error| ClusterError::Options(error.to_string()))?;
    check_node_count(nodes)
}

fn check_cluster_name(name: &str) -> Result<(), InvalidNameError> {
    let is_valid = (1..=MAX_NAME).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte))
        && name.as_bytes()[0].is_ascii_alphanumeric();
    if is_valid { Ok(()) } else { Err(InvalidNameError) }
}

fn check_node_count(nodes: u16) -> Result<(), ClusterError> {
    if !(1..=limits::MAX_NODES).contains(&usize::from(nodes)) {
        return Err(ClusterError::Options(format!(
            "a cluster has 1 to {} nodes, not {nodes}",
            limits::MAX_NODES
        )));
    }
    Ok(())
}

/// Checks a token's label. A trailing space isn't allowed, because applications couldn't distinguish it from
/// the spaces with which PKCS#11 pads labels.
///
/// # Errors
///
/// [`ClusterError::Options`] if the label is empty, too long, has a control character or ends with a space.
pub fn check_label(label: &str) -> Result<(), ClusterError> {
    if (1..=MAX_NAME).contains(&label.len()) && !label.ends_with(' ') && !label.contains(char::is_control) {
        return Ok(());
    }
    Err(ClusterError::Options(format!(
        "a token's label has 1 to {MAX_NAME} bytes of UTF-8, no control character, and no space at its end"
    )))
}

/// Generates a random serial number of 16 hexadecimal digits.
pub(crate) fn new_serial() -> String {
    strongroom_model::hex(&random::bytes::<8>())
}

/// Writes a new cluster into an empty store.
pub(crate) fn create(
    store: &dyn Store,
    options: &CreateOptions,
    root_key: &SealingKey,
    now: u64,
    hash_cost: HashCost,
) -> Result<(), ClusterError> {
    options.check()?;
    let snapshot = store.load()?;
    if snapshot.revision != 0 || !snapshot.records.is_empty() {
        return Err(ClusterError::Exists);
    }

    let masking_key = SealingKey::generate();
    let meta = Meta {
        name: options.name.clone(),
        serial: new_serial(),
        token_serial: None,
        profile: options.profile,
        nodes: (0..options.nodes).map(|number| NodeId(options.first_node + number)).collect(),
        epoch: 1,
        masking: masking_key.to_bytes(),
        previous: Default::default(),
    };

    let start_count: u64 = 0;
    let first_handle: u64 = 1;
    let records = options.initial_records(&meta.serial, &masking_key, now, hash_cost)?;
    let mut draft = Draft::from_change(records)?
        .with_register(START_COUNT, &start_count)?
        .with_register(HANDLES, &first_handle)?
        .with_register(MEMBERS, &Members::initial(&meta))?;
    if let Some(shared) = store.shared() {
        draft =
            draft.with_register(&encode_machine(shared.daemon()), &Machine::local(shared, &meta.nodes))?;
    }

    let batch = seal_first_batch(&draft, &meta, &masking_key, root_key)?;
    store.commit(batch.base, &batch.changes)?;
    Ok(())
}

/// Encrypts a cluster's first change, which consists of `draft` and the *meta record*. The meta record holds
/// the masking key, under which all other records are encrypted.
fn seal_first_batch(
    draft: &Draft,
    meta: &Meta,
    masking_key: &SealingKey,
    root_key: &SealingKey,
) -> Result<SealedBatch, ClusterError> {
    let first_revision = 1;
    let sealer = RecordSealer::new(&meta.serial, masking_key);

    // The draft's records are encrypted under the masking key. The meta record is encrypted under the root
    // key instead, so it is appended separately below. Add it to the fingerprint here, because the
    // fingerprint covers all records.
    let mut fingerprint = Fingerprint::default();
    fingerprint.add(sealer.mac(META, first_revision));

    let empty_state = BatchBase {
        sealer: &sealer,
        committed: &Replica::default(),
        internal_versions: &HashMap::new(),
        stale_records: &StaleRecords::default(),
        disconnected: &[],
    };
    let mut batch = Batch::new(empty_state, fingerprint);
    // The draft can't conflict with an empty state. If it did, the batch would stay empty, and fail to seal.
    batch.add(draft);
    let mut batch = batch.seal().ok_or(ClusterError::Empty)?;

    batch.changes[0].push(Write { key: META.to_owned(), value: Some(meta.seal(root_key, first_revision)) });
    Ok(batch)
}
