//! Masks keys and users, which means encrypting them for the transfer to a clone of their cluster.
//!
//! Two clusters are clones if one was restored from a backup of the other, or both from backups of a third
//! cluster. Clones have the same *masking key*, which encrypts a cluster's key material.
//!
//! Masked data is a [`Masked`] in postcard encoding. It's *sealed* (encrypted and authenticated) under a
//! transfer key that is derived from the masking key.
//!
//! Masked data names the cluster that can insert it, and expires after a few minutes. An attacker therefore
//! can't use it later to restore a key that was destroyed or restricted.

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

use crate::access::Caller;
use crate::keys::sharing::{has_enough_approvers, max_quorum};
use crate::objects::stored_object::StoredObject;
use crate::state::{CommitConstraint, Expect, MaskingKeySet, Record, RecordKey, User};
use crate::users::existing_user;
use crate::users::permissions::Permission;

/// The label for deriving the transfer key from the masking key.
const TRANSFER_KEY_LABEL: &str = "masked objects";
/// The associated data of a sealed [`MaskedKey`].
const KEY_CONTEXT: &[u8] = b"masked object 3";
/// The associated data of a key that Strongroom 0.5 has masked. That version masks only the record, without
/// the IDs of the key's users.
const LEGACY_KEY_CONTEXT: &[u8] = b"masked object 2";
/// The associated data of a sealed [`MaskedUser`].
const USER_CONTEXT: &[u8] = b"masked user 2";

/// The plaintext of masked data.
#[derive(Serialize, Deserialize)]
struct Masked<T> {
    /// The serial number of the only cluster that accepts the content.
    destination: String,
    /// When the content was masked, in seconds since 1970.
    created: u64,
    content: T,
}

/// A key and the IDs of its users. The IDs are needed because the key's record has only the users' names, and
/// in a clone those names may belong to different users.
#[derive(Serialize, Deserialize)]
struct MaskedKey {
    /// The key's record in its stored form.
    record: Blob,
    /// The IDs of the owner and of the users with whom the key is shared. Users without an ID are omitted.
    user_ids: BTreeMap<UserName, u64>,
}

/// A user and the user's count of failed logins.
#[derive(Serialize, Deserialize)]
struct MaskedUser {
    role: Role,
    name: UserName,
    /// The user's record in its stored form.
    record: Blob,
    /// The highest count of failed logins on any node. Only the `cloudhsm` profile counts per node; with the
    /// other profiles, the count is in `record`.
    failures: u32,
}

