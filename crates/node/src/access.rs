//! The caller of a request. This module decides which objects the caller can see and manage, and commits the
//! caller's changes.
//!
//! The rules depend on the cluster's profile (`standard`, `strict` or `cloudhsm`). A [`Quirk`] is one
//! behavior of AWS CloudHSM that can be turned on or off with the `cloudhsm` profile.

use std::ops::Deref;
use std::sync::Arc;

use strongroom_model::{
    AttributeType as A, Error, Handle, KeyType, ObjectClass, ObjectLocation, Profile, ProfileSettings, Quirk,
    Result, ReturnCode, Role, UserName,
};
use strongroom_wire::{Extras, Hello};

use crate::node::Node;
use crate::objects::builtin;
use crate::objects::stored_object::StoredObject;
use crate::quorum::VerifiedApprovals;
use crate::requests::staleness::RequestStaleness;
use crate::rules::{Subject, softhsm};
use crate::sessions::process_group::{ProcessGroup, SessionId};
use crate::state::{Change, CommitError, Replica, Revision};
use crate::users::permissions::Permission;
use crate::users::ticket::Principal;

/// The number of times that a change is built and committed before conflicts make the request fail.
const MAX_COMMIT_ATTEMPTS: usize = 64;

/// The client that sent a request, and the request's context.
///
/// Each kind of request is handled by a method of this type. These methods are spread over the crate's
/// modules by subject.
#[derive(Clone, Copy)]
pub(crate) struct Caller<'a> {
    pub(crate) node: &'a Node,
    pub(crate) process_group: &'a ProcessGroup,
    pub(crate) hello: &'a Hello,
    pub(crate) session: SessionId,
    /// The user who is logged in, if any.
    pub(crate) principal: Option<&'a Principal>,
    /// The optional parts of the request, such as unverified approvals and the ACL of a new key.
    pub(crate) extras: &'a Extras,
    /// The request's approvals, after the verification of their signatures.
    pub(crate) approvals: &'a VerifiedApprovals,
    /// A shorthand for `profile_settings.profile`.
    pub(crate) profile: Profile,
    /// The profile and the options that apply to the request.
    pub(crate) profile_settings: ProfileSettings,
    /// Tracks whether the node can use the cluster's state for this request.
    pub(crate) staleness: &'a RequestStaleness,
}

/// An object that the caller can see.
pub(crate) struct Located {
    pub(crate) object: Arc<StoredObject>,
    /// The revision that last wrote the object, or `None` for a session object or a built-in object.
    pub(crate) version: Option<Revision>,
}

impl Located {
    /// Returns whether the object is stored in the cluster. This is `false` for session objects and built-in
    /// objects.
    pub(crate) fn is_token_object(&self) -> bool {
        self.version.is_some()
    }
}

/// The reason why a request's change wasn't committed.
enum CommitFailure {
    /// The node rejected the request, or gave up after too many conflicts.
    Rejected(Error),
    /// The cluster failed to commit the change.
    Failed(Error),
}

