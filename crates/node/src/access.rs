//! Decides which objects a caller can see and manage, and commits changes.

use std::ops::Deref;
use std::sync::Arc;

use strongroom_model::{
    AttributeType as A, Error, Handle, ObjectClass, ObjectLocation, Profile, ProfileSettings, Quirk, Result,
    ReturnCode, Role, UserName,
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

/// A request's caller and its context. Each kind of request has a method here, in the file of its subject.
#[derive(Clone, Copy)]
pub(crate) struct Caller<'a> {
    pub(crate) node: &'a Node,
    pub(crate) process_group: &'a ProcessGroup,
    pub(crate) hello: &'a Hello,
    pub(crate) session: SessionId,
    pub(crate) principal: Option<&'a Principal>,
    /// Approvals as they came, and the terms of a key that the request creates.
    pub(crate) extras: &'a Extras,
    /// The approvals whose signatures are verified.
    pub(crate) approvals: &'a VerifiedApprovals,
    /// The cluster's profile.
    pub(crate) profile: Profile,
    /// The cluster's profile and its options.
    pub(crate) profile_settings: ProfileSettings,
    /// Whether the node can use the cluster's state.
    pub(crate) staleness: &'a RequestStaleness,
}

/// An object that the caller can see.
pub(crate) struct Located {
    pub(crate) object: Arc<StoredObject>,
    /// The revision that last wrote it; `None` for a session object.
    pub(crate) version: Option<Revision>,
}

/// How often a change is decided again after conflicts with other changes.
const ATTEMPTS: usize = 64;

