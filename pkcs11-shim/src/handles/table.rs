//! Maps the cluster's 64-bit object handles to 32-bit numbers for the application. Truncation wouldn't work,
//! because the handles of different objects often differ only in their upper half.
//!
//! A handle below 2^31 is its own number. Such a handle belongs to a token object, and has no *logout mark*,
//! the high bits that invalidate a private object's handle at a logout. Every other handle is assigned a
//! table entry with a number from 2^31 up, which the process never reuses. The entry is removed when the
//! object is destroyed, or when the session or login that it depends on ends.

use std::collections::{HashMap, VecDeque};
use std::hash::BuildHasherDefault;
use std::sync::RwLock;
use std::sync::atomic::{AtomicU64, Ordering};

use strongroom_model::{Error, Handle, Result, ReturnCode};

use crate::abi::IS_NARROW;
use crate::state;
use crate::sync::{HandleHasher, read, write};

/// The first number that a table assigns.
const FIRST_NUMBER: u64 = 1 << 31;
/// The exclusive end of the assigned numbers. Applications would treat `u32::MAX` as -1 or as
/// `CK_UNAVAILABLE_INFORMATION`.
const END_NUMBER: u64 = u32::MAX as u64;
/// The lower half of a handle.
const NUMBER_MASK: u64 = u32::MAX as u64;
/// The upper half of the placeholder handle for a number without an entry. A placeholder is in the range of
/// built-in objects but matches none of them, so using it fails as it would for a deleted object.
const UNKNOWN_PREFIX: u64 = Handle::MAX_TOKEN & !NUMBER_MASK;
/// The maximum number of recently deleted objects that a table keeps track of.
const MAX_DELETED_OBJECTS: usize = 256;

/// The next number to assign. All slots share this counter and it outlasts `C_Finalize`, so that no old
/// handle ever becomes valid again.
static NEXT_NUMBER: AtomicU64 = AtomicU64::new(FIRST_NUMBER);

/// The mapping between a slot's 64-bit object handles and the 32-bit numbers that the application uses.
pub(crate) struct HandleTable {
    entries: RwLock<Entries>,
    /// The counter for new numbers, which is [`NEXT_NUMBER`] except in tests.
    next: &'static AtomicU64,
}

#[derive(Clone, Default)]
struct Entries {
    by_handle: HashMap<u64, Entry, BuildHasherDefault<HandleHasher>>,
    by_number: HashMap<u64, Handle, BuildHasherDefault<HandleHasher>>,
    /// Recently deleted objects, which must not get a new entry. A search in another thread may have found an
    /// object just before its deletion, and nothing would ever remove the entry that the search inserts.
    deleted: VecDeque<Handle>,
}

#[derive(Clone, Copy)]
struct Entry {
    number: u64,
    /// The session of this process that owns the object, if it's a session object.
    session: Option<u64>,
    /// Whether a logout removes the entry.
    ends_at_logout: bool,
}

impl Default for HandleTable {
    fn default() -> Self {
        Self::new(&NEXT_NUMBER)
    }
}

impl HandleTable {
    /// Creates a table if `CK_ULONG` has 32 bits, or in portable mode, which avoids Linux-specific features
    /// and 64-bit handles.
    pub(crate) fn if_needed() -> Option<Self> {
        if IS_NARROW || strongroom_os::is_portable() { Some(Self::default()) } else { None }
    }

    fn new(next: &'static AtomicU64) -> Self {
        Self { entries: RwLock::default(), next }
    }

    /// Returns the handle for a number from the application. For a number without an entry, returns a handle
    /// that no object has, which [`is_unknown`] recognizes.
    pub(crate) fn handle_for(&self, number: u64) -> Handle {
        if number < FIRST_NUMBER {
            return Handle(number);
        }

        let handle = read(&self.entries).by_number.get(&number).copied();
        handle.unwrap_or(Handle(UNKNOWN_PREFIX | (number & NUMBER_MASK)))
    }

