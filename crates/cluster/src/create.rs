//! Creates clusters, each with one commit.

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
use crate::certificates::Issue;
use crate::commit::batch::{Batch, BatchBase};
use crate::commit::draft::Draft;
use crate::records::keys::{BOOTS, HANDLES, MEMBERS, META, encode_machine};
use crate::records::members::{Members, check_numbers};
use crate::records::meta::Meta;
use crate::records::registers::Machine;
use crate::records::sealer::{Fingerprint, RecordSealer};
use crate::records::stale::StaleRecords;

/// The longest name of a cluster, in bytes. It's also the token's label, which has 32 (PKCS#11 3.2, `CK_TOKEN_INFO`).
pub const MAX_NAME: usize = 32;
/// The first officer of a cluster.
const OFFICER: &str = "admin";

/// The options of a new cluster.
pub struct CreateOptions {
    /// The name: 1 to [`MAX_NAME`] letters, digits or the characters `_ -`, with
    /// a letter or digit at the beginning. Files are named after it.
    pub name: String,
    /// The token's first label, of 1 to [`MAX_NAME`] bytes; `None` for the name.
    pub label: Option<String>,
    /// The number of nodes, 1 to [`limits::MAX_NODES`].
    pub nodes: u16,
    /// The number of the first node. It isn't 0 if there was another cluster of this name: audit logs of its nodes may
    /// still exist, so no node gets the number of an earlier one.
    pub first_node: u16,
    /// The profile.
    pub profile: Profile,
    /// The emulated HSM type, its mode and the quirks, under `cloudhsm`.
    pub cloudhsm_options: CloudHsmOptions,
    /// The password of the officer `admin`; `None` if and only if `uninitialized` is true.
    pub officer_password: Option<Blob>,
    /// Further officers, approval keys and the quorum.
    pub officers: Officers,
    /// Crypto users with their passwords; the first is the default user.
    pub crypto_users: Vec<(UserName, Blob)>,
    /// Creates no users. The first officer comes with `C_InitToken` or the activation.
    pub uninitialized: bool,
    /// Whether the daemon's owner may reset passwords; `None` for the profile's default.
    pub password_reset: Option<bool>,
    /// The issuer of the cluster's certificate.
    pub certificates: Issue,
}

/// The officers of a new cluster. By default there is only `admin`, who needs no approval.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Officers {
    /// The officers beside `admin`, with their passwords.
    pub others: Vec<(UserName, Blob)>,
    /// The public approval keys of officers, as SubjectPublicKeyInfo in DER.
    pub approval_keys: BTreeMap<UserName, Blob>,
    /// The quorum value of all services of officers.
    pub quorum: Option<u8>,
}

impl Officers {
    /// Checks that enough officers can approve. Otherwise nobody could ever administer the cluster.
    fn check_quorum(&self) -> Result<(), ClusterError> {
        let mut keys = HashSet::new();
        for name in self.others.iter().map(|(name, _)| name).chain([&UserName::first_officer()]) {
            if let Some(key) = self.approval_key(name)?
                && !keys.insert(key)
            {
                return Err(ClusterError::Options(format!("another officer has the approval key of {name}")));
            }
        }

        let Some(quorum) = self.quorum else { return Ok(()) };
        if !(1..=QuorumSettings::MAX).contains(&quorum) {
            let most = QuorumSettings::MAX;
            return Err(ClusterError::Options(format!("a quorum is 1 to {most} officers, not {quorum}")));
        }
        if keys.len() < usize::from(quorum) {
            return Err(ClusterError::Options(format!(
                "a quorum of {quorum} needs {quorum} officers, but the cluster would have {}: add --officer NAME \
                 for each one beside {OFFICER}",
                keys.len()
            )));
        }
        Ok(())
    }

