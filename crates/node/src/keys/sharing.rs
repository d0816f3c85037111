//! Shares keys, and checks the ACLs of new keys.
//!
//! A key's ACL lists the *sharees*: the users with whom the key is shared. It also has the key's two *quorum
//! values*: the numbers of users who must approve the use and the management of the key. A key is
//! *quorum-protected* if one of these values is above 1.
//!
//! A sharee can use the key and read its attributes. Only the owner can change, share, wrap, copy and destroy
//! the key (AWS CloudHSM User Guide, "key share":
//! <https://docs.aws.amazon.com/cloudhsm/latest/userguide/cloudhsm_cli-key-share.html>).
//! Wrapping one's own key with a shared key counts as a use of the shared key.

use std::sync::Arc;

use strongroom_model::{
    Error, Handle, KeyAcl, ObjectClass, Profile, Quirk, Result, ReturnCode, Role, Service, UserName,
};
use strongroom_wire::{Ownership, QuorumSettings, Request, Response};

use crate::access::{Caller, Located};
use crate::objects::stored_object::StoredObject;
use crate::quorum::invalid_quorum_value;
use crate::state::{Change, Expect, Record, RecordKey, Replica};
use crate::users::permissions::Permission;

/// The maximum number of users with whom CloudHSM shares a key.
const MAX_CLOUDHSM_SHAREES: usize = 7;

