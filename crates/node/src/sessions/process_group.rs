//! The processes that are connected to a node, with their session objects and multi-part operations.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};
use strongroom_crypto::Stream;
use strongroom_model::{Attributes, Error, Handle, Result, ReturnCode, limits};
use strongroom_wire::{Hello, InstanceId, StreamKind};

use crate::keys::crypt::PartLimit;
use crate::objects::stored_object::StoredObject;
use crate::sessions::counters::{MemoryReservation, SessionKeyGuard};
use crate::sessions::occupancy::Occupancy;
use crate::state::Index;

/// A process that loaded the module, and its forks. All of them see the same session objects. Those of a fork are deleted when
/// it ends, those of the first process when the last of the group ends.
#[derive(Default)]
pub(crate) struct ProcessGroup {
    inner: RwLock<Inner>,
    /// Locked while a session object is changed, destroyed or made a token object.
    pub(crate) persist_lock: Mutex<()>,
}

#[derive(Default)]
struct Inner {
    /// Open connections of each instance.
    connections: HashMap<InstanceId, usize>,
    objects: BTreeMap<Handle, SessionObject>,
    index: Index,
    /// Multi-part operations by random numbers, so that a number from before a restart doesn't name another operation.
    streams: HashMap<u64, Arc<MultiPartOperation>>,
    /// Keys that a session can use once, because its user has just given the password for that.
    confirmed: Vec<(SessionId, Handle)>,
}

struct SessionObject {
    owner: SessionId,
    object: Arc<StoredObject>,
    /// Set for keys.
    _counted: Option<SessionKeyGuard>,
    held: MemoryReservation,
}

/// A PKCS#11 session of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SessionId {
    pub(crate) instance: InstanceId,
    pub(crate) session: u64,
}

/// A multi-part operation.
pub(crate) struct MultiPartOperation {
    owner: SessionId,
    pub(crate) kind: StreamKind,
    /// The user who began it. The operation ends if another user logs in, or nobody is logged in.
    pub(crate) user: Option<strongroom_model::UserName>,
    pub(crate) key: Handle,
    pub(crate) limit: PartLimit,
    /// The stream and the memory that it uses; `None` after its end.
    pub(crate) stream: Mutex<Option<(Stream, MemoryReservation)>>,
}

impl ProcessGroup {
    pub(crate) fn connect(&self, hello: &Hello) {
        *self.inner.write().connections.entry(hello.instance).or_default() += 1;
    }

    /// Returns whether a process is connected.
    pub(crate) fn has_process(&self, instance: InstanceId) -> bool {
        self.inner.read().connections.contains_key(&instance)
    }

    /// Removes a closed connection. Returns whether it was the last of the group.
    pub(crate) fn disconnect(&self, hello: &Hello) -> bool {
        let mut inner = self.inner.write();
        let count = inner.connections.get_mut(&hello.instance).expect("`connect` has counted the connection");
        *count -= 1;
        if *count == 0 {
            inner.connections.remove(&hello.instance);
            if hello.instance != hello.process_group {
                inner.remove_where(|owner, _| owner.instance == hello.instance);
            }
            inner.streams.retain(|_, running| running.owner.instance != hello.instance);
            inner.confirmed.retain(|(owner, _)| owner.instance != hello.instance);
        }
        inner.connections.is_empty()
    }

    pub(crate) fn connection_count(&self) -> usize {
        self.inner.read().connections.values().sum()
    }

    /// Adds what the group occupies.
    pub(crate) fn add_occupancy(&self, occupancy: &mut Occupancy) {
        let inner = self.inner.read();
        let of_objects = inner.objects.values().map(|entry| entry.owner);
        let owners: Vec<_> = of_objects.chain(inner.streams.values().map(|running| running.owner)).collect();
        occupancy.clients += inner.connections.len();
        occupancy.session_objects += inner.objects.len();
        occupancy.operations += inner.streams.len();
        // Hashing takes longest, and the group's requests would wait for it.
        drop(inner);
        occupancy.sessions_with_state += owners.into_iter().collect::<HashSet<_>>().len();
    }

    pub(crate) fn close_session(&self, session: SessionId) {
        let mut inner = self.inner.write();
        inner.remove_where(|owner, _| owner == session);
        inner.streams.retain(|_, running| running.owner != session);
        inner.confirmed.retain(|(owner, _)| *owner != session);
    }

    /// Deletes everything that belongs to sessions.
    pub(crate) fn clear(&self) {
        let mut inner = self.inner.write();
        inner.remove_where(|_, _| true);
        inner.streams.clear();
        inner.confirmed.clear();
    }

    /// Deletes a process's private session objects at its logout (PKCS#11 3.2 section 5.6.9), and ends its operations.
    pub(crate) fn log_out(&self, instance: InstanceId) {
        let mut inner = self.inner.write();
        inner.remove_where(|owner, object| {
            owner.instance == instance && object.is(strongroom_model::AttributeType::PRIVATE)
        });
        inner.streams.retain(|_, running| running.owner.instance != instance);
        inner.confirmed.retain(|(owner, _)| owner.instance != instance);
    }