    /// Returns the application's number for an object. If the object's entry has been removed since a node
    /// returned the object, the result is a new number that refers to no object.
    ///
    /// # Errors
    ///
    /// `CKR_HOST_MEMORY` if the process has used up all numbers.
    pub(crate) fn number_for(&self, object: Handle) -> Result<u64> {
        if object.0 < FIRST_NUMBER {
            return Ok(object.0);
        }

        let assigned = read(&self.entries).by_handle.get(&object.0).map(|entry| entry.number);
        assigned.or_else(|| self.new_number()).ok_or_else(|| {
            let message = "this process has used up all 32-bit object handles: restart it";
            Error::new(ReturnCode::HOST_MEMORY, message)
        })
    }

    /// Assigns a number to an object, unless it has one. If the object is a new session object, `creator` is
    /// the session that has created it.
    pub(crate) fn insert(&self, object: Handle, creator: Option<u64>, ends_at_logout: bool) {
        if object.0 < FIRST_NUMBER {
            return;
        }
        if creator.is_none() && read(&self.entries).by_handle.contains_key(&object.0) {
            return;
        }

        self.update(|entries| {
            if let Some(entry) = entries.by_handle.get_mut(&object.0) {
                // A search in another thread may have inserted the object before its creator could. Keep that
                // entry's number, and add the owning session.
                entry.session = creator.or(entry.session);
                return;
            }

            let was_deleted = creator.is_none() && entries.deleted.contains(&object);
            if !was_deleted && let Some(number) = self.new_number() {
                entries.by_handle.insert(object.0, Entry { number, session: creator, ends_at_logout });
                entries.by_number.insert(number, object);
            }
        });
    }

    /// Removes the entry of a destroyed object.
    pub(crate) fn remove(&self, object: Handle) {
        self.update(|entries| {
            if let Some(entry) = entries.by_handle.remove(&object.0) {
                entries.by_number.remove(&entry.number);
                entries.record_deleted(object);
            }
        });
    }

    /// Removes the entries of the session objects that a closed session has created.
    pub(crate) fn end_session(&self, session: u64) {
        self.update(|entries| {
            for object in entries.extract(|entry| entry.session == Some(session)) {
                entries.record_deleted(object);
            }
        });
    }

    /// Removes the entries that a logout invalidates: private session objects, and handles with a logout
    /// mark.
    pub(crate) fn end_login(&self) {
        self.update(|entries| drop(entries.extract(|entry| entry.ends_at_logout)));
    }

    /// Copies the table for a forked child. The parent's session objects keep their entries when the child
    /// closes their session or logs out, because they still belong to the parent.
    pub(crate) fn for_forked_child(&self) -> Self {
        let mut entries = self.entries.try_read().map(|entries| entries.clone()).unwrap_or_default();
        for entry in entries.by_handle.values_mut().filter(|entry| entry.session.is_some()) {
            entry.session = None;
            entry.ends_at_logout = false;
        }
        Self { entries: RwLock::new(entries), next: self.next }
    }

    fn update(&self, edit: impl FnOnce(&mut Entries)) {
        let _fork_guard = state::block_forks();
        edit(&mut write(&self.entries));
    }

    fn new_number(&self) -> Option<u64> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        if number < END_NUMBER { Some(number) } else { None }
    }
}

impl Entries {
    /// Removes the entries for which `has_ended` returns true, and returns the handles of their objects.
    fn extract(&mut self, has_ended: impl Fn(&Entry) -> bool) -> Vec<Handle> {
        let ended = self.by_handle.extract_if(|_, entry| has_ended(entry));
        ended.filter_map(|(_, entry)| self.by_number.remove(&entry.number)).collect()
    }

    fn record_deleted(&mut self, object: Handle) {
        if self.deleted.len() == MAX_DELETED_OBJECTS {
            self.deleted.pop_front();
        }
        self.deleted.push_back(object);
    }
}

/// Returns whether this is the placeholder that [`HandleTable::handle_for`] returns for a number without an
/// entry.
pub(crate) fn is_unknown(handle: Handle) -> bool {
    handle.0 & !NUMBER_MASK == UNKNOWN_PREFIX
}

#[cfg(test)]
mod tests {
    use strongroom_model::NodeId;

    use super::*;

    const MARKED: Handle = Handle(1 << 40 | 1);

    fn table_from(first: u64) -> HandleTable {
        HandleTable::new(Box::leak(Box::new(AtomicU64::new(first))))
    }