impl Caller<'_> {
    /// Shares a key with a crypto user, or unshares the key if `shared` is `false`. Unsharing takes effect
    /// with the user's next call.
    pub(crate) fn share(&self, handle: Handle, user: &UserName, shared: bool) -> Result<Response> {
        self.commit(|replica| {
            let located = self.locate_in(replica, handle)?;
            self.check_ownership(&located.object)?;
            check_shareable(&located)?;
            self.check_available(handle, &located)?;

            let Located { object, version } = located;
            let acl = if shared {
                self.acl_with_user(replica, &object, user)?
            } else {
                acl_without_user(&object, user)?
            };
            let approval =
                self.check_approval(replica, Service::KeyManagement, Some(handle), acl.manage_quorum)?;

            let expect = version.map_or(Expect::Absent, Expect::Version);
            let record = Record::Object(Arc::new(object.clone_with_acl(acl)));
            let mut change =
                Change::of(RecordKey::Object(handle), expect, Some(record)).with_approval(approval);
            if shared {
                change.checks.extend(self.user_existence_check(replica, user));
            }
            Ok((change, ()))
        })?;
        Ok(Response::Done)
    }

    /// Returns the commit check that fails if a crypto user is deleted before the commit, or `None` if the
    /// user doesn't exist. Without the check, a later user with the same name could get the object that the
    /// change gives to this user.
    ///
    /// If this node has missed a change of the user's record, it doesn't know the current version. The check
    /// then only requires that the record exists.
    pub(crate) fn user_existence_check(
        &self,
        replica: &Replica,
        user: &UserName,
    ) -> Option<(RecordKey, Expect)> {
        let key = RecordKey::User(Role::CryptoUser, user.clone());
        let version = replica.version(&key)?;
        let is_stale = self.node.cluster_handle.check_not_stale(std::slice::from_ref(&key)).is_err();
        Some((key, if is_stale { Expect::Present } else { Expect::Version(version) }))
    }

    /// Returns the owner and the ACL of an object that the caller can see.
    pub(crate) fn ownership(&self, handle: Handle) -> Result<Response> {
        let object = self.locate(handle)?.object;
        Ok(Response::Ownership(Ownership { owner: object.owner.clone(), acl: object.acl.clone() }))
    }

    /// Validates and returns the ACL that the request specifies for a new key. In most requests it's empty.
    ///
    /// # Errors
    ///
    /// `CKR_USER_NOT_LOGGED_IN` unless the caller is a crypto user. `CKR_ARGUMENTS_BAD` for an invalid ACL,
    /// with AWS CloudHSM's message where that message is known.
    pub(crate) fn requested_acl(&self, class: ObjectClass, on_token: bool) -> Result<KeyAcl> {
        let acl = &self.extras.acl;
        if acl.is_empty() {
            return Ok(KeyAcl::default());
        }

        let owner = match self.crypto_user() {
            Some(owner) if self.may(Permission::ShareKeys) => owner,
            _ => {
                let message = "only a crypto user can create shared or quorum-protected keys: log in as one";
                return Err(Error::new(ReturnCode::USER_NOT_LOGGED_IN, message));
            }
        };
        if !matches!(class, ObjectClass::SecretKey | ObjectClass::PrivateKey) {
            return Err(bad_arguments("only secret and private keys can be shared or quorum-protected"));
        }
        if !on_token {
            return Err(bad_arguments(
                "session keys can't be shared or quorum-protected: create a token key",
            ));
        }
        self.check_quorum_values(acl)?;

        let replica = self.node.replica.read();
        for (position, user) in acl.share_with.iter().enumerate() {
            check_sharee(&replica, owner, user)?;
            if acl.share_with[..position].contains(user) {
                let message = format!("{user} appears twice in the list of users to share the key with");
                return Err(bad_arguments(message));
            }
        }

        if !has_enough_approvers(acl) {
            return Err(invalid_quorum_value());
        }
        self.check_sharee_count(acl)?;
        Ok(acl.clone())
    }

    fn check_quorum_values(&self, acl: &KeyAcl) -> Result<()> {
        if max_quorum(acl) > QuorumSettings::MAX {
            return Err(invalid_quorum_value());
        }

        // CloudHSM requires that either both quorum values are above 1, or neither is. AWS's guide doesn't
        // mention this rule, but it was observed on a real cluster.
        if self.profile == Profile::CloudHsm && (acl.manage_quorum > 1) != (acl.use_quorum > 1) {
            return Err(Error::verbatim(ReturnCode::ARGUMENTS_BAD, KeyAcl::QUORUM_TOO_LOW));
        }
        Ok(())
    }

    fn check_sharee_count(&self, acl: &KeyAcl) -> Result<()> {
        if self.profile_settings.has(Quirk::SharingLimits) && acl.share_with.len() > MAX_CLOUDHSM_SHAREES {
            let message = format!("CloudHSM shares a key with at most {MAX_CLOUDHSM_SHAREES} users");
            return Err(Quirk::SharingLimits.refusal(ReturnCode::ARGUMENTS_BAD, message));
        }
        Ok(())
    }

    /// Returns a key's ACL with one more user.
    fn acl_with_user(&self, replica: &Replica, key: &StoredObject, user: &UserName) -> Result<KeyAcl> {
        let Some(owner) = &key.owner else {
            return Err(bad_arguments("the key has no owner, so everybody can use it"));
        };
        check_sharee(replica, owner, user)?;
        if key.has_user(user) {
            return Err(bad_arguments(format!("the key is already shared with {user}")));
        }

        let mut acl = key.acl.clone();
        acl.share_with.push(user.clone());
        self.check_sharee_count(&acl)?;
        Ok(acl)
    }

    /// Checks that the caller may derive from a key that the caller can use. Only the owner may derive a key
    /// that contains bytes of the base key.
    pub(crate) fn check_derivation_base(
        &self,
        base: &StoredObject,
        copies_base_key_bytes: bool,
    ) -> Result<()> {
        if copies_base_key_bytes {
            return self.check_ownership(base);
        }

        if self.profile_settings.has(Quirk::SharingLimits) && !self.has_owner_rights(base) {
            let message = "on CloudHSM, only a key's owner can derive from it";
            return Err(Quirk::SharingLimits.refusal(ReturnCode::ACTION_PROHIBITED, message));
        }
        Ok(())
    }

    /// Returns the ACL of a key that the caller derives from `base`. If `base` is quorum-protected, the
    /// derived key gets the same quorum values and the same users (docs/reference/attacks.md, A32).
    ///
    /// # Errors
    ///
    /// `CKR_ACTION_PROHIBITED` if `base` is quorum-protected and the derived key is a session key, which
    /// can't have quorum values.
    pub(crate) fn inherited_acl(&self, base: &StoredObject, on_token: bool) -> Result<KeyAcl> {
        if !base.is_quorum_protected() {
            return Ok(KeyAcl::default());
        }
        if !on_token {
            return Err(Error::new(
                ReturnCode::ACTION_PROHIBITED,
                "the base key is quorum-protected, so the derived key must be as well: derive a token key",
            ));
        }

        // The caller will own the derived key, so the base key's owner and sharees become its sharees, except
        // for the caller.
        let share_with = base.users().filter(|user| self.crypto_user() != Some(user)).cloned().collect();
        Ok(KeyAcl { share_with, ..base.acl.clone() })
    }

    /// Checks that a request has an ACL only if it generates, unwraps or imports a key.
    pub(crate) fn check_acl_allowed(&self, request: &Request) -> Result<()> {
        let accepts_acl = matches!(
            request,
            Request::GenerateKey { .. }
                | Request::GeneratePair { .. }
                | Request::Unwrap { .. }
                | Request::Create { .. }
        );
        if accepts_acl || self.extras.acl.is_empty() {
            return Ok(());
        }

        Err(bad_arguments(
            "this request takes no users to share with and no quorum values: set them when you generate, unwrap \
             or import the key",
        ))
    }
}