    pub(crate) fn insert(
        &self,
        handle: Handle,
        owner: SessionId,
        object: Arc<StoredObject>,
        counted: Option<SessionKeyGuard>,
        held: MemoryReservation,
    ) -> Result<()> {
        let mut inner = self.inner.write();
        if inner.objects.len() >= limits::MAX_SESSION_OBJECTS {
            return Err(Error::new(
                ReturnCode::DEVICE_MEMORY,
                format!(
                    "the client has reached its limit of {} session objects on this node: destroy some",
                    limits::MAX_SESSION_OBJECTS
                ),
            ));
        }
        inner.index.insert(handle, &object.attributes);
        inner.objects.insert(handle, SessionObject { owner, object, _counted: counted, held });
        Ok(())
    }

    pub(crate) fn get(&self, handle: Handle) -> Option<Arc<StoredObject>> {
        self.inner.read().objects.get(&handle).map(|entry| Arc::clone(&entry.object))
    }

    /// Replaces `old` by a changed object. Returns `false` if another request has changed or destroyed it. `for_user`: a user is
    /// logged in.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_MEMORY` if the node has no memory for a larger object.
    pub(crate) fn replace(
        &self,
        handle: Handle,
        old: &Arc<StoredObject>,
        new: Arc<StoredObject>,
        for_user: bool,
    ) -> Result<bool> {
        let mut guard = self.inner.write();
        let Inner { objects, index, .. } = &mut *guard;
        match objects.get_mut(&handle) {
            Some(entry) if Arc::ptr_eq(&entry.object, old) => {
                entry.held.resize(new.size(), for_user)?;
                index.remove(handle, &old.attributes);
                index.insert(handle, &new.attributes);
                entry.object = new;
                Ok(true)
            }
            _ => Ok(false),
        }
    }

    pub(crate) fn remove(&self, handle: Handle) -> bool {
        let mut inner = self.inner.write();
        match inner.objects.remove(&handle) {
            Some(entry) => {
                inner.index.remove(handle, &entry.object.attributes);
                true
            }
            None => false,
        }
    }

    /// Calls `visit` for the objects after `after` that may match, in ascending order, until it returns `false`.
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

    pub(crate) fn start_operation(
        &self,
        owner: SessionId,
        kind: StreamKind,
        user: Option<strongroom_model::UserName>,
        key: Handle,
        stream: (Stream, MemoryReservation),
        limit: PartLimit,
    ) -> Result<u64> {
        let mut inner = self.inner.write();
        if inner.streams.len() >= limits::MAX_OPERATIONS {
            return Err(Error::new(
                ReturnCode::DEVICE_MEMORY,
                format!(
                    "the client has reached its limit of {} multi-part operations on this node: end some",
                    limits::MAX_OPERATIONS
                ),
            ));
        }
        let number = u64::from_le_bytes(strongroom_crypto::random::bytes());
        inner.streams.insert(
            number,
            Arc::new(MultiPartOperation { owner, kind, user, key, limit, stream: Mutex::new(Some(stream)) }),
        );
        Ok(number)
    }

    /// Returns an operation, if the process began it.
    pub(crate) fn operation(&self, number: u64, instance: InstanceId) -> Option<Arc<MultiPartOperation>> {
        self.inner.read().streams.get(&number).filter(|running| running.owner.instance == instance).cloned()
    }

    /// Allows a session to use a key once. It replaces an earlier permission of the session.
    pub(crate) fn confirm(&self, session: SessionId, key: Handle) {
        let mut inner = self.inner.write();
        inner.confirmed.retain(|(other, _)| *other != session);
        if inner.confirmed.len() >= limits::MAX_OPERATIONS {
            inner.confirmed.remove(0);
        }
        inner.confirmed.push((session, key));
    }

    /// Returns whether a session can use a key once, and ends the permission.
    pub(crate) fn take_confirmation(&self, session: SessionId, key: Handle) -> bool {
        let mut inner = self.inner.write();
        let at = inner.confirmed.iter().position(|confirmed| *confirmed == (session, key));
        at.map(|at| inner.confirmed.swap_remove(at)).is_some()
    }

    pub(crate) fn end_operation(&self, number: u64, instance: InstanceId) {
        let mut inner = self.inner.write();
        if inner.streams.get(&number).is_some_and(|running| running.owner.instance == instance) {
            inner.streams.remove(&number);
        }
    }
}

impl Inner {
    fn remove_where(&mut self, condition: impl Fn(SessionId, &StoredObject) -> bool) {
        let Self { objects, index, .. } = self;
        objects.retain(|handle, entry| {
            let gone = condition(entry.owner, &entry.object);
            if gone {
                index.remove(*handle, &entry.object.attributes);
            }
            !gone
        });
    }
}