impl<'a> Caller<'a> {
    /// Returns the user who is logged in.
    ///
    /// # Errors
    ///
    /// `CKR_USER_NOT_LOGGED_IN` if the client is unauthenticated.
    pub(crate) fn require_login(&self) -> Result<&'a Principal> {
        self.principal.ok_or_else(|| ReturnCode::USER_NOT_LOGGED_IN.into())
    }

    fn role(&self) -> Option<Role> {
        self.principal.map(|principal| principal.role)
    }

    /// Returns whether the caller has a permission.
    pub(crate) fn may(&self, permission: Permission) -> bool {
        permission.is_granted(self.role(), self.profile)
    }

    /// Returns the caller's name if the caller can own objects, which only a crypto user can.
    pub(crate) fn crypto_user(&self) -> Option<&UserName> {
        let principal = self.principal?;
        if self.may(Permission::OwnObjects) { Some(&principal.user) } else { None }
    }

    /// Finds an object that the caller can see. A hidden object causes the same error as an unused handle,
    /// and its lookup takes the same time, so the caller can't tell that it exists
    /// (docs/reference/attacks.md, A28).
    ///
    /// Code that already holds the replica's lock must use [`Self::locate_in`], because a second read lock
    /// would deadlock with a waiting writer.
    pub(crate) fn locate(&self, handle: Handle) -> Result<Located> {
        self.locate_with(|| self.node.replica.read(), handle)
    }

    /// Like [`Self::locate`], but uses a replica that is already locked.
    pub(crate) fn locate_in(&self, replica: &Replica, handle: Handle) -> Result<Located> {
        self.locate_with(|| replica, handle)
    }

    /// Finds an object. `lock_replica` is called only for a token object, so that the lookup of a session
    /// object doesn't lock the replica.
    fn locate_with<R: Deref<Target = Replica>>(
        &self,
        lock_replica: impl FnOnce() -> R,
        handle: Handle,
    ) -> Result<Located> {
        let located = match handle.location() {
            ObjectLocation::Cluster if handle.0 >= Handle::FIRST_BUILT_IN => {
                let found = self.built_in_objects().into_iter().find(|(other, _)| *other == handle);
                found.map(|(_, object)| Located { object: Arc::new(object), version: None })
            }
            ObjectLocation::Cluster => {
                self.require_individual_records()?;
                let replica = lock_replica();
                let found = replica.object(handle).filter(|record| self.sees(&record.value));

                // The response waits until all nodes have the revision that it depends on. For a missing
                // object that is the latest revision, because any change may have deleted or hidden the
                // object.
                self.staleness.observe(found.map_or(Revision::MAX, |record| record.version));
                found.map(|record| Located {
                    object: Arc::clone(&record.value),
                    version: Some(record.version),
                })
            }
            ObjectLocation::Node(_) => {
                let object = self.process_group.get(handle).filter(|object| self.sees(object));
                object.map(|object| Located { object, version: None })
            }
        };
        let mut located = located.ok_or(ReturnCode::OBJECT_HANDLE_INVALID)?;

        // A forecast predicts whether CloudHSM would accept the request. It must therefore see the key with
        // CloudHSM's default attributes instead of this cluster's defaults.
        if self.staleness.is_forecast
            && let Some(provenance) = located.object.provenance
        {
            let object = &located.object;
            let mut attributes = object.attributes.clone();
            provenance.apply_defaults(self.subject(object.class(), object.key_type()), &mut attributes);
            located.object = Arc::new(object.with_attributes(attributes));
        }
        Ok(located)
    }

    /// Returns the objects that describe the token, such as its clock and its mechanisms.
    pub(crate) fn built_in_objects(&self) -> Vec<(Handle, StoredObject)> {
        let objects = builtin::objects(self.profile_settings, self.node.clock.now());
        objects.into_iter().map(|(handle, attributes)| (handle, StoredObject::built_in(attributes))).collect()
    }

    /// Returns whether the caller can see an object. Keys have no separate right of use: a crypto user who
    /// can see a key can also use it.
    pub(crate) fn sees(&self, object: &StoredObject) -> bool {
        // On CloudHSM all objects are private, including public keys, so an unauthenticated client sees none.
        let is_cloudhsm = self.profile == Profile::CloudHsm;
        if !is_cloudhsm && !object.is(A::PRIVATE) {
            return true;
        }
        if self.may(Permission::SeeOthersObjects) && object.class() != ObjectClass::Data {
            return true;
        }

        let Some(user) = self.crypto_user() else { return false };
        object.has_user(user) || (is_cloudhsm && self.is_for_all_users(object))
    }

    /// Returns whether CloudHSM lets every crypto user use an object.
    fn is_for_all_users(&self, object: &StoredObject) -> bool {
        if object.owner.is_none() {
            return true;
        }

        match object.class() {
            ObjectClass::PublicKey => true,
            ObjectClass::Certificate => {
                self.profile_settings.has(Quirk::PublicObjects) && !object.is(A::PRIVATE)
            }
            _ => false,
        }
    }

    /// Returns whether the caller's searches can find an object. This is stricter than [`Self::sees`]: with
    /// the `cloudhsm` profile, a crypto user can use other users' public keys by handle, but finds them only
    /// if the quirk `public-objects` is on.
    pub(crate) fn can_find(&self, object: &StoredObject) -> bool {
        let hides_other_users_objects =
            self.profile == Profile::CloudHsm && !self.profile_settings.has(Quirk::PublicObjects);
        if hides_other_users_objects
            && object.owner.is_some()
            && self.crypto_user().is_some_and(|user| !object.has_user(user))
        {
            return false;
        }

        self.sees(object)
    }

    /// Returns whether the caller has the rights of an object's owner. All callers have these rights for an
    /// object without an owner. In SoftHSM mode, all callers also have them for a public object.
    pub(crate) fn has_owner_rights(&self, object: &StoredObject) -> bool {
        object.owner.as_ref().is_none_or(|owner| self.crypto_user() == Some(owner))
            || (self.node.is_softhsm_mode() && !object.is(A::PRIVATE))
    }

    /// Checks that the caller has the rights of an object's owner, as defined by [`Self::has_owner_rights`].
    ///
    /// # Errors
    ///
    /// `CKR_ACTION_PROHIBITED` if the object belongs to another user.
    pub(crate) fn check_ownership(&self, object: &StoredObject) -> Result<()> {
        if self.has_owner_rights(object) {
            return Ok(());
        }

        let error = Error::new(ReturnCode::ACTION_PROHIBITED, "only the owner of the object can do this");

        // AWS's wording is used only if two options are on: `sharing-limits`, which is checked here, and
        // `vendor-cli`, which `with_vendor_message` checks. This way, the message doesn't change for existing
        // clusters that have only `vendor-cli`.
        if !self.profile_settings.has(Quirk::SharingLimits) {
            return Err(error);
        }
        let message = "The current user does not have adequate key permissions to perform the key operation";
        Err(self.with_vendor_message(message, error))
    }

    /// Replaces an error's message with the message of AWS's cloudhsm-cli, if the cluster imitates that tool.
    /// Scripts compare these messages.
    pub(crate) fn with_vendor_message(&self, message: &str, error: Error) -> Error {
        if self.profile_settings.has(Quirk::VendorCli) { Error::verbatim(error.code, message) } else { error }
    }

    /// Returns the inputs of the attribute rules for an object of a class and key type.
    pub(crate) fn subject(&self, class: ObjectClass, key_type: Option<KeyType>) -> Subject {
        let is_softhsm = self.node.imitates_softhsm() && key_type.is_none_or(softhsm::supports_key_type);
        Subject { class, key_type, profile_settings: self.profile_settings, role: self.role(), is_softhsm }
    }

    /// Builds a change from the current state, and commits it. If the state changes in between, `build` is
    /// called again. Returns the value that `build` returned with the committed change.
    ///
    /// A disconnected node can't commit. With every profile, the reply then tells the client to retry on
    /// another node.
    pub(crate) fn commit<T>(&self, build: impl FnMut(&Replica) -> Result<(Change, T)>) -> Result<T> {
        self.commit_with_retries(build).map_err(|failure| match failure {
            CommitFailure::Rejected(error) => error,
            CommitFailure::Failed(error) => self.redirect_if_disconnected(error),
        })
    }

    /// Like [`Self::commit`], but for an optional change, such as a new count of failed logins. A failure
    /// doesn't redirect the client to another node.
    pub(crate) fn commit_if_possible<T>(
        &self,
        build: impl FnMut(&Replica) -> Result<(Change, T)>,
    ) -> Result<T> {
        self.commit_with_retries(build)
            .map_err(|(CommitFailure::Rejected(error) | CommitFailure::Failed(error))| error)
    }

    fn commit_with_retries<T>(
        &self,
        mut build: impl FnMut(&Replica) -> Result<(Change, T)>,
    ) -> std::result::Result<T, CommitFailure> {
        for _ in 0..MAX_COMMIT_ATTEMPTS {
            let (change, outcome) = build(&self.node.replica.read()).map_err(CommitFailure::Rejected)?;
            self.stop_if_dry_run().map_err(CommitFailure::Rejected)?;

            let _commit_guard = self.node.journal.track_commit(&change);
            match self.node.cluster_handle.commit(change) {
                Ok(_) => return Ok(outcome),
                Err(CommitError::Conflict) => {}
                Err(CommitError::Failed(error)) => return Err(CommitFailure::Failed(error)),
            }
        }

        let message = "other requests keep changing the same record: try again later";
        Err(CommitFailure::Rejected(Error::new(ReturnCode::FUNCTION_FAILED, message)))
    }
}
