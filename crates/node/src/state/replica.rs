//! A replica: a node's in-memory copy of the cluster's state, with indexes.
//!
//! Each committed change has a number, its *revision*. A record's *version* is the revision that last wrote
//! it.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use strongroom_model::{
    AttributeType, Attributes, Handle, NodeId, ObjectClass, Profile, ProfileSettings, Role, UserName,
};
use strongroom_wire::InstanceId;

use super::index::Index;
use super::{
    Change, ClientTrust, Identity, Pending, Policy, QuorumToken, Record, RecordKey, Revision, Revocation,
    User,
};
use crate::objects::stored_object::StoredObject;

/// A record and the revision that last wrote it.
#[derive(Clone, Debug)]
pub(crate) struct Versioned<T> {
    pub(crate) version: Revision,
    pub(crate) value: T,
}

impl<T: Clone> Versioned<T> {
    /// Returns the version, and the value as a [`Record`]. `variant` is the constructor for this kind of
    /// value.
    fn to_record(&self, variant: impl FnOnce(T) -> Record) -> (Revision, Record) {
        (self.version, variant(self.value.clone()))
    }
}

/// The cluster's state at one revision. Changes are applied atomically and in order.
#[derive(Clone, Debug, Default)]
pub struct Replica {
    pub(super) revision: Revision,
    policy: Option<Versioned<Arc<Policy>>>,
    users: BTreeMap<(Role, UserName), Versioned<Arc<User>>>,
    /// The token objects. The map is sorted, because freeing 100,000 objects in the random order of a hash
    /// map would delay the daemon's exit.
    objects: BTreeMap<Handle, Versioned<Arc<StoredObject>>>,
    /// The last logout of each client process.
    revocations: HashMap<InstanceId, Versioned<Revocation>>,
    /// The quorum tokens by their IDs.
    tokens: HashMap<[u8; 32], Versioned<Arc<QuorumToken>>>,
    /// Each node's own counts of failed logins, which only the `cloudhsm` profile has.
    failures: HashMap<(NodeId, Role, UserName), Versioned<u32>>,
    identity: Option<Versioned<Arc<Identity>>>,
    client_trust: Option<Versioned<Arc<ClientTrust>>>,
    index: Index,
    unowned: UnownedUsage,
}

/// The number and total size of the token objects that have no owner.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct UnownedUsage {
    pub(crate) count: usize,
    /// The approximate size of the objects in memory, in bytes.
    pub(crate) size: usize,
}

impl Replica {
    /// Creates a replica from records and their versions.
    pub fn load(
        revision: Revision,
        records: impl IntoIterator<Item = (RecordKey, Revision, Record)>,
    ) -> Self {
        let mut replica = Self { revision, ..Self::default() };
        for (key, version, record) in records {
            replica.put(key, version, record);
        }
        replica
    }

    /// Returns the number of the last applied change.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// Returns whether the replica has the record versions that a change expects, and would meet the change's
    /// constraints afterwards.
    pub fn permits(&self, change: &Change) -> bool {
        let mut own_writes = Pending::default();
        for write in &change.writes {
            own_writes.note(&write.key, write.record.as_ref());
        }

        let written = change.writes.iter().map(|write| (&write.key, write.expect));
        let checked = change.checks.iter().map(|(key, expect)| (key, *expect));
        if !written.chain(checked).all(|(key, expect)| expect.is_met(self.version(key))) {
            return false;
        }

        change.constraints.iter().all(|constraint| constraint.holds(self, &Pending::default(), &own_writes))
    }

    /// Returns the revision that last wrote a record.
    pub fn version(&self, key: &RecordKey) -> Option<Revision> {
        match key {
            RecordKey::Policy => self.policy.as_ref().map(|record| record.version),
            RecordKey::User(role, name) => {
                self.users.get(&(*role, name.clone())).map(|record| record.version)
            }
            RecordKey::Object(handle) => self.objects.get(handle).map(|record| record.version),
            RecordKey::Revocation(instance) => self.revocations.get(instance).map(|record| record.version),
            RecordKey::Token(id) => self.tokens.get(id).map(|record| record.version),
            RecordKey::Failures(node, role, name) => {
                self.failures.get(&(*node, *role, name.clone())).map(|record| record.version)
            }
            RecordKey::Identity => self.identity.as_ref().map(|record| record.version),
            RecordKey::ClientTrust => self.client_trust.as_ref().map(|record| record.version),
        }
    }