    /// Returns an officer's approval key in the form in which nodes compare keys.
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
    /// Checks the options.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Options`] with a message for users.
    pub fn check(&self) -> Result<(), ClusterError> {
        let refuse = |sentence: String| Err(ClusterError::Options(sentence));
        check_cluster_name(&self.name)
            .or_else(|rule| refuse(format!("{rule}; `up` and `run` take any label with --token-label")))?;
        check_nodes(self.nodes)?;
        self.label.as_deref().map_or(Ok(()), check_label)?;
        check_numbers(&self.name, self.first_node, self.nodes)?;
        let Some(officer) = &self.officer_password else {
            if self.uninitialized && self.other_users().next().is_none() && self.officers.quorum.is_none() {
                return Ok(());
            }
            return refuse("a cluster with users needs a password for its officer".to_owned());
        };
        if self.uninitialized {
            return refuse("an uninitialized cluster has no users: leave out their passwords".to_owned());
        }
        let mut names = HashSet::from([OFFICER]);
        for (_, name, _) in self.other_users() {
            check_name(self.profile, name).or_else(|error| refuse(error.message))?;
            if !names.insert(name.as_str()) {
                return refuse(format!("there is more than one user {name}"));
            }
        }
        if names.len() > limits::MAX_USERS {
            return refuse(format!("a cluster has at most {} users", limits::MAX_USERS));
        }
        let passwords = self.other_users().map(|(_, name, password)| (name.as_str(), password));
        for (name, password) in passwords.chain([(OFFICER, officer)]) {
            PasswordLimits::check(ProfileSettings::new(self.profile, self.cloudhsm_options), password)
                .or_else(|rule| refuse(format!("the password of {name} {rule}")))?;
        }
        self.officers.check_quorum()
    }

    /// Returns all users but `admin`, with their roles and passwords.
    fn other_users(&self) -> impl Iterator<Item = (Role, &UserName, &Blob)> {
        let officers = self.officers.others.iter().map(|(name, password)| (Role::Admin, name, password));
        officers.chain(self.crypto_users.iter().map(|(name, password)| (Role::CryptoUser, name, password)))
    }

    /// Returns the token's label. Clusters with a name of their own keep it, so that labels tell them apart.
    fn token_label(&self) -> &str {
        let has_vendor_label = self.name == "default"
            && ProfileSettings::new(self.profile, self.cloudhsm_options).has(Quirk::VendorIdentity);
        self.label.as_deref().unwrap_or(if has_vendor_label { CLOUDHSM_TOKEN_LABEL } else { &self.name })
    }

    /// Returns the first records: the policy, the users, and the cluster's key.
    fn records(
        &self,
        serial: &str,
        masking: &SealingKey,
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
        let officer = self.officer_password.iter().map(|password| (Role::Admin, &admin, password));
        for (key, mut user) in hash_passwords(officer.chain(self.other_users()).collect(), hash_cost)? {
            if let RecordKey::User(Role::Admin, name) = &key {
                user.public_key = self.officers.approval_key(name)?.map(Blob::from);
            }
            change = change.and(key, Expect::Absent, Some(Record::User(Arc::new(user))));
        }

        if let Some(identity) =
            self.certificates.identity(serial, self.cloudhsm_options.mode, masking, now)?
        {
            let record = Record::Identity(Arc::new(identity));
            change = change.and(RecordKey::Identity, Expect::Absent, Some(record));
        }
        Ok(change)
    }
}

/// Creates users with these passwords, on all cores: hashing them takes most of a cluster's creation.
fn hash_passwords(
    users: Vec<(Role, &UserName, &Blob)>,
    cost: HashCost,
) -> Result<Vec<(RecordKey, User)>, ClusterError> {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let share = users.len().div_ceil(cores).max(1);
    let hash = |users: &[(Role, &UserName, &Blob)]| -> Result<Vec<_>, ClusterError> {
        let user = |(role, name, password): &(Role, &UserName, &Blob)| {
            Ok((RecordKey::User(*role, (*name).clone()), User::with_password(password, cost)?))
        };
        users.iter().map(user).collect()
    };
    let hashed: Vec<_> = thread::scope(|scope| {
        let threads: Vec<_> = users.chunks(share).map(|users| scope.spawn(move || hash(users))).collect();
        threads.into_iter().map(|thread| thread.join().expect("hashing doesn't panic")).collect()
    });
    Ok(hashed.into_iter().collect::<Result<Vec<_>, _>>()?.into_iter().flatten().collect())
}

