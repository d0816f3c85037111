//! Creates objects: token objects in the cluster, session objects on this node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use strongroom_crypto::Key;
use strongroom_model::{
    AttributeType as A, Attributes, Error, Handle, KeyTerms, ObjectClass, ObjectInfo, ObjectLocation,
    Profile, Result, ReturnCode, Role, UserName, limits,
};
use strongroom_wire::Response;

use crate::access::Caller;
use crate::cluster_limits::ClusterLimit;
use crate::keys::sharing::check_sharee;
use crate::objects::stored_object::StoredObject;
use crate::rules;
use crate::state::{Change, CommitConstraint, Expect, Record, RecordKey, Replica};

impl Caller<'_> {
    /// Checks what can be checked before the key is made: whether the caller can create such an object, whether the terms in
    /// the request are valid, and the limits. Returns the terms.
    pub(crate) fn check_creation(&self, class: ObjectClass, template: &Attributes) -> Result<KeyTerms> {
        let on_token = template.bool(A::TOKEN) == Some(true);
        if on_token {
            self.require_cluster_state()?;
        }
        if self.profile == Profile::CloudHsm && self.crypto_user().is_none() {
            return Err(Error::new(
                ReturnCode::USER_NOT_LOGGED_IN,
                "only a crypto user can create objects: log in as one",
            ));
        }
        let terms = self.requested_acl(class, on_token)?;
        if on_token && class.is_key() {
            self.check_new_key_available()?;
        }
        self.check_capacity(class, template)?;
        Ok(terms)
    }

    /// Checks that the limits allow one more object.
    pub(crate) fn check_capacity(&self, class: ObjectClass, template: &Attributes) -> Result<()> {
        let on_token = template.bool(A::TOKEN) == Some(true);
        // A session key counts during the check.
        let _counted = (!on_token && class.is_key()).then(|| self.node.session_keys.add(class));
        let new = if on_token { vec![class] } else { Vec::new() };
        let limits = self.object_limits(&[class], None);
        ClusterLimit::check_objects(&limits, &self.node.replica.read(), &new)
    }

    /// Builds an object that the caller owns from all its attributes.
    pub(crate) fn new_object(&self, attributes: Attributes, key: Option<Key>) -> Result<StoredObject> {
        StoredObject::new(&self.node.masking, self.crypto_user().cloned(), attributes, key)
    }

    pub(crate) fn new_token_handle(&self) -> Result<Handle> {
        self.node.cluster_handle.fresh_handle().map_err(|error| self.redirect_if_disconnected(error))
    }

    /// Stores a new object: a token object in the cluster, a session object on this node.
    pub(crate) fn store(&self, object: StoredObject) -> Result<ObjectInfo> {
        let mut infos = self.store_all([object])?;
        infos.pop().ok_or_else(|| ReturnCode::GENERAL_ERROR.into())
    }

    /// Stores new objects, all or none.
    pub(crate) fn store_all(
        &self,
        objects: impl IntoIterator<Item = StoredObject>,
    ) -> Result<Vec<ObjectInfo>> {
        self.stop_if_dry_run()?;
        let mut infos = Vec::new();
        let mut token = BTreeMap::new();
        let mut session = Vec::new();
        for object in objects {
            let on_token = object.is(A::TOKEN);
            let handle = if on_token { self.new_token_handle()? } else { self.node.new_session_handle()? };
            infos.push(object.info(handle));
            if on_token {
                token.insert(handle, Arc::new(object));
            } else {
                let counted = object.class().is_key().then(|| self.node.session_keys.add(object.class()));
                let held = self.node.memory.reserve(object.size(), self.principal.is_some())?;
                session.push((handle, Arc::new(object), counted, held));
            }
        }
        // The session keys are counted already; `commit_new_objects` checks the token objects.
        let classes: Vec<_> = session.iter().map(|(_, object, ..)| object.class()).collect();
        let limits = self.object_limits(&classes, None);
        ClusterLimit::check_objects(&limits, &self.node.replica.read(), &[])?;
        let new = token.iter().chain(session.iter().map(|(handle, object, ..)| (handle, object)));
        self.check_unique_ids(&new.map(|(handle, object)| (*handle, &**object)).collect::<Vec<_>>())?;
        // Session objects first, because they can be removed again if the commit fails.
        let mut kept = Vec::with_capacity(session.len());
        let done = session.into_iter().try_for_each(|(handle, object, counted, held)| {
            self.process_group.insert(handle, self.session, object, counted, held)?;
            kept.push(handle);
            Ok(())
        });
        let done =
            done.and_then(
                |()| if token.is_empty() { Ok(()) } else { self.commit_new_objects(&token, None, &[]) },
            );
        if let Err(error) = done {
            kept.into_iter().for_each(|handle| _ = self.process_group.remove(handle));
            return Err(error);
        }
        Ok(infos)
    }

    /// Makes a session object a token object. It gets a new handle, and the session object is deleted. The reverse isn't
    /// possible, as on CloudHSM.
    pub(crate) fn persist(&self, handle: Handle) -> Result<Response> {
        let located = self.locate(handle)?;
        self.check_ownership(&located.object)?;
        if handle.location() == ObjectLocation::Cluster {
            return Ok(Response::Object(located.object.info(handle)));
        }
        // Only one of several concurrent requests for the same object succeeds.
        let _persist_guard = self.process_group.persist_lock.lock();
        let object = self.locate(handle)?.object;
        let class = object.class();
        let attributes = rules::persist(self.subject(class, object.key_type()), &object.attributes)?;
        if class.is_key() {
            self.check_new_key_available()?;
        }
        let token = self.new_token_handle()?;
        let kept = Arc::new(object.with_attributes(attributes));
        let info = kept.info(token);
        self.commit_new_objects(&BTreeMap::from([(token, kept)]), class.is_key().then_some(class), &[])?;
        self.process_group.remove(handle);
        Ok(Response::Object(info))
    }

    /// Commits new token objects. `persisted` is the class of a session key that becomes one of them. The caller has checked
    /// the additional constraints.
    pub(crate) fn commit_new_objects(
        &self,
        objects: &BTreeMap<Handle, Arc<StoredObject>>,
        persisted: Option<ObjectClass>,
        constraints: &[CommitConstraint],
    ) -> Result<()> {
        self.commit(|replica| {
            self.check_login(replica)?;
            let bytes = objects.values().map(|object| object.size()).sum();
            self.check_unowned_limit(replica, objects.len(), bytes)?;
            let classes: Vec<_> = objects.values().map(|object| object.class()).collect();
            let limits = self.object_limits(&classes, persisted);
            ClusterLimit::check_objects(&limits, replica, &classes)?;
            for object in objects.values() {
                if let Some(owner) = &object.owner {
                    check_owner(replica, owner)?;
                    object.terms.share_with.iter().try_for_each(|user| check_sharee(replica, owner, user))?;
                }
            }
            let mut change = objects.iter().fold(Change::default(), |change, (handle, object)| {
                let record = Record::Object(Arc::clone(object));
                change.and(RecordKey::Object(*handle), Expect::Absent, Some(record))
            });
            let users =
                objects.values().flat_map(|object| object.owner.iter().chain(&object.terms.share_with));
            let users: BTreeSet<_> = users.collect();
            change
                .checks
                .extend(users.into_iter().filter_map(|user| self.user_existence_check(replica, user)));
            change.constraints = limits.iter().map(ClusterLimit::constraint).collect();
            for (handle, object) in objects {
                change.constraints.extend(self.unique_id_constraints(replica, *handle, object)?);
            }
            change.constraints.extend_from_slice(constraints);
            Ok((change, ()))
        })
    }

    /// Checks that an unauthenticated client can create so many more token objects with so many more bytes. Such objects have
    /// no owner, and a limit on them keeps the rest of the disk for users.
    pub(crate) fn check_unowned_limit(&self, replica: &Replica, new: usize, bytes: usize) -> Result<()> {
        let there = replica.unowned();
        let is_room = (new == 0 || there.count + new <= limits::MAX_UNOWNED)
            && (bytes == 0 || there.bytes + bytes <= limits::MAX_UNOWNED_BYTES);
        if self.principal.is_some() || is_room {
            return Ok(());
        }
        Err(Error::new(
            ReturnCode::DEVICE_MEMORY,
            format!(
                "the cluster has reached its limit of token objects without an owner, with {}: log in, or destroy some",
                there.count
            ),
        ))
    }

    /// Checks that the caller's login is still valid. The user may have been deleted since the request arrived.
    fn check_login(&self, replica: &Replica) -> Result<()> {
        match self.principal {
            Some(principal) if !principal.is_valid(replica) => Err(ReturnCode::USER_NOT_LOGGED_IN.into()),
            _ => Ok(()),
        }
    }
}

/// Checks that the owner of an object exists. Only an object from another cluster can have an unknown owner.
fn check_owner(replica: &Replica, owner: &UserName) -> Result<()> {
    match replica.user(Role::CryptoUser, owner) {
        Some(_) => Ok(()),
        None => Err(Error::new(
            ReturnCode::ARGUMENTS_BAD,
            format!(
                "the object's owner, crypto user {owner}, doesn't exist in this cluster: replicate the user first"
            ),
        )),
    }
}