    /// Returns a record and the revision that last wrote it.
    pub fn get(&self, key: &RecordKey) -> Option<(Revision, Record)> {
        match key {
            RecordKey::Policy => self.policy.as_ref().map(|entry| entry.to_record(Record::Policy)),
            RecordKey::User(role, name) => self.user(*role, name).map(|entry| entry.to_record(Record::User)),
            RecordKey::Object(handle) => {
                self.objects.get(handle).map(|entry| entry.to_record(Record::Object))
            }
            RecordKey::Revocation(instance) => {
                self.revocations.get(instance).map(|entry| entry.to_record(Record::Revocation))
            }
            RecordKey::Token(id) => self.tokens.get(id).map(|entry| entry.to_record(Record::Token)),
            RecordKey::Failures(node, role, name) => {
                self.node_failures(*node, *role, name).map(|entry| entry.to_record(Record::Failures))
            }
            RecordKey::Identity => self.identity.as_ref().map(|entry| entry.to_record(Record::Identity)),
            RecordKey::ClientTrust => {
                self.client_trust.as_ref().map(|entry| entry.to_record(Record::ClientTrust))
            }
        }
    }

    /// Returns all records with their versions, in arbitrary order.
    pub fn records(&self) -> impl Iterator<Item = (RecordKey, Revision, Record)> {
        // There can be a million objects, so they are iterated directly. Only the other records are looked up
        // by key.
        let objects = self.objects.iter().map(|(handle, entry)| {
            let (version, record) = entry.to_record(Record::Object);
            (RecordKey::Object(*handle), version, record)
        });
        let others = self.non_object_keys().filter_map(|key| {
            let (version, record) = self.get(&key)?;
            Some((key, version, record))
        });
        others.chain(objects)
    }

    /// Returns the keys of all records, in arbitrary order.
    pub fn keys(&self) -> impl Iterator<Item = RecordKey> {
        self.non_object_keys().chain(self.objects.keys().map(|handle| RecordKey::Object(*handle)))
    }

    fn non_object_keys(&self) -> impl Iterator<Item = RecordKey> {
        let policy = self.policy.iter().map(|_| RecordKey::Policy);
        let users = self.users.keys().map(|(role, name)| RecordKey::User(*role, name.clone()));
        let revocations = self.revocations.keys().map(|instance| RecordKey::Revocation(*instance));
        let tokens = self.tokens.keys().map(|id| RecordKey::Token(*id));
        let failures =
            self.failures.keys().map(|(node, role, name)| RecordKey::Failures(*node, *role, name.clone()));
        let identity = self.identity.iter().map(|_| RecordKey::Identity);
        let trust = self.client_trust.iter().map(|_| RecordKey::ClientTrust);

        policy.chain(users).chain(revocations).chain(tokens).chain(failures).chain(identity).chain(trust)
    }

    /// Returns the processes whose logout records can be deleted. A record is needed only until all logins
    /// that it has ended would have expired anyway.
    pub fn expired_revocations(&self, now: u64) -> impl Iterator<Item = InstanceId> {
        self.revocations
            .iter()
            .filter(move |(_, record)| record.value.expires < now)
            .map(|(instance, _)| *instance)
    }

    /// Returns the cluster's settings, or `None` before the cluster is created.
    pub fn policy(&self) -> Option<&Arc<Policy>> {
        self.policy.as_ref().map(|record| &record.value)
    }

    /// Returns the cluster's key and certificates, if it has any.
    pub fn identity(&self) -> Option<&Arc<Identity>> {
        self.identity.as_ref().map(|record| &record.value)
    }

