//! Masked keys and users: encrypted for the transfer to a clone of their cluster.
//!
//! Clusters are clones if one was restored from a backup of the other, or both from backups of a third. They have the same
//! masking key. A masked object names the cluster that can insert it, and expires after some minutes. So nobody can use it
//! later to restore a key that was destroyed or restricted.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use strongroom_crypto::random;
use strongroom_formats::NEWEST;
use strongroom_model::{
    AttributeType as A, Attributes, Blob, Error, Handle, Profile, Result, ReturnCode, Role, Service,
    UserName, limits,
};
use strongroom_wire::{Response, encode_secret};

use crate::access::{Caller, Located};
use crate::objects::stored_object::StoredObject;
use crate::state::{CommitConstraint, Expect, MaskingKeySet, Record, RecordKey, Replica, User};
use crate::users::permissions::Permission;

/// The encrypted content.
#[derive(Serialize, Deserialize)]
struct Masked<T> {
    /// The serial number of the cluster that can insert it.
    to: String,
    /// When it was masked, in seconds since 1970.
    made: u64,
    content: T,
}

/// A key, and who its users are. Its record has only their names, which other users can have in a clone.
#[derive(Serialize, Deserialize)]
struct MaskedKey {
    /// The record as it is stored.
    record: Blob,
    /// The IDs of the owner and of the users who share the key, if they have one.
    user_ids: BTreeMap<UserName, u64>,
}

/// A user, and the highest count of failed logins on a node, if each node has its own.
#[derive(Serialize, Deserialize)]
struct MaskedUser {
    role: Role,
    name: UserName,
    /// The record as it is stored.
    user: Blob,
    failures: u32,
}

const OBJECT: &[u8] = b"masked object 3";
/// A record without the IDs of its users, as version 0.5 masks it.
const OBJECT_WITHOUT_IDS: &[u8] = b"masked object 2";
const USER: &[u8] = b"masked user 2";

