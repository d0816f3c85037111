//! Stores new objects: token objects in the cluster, and session objects on this node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use strongroom_crypto::Key;
use strongroom_model::{
    AttributeType as A, Attributes, Error, Handle, KeyAcl, ObjectClass, ObjectInfo, ObjectLocation, Profile,
    Result, ReturnCode, Role, limits,
};
use strongroom_wire::Response;

use super::stored_object::StoredObject;
use crate::access::Caller;
use crate::cluster_limits::ClusterLimit;
use crate::keys::sharing::check_sharee;
use crate::rules;
use crate::sessions::counters::{MemoryReservation, SessionKeyGuard};
use crate::state::{Change, CommitConstraint, Expect, Record, RecordKey, Replica};

/// New token objects by their handles.
type TokenObjects = BTreeMap<Handle, Arc<StoredObject>>;

/// A new session object that already counts toward the node's limits, but isn't stored yet.
struct NewSessionObject {
    handle: Handle,
    object: Arc<StoredObject>,
    key_guard: Option<SessionKeyGuard>,
    reservation: MemoryReservation,
}

impl Caller<'_> {
    /// Checks whether the caller can create an object, as far as that is possible without the key material:
    /// the login, the request's ACL, the number of nodes, and the limits.
    ///
    /// Returns the ACL for the new object. It's empty unless the request generates, unwraps or imports a key,
    /// so the handlers of other requests ignore it.
    pub(crate) fn authorize_creation(&self, class: ObjectClass, template: &Attributes) -> Result<KeyAcl> {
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

        let acl = self.requested_acl(class, on_token)?;
        if on_token && class.is_key() {
            self.check_new_key_available()?;
        }
        self.check_capacity(class, template)?;
        Ok(acl)
    }

    /// Checks that the limits allow one more object.
    pub(crate) fn check_capacity(&self, class: ObjectClass, template: &Attributes) -> Result<()> {
        let on_token = template.bool(A::TOKEN) == Some(true);

        // The check below must count the new object. A token object is passed to it as an argument. A session
        // key is instead added to the node's count of session keys, until the guard is dropped.
        let _key_guard = if on_token { None } else { self.node.session_keys.add_if_key(class) };
        let new_token_objects: &[ObjectClass] = if on_token { &[class] } else { &[] };

        let limits = self.object_limits(&[class], None);
        ClusterLimit::check_objects(&limits, &self.node.replica.read(), new_token_objects)
    }

    /// Creates an object from its complete attributes, with the caller as its owner. The object isn't stored
    /// yet.
    pub(crate) fn new_object(&self, attributes: Attributes, key: Option<Key>) -> Result<StoredObject> {
        StoredObject::new(&self.node.masking, self.crypto_user().cloned(), attributes, key)
    }

    pub(crate) fn new_token_handle(&self) -> Result<Handle> {
        self.node.cluster_handle.fresh_handle().map_err(|error| self.redirect_if_disconnected(error))
    }

    /// Stores a new object: a token object in the cluster, or a session object on this node.
    pub(crate) fn store(&self, object: StoredObject) -> Result<ObjectInfo> {
        let mut infos = self.store_all([object])?;
        infos.pop().ok_or_else(|| ReturnCode::GENERAL_ERROR.into())
    }

    /// Stores either all of the new objects or none. Returns their descriptions in the same order.
    pub(crate) fn store_all(
        &self,
        objects: impl IntoIterator<Item = StoredObject>,
    ) -> Result<Vec<ObjectInfo>> {
        self.stop_if_dry_run()?;

        let mut infos = Vec::new();
        let mut token_objects = TokenObjects::new();
        let mut session_objects = Vec::new();
        for object in objects {
            let on_token = object.is(A::TOKEN);
            let handle = if on_token { self.new_token_handle()? } else { self.node.new_session_handle()? };
            infos.push(object.info(handle));
            if on_token {
                token_objects.insert(handle, Arc::new(object));
            } else {
                session_objects.push(self.reserve_session_object(handle, object)?);
            }
        }
        self.check_new_objects(&token_objects, &session_objects)?;

        // If a step fails, the session objects that were already inserted are removed again.
        let mut inserted = Vec::with_capacity(session_objects.len());
        if let Err(error) = self.insert_and_commit(session_objects, &token_objects, &mut inserted) {
            for handle in inserted {
                self.process_group.remove(handle);
            }
            return Err(error);
        }
        Ok(infos)
    }

    fn reserve_session_object(&self, handle: Handle, object: StoredObject) -> Result<NewSessionObject> {
        let key_guard = self.node.session_keys.add_if_key(object.class());
        let reservation = self.node.memory.reserve(object.size(), self.principal.is_some())?;
        Ok(NewSessionObject { handle, object: Arc::new(object), key_guard, reservation })
    }

    /// Checks the limits for the new session objects, and the IDs of all new objects. The limits for token
    /// objects are checked by [`Self::commit_new_objects`].
    fn check_new_objects(
        &self,
        token_objects: &TokenObjects,
        session_objects: &[NewSessionObject],
    ) -> Result<()> {
        // `reserve_session_object` has already counted the new session keys, so the check adds no objects.
        let classes: Vec<_> = session_objects.iter().map(|new| new.object.class()).collect();
        let limits = self.object_limits(&classes, None);
        ClusterLimit::check_objects(&limits, &self.node.replica.read(), &[])?;

        let on_token = token_objects.iter().map(|(handle, object)| (*handle, &**object));
        let in_session = session_objects.iter().map(|new| (new.handle, &*new.object));
        self.check_unique_ids(&on_token.chain(in_session).collect::<Vec<_>>())
    }

    /// Inserts the session objects, and then commits the token objects. The commit comes last because it
    /// can't be undone. After a failure, the caller must remove the session objects whose handles are in
    /// `inserted`.
    fn insert_and_commit(
        &self,
        session_objects: Vec<NewSessionObject>,
        token_objects: &TokenObjects,
        inserted: &mut Vec<Handle>,
    ) -> Result<()> {
        for NewSessionObject { handle, object, key_guard, reservation } in session_objects {
            self.process_group.insert(handle, self.session, object, key_guard, reservation)?;
            inserted.push(handle);
        }

        if token_objects.is_empty() {
            return Ok(());
        }
        self.commit_new_objects(token_objects, None, &[])
    }

    /// Turns a session object into a token object with a new handle, and deletes the session object. An
    /// object that is already a token object stays unchanged. As on CloudHSM, the reverse conversion isn't
    /// possible.
    pub(crate) fn persist(&self, handle: Handle) -> Result<Response> {
        let located = self.locate(handle)?;
        self.check_ownership(&located.object)?;
        if handle.location() == ObjectLocation::Cluster {
            return Ok(Response::Object(located.object.info(handle)));
        }

        // The object is looked up again under the lock, because a concurrent request may have changed,
        // destroyed or persisted it since the first lookup.
        let _persist_guard = self.process_group.persist_lock.lock();
        let object = self.locate(handle)?.object;
        let class = object.class();
        let attributes =
            rules::persisted_attributes(self.subject(class, object.key_type()), &object.attributes)?;
        if class.is_key() {
            self.check_new_key_available()?;
        }

        let token_handle = self.new_token_handle()?;
        let token_object = Arc::new(object.with_attributes(attributes));
        let info = token_object.info(token_handle);
        let persisted_key = if class.is_key() { Some(class) } else { None };
        self.commit_new_objects(&TokenObjects::from([(token_handle, token_object)]), persisted_key, &[])?;

        self.process_group.remove(handle);
        Ok(Response::Object(info))
    }

    /// Commits new token objects.
    ///
    /// If one of the objects replaces a session key, `persisted_key` is that key's class.
    ///
    /// `extra_constraints` are added to the change. The caller must have checked that they hold now, because
    /// a violated constraint only causes retries and then a generic error.
    pub(crate) fn commit_new_objects(
        &self,
        objects: &TokenObjects,
        persisted_key: Option<ObjectClass>,
        extra_constraints: &[CommitConstraint],
    ) -> Result<()> {
        self.commit(|replica| {
            self.check_login(replica)?;
            let total_size = objects.values().map(|object| object.size()).sum();
            self.check_unowned_limit(replica, objects.len(), total_size)?;

            let classes: Vec<_> = objects.values().map(|object| object.class()).collect();
            let limits = self.object_limits(&classes, persisted_key);
            ClusterLimit::check_objects(&limits, replica, &classes)?;

            let mut change = Change::default();
            for (handle, object) in objects {
                check_users_exist(replica, object)?;
                let record = Record::Object(Arc::clone(object));
                change = change.and(RecordKey::Object(*handle), Expect::Absent, Some(record));
            }

            // Other changes may be committed before this one. The checks and constraints make the commit fail
            // if such a change deletes one of the users, exhausts a limit, or takes one of the IDs.
            let users: BTreeSet<_> = objects.values().flat_map(|object| object.users()).collect();
            change
                .checks
                .extend(users.into_iter().filter_map(|user| self.user_existence_check(replica, user)));
            change.constraints = limits.iter().map(ClusterLimit::constraint).collect();
            for (handle, object) in objects {
                change.constraints.extend(self.unique_id_constraints(replica, *handle, object)?);
            }
            change.constraints.extend_from_slice(extra_constraints);
            Ok((change, ()))
        })
    }

    /// Checks that an unauthenticated client may add token objects, or enlarge one. `added_size` is in bytes.
    ///
    /// The objects of such a client have no owner. Limiting them reserves the rest of the disk for users.
    pub(crate) fn check_unowned_limit(
        &self,
        replica: &Replica,
        added_count: usize,
        added_size: usize,
    ) -> Result<()> {
        if self.principal.is_some() {
            return Ok(());
        }

        // A request that adds nothing passes even if the limit is already exceeded.
        let usage = replica.unowned();
        let count_fits = added_count == 0 || usage.count + added_count <= limits::MAX_UNOWNED;
        let size_fits = added_size == 0 || usage.size + added_size <= limits::MAX_UNOWNED_BYTES;
        if count_fits && size_fits {
            return Ok(());
        }

        let message = format!(
            "the cluster has reached its limit of token objects without an owner, with {}: log in, or \
             destroy some",
            usage.count
        );
        Err(Error::new(ReturnCode::DEVICE_MEMORY, message))
    }

    /// Checks that the caller's login is still valid. The user may have been deleted since the request
    /// arrived.
    fn check_login(&self, replica: &Replica) -> Result<()> {
        if self.principal.is_some_and(|principal| !principal.is_valid(replica)) {
            return Err(ReturnCode::USER_NOT_LOGGED_IN.into());
        }
        Ok(())
    }
}

/// Checks that an object's owner exists, as well as the users with whom the object is shared. The owner is
/// normally the caller, so it can be missing only for an object that was transferred from another cluster.
fn check_users_exist(replica: &Replica, object: &StoredObject) -> Result<()> {
    let Some(owner) = &object.owner else { return Ok(()) };
    if replica.user(Role::CryptoUser, owner).is_none() {
        let message = format!(
            "the object's owner, crypto user {owner}, doesn't exist in this cluster: replicate the user first"
        );
        return Err(Error::new(ReturnCode::ARGUMENTS_BAD, message));
    }

    for user in &object.acl.share_with {
        check_sharee(replica, owner, user)?;
    }
    Ok(())
}
