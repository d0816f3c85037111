//! Sharing of keys, and the terms of new keys: the users whom they're shared with, and their quorum values.
//!
//! A user whom a key is shared with can use it and read its attributes. Only the owner can change, share, wrap, copy and destroy
//! it (AWS CloudHSM User Guide, "key share": <https://docs.aws.amazon.com/cloudhsm/latest/userguide/cloudhsm_cli-key-share.html>).
//! Wrapping one's own keys with a shared key is a use of the shared key.

use std::sync::Arc;

use strongroom_model::{
    Error, Handle, KeyTerms, ObjectClass, Profile, Quirk, Result, ReturnCode, Role, Service, UserName,
};
use strongroom_wire::{Ownership, QuorumSettings, Request, Response};

use crate::access::{Caller, Located};
use crate::objects::stored_object::StoredObject;
use crate::quorum::invalid_value;
use crate::state::{Change, Expect, Record, RecordKey, Replica};
use crate::users::permissions::Permission;

/// Under `cloudhsm` a key must have both quorum values above 1, or none. AWS's guide doesn't say so; it was observed on
/// CloudHSM.
const BOTH_VALUES_OR_NONE: bool = true;
/// The most users with whom CloudHSM shares a key.
const MAX_CLOUDHSM_SHAREES: usize = 7;

impl Caller<'_> {
    /// Shares a key with a crypto user, or unshares it. The user can't use an unshared key from the next call on.
    pub(crate) fn share(&self, handle: Handle, user: &UserName, shared: bool) -> Result<Response> {
        self.commit(|replica| {
            let located = self.locate_in(replica, handle)?;
            self.check_ownership(&located.object)?;
            check_shareable(&located)?;
            self.check_available(handle, &located)?;
            let Located { object, version } = located;
            let terms = if shared { with(replica, &object, user)? } else { without(&object, user)? };
            if shared {
                self.check_sharee_count(&terms)?;
            }
            let approved =
                self.check_approval(replica, Service::KeyManagement, Some(handle), terms.manage_quorum)?;
            let expect = version.map_or(Expect::Absent, Expect::Version);
            let record =
                Record::Object(Arc::new(object.with_attributes(object.attributes.clone()).with_acl(terms)));
            let mut change =
                Change::of(RecordKey::Object(handle), expect, Some(record)).with_approval(approved);
            if shared {
                change.checks.extend(self.user_existence_check(replica, user));
            }
            Ok((change, ()))
        })?;
        Ok(Response::Done)
    }

    /// Returns the check that a crypto user still exists at the commit of a change that names it. Otherwise a later user with
    /// the same name could get the object. If the user's record is stale on the node, any version will do.
    pub(crate) fn user_existence_check(
        &self,
        replica: &Replica,
        user: &UserName,
    ) -> Option<(RecordKey, Expect)> {
        let key = RecordKey::User(Role::CryptoUser, user.clone());
        let version = replica.version(&key)?;
        let is_stale = self.node.cluster_handle.must_not_be_stale(std::slice::from_ref(&key)).is_err();
        Some((key, if is_stale { Expect::Present } else { Expect::Version(version) }))
    }

    /// Returns the owner and the terms of an object that the caller can see.
    pub(crate) fn ownership(&self, handle: Handle) -> Result<Response> {
        let object = self.locate(handle)?.object;
        Ok(Response::Ownership(Ownership { owner: object.owner.clone(), terms: object.terms.clone() }))
    }

    /// Returns the terms in the request for a new key of the caller. Most requests have none.
    ///
    /// # Errors
    ///
    /// `CKR_ARGUMENTS_BAD`, with AWS CloudHSM's message where that's known.
    pub(crate) fn requested_acl(&self, class: ObjectClass, on_token: bool) -> Result<KeyTerms> {
        let terms = &self.extras.terms;
        if terms.is_empty() {
            return Ok(KeyTerms::default());
        }
        let Some(owner) = self.crypto_user().filter(|_| self.may(Permission::ShareKeys)) else {
            return Err(Error::new(
                ReturnCode::USER_NOT_LOGGED_IN,
                "only a crypto user can create shared or quorum-protected keys: log in as one",
            ));
        };
        if !matches!(class, ObjectClass::SecretKey | ObjectClass::PrivateKey) {
            return Err(bad("only secret and private keys can be shared or quorum-protected"));
        }
        if !on_token {
            return Err(bad("session keys can't be shared or quorum-protected: create a token key"));
        }
        let KeyTerms { share_with, manage_quorum, use_quorum } = terms;
        let (smaller, larger) = (manage_quorum.min(use_quorum), manage_quorum.max(use_quorum));
        if *larger > QuorumSettings::MAX {
            return Err(invalid_value());
        }
        if BOTH_VALUES_OR_NONE && self.profile == Profile::CloudHsm && *larger > 1 && *smaller <= 1 {
            return Err(Error::verbatim(ReturnCode::ARGUMENTS_BAD, KeyTerms::QUORUM_TOO_LOW));
        }
        let replica = self.node.replica.read();
        for (at, user) in share_with.iter().enumerate() {
            check_sharee(&replica, owner, user)?;
            if share_with[..at].contains(user) {
                return Err(bad(format!("{user} is named twice in the list of users to share the key with")));
            }
        }
        if 1 + share_with.len() < usize::from(*larger) {
            return Err(invalid_value());
        }
        self.check_sharee_count(terms)?;
        Ok(terms.clone())
    }

    fn check_sharee_count(&self, terms: &KeyTerms) -> Result<()> {
        if self.profile_settings.has(Quirk::SharingLimits) && terms.share_with.len() > MAX_CLOUDHSM_SHAREES {
            let why = format!("CloudHSM shares a key with at most {MAX_CLOUDHSM_SHAREES} users");
            return Err(Quirk::SharingLimits.refusal(ReturnCode::ARGUMENTS_BAD, why));
        }
        Ok(())
    }

    /// Checks that the caller may derive from a key that it can use.
    pub(crate) fn check_derivation_base(
        &self,
        base: &StoredObject,
        copies_base_key_bytes: bool,
    ) -> Result<()> {
        if copies_base_key_bytes {
            return self.check_ownership(base);
        }

        if self.profile_settings.has(Quirk::SharingLimits) && !self.manages(base) {
            let why = "on CloudHSM, only a key's owner can derive from it";
            return Err(Quirk::SharingLimits.refusal(ReturnCode::ACTION_PROHIBITED, why));
        }
        Ok(())
    }

    /// Returns the terms of a key that is derived from `base`: the same quorum values and the same users (docs/reference/attacks.md, A32).
    ///
    /// # Errors
    ///
    /// `CKR_ACTION_PROHIBITED` for a session key, which can't have quorum values.
    pub(crate) fn inherited_acl(&self, base: &StoredObject, on_token: bool) -> Result<KeyTerms> {
        if !base.is_quorum_protected() {
            return Ok(KeyTerms::default());
        }
        if !on_token {
            return Err(Error::new(
                ReturnCode::ACTION_PROHIBITED,
                "the base key is quorum-protected, so the derived key must be as well: derive a token key",
            ));
        }
        let users = base.owner.iter().chain(&base.terms.share_with);
        let share_with = users.filter(|user| self.crypto_user() != Some(user)).cloned().collect();
        Ok(KeyTerms { share_with, ..base.terms.clone() })
    }

    /// Checks that a request with terms creates a key that can have them.
    pub(crate) fn check_acl_allowed(&self, request: &Request) -> Result<()> {
        let takes = matches!(
            request,
            Request::GenerateKey { .. }
                | Request::GeneratePair { .. }
                | Request::Unwrap { .. }
                | Request::Create { .. }
        );
        if takes || self.extras.terms.is_empty() {
            return Ok(());
        }
        Err(bad(
            "this request takes no users to share with and no quorum values: set them when you generate, unwrap or import the key",
        ))
    }
}