    /// Returns the settings for client certificates, or `None` if they were never set.
    pub fn client_trust(&self) -> Option<&Arc<ClientTrust>> {
        self.client_trust.as_ref().map(|record| &record.value)
    }

    /// Returns the cluster's profile and its options.
    pub fn profile_settings(&self) -> ProfileSettings {
        self.policy().map_or_else(ProfileSettings::default, |policy| {
            ProfileSettings::new(policy.profile, policy.cloudhsm_options)
        })
    }

    /// Returns the cluster's profile.
    pub fn profile(&self) -> Profile {
        self.policy().map_or_else(Profile::default, |policy| policy.profile)
    }

    /// Returns the number of token objects.
    pub fn object_count(&self) -> usize {
        self.objects.len()
    }

    /// Returns the number and size of token objects without an owner.
    pub(crate) fn unowned(&self) -> UnownedUsage {
        self.unowned
    }

    /// Returns the number of token objects of a class.
    pub(crate) fn count_by_class(&self, class: ObjectClass) -> usize {
        self.index.count(AttributeType::CLASS, class.to_ck())
    }

    /// Returns whether there is an officer, which means that the token is initialized.
    pub fn is_initialized(&self) -> bool {
        self.users.keys().any(|(role, _)| *role == Role::Admin)
    }

    pub(crate) fn policy_version(&self) -> Option<Revision> {
        self.policy.as_ref().map(|record| record.version)
    }

    pub(crate) fn user(&self, role: Role, name: &UserName) -> Option<&Versioned<Arc<User>>> {
        self.users.get(&(role, name.clone()))
    }

    pub(crate) fn users(&self) -> impl Iterator<Item = (Role, &UserName, &Versioned<Arc<User>>)> {
        self.users.iter().map(|((role, name), user)| (*role, name, user))
    }

    pub(crate) fn object(&self, handle: Handle) -> Option<&Versioned<Arc<StoredObject>>> {
        self.objects.get(&handle)
    }

    /// Returns the revision of a process's last logout, which ends the process's earlier logins.
    pub(crate) fn revoked_at(&self, instance: InstanceId) -> Option<Revision> {
        self.revocations.get(&instance).map(|record| record.version)
    }

    /// Returns a quorum token by its ID, which is the SHA-256 hash of the data that approvers sign.
    pub(crate) fn token(&self, id: &[u8; 32]) -> Option<&Versioned<Arc<QuorumToken>>> {
        self.tokens.get(id)
    }

    /// Returns the quorum tokens with their IDs, in arbitrary order.
    pub(crate) fn tokens(&self) -> impl Iterator<Item = (&[u8; 32], &Versioned<Arc<QuorumToken>>)> {
        self.tokens.iter()
    }

    /// Returns how many failed logins one node has counted. Only the `cloudhsm` profile counts per node.
    pub(crate) fn node_failures(&self, node: NodeId, role: Role, name: &UserName) -> Option<&Versioned<u32>> {
        self.failures.get(&(node, role, name.clone()))
    }

    /// Returns the nodes that have their own count of a user's failed logins, with the version of each
    /// count's record.
    pub(crate) fn failure_records(
        &self,
        role: Role,
        name: &UserName,
    ) -> impl Iterator<Item = (NodeId, Revision)> {
        self.failures
            .iter()
            .filter(move |((_, other_role, other_name), _)| *other_role == role && other_name == name)
            .map(|((node, ..), record)| (*node, record.version))
    }

    /// Returns the highest count of a user's failed logins on any node. Only the `cloudhsm` profile counts
    /// per node.
    pub(crate) fn max_node_failures(&self, role: Role, name: &UserName) -> u32 {
        let counts =
            self.failure_records(role, name).filter_map(|(node, _)| self.node_failures(node, role, name));
        counts.map(|count| count.value).max().unwrap_or(0)
    }

    /// Returns the token objects, in the order of their handles.
    pub(crate) fn objects(&self) -> impl Iterator<Item = (Handle, &Versioned<Arc<StoredObject>>)> {
        self.objects.iter().map(|(handle, object)| (*handle, object))
    }