    fn session_object(serial: u32) -> Handle {
        Handle::session(NodeId(1), 1, serial)
    }

    fn added(table: &HandleTable, object: Handle, session: Option<u64>, ends_at_logout: bool) -> u64 {
        table.insert(object, session, ends_at_logout);
        table.number_for(object).unwrap()
    }

    fn sizes(table: &HandleTable) -> [usize; 2] {
        let entries = read(&table.entries);
        [entries.by_handle.len(), entries.by_number.len()]
    }

    #[test]
    fn handles_with_the_same_lower_half_get_different_numbers() {
        let table = table_from(FIRST_NUMBER);
        let objects =
            [Handle(1), session_object(1), MARKED, Handle(Handle::FIRST_BUILT_IN | 1), Handle(FIRST_NUMBER)];
        for _ in 0..2 {
            let numbers = objects.map(|object| added(&table, object, None, false));
            assert_eq!(numbers, [1, FIRST_NUMBER, FIRST_NUMBER + 1, FIRST_NUMBER + 2, FIRST_NUMBER + 3]);
            assert_eq!(numbers.map(|number| table.handle_for(number)), objects);
        }
        assert!(!objects.into_iter().any(is_unknown));
        for number in [FIRST_NUMBER + 4, END_NUMBER, 1 << 32 | 1, 1 << 32 | FIRST_NUMBER, session_object(1).0]
        {
            assert!(is_unknown(table.handle_for(number)), "{number:#x}");
        }
    }

    #[test]
    fn entries_end_with_their_object_session_or_login() {
        let table = table_from(FIRST_NUMBER);
        let numbers = [
            added(&table, session_object(1), Some(7), false),
            added(&table, session_object(2), Some(8), false),
            added(&table, session_object(3), Some(7), true),
            added(&table, MARKED, None, true),
            added(&table, session_object(4), Some(7), false),
        ];
        let valid = || numbers.map(|number| !is_unknown(table.handle_for(number)));
        table.remove(session_object(1));
        assert_eq!(valid(), [false, true, true, true, true]);
        table.end_session(8);
        assert_eq!(valid(), [false, false, true, true, true]);
        table.end_login();
        assert_eq!(valid(), [false, false, false, false, true]);
        assert_eq!(sizes(&table), [1, 1]);
    }

    #[test]
    fn deleted_objects_leave_no_entries_and_no_number_returns() {
        let table = table_from(FIRST_NUMBER);
        let mut last = 0;
        for serial in 0..10_000 {
            let object = session_object(serial);
            // Searches in other threads see the object before its creator does, and after it's gone.
            table.insert(object, None, false);
            let number = added(&table, object, Some(7), false);
            assert!(number > last);
            if serial % 2 == 0 {
                table.remove(object)
            } else {
                table.end_session(7)
            }
            last = added(&table, object, None, false);
            assert!(is_unknown(table.handle_for(number)) && is_unknown(table.handle_for(last)));
        }
        assert_eq!(sizes(&table), [0, 0]);
        assert_eq!(read(&table.entries).deleted.len(), MAX_DELETED_OBJECTS);
    }

    #[test]
    fn a_child_keeps_the_objects_of_an_inherited_session() {
        let parent = table_from(FIRST_NUMBER);
        let inherited = added(&parent, session_object(1), Some(7), true);
        let child = parent.for_forked_child();
        let own = added(&child, session_object(2), Some(7), false);
        child.end_session(7);
        child.end_login();
        assert_eq!(child.handle_for(inherited), session_object(1));
        assert!(is_unknown(child.handle_for(own)));
    }

    #[test]
    fn used_up_numbers_are_an_error() {
        let table = table_from(END_NUMBER - 1);
        assert_eq!(added(&table, session_object(1), Some(7), false), END_NUMBER - 1);
        table.insert(session_object(2), Some(7), false);
        assert_eq!(table.number_for(session_object(2)).unwrap_err().code, ReturnCode::HOST_MEMORY);
        assert_eq!(table.number_for(session_object(1)).unwrap(), END_NUMBER - 1);
        assert_eq!(table.number_for(Handle(5)).unwrap(), 5);
    }
}
