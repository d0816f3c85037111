//! The processes that are connected to a node, with their session objects and multi-part operations. An
//! [`InstanceId`] identifies one process.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};
use strongroom_crypto::Stream;
use strongroom_model::{
    AttributeType, Attributes, Error, Handle, MechanismType, Result, ReturnCode, UserName, limits,
};
use strongroom_wire::{Hello, InstanceId, StreamKind};

use super::counters::{MemoryReservation, SessionKeyGuard};
use super::occupancy::Occupancy;
use crate::objects::stored_object::StoredObject;
use crate::state::Index;

/// A process that loaded the PKCS#11 module, and its forked children. All of these processes see the same
/// session objects.
///
/// A child's session objects are deleted when the child disconnects. The first process's session objects are
/// deleted when the last process of the group disconnects.
#[derive(Default)]
pub(crate) struct ProcessGroup {
    inner: RwLock<Inner>,
    /// Held while a session object is changed, destroyed or turned into a token object. The last of these
    /// includes a commit, and the other two must not overlap with it.
    pub(crate) persist_lock: Mutex<()>,
}

#[derive(Default)]
struct Inner {
    /// The number of open connections of each process.
    connections: HashMap<InstanceId, usize>,
    objects: BTreeMap<Handle, SessionObject>,
    index: Index,
    /// The multi-part operations by their IDs. The IDs are random, so that an ID from before a restart of the
    /// node doesn't refer to another operation.
    operations: HashMap<u64, Arc<MultiPartOperation>>,
    /// The unused *confirmations*. A confirmation is a context-specific login: the user has entered the
    /// password again, so the session can use one key with `CKA_ALWAYS_AUTHENTICATE` once.
    confirmations: Vec<(SessionId, Handle)>,
}

struct SessionObject {
    /// The session that created the object.
    owner: SessionId,
    object: Arc<StoredObject>,
    /// Counts the object toward the node's limit on keys, if the object is a key.
    _key_guard: Option<SessionKeyGuard>,
    reservation: MemoryReservation,
}

/// Identifies a PKCS#11 session of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SessionId {
    pub(crate) instance: InstanceId,
    pub(crate) session: u64,
}

/// An unfinished encryption, decryption, signature or verification whose data arrives in parts.
pub(crate) struct MultiPartOperation {
    /// The session that started the operation.
    pub(crate) owner: SessionId,
    pub(crate) kind: StreamKind,
    /// The crypto user who started the operation. The operation ends if the connection's login changes.
    pub(crate) user: Option<UserName>,
    pub(crate) key: Handle,
    pub(crate) mechanism: MechanismType,
    /// The maximum length of one part in bytes, if the profile had such a limit when the operation started.
    pub(crate) max_part_len: Option<usize>,
    /// The cryptographic state and the memory that it uses, or `None` after the operation has ended.
    pub(crate) stream: Mutex<Option<(Stream, MemoryReservation)>>,
}

impl ProcessGroup {
    /// Adds a connection of a process.
    pub(crate) fn connect(&self, hello: &Hello) {
        *self.inner.write().connections.entry(hello.instance).or_default() += 1;
    }

    /// Returns whether a process has an open connection.
    pub(crate) fn has_process(&self, instance: InstanceId) -> bool {
        self.inner.read().connections.contains_key(&instance)
    }

    /// Removes a closed connection. Returns whether the group has no connections left.
    pub(crate) fn disconnect(&self, hello: &Hello) -> bool {
        let mut inner = self.inner.write();
        let count = inner.connections.get_mut(&hello.instance).expect("`connect` has counted the connection");
        *count -= 1;

        if *count == 0 {
            inner.connections.remove(&hello.instance);

            // Only a child's session objects are deleted here. Those of the group's first process stay
            // available to its children.
            let is_child = hello.instance != hello.process_group;
            if is_child {
                inner.remove_objects(|owner, _| owner.instance == hello.instance);
            }
            inner.end_operations_and_confirmations(|owner| owner.instance == hello.instance);
        }

        inner.connections.is_empty()
    }

    pub(crate) fn connection_count(&self) -> usize {
        self.inner.read().connections.values().sum()
    }