    /// Returns the handles of the objects that may match a template, in ascending order, starting after the
    /// handle `after`. Only the most selective index is consulted, so some candidates may not match.
    pub(crate) fn candidates(
        &self,
        template: &Attributes,
        after: Option<Handle>,
    ) -> Box<dyn Iterator<Item = Handle> + '_> {
        self.index.candidates(&self.objects, template, after)
    }

    /// Like [`Self::candidates`], but also returns the objects.
    pub(crate) fn candidate_objects<'a>(
        &'a self,
        template: &Attributes,
        after: Option<Handle>,
    ) -> impl Iterator<Item = (Handle, &'a StoredObject)> + use<'a> {
        self.candidates(template, after).map(|handle| (handle, &*self.objects[&handle].value))
    }

    /// Returns each label and each ID that several token objects have, with those objects.
    pub(crate) fn repeated_names(&self) -> impl Iterator<Item = (AttributeType, &[u8], Vec<&StoredObject>)> {
        self.index.repeated_names().map(|(attribute, name, handles)| {
            (attribute, name, handles.iter().map(|handle| &*self.objects[handle].value).collect())
        })
    }

    /// Inserts or replaces a record. Panics if the record isn't of the kind that belongs under `key`.
    pub(super) fn put(&mut self, key: RecordKey, version: Revision, record: Record) {
        match (key, record) {
            (RecordKey::Policy, Record::Policy(value)) => self.policy = Some(Versioned { version, value }),
            (RecordKey::User(role, name), Record::User(value)) => {
                self.users.insert((role, name), Versioned { version, value });
            }
            (RecordKey::Object(handle), Record::Object(value)) => {
                let record = Versioned { version, value: Arc::clone(&value) };
                if let Some(old) = self.objects.insert(handle, record) {
                    self.index.remove(handle, &old.value.attributes);
                    self.unowned.subtract(&old.value);
                }
                self.index.insert(handle, &value.attributes);
                self.unowned.add(&value);
            }
            (RecordKey::Revocation(instance), Record::Revocation(value)) => {
                self.revocations.insert(instance, Versioned { version, value });
            }
            (RecordKey::Token(id), Record::Token(value)) => {
                self.tokens.insert(id, Versioned { version, value });
            }
            (RecordKey::Failures(node, role, name), Record::Failures(value)) => {
                self.failures.insert((node, role, name), Versioned { version, value });
            }
            (RecordKey::Identity, Record::Identity(value)) => {
                self.identity = Some(Versioned { version, value });
            }
            (RecordKey::ClientTrust, Record::ClientTrust(value)) => {
                self.client_trust = Some(Versioned { version, value });
            }
            // Records from the store and from other nodes are checked with `Record::fits` first, so only a
            // bug can cause a mismatch.
            (key, _) => unreachable!("a record of another kind under {key:?}"),
        }
    }

    pub(super) fn delete(&mut self, key: &RecordKey) {
        match key {
            RecordKey::Policy => self.policy = None,
            RecordKey::User(role, name) => {
                self.users.remove(&(*role, name.clone()));
            }
            RecordKey::Object(handle) => {
                if let Some(old) = self.objects.remove(handle) {
                    self.index.remove(*handle, &old.value.attributes);
                    self.unowned.subtract(&old.value);
                }
            }
            RecordKey::Revocation(instance) => {
                self.revocations.remove(instance);
            }
            RecordKey::Token(id) => {
                self.tokens.remove(id);
            }
            RecordKey::Failures(node, role, name) => {
                self.failures.remove(&(*node, *role, name.clone()));
            }
            RecordKey::Identity => self.identity = None,
            RecordKey::ClientTrust => self.client_trust = None,
        }
    }
}

impl UnownedUsage {
    fn add(&mut self, object: &StoredObject) {
        if object.owner.is_none() {
            self.count += 1;
            self.size += object.size();
        }
    }

    fn subtract(&mut self, object: &StoredObject) {
        if object.owner.is_none() {
            self.count -= 1;
            self.size -= object.size();
        }
    }
}