/// Returns the larger of a key's two quorum values.
pub(crate) fn max_quorum(acl: &KeyAcl) -> u8 {
    acl.manage_quorum.max(acl.use_quorum)
}

/// Returns whether a key has enough users to reach both of its quorum values.
pub(crate) fn has_enough_approvers(acl: &KeyAcl) -> bool {
    // The owner can approve too.
    let approver_count = acl.share_with.len() + 1;
    approver_count >= usize::from(max_quorum(acl))
}

/// Checks that a key can be shared with a user, who must be an existing crypto user other than the owner.
pub(crate) fn check_sharee(replica: &Replica, owner: &UserName, user: &UserName) -> Result<()> {
    if user == owner {
        return Err(bad_arguments(format!("{user} owns the key: share it with another crypto user")));
    }
    if replica.user(Role::CryptoUser, user).is_none() {
        return Err(bad_arguments(format!("there is no crypto user {user}")));
    }
    Ok(())
}

/// Checks that an object is a secret or private key on the token.
fn check_shareable(located: &Located) -> Result<()> {
    let message = match located.object.class() {
        ObjectClass::PublicKey => "public keys can't be shared or unshared: every crypto user can use them",
        class if !class.is_key() => "only keys can be shared",
        _ if !located.is_token_object() => "session keys can't be shared: make it a token key first",
        _ => return Ok(()),
    };
    Err(Error::new(ReturnCode::ACTION_PROHIBITED, message))
}

/// Returns a key's ACL without a user. The binary search relies on [`StoredObject::with_acl`], which sorts
/// the names.
fn acl_without_user(key: &StoredObject, user: &UserName) -> Result<KeyAcl> {
    let mut acl = key.acl.clone();
    let Ok(position) = acl.share_with.binary_search(user) else {
        return Err(bad_arguments(format!("the key isn't shared with {user}")));
    };
    acl.share_with.remove(position);

    if !has_enough_approvers(&acl) {
        return Err(Error::new(
            ReturnCode::ACTION_PROHIBITED,
            "too few users could approve operations with the key: share it with another crypto user first",
        ));
    }
    Ok(acl)
}

fn bad_arguments(message: impl Into<String>) -> Error {
    Error::new(ReturnCode::ARGUMENTS_BAD, message)
}