impl Caller<'_> {
    pub(crate) fn extract_masked(&self, handle: Handle, to: String) -> Result<Response> {
        let Located { object, version } = self.locate(handle)?;
        if version.is_none() || !object.class().is_key() {
            return Err(Error::new(
                ReturnCode::ACTION_PROHIBITED,
                "only token keys can be sent to another cluster: make the session key a token key first",
            ));
        }
        self.check_transfer(object.owner.as_ref())?;

        let user_ids = {
            let replica = self.node.replica.read();
            let with_id =
                |name: &UserName| Some((name.clone(), replica.user(Role::CryptoUser, name)?.value.id?));
            object.owner.iter().chain(&object.terms.share_with).filter_map(with_id).collect()
        };
        let ring = self.node.masking.ring();
        let mut record = Record::Object(object);
        ring.remask(&mut record);
        Ok(Response::Bytes(self.mask(&ring, OBJECT, to, MaskedKey { record: record.encode(), user_ids })?))
    }

    /// Stores a masked key with all its attributes, under a new handle.
    pub(crate) fn insert_masked(&self, masked: &[u8]) -> Result<Response> {
        let MaskedKey { record, user_ids } = match self.unmask(OBJECT_WITHOUT_IDS, masked) {
            Ok(record) => MaskedKey { record, user_ids: BTreeMap::new() },
            Err(_) => self.unmask(OBJECT, masked)?,
        };
        let Ok(Record::Object(object)) = Record::decode(NEWEST, &record) else {
            return Err(not_from_a_clone());
        };
        self.check_transfer(object.owner.as_ref())?;
        self.check_new_key_available()?;
        let like = match object.attributes.bytes(A::UNIQUE_ID) {
            Some(id) => Attributes::new().with(A::UNIQUE_ID, id),
            None => return Err(not_from_a_clone()),
        };
        let there = {
            let replica = self.node.replica.read();
            replica.objects().find(|(_, found)| found.value.matches(&like)).map(|(handle, _)| handle)
        };
        if let Some(there) = there {
            return Err(Error::new(
                ReturnCode::ACTION_PROHIBITED,
                format!("the cluster already has the key, with the handle {:#018x}", there.0),
            ));
        }

        let object = Arc::new(self.for_present_users(&object, &user_ids)?);
        let handle = self.new_token_handle()?;
        let info = object.info(handle);
        let objects = BTreeMap::from([(handle, object)]);
        self.commit_new_objects(&objects, None, &[CommitConstraint::Unlike(handle, like)])?;
        Ok(Response::Object(info))
    }

    pub(crate) fn extract_masked_user(&self, role: Role, name: &UserName, to: String) -> Result<Response> {
        self.check_policy_not_stale()?;
        self.node.cluster_handle.must_not_be_stale(&[RecordKey::User(role, name.clone())])?;
        let content = {
            let replica = self.node.replica.read();
            let user = replica
                .user(role, name)
                .ok_or_else(|| Error::new(ReturnCode::ARGUMENTS_BAD, format!("there is no {role} {name}")))?;
            let failures = failed_logins(&replica, role, name);
            let record = Record::User(Arc::clone(&user.value)).encode();
            MaskedUser { role, name: name.clone(), user: record, failures }
        };
        Ok(Response::Bytes(self.mask(&self.node.masking.ring(), USER, to, content)?))
    }

    /// Creates a masked user with its password, key, second factor and failed logins.
    pub(crate) fn insert_masked_user(&self, role: Role, name: &UserName, masked: &[u8]) -> Result<Response> {
        let content: MaskedUser = self.unmask(USER, masked)?;
        if (content.role, &content.name) != (role, name) {
            return Err(not_from_a_clone());
        }
        let Ok(Record::User(user)) = Record::decode(NEWEST, &content.user) else {
            return Err(not_from_a_clone());
        };
        self.check_policy_not_stale()?;
        // Clones share the key for tickets, so a new epoch invalidates those of the other cluster.
        let epoch = u64::from_le_bytes(random::bytes());
        let user = Arc::new(User { epoch, ..(*user).clone() });
        let alone = self.node.profile() == Profile::CloudHsm && content.failures > 0;
        let members = if alone { self.node.cluster_handle.members().0 } else { Vec::new() };
        self.commit(|replica| {
            let approval = self.check_officer_approval(replica, Service::User)?;
            let mut change = self.new_user(replica, role, name, &user)?;
            for member in &members {
                let key = RecordKey::Failures(member.node, role, name.clone());
                change = change.and(key, Expect::Absent, Some(Record::Failures(content.failures)));
            }
            Ok((change.with_approval(approval), ()))
        })?;
        Ok(Response::Done)
    }

    /// Returns a masked key without the shares of users whom this cluster doesn't have. Another user of the
    /// same name counts as missing.
    fn for_present_users(&self, key: &StoredObject, ids: &BTreeMap<UserName, u64>) -> Result<StoredObject> {
        let replica = self.node.replica.read();
        let is_same = |name: &UserName| {
            replica.user(Role::CryptoUser, name).map(|user| user.value.id == ids.get(name).copied())
        };

        // A user who could log in as the owner to extract the key gains nothing by inserting it.
        if let Some(owner) = &key.owner
            && is_same(owner) == Some(false)
            && self.crypto_user() != Some(owner)
        {
            let message = format!(
                "this cluster's crypto user {owner} is another user than the key's owner {owner}: to give the key to \
                 that user, log in as {owner} to both clusters"
            );
            return Err(Error::new(ReturnCode::ACTION_PROHIBITED, message));
        }

        let mut terms = key.terms.clone();
        terms.share_with.retain(|user| is_same(user) == Some(true));
        let needed = terms.manage_quorum.max(terms.use_quorum);
        if 1 + terms.share_with.len() < usize::from(needed) {
            let missing = key.terms.share_with.iter().filter(|user| !terms.share_with.contains(user));
            let missing: Vec<_> = missing.map(UserName::as_str).collect();
            let message = format!(
                "the key needs {needed} approvals, and too few of its users are in this cluster, which lacks {}: copy \
                 them with `strongroom user replicate`",
                missing.join(", ")
            );
            return Err(Error::new(ReturnCode::ACTION_PROHIBITED, message));
        }

        Ok(key.with_attributes(key.attributes.clone()).with_acl(terms))
    }

    /// Checks that the caller can transfer a key: its owner or an officer.
    fn check_transfer(&self, owner: Option<&UserName>) -> Result<()> {
        let may_transfer =
            |owner| self.crypto_user() == Some(owner) || self.may(Permission::TransferOthersKeys);
        match owner {
            Some(owner) if !may_transfer(owner) => Err(Error::new(
                ReturnCode::ACTION_PROHIBITED,
                format!(
                    "{owner} owns the key: log in as its owner or as an officer to send it to another cluster"
                ),
            )),
            _ => Ok(()),
        }
    }

    fn mask(&self, ring: &MaskingKeySet, kind: &[u8], to: String, content: impl Serialize) -> Result<Blob> {
        if to.len() > limits::MAX_SERIAL {
            return Err(Error::new(
                ReturnCode::ARGUMENTS_BAD,
                "the serial number of the cluster is too long",
            ));
        }
        let masked = Masked { to, made: self.node.clock.now(), content };
        let plain = encode_secret(&masked).map_err(|_| ReturnCode::HOST_MEMORY)?;
        Ok(Blob::from(ring.current().derive("masked objects").seal(kind, &plain)))
    }

    fn unmask<T: DeserializeOwned>(&self, kind: &[u8], sealed: &[u8]) -> Result<T> {
        let key = self.node.masking.ring().current().derive("masked objects");
        let plain = key.open(kind, sealed).map_err(|_| not_from_a_clone())?;
        let Ok((Masked { to, made, content }, [])) = postcard::take_from_bytes::<Masked<T>>(&plain) else {
            return Err(not_from_a_clone());
        };
        if to != self.node.serial() {
            return Err(Error::new(
                ReturnCode::ACTION_PROHIBITED,
                "the object was masked for another cluster: replicate it to this one",
            ));
        }
        if self.node.clock.now().abs_diff(made) > limits::MASKED_SECONDS {
            return Err(Error::new(
                ReturnCode::ACTION_PROHIBITED,
                format!(
                    "the object was masked more than {} seconds ago, or the clusters' clocks differ: replicate it again",
                    limits::MASKED_SECONDS
                ),
            ));
        }
        Ok(content)
    }
}

/// Returns the highest count of failed logins on a node.
fn failed_logins(replica: &Replica, role: Role, name: &UserName) -> u32 {
    let nodes = replica.failure_records(role, name).map(|(node, _)| node);
    nodes
        .filter_map(|node| replica.node_failures(node, role, name))
        .map(|count| count.value)
        .max()
        .unwrap_or(0)
}

fn not_from_a_clone() -> Error {
    Error::new(
        ReturnCode::ACTION_PROHIBITED,
        "the object was masked by a cluster of which this one isn't a clone, or was modified in transit: create a clone with \
         `strongroom backup restore`",
    )
}