/// Checks the name and the number of nodes of a new cluster.
pub(crate) fn check_shape(name: &str, nodes: u16) -> Result<(), ClusterError> {
    check_cluster_name(name).map_err(ClusterError::Options)?;
    check_nodes(nodes)
}

fn check_cluster_name(name: &str) -> Result<(), String> {
    let valid = (1..=MAX_NAME).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte))
        && name.as_bytes()[0].is_ascii_alphanumeric();
    if !valid {
        return Err(format!(
            "a cluster's name has 1 to {MAX_NAME} letters, digits or the characters _ - and starts with a letter or digit"
        ));
    }
    Ok(())
}

fn check_nodes(nodes: u16) -> Result<(), ClusterError> {
    if !(1..=limits::MAX_NODES).contains(&usize::from(nodes)) {
        return Err(ClusterError::Options(format!(
            "a cluster has 1 to {} nodes, not {nodes}",
            limits::MAX_NODES
        )));
    }
    Ok(())
}

/// Checks a token's label. PKCS#11 pads it with spaces, so applications would never see one at its end.
///
/// # Errors
///
/// [`ClusterError::Options`].
pub fn check_label(label: &str) -> Result<(), ClusterError> {
    if (1..=MAX_NAME).contains(&label.len()) && !label.ends_with(' ') && !label.contains(char::is_control) {
        return Ok(());
    }
    Err(ClusterError::Options(format!(
        "a token's label has 1 to {MAX_NAME} bytes of UTF-8, no control character, and no space at its end"
    )))
}

/// Generates a token's serial number: 16 hexadecimal digits.
pub(crate) fn new_serial() -> String {
    strongroom_model::hex(&random::bytes::<8>())
}

/// Writes a new cluster into an empty store.
pub(crate) fn create(
    store: &dyn Store,
    options: &CreateOptions,
    root: &SealingKey,
    now: u64,
    hash_cost: HashCost,
) -> Result<(), ClusterError> {
    options.check()?;
    let snapshot = store.load()?;
    if snapshot.revision != 0 || !snapshot.records.is_empty() {
        return Err(ClusterError::Exists);
    }
    let masking = SealingKey::generate();
    let meta = Meta {
        name: options.name.clone(),
        serial: new_serial(),
        token_serial: None,
        profile: options.profile,
        nodes: (0..options.nodes).map(|number| NodeId(options.first_node + number)).collect(),
        epoch: 1,
        masking: masking.to_bytes(),
        former: Default::default(),
    };
    let sealer = RecordSealer::new(&meta.serial, &masking);

    let version = snapshot.revision + 1;
    let mut fingerprint = Fingerprint::default();
    fingerprint.add(sealer.mark(META, version));
    let mut draft = Draft::of(options.records(&meta.serial, &masking, now, hash_cost)?)?
        .and_note(BOOTS, &0u64)?
        .and_note(HANDLES, &1u64)?
        .and_note(MEMBERS, &Members::as_made(&meta))?;
    if let Some(shared) = store.shared() {
        draft = draft.and_note(&encode_machine(shared.daemon()), &Machine::with(shared, &meta.nodes))?;
    }
    let (master, notes, stale_records) = (Replica::default(), HashMap::new(), StaleRecords::default());
    let batch_base = BatchBase {
        sealer: &sealer,
        master: &master,
        notes: &notes,
        stale_records: &stale_records,
        disconnected: &[],
    };
    let mut batch = Batch::new(batch_base, fingerprint);
    batch.add(&draft);
    let mut sealed = batch.seal().ok_or(ClusterError::Empty)?;
    let meta = Write { key: META.to_owned(), value: Some(meta.seal(root, version)) };
    sealed.changes[0].push(meta);
    store.commit(sealed.base, &sealed.changes)?;
    Ok(())
}
