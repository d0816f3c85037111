//! Handles of 32 bits. Those of different objects often differ only in their upper half, so they can't be
//! truncated.
//!
//! A handle below 2^31, which is that of a token object without a mark, stays as it is. Each other one gets a
//! number from 2^31 on, which the process never uses again. An entry ends with its object, its session or its
//! login.

use std::collections::{HashMap, VecDeque};
use std::hash::BuildHasherDefault;
use std::sync::RwLock;
use std::sync::atomic::{AtomicU64, Ordering};

use strongroom_model::{Error, Handle, Result, ReturnCode};

use crate::abi::IS_NARROW;
use crate::state;
use crate::sync::{HandleHasher, read, write};

/// The first number from a table.
const FIRST: u64 = 1 << 31;
/// The first number that isn't used. Applications take it for -1 or for `CK_UNAVAILABLE_INFORMATION`.
const END: u64 = u32::MAX as u64;
/// The upper half of the handle for a number without an entry. It's in the range of built-in objects, where
/// no node has one, so the application gets the same error as for any other deleted object.
const UNKNOWN: u64 = Handle::MAX_TOKEN & !END;
/// The number of deleted objects that a table remembers.
const RECENTLY_DELETED: usize = 256;

/// The next number. All slots share it, and it outlasts `C_Finalize`, so that no old handle becomes valid
/// again.
static NEXT: AtomicU64 = AtomicU64::new(FIRST);

/// The numbers of a slot's objects.
pub(crate) struct HandleTable {
    entries: RwLock<Entries>,
    next: &'static AtomicU64,
}

#[derive(Clone, Default)]
struct Entries {
    by_handle: HashMap<u64, Entry, BuildHasherDefault<HandleHasher>>,
    by_number: HashMap<u64, Handle, BuildHasherDefault<HandleHasher>>,
    /// A search in another thread may have found these before they were deleted. Nothing would remove their
    /// entries again.
    deleted: VecDeque<Handle>,
}

#[derive(Clone, Copy)]
struct Entry {
    number: u64,
    /// The session of this process that the object ends with.
    session: Option<u64>,
    ends_with_login: bool,
}

impl Default for HandleTable {
    fn default() -> Self {
        Self::new(&NEXT)
    }
}

impl HandleTable {
    /// Creates a table if `CK_ULONG` has 32 bits, or in portable mode.
    pub(crate) fn if_needed() -> Option<Self> {
        (IS_NARROW || strongroom_os::is_portable()).then(Self::default)
    }

    fn new(next: &'static AtomicU64) -> Self {
        Self { entries: RwLock::default(), next }
    }

    /// Returns the object with a number from the application.
    pub(crate) fn object(&self, number: u64) -> Handle {
        if number < FIRST {
            return Handle(number);
        }
        read(&self.entries).by_number.get(&number).copied().unwrap_or(Handle(UNKNOWN | number & END))
    }

    /// Returns the number of an object. If its entry has ended since a node named it, the number is an
    /// invalid one.
    ///
    /// # Errors
    ///
    /// `HOST_MEMORY` if the process has used all numbers.
    pub(crate) fn number(&self, object: Handle) -> Result<u64> {
        if object.0 < FIRST {
            return Ok(object.0);
        }
        let known = read(&self.entries).by_handle.get(&object.0).map(|entry| entry.number);
        known.or_else(|| self.new_number()).ok_or_else(|| {
            let message = "this process has used all object handles of 32 bits: restart it";
            Error::new(ReturnCode::HOST_MEMORY, message)
        })
    }

    /// Gives an object a number, unless it has one. `session` is the session that has just created a session
    /// object.
    pub(crate) fn insert(&self, object: Handle, session: Option<u64>, ends_with_login: bool) {
        if object.0 < FIRST || (session.is_none() && read(&self.entries).by_handle.contains_key(&object.0)) {
            return;
        }
        self.change(|entries| {
            if let Some(entry) = entries.by_handle.get_mut(&object.0) {
                // A search in another thread may have found the object first.
                entry.session = session.or(entry.session);
            } else if (session.is_some() || !entries.deleted.contains(&object))
                && let Some(number) = self.new_number()
            {
                entries.by_handle.insert(object.0, Entry { number, session, ends_with_login });
                entries.by_number.insert(number, object);
            }
        });
    }

    /// Removes a deleted object.
    pub(crate) fn remove(&self, object: Handle) {
        self.change(|entries| {
            if let Some(entry) = entries.by_handle.remove(&object.0) {
                entries.by_number.remove(&entry.number);
                entries.note_deleted(object);
            }
        });
    }

    /// Removes the objects that a session has created.
    pub(crate) fn end_session(&self, session: u64) {
        self.change(|entries| {
            for object in entries.extract(|entry| entry.session == Some(session)) {
                entries.note_deleted(object);
            }
        });
    }