impl Caller<'_> {
    /// Masks a token key for the cluster with the serial number `destination`.
    pub(crate) fn extract_masked(&self, handle: Handle, destination: String) -> Result<Response> {
        let located = self.locate(handle)?;
        if !located.is_token_object() || !located.object.class().is_key() {
            return Err(Error::new(
                ReturnCode::ACTION_PROHIBITED,
                "only token keys can be sent to another cluster: make the session key a token key first",
            ));
        }
        let object = located.object;
        self.check_transfer(object.owner.as_ref())?;

        let user_ids = self.user_ids(&object);

        // The key material may still be sealed under a previous masking key, but the clone needs the current
        // one.
        let masking_keys = self.node.masking.ring();
        let mut record = Record::Object(object);
        masking_keys.remask(&mut record);

        let content = MaskedKey { record: record.encode(), user_ids };
        Ok(Response::Bytes(self.mask(&masking_keys, KEY_CONTEXT, destination, content)?))
    }

    /// Stores a masked key with all its attributes, under a new handle.
    pub(crate) fn insert_masked(&self, masked: &[u8]) -> Result<Response> {
        // Masked data doesn't state its format, so the legacy format is tried first, and then the current
        // one.
        let MaskedKey { record, user_ids } = match self.unmask(LEGACY_KEY_CONTEXT, masked) {
            Ok(record) => MaskedKey { record, user_ids: BTreeMap::new() },
            Err(_) => self.unmask(KEY_CONTEXT, masked)?,
        };
        let Ok(Record::Object(object)) = Record::decode(NEWEST, &record) else {
            return Err(not_from_a_clone());
        };
        self.check_transfer(object.owner.as_ref())?;
        self.check_new_key_available()?;

        let unique_id = object.attributes.bytes(A::UNIQUE_ID).ok_or_else(not_from_a_clone)?;
        let same_key = Attributes::new().with(A::UNIQUE_ID, unique_id);
        self.check_key_absent(&same_key)?;

        let object = Arc::new(self.restrict_to_local_users(&object, &user_ids)?);
        let handle = self.new_token_handle()?;
        let info = object.info(handle);
        let objects = BTreeMap::from([(handle, object)]);

        // The constraint fails the commit if a concurrent request inserts the same key.
        let constraint = CommitConstraint::Unlike(handle, same_key);
        self.commit_new_objects(&objects, None, &[constraint])?;
        Ok(Response::Object(info))
    }

    /// Masks a user for the cluster with the serial number `destination`.
    pub(crate) fn extract_masked_user(
        &self,
        role: Role,
        name: &UserName,
        destination: String,
    ) -> Result<Response> {
        self.check_policy_not_stale()?;
        self.node.cluster_handle.check_not_stale(&[RecordKey::User(role, name.clone())])?;

        let content = {
            let replica = self.node.replica.read();
            let user = existing_user(&replica, role, name)?;
            let failures = replica.max_node_failures(role, name);
            let record = Record::User(Arc::clone(&user.value)).encode();
            MaskedUser { role, name: name.clone(), record, failures }
        };
        Ok(Response::Bytes(self.mask(&self.node.masking.ring(), USER_CONTEXT, destination, content)?))
    }

    /// Creates a user from masked data, with the user's password, public key, second factor and count of
    /// failed logins.
    pub(crate) fn insert_masked_user(&self, role: Role, name: &UserName, masked: &[u8]) -> Result<Response> {
        let content: MaskedUser = self.unmask(USER_CONTEXT, masked)?;
        if content.role != role || content.name != *name {
            return Err(not_from_a_clone());
        }
        let Ok(Record::User(user)) = Record::decode(NEWEST, &content.record) else {
            return Err(not_from_a_clone());
        };
        self.check_policy_not_stale()?;

        // Clones accept each other's login tickets, because they share the key that seals tickets. A new
        // login epoch keeps the user's tickets from the other cluster from being valid here.
        let epoch = u64::from_le_bytes(random::bytes());
        let user = Arc::new(User { epoch, ..(*user).clone() });

        // With the `cloudhsm` profile each node counts failed logins separately, so each node gets the count.
        let has_node_failures = self.node.profile() == Profile::CloudHsm && content.failures > 0;
        let members = if has_node_failures {
            let (members, _epoch) = self.node.cluster_handle.members();
            members
        } else {
            Vec::new()
        };

        self.commit(|replica| {
            let approval = self.check_officer_approval(replica, Service::User)?;
            let mut change = self.user_creation_change(replica, role, name, &user)?;
            for member in &members {
                let key = RecordKey::Failures(member.node, role, name.clone());
                change = change.and(key, Expect::Absent, Some(Record::Failures(content.failures)));
            }
            Ok((change.with_approval(approval), ()))
        })?;
        Ok(Response::Done)
    }

    /// Returns the IDs of a key's owner and of the users with whom the key is shared.
    fn user_ids(&self, key: &StoredObject) -> BTreeMap<UserName, u64> {
        let replica = self.node.replica.read();
        key.users()
            .filter_map(|name| Some((name.clone(), replica.user(Role::CryptoUser, name)?.value.id?)))
            .collect()
    }

    /// Checks that no token object matches `same_key`, which is a template with the masked key's unique ID.
    fn check_key_absent(&self, same_key: &Attributes) -> Result<()> {
        let replica = self.node.replica.read();
        if let Some((handle, _)) = replica.objects().find(|(_, object)| object.value.matches(same_key)) {
            let message = format!("the cluster already has the key, with the handle {:#018x}", handle.0);
            return Err(Error::new(ReturnCode::ACTION_PROHIBITED, message));
        }
        Ok(())
    }

    /// Returns a copy of a masked key that is shared only with the users who also exist in this cluster. A
    /// user with the same name but another ID counts as missing.
    fn restrict_to_local_users(
        &self,
        key: &StoredObject,
        ids: &BTreeMap<UserName, u64>,
    ) -> Result<StoredObject> {
        let replica = self.node.replica.read();

        // The key must not go to a different user who merely has the owner's name, so the user IDs are
        // compared. The exception is a caller who is logged in as that local user. Whoever can log in under
        // that name to both clusters gains nothing by inserting the key.
        if let Some(owner) = &key.owner
            && let Some(local_user) = replica.user(Role::CryptoUser, owner)
            && local_user.value.id != ids.get(owner).copied()
            && self.crypto_user() != Some(owner)
        {
            let message = format!(
                "this cluster's crypto user {owner} isn't the same user as the key's owner {owner}: to give \
                 the key to that user, log in as {owner} to both clusters"
            );
            return Err(Error::new(ReturnCode::ACTION_PROHIBITED, message));
        }

        let mut acl = key.acl.clone();
        acl.share_with.retain(|name| {
            replica.user(Role::CryptoUser, name).is_some_and(|user| user.value.id == ids.get(name).copied())
        });

        if !has_enough_approvers(&acl) {
            let needed = max_quorum(&acl);
            let missing = key.acl.share_with.iter().filter(|user| !acl.share_with.contains(user));
            let missing = missing.map(UserName::as_str).collect::<Vec<_>>().join(", ");
            let message = format!(
                "the key needs {needed} approvals, but too few of its users exist in this cluster (missing: \
                 {missing}): copy them with `strongroom user replicate`"
            );
            return Err(Error::new(ReturnCode::ACTION_PROHIBITED, message));
        }

        Ok(key.clone_with_acl(acl))
    }

    /// Checks that the caller may transfer a key. A key that has an owner can be transferred only by that
    /// owner or by an officer.
    fn check_transfer(&self, owner: Option<&UserName>) -> Result<()> {
        let Some(owner) = owner else { return Ok(()) };
        if self.crypto_user() == Some(owner) || self.may(Permission::TransferOthersKeys) {
            return Ok(());
        }

        let message = format!(
            "{owner} owns the key: log in as its owner or as an officer to send it to another cluster"
        );
        Err(Error::new(ReturnCode::ACTION_PROHIBITED, message))
    }

    /// Seals `content` together with its destination and the current time.
    fn mask(
        &self,
        masking_keys: &MaskingKeySet,
        context: &[u8],
        destination: String,
        content: impl Serialize,
    ) -> Result<Blob> {
        if destination.len() > limits::MAX_SERIAL {
            return Err(Error::new(
                ReturnCode::ARGUMENTS_BAD,
                "the serial number of the cluster is too long",
            ));
        }

        let masked = Masked { destination, created: self.node.clock.now(), content };
        let plaintext = encode_secret(&masked).map_err(|_| ReturnCode::HOST_MEMORY)?;
        Ok(Blob::from(masking_keys.current().derive(TRANSFER_KEY_LABEL).seal(context, &plaintext)))
    }

    /// Unseals masked data, and checks that the data is meant for this cluster and hasn't expired.
    fn unmask<T: DeserializeOwned>(&self, context: &[u8], sealed: &[u8]) -> Result<T> {
        let key = self.node.masking.ring().current().derive(TRANSFER_KEY_LABEL);
        let plaintext = key.open(context, sealed).map_err(|_| not_from_a_clone())?;
        // The empty pattern rejects trailing bytes.
        let Ok((masked, [])) = postcard::take_from_bytes::<Masked<T>>(&plaintext) else {
            return Err(not_from_a_clone());
        };

        if masked.destination != self.node.serial() {
            return Err(Error::new(
                ReturnCode::ACTION_PROHIBITED,
                "the object was masked for another cluster: replicate it to this one",
            ));
        }
        if self.node.clock.now().abs_diff(masked.created) > limits::MASKED_LIFETIME_SECONDS {
            let message = format!(
                "the object was masked more than {} seconds ago, or the clusters' clocks differ: replicate it \
                 again",
                limits::MASKED_LIFETIME_SECONDS
            );
            return Err(Error::new(ReturnCode::ACTION_PROHIBITED, message));
        }
        Ok(masked.content)
    }
}

fn not_from_a_clone() -> Error {
    Error::new(
        ReturnCode::ACTION_PROHIBITED,
        "the object was modified in transit, or this cluster isn't a clone of the cluster that masked it: \
         create a clone with `strongroom backup restore`",
    )
}