    /// Adds the group's processes, sessions, objects and operations to the counts in `occupancy`.
    pub(crate) fn add_occupancy(&self, occupancy: &mut Occupancy) {
        let inner = self.inner.read();
        occupancy.clients += inner.connections.len();
        occupancy.session_objects += inner.objects.len();
        occupancy.operations += inner.operations.len();

        let object_owners = inner.objects.values().map(|entry| entry.owner);
        let operation_owners = inner.operations.values().map(|operation| operation.owner);
        let owners: Vec<_> = object_owners.chain(operation_owners).collect();

        // Removing duplicates is the slowest step, so the lock is released first to let the group's requests
        // continue.
        drop(inner);
        occupancy.sessions_with_state += owners.into_iter().collect::<HashSet<_>>().len();
    }

    /// Deletes a session's objects, and ends its operations.
    pub(crate) fn close_session(&self, session: SessionId) {
        let mut inner = self.inner.write();
        inner.remove_objects(|owner, _| owner == session);
        inner.end_operations_and_confirmations(|owner| owner == session);
    }

    /// Deletes the objects of all sessions, and ends their operations.
    pub(crate) fn clear(&self) {
        let mut inner = self.inner.write();
        inner.remove_objects(|_, _| true);
        inner.end_operations_and_confirmations(|_| true);
    }

    /// Deletes the private session objects of a process that logs out (PKCS#11 3.2 section 5.6.9), and ends
    /// the process's operations.
    pub(crate) fn log_out(&self, instance: InstanceId) {
        let mut inner = self.inner.write();
        inner.remove_objects(|owner, object| owner.instance == instance && object.is(AttributeType::PRIVATE));
        inner.end_operations_and_confirmations(|owner| owner.instance == instance);
    }

    /// Adds a session object.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_MEMORY` if the group has reached its limit of session objects.
    pub(crate) fn insert(
        &self,
        handle: Handle,
        owner: SessionId,
        object: Arc<StoredObject>,
        key_guard: Option<SessionKeyGuard>,
        reservation: MemoryReservation,
    ) -> Result<()> {
        let mut inner = self.inner.write();
        if inner.objects.len() >= limits::MAX_SESSION_OBJECTS {
            let message = format!(
                "the client has reached its limit of {} session objects on this node: destroy some",
                limits::MAX_SESSION_OBJECTS
            );
            return Err(Error::new(ReturnCode::DEVICE_MEMORY, message));
        }

        inner.index.insert(handle, &object.attributes);
        inner.objects.insert(handle, SessionObject { owner, object, _key_guard: key_guard, reservation });
        Ok(())
    }

    pub(crate) fn get(&self, handle: Handle) -> Option<Arc<StoredObject>> {
        self.inner.read().objects.get(&handle).map(|entry| Arc::clone(&entry.object))
    }

    /// Replaces the session object `old` with `new`. Returns `false` if another request has already changed
    /// or destroyed `old`.
    ///
    /// Without a login (`is_authenticated`), the object can grow only within half of the node's memory limit.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_MEMORY` if the node has no memory for a larger object.
    pub(crate) fn replace(
        &self,
        handle: Handle,
        old: &Arc<StoredObject>,
        new: Arc<StoredObject>,
        is_authenticated: bool,
    ) -> Result<bool> {
        let mut inner = self.inner.write();
        let Inner { objects, index, .. } = &mut *inner;
        let Some(entry) = objects.get_mut(&handle).filter(|entry| Arc::ptr_eq(&entry.object, old)) else {
            return Ok(false);
        };

        entry.reservation.resize(new.size(), is_authenticated)?;
        index.remove(handle, &old.attributes);
        index.insert(handle, &new.attributes);
        entry.object = new;
        Ok(true)
    }

    /// Deletes a session object. Returns whether the object existed.
    pub(crate) fn remove(&self, handle: Handle) -> bool {
        let mut inner = self.inner.write();
        let Some(entry) = inner.objects.remove(&handle) else { return false };
        inner.index.remove(handle, &entry.object.attributes);
        true
    }