impl Caller<'_> {
    fn role(&self) -> Option<Role> {
        self.principal.map(|principal| principal.role)
    }

    /// Returns whether the caller has a permission.
    pub(crate) fn may(&self, permission: Permission) -> bool {
        permission.is_granted(self.role(), self.profile)
    }

    /// Returns the name of the caller, if it can own objects, as a crypto user does.
    pub(crate) fn crypto_user(&self) -> Option<&UserName> {
        self.principal.filter(|_| self.may(Permission::OwnObjects)).map(|principal| &principal.user)
    }

    /// Finds an object that the caller can see. The answer for a hidden object is the same as for a handle without an object,
    /// and takes the same time (docs/reference/attacks.md, A28).
    ///
    /// A caller that holds the replica's lock must use [`Self::locate_in`]. A second read lock would
    /// deadlock with a waiting writer.
    pub(crate) fn locate(&self, handle: Handle) -> Result<Located> {
        self.locate_with(|| self.node.replica.read(), handle)
    }

    /// As [`Self::locate`], in a replica that is locked already.
    pub(crate) fn locate_in(&self, replica: &Replica, handle: Handle) -> Result<Located> {
        self.locate_with(|| replica, handle)
    }

    /// Calls `replica` only for a token object, so that a session object needs no lock.
    fn locate_with<R: Deref<Target = Replica>>(
        &self,
        replica: impl FnOnce() -> R,
        handle: Handle,
    ) -> Result<Located> {
        let located = match handle.location() {
            ObjectLocation::Cluster if handle.0 >= Handle::FIRST_BUILT_IN => {
                let found = self.built_in().into_iter().find(|(number, _)| *number == handle);
                found.map(|(_, object)| Located { object: Arc::new(object), version: None })
            }
            ObjectLocation::Cluster => {
                self.require_single_records()?;
                let replica = replica();
                let found = replica.object(handle).filter(|record| self.sees(&record.value));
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
    pub(crate) fn built_in(&self) -> Vec<(Handle, StoredObject)> {
        let all = builtin::objects(self.profile_settings, self.node.clock.now());
        all.into_iter().map(|(handle, attributes)| (handle, StoredObject::built_in(attributes))).collect()
    }

    /// Returns whether the caller can see an object. A crypto user can use each key that it sees.
    pub(crate) fn sees(&self, object: &StoredObject) -> bool {
        // On CloudHSM all objects are private, public keys too, so an unauthenticated client sees none.
        let cloudhsm = self.profile == Profile::CloudHsm;
        if !cloudhsm && !object.is(A::PRIVATE) {
            return true;
        }
        if self.may(Permission::SeeOthersObjects) && object.class() != ObjectClass::Data {
            return true;
        }

        self.crypto_user()
            .is_some_and(|user| object.has_user(user) || cloudhsm && self.is_for_all_users(object))
    }

    /// Returns whether each crypto user can use an object on CloudHSM.
    fn is_for_all_users(&self, object: &StoredObject) -> bool {
        match object.class() {
            _ if object.owner.is_none() => true,
            ObjectClass::PublicKey => true,
            ObjectClass::Certificate => {
                self.profile_settings.has(Quirk::PublicObjects) && !object.is(A::PRIVATE)
            }
            _ => false,
        }
    }

    /// Returns whether a search by the caller finds an object.
    pub(crate) fn finds(&self, object: &StoredObject) -> bool {
        let hides_others =
            self.profile == Profile::CloudHsm && !self.profile_settings.has(Quirk::PublicObjects);
        if hides_others
            && object.owner.is_some()
            && self.crypto_user().is_some_and(|user| !object.has_user(user))
        {
            return false;
        }
        self.sees(object)
    }

    /// Returns whether the caller owns an object, or the object has no owner.
    pub(crate) fn manages(&self, object: &StoredObject) -> bool {
        object.owner.as_ref().is_none_or(|owner| self.crypto_user() == Some(owner))
            || self.node.is_softhsm_mode() && !object.is(A::PRIVATE)
    }

    /// Checks that the caller owns an object, or that the object has no owner.
    ///
    /// # Errors
    ///
    /// `CKR_ACTION_PROHIBITED`.
    pub(crate) fn check_ownership(&self, object: &StoredObject) -> Result<()> {
        if self.manages(object) {
            return Ok(());
        }

        let error = Error::new(ReturnCode::ACTION_PROHIBITED, "only the owner of the object can do this");
        // `vendor-cli` alone would change the message of stored clusters.
        if !self.profile_settings.has(Quirk::SharingLimits) {
            return Err(error);
        }
        let text = "The current user does not have adequate key permissions to perform the key operation";
        Err(self.with_vendor_message(text, error))
    }

    /// Gives a refusal the text of AWS's cloudhsm-cli, where commands imitate that. Scripts compare it.
    pub(crate) fn with_vendor_message(&self, text: &str, error: Error) -> Error {
        if self.profile_settings.has(Quirk::VendorCli) { Error::verbatim(error.code, text) } else { error }
    }

    /// Returns what the attribute rules need to know about an object of a class and type.
    pub(crate) fn subject(&self, class: ObjectClass, key: Option<strongroom_model::KeyType>) -> Subject {
        let is_softhsm = self.node.imitates_softhsm() && key.is_none_or(softhsm::has_keys);
        Subject { class, key, profile_settings: self.profile_settings, role: self.role(), is_softhsm }
    }

    /// Decides on a change by the current state, and commits it. Decides again if the state changes in between.
    ///
    /// A disconnected node can't commit. The reply then tells the client to ask another node, under every profile.
    pub(crate) fn commit<T>(&self, decide: impl FnMut(&Replica) -> Result<(Change, T)>) -> Result<T> {
        self.decide_and_commit(decide).map_err(|error| match error {
            CommitFailure::Refused(error) => error,
            CommitFailure::Failed(error) => self.redirect_if_disconnected(error),
        })
    }

    /// As [`Self::commit`], for an optional change. If it fails, the client isn't sent to another node.
    pub(crate) fn commit_if_possible<T>(
        &self,
        decide: impl FnMut(&Replica) -> Result<(Change, T)>,
    ) -> Result<T> {
        self.decide_and_commit(decide)
            .map_err(|(CommitFailure::Refused(error) | CommitFailure::Failed(error))| error)
    }

    fn decide_and_commit<T>(
        &self,
        mut decide: impl FnMut(&Replica) -> Result<(Change, T)>,
    ) -> std::result::Result<T, CommitFailure> {
        for _ in 0..ATTEMPTS {
            let (change, outcome) = decide(&self.node.replica.read()).map_err(CommitFailure::Refused)?;
            self.stop_if_dry_run().map_err(CommitFailure::Refused)?;
            let _own = self.node.journal.track_commit(&change);
            match self.node.cluster_handle.commit(change) {
                Ok(_) => return Ok(outcome),
                Err(CommitError::Conflict) => {}
                Err(CommitError::Failed(error)) => return Err(CommitFailure::Failed(error)),
            }
        }
        let message = "other requests keep changing the same record: try again later";
        Err(CommitFailure::Refused(Error::new(ReturnCode::FUNCTION_FAILED, message)))
    }
}

/// The reasons why a change isn't committed.
enum CommitFailure {
    /// The request isn't allowed.
    Refused(Error),
    /// The cluster failed to commit.
    Failed(Error),
}