fn check_shareable(Located { object, version }: &Located) -> Result<()> {
    let why = match object.class() {
        ObjectClass::PublicKey => "public keys can't be shared or unshared: every crypto user can use them",
        class if !class.is_key() => "only keys can be shared",
        _ if version.is_none() => "session keys can't be shared: make it a token key first",
        _ => return Ok(()),
    };
    Err(Error::new(ReturnCode::ACTION_PROHIBITED, why))
}

/// Checks that a key can be shared with a user: an existing crypto user who isn't the owner.
pub(crate) fn check_sharee(replica: &Replica, owner: &UserName, user: &UserName) -> Result<()> {
    if user == owner {
        return Err(bad(format!("{user} owns the key: share it with another crypto user")));
    }
    if replica.user(Role::CryptoUser, user).is_none() {
        return Err(bad(format!("there is no crypto user {user}")));
    }
    Ok(())
}

fn with(replica: &Replica, object: &StoredObject, user: &UserName) -> Result<KeyTerms> {
    let owner = object.owner.as_ref().ok_or_else(|| bad("the key has no owner, so everybody can use it"))?;
    check_sharee(replica, owner, user)?;
    if object.has_user(user) {
        return Err(bad(format!("the key is already shared with {user}")));
    }
    let mut terms = object.terms.clone();
    terms.share_with.push(user.clone());
    Ok(terms)
}

fn without(object: &StoredObject, user: &UserName) -> Result<KeyTerms> {
    let mut terms = object.terms.clone();
    let Ok(at) = terms.share_with.binary_search(user) else {
        return Err(bad(format!("the key isn't shared with {user}")));
    };
    terms.share_with.remove(at);
    if object.is_quorum_protected()
        && 1 + terms.share_with.len() < usize::from(terms.manage_quorum.max(terms.use_quorum))
    {
        return Err(Error::new(
            ReturnCode::ACTION_PROHIBITED,
            "too few users could approve operations of the key: share it with another crypto user first",
        ));
    }
    Ok(terms)
}

fn bad(message: impl Into<String>) -> Error {
    Error::new(ReturnCode::ARGUMENTS_BAD, message)
}