    /// Calls `visit` for each object that may match a template, until `visit` returns `false`. The objects
    /// are visited in the order of their handles, starting after the handle `after`.
    pub(crate) fn search(
        &self,
        template: &Attributes,
        after: Option<Handle>,
        mut visit: impl FnMut(Handle, &StoredObject) -> bool,
    ) {
        let inner = self.inner.read();
        for handle in inner.index.candidates(&inner.objects, template, after) {
            let entry = inner.objects.get(&handle).expect("the index has only existing objects");
            if !visit(handle, &entry.object) {
                break;
            }
        }
    }

    /// Adds a multi-part operation, and returns its ID.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_MEMORY` if the group has reached its limit of operations.
    pub(crate) fn start_operation(&self, operation: MultiPartOperation) -> Result<u64> {
        let mut inner = self.inner.write();
        if inner.operations.len() >= limits::MAX_OPERATIONS {
            let message = format!(
                "the client has reached its limit of {} multi-part operations on this node: finish some",
                limits::MAX_OPERATIONS
            );
            return Err(Error::new(ReturnCode::DEVICE_MEMORY, message));
        }

        let id = u64::from_le_bytes(strongroom_crypto::random::bytes());
        inner.operations.insert(id, Arc::new(operation));
        Ok(id)
    }

    /// Returns an operation, provided that the process `instance` started it.
    pub(crate) fn operation(&self, id: u64, instance: InstanceId) -> Option<Arc<MultiPartOperation>> {
        self.inner
            .read()
            .operations
            .get(&id)
            .filter(|operation| operation.owner.instance == instance)
            .cloned()
    }

    /// Removes an operation, provided that the process `instance` started it.
    pub(crate) fn end_operation(&self, id: u64, instance: InstanceId) {
        let mut inner = self.inner.write();
        if inner.operations.get(&id).is_some_and(|operation| operation.owner.instance == instance) {
            inner.operations.remove(&id);
        }
    }

    /// Allows a session one use of a key with `CKA_ALWAYS_AUTHENTICATE`, and replaces the session's earlier
    /// confirmation.
    pub(crate) fn confirm(&self, session: SessionId, key: Handle) {
        let mut inner = self.inner.write();
        inner.confirmations.retain(|(owner, _)| *owner != session);

        // A client may confirm a key and then never use it. The oldest entry is therefore evicted when the
        // list is full.
        if inner.confirmations.len() >= limits::MAX_OPERATIONS {
            inner.confirmations.remove(0);
        }
        inner.confirmations.push((session, key));
    }

    /// Consumes a session's confirmation for a key. Returns `false` if the session has no such confirmation.
    pub(crate) fn take_confirmation(&self, session: SessionId, key: Handle) -> bool {
        let mut inner = self.inner.write();
        let Some(position) = inner.confirmations.iter().position(|entry| *entry == (session, key)) else {
            return false;
        };
        // `confirm` relies on the order of the remaining entries to find the oldest one.
        inner.confirmations.remove(position);
        true
    }
}

impl Inner {
    fn remove_objects(&mut self, is_selected: impl Fn(SessionId, &StoredObject) -> bool) {
        let Self { objects, index, .. } = self;
        objects.retain(|handle, entry| {
            let is_removed = is_selected(entry.owner, &entry.object);
            if is_removed {
                index.remove(*handle, &entry.object.attributes);
            }
            !is_removed
        });
    }

    /// Removes the multi-part operations and the unused confirmations of the selected sessions.
    fn end_operations_and_confirmations(&mut self, is_selected: impl Fn(SessionId) -> bool) {
        self.operations.retain(|_, operation| !is_selected(operation.owner));
        self.confirmations.retain(|(owner, _)| !is_selected(*owner));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_list_evicts_the_oldest_confirmation() {
        let group = ProcessGroup::default();
        let key = Handle(1);
        let session = |number: usize| SessionId { instance: InstanceId([0; 16]), session: number as u64 };
        let count = limits::MAX_OPERATIONS;
        for number in 0..count {
            group.confirm(session(number), key);
        }

        assert!(group.take_confirmation(session(0), key));
        group.confirm(session(count), key);
        group.confirm(session(count + 1), key);

        assert!(!group.take_confirmation(session(1), key));
        assert!(group.take_confirmation(session(count - 1), key));
    }
}