    /// Removes private session objects, and the handles with a mark.
    pub(crate) fn end_login(&self) {
        self.change(|entries| drop(entries.extract(|entry| entry.ends_with_login)));
    }

    /// Returns the table for a forked child. The parent's session objects stay when the child closes their
    /// session or logs out.
    pub(crate) fn for_forked_child(&self) -> Self {
        let mut entries = self.entries.try_read().map(|entries| entries.clone()).unwrap_or_default();
        for entry in entries.by_handle.values_mut().filter(|entry| entry.session.is_some()) {
            (entry.session, entry.ends_with_login) = (None, false);
        }
        Self { entries: RwLock::new(entries), next: self.next }
    }

    fn change(&self, change: impl FnOnce(&mut Entries)) {
        let _fork_guard = state::block_forks();
        change(&mut write(&self.entries));
    }

    fn new_number(&self) -> Option<u64> {
        Some(self.next.fetch_add(1, Ordering::Relaxed)).filter(|number| *number < END)
    }
}

impl Entries {
    /// Removes the entries that `has_ended` selects, and returns their objects.
    fn extract(&mut self, has_ended: impl Fn(&Entry) -> bool) -> Vec<Handle> {
        let ended = self.by_handle.extract_if(|_, entry| has_ended(entry));
        ended.filter_map(|(_, entry)| self.by_number.remove(&entry.number)).collect()
    }

    fn note_deleted(&mut self, object: Handle) {
        if self.deleted.len() == RECENTLY_DELETED {
            self.deleted.pop_front();
        }
        self.deleted.push_back(object);
    }
}

/// Reports whether a handle stands for a number without an entry.
pub(crate) fn is_unknown(handle: Handle) -> bool {
    handle.0 & !END == UNKNOWN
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

    fn added(table: &HandleTable, object: Handle, session: Option<u64>, ends_with_login: bool) -> u64 {
        table.insert(object, session, ends_with_login);
        table.number(object).unwrap()
    }

    fn sizes(table: &HandleTable) -> [usize; 2] {
        let entries = read(&table.entries);
        [entries.by_handle.len(), entries.by_number.len()]
    }

    #[test]
    fn handles_with_the_same_lower_half_get_different_numbers() {
        let table = table_from(FIRST);
        let objects =
            [Handle(1), session_object(1), MARKED, Handle(Handle::FIRST_BUILT_IN | 1), Handle(FIRST)];
        for _ in 0..2 {
            let numbers = objects.map(|object| added(&table, object, None, false));
            assert_eq!(numbers, [1, FIRST, FIRST + 1, FIRST + 2, FIRST + 3]);
            assert_eq!(numbers.map(|number| table.object(number)), objects);
        }
        assert!(!objects.into_iter().any(is_unknown));
        for number in [FIRST + 4, END, 1 << 32 | 1, 1 << 32 | FIRST, session_object(1).0] {
            assert!(is_unknown(table.object(number)), "{number:#x}");
        }
    }

    #[test]
    fn entries_end_with_their_object_session_or_login() {
        let table = table_from(FIRST);
        let numbers = [
            added(&table, session_object(1), Some(7), false),
            added(&table, session_object(2), Some(8), false),
            added(&table, session_object(3), Some(7), true),
            added(&table, MARKED, None, true),
            added(&table, session_object(4), Some(7), false),
        ];
        let valid = || numbers.map(|number| !is_unknown(table.object(number)));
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
        let table = table_from(FIRST);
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
            assert!(is_unknown(table.object(number)) && is_unknown(table.object(last)));
        }
        assert_eq!(sizes(&table), [0, 0]);
        assert_eq!(read(&table.entries).deleted.len(), RECENTLY_DELETED);
    }

    #[test]
    fn a_child_keeps_the_objects_of_an_inherited_session() {
        let parent = table_from(FIRST);
        let inherited = added(&parent, session_object(1), Some(7), true);
        let child = parent.for_forked_child();
        let own = added(&child, session_object(2), Some(7), false);
        child.end_session(7);
        child.end_login();
        assert_eq!(child.object(inherited), session_object(1));
        assert!(is_unknown(child.object(own)));
    }

    #[test]
    fn used_up_numbers_are_an_error() {
        let table = table_from(END - 1);
        assert_eq!(added(&table, session_object(1), Some(7), false), END - 1);
        table.insert(session_object(2), Some(7), false);
        assert_eq!(table.number(session_object(2)).unwrap_err().code, ReturnCode::HOST_MEMORY);
        assert_eq!(table.number(session_object(1)).unwrap(), END - 1);
        assert_eq!(table.number(Handle(5)).unwrap(), 5);
    }
}
