//! Fault injection for [`MemoryStore`], with which tests simulate a failing disk.

use std::io;
use std::path::{Path, PathBuf};

use super::{Inner, MemoryStore};
use crate::write_set::WriteSet;
use crate::{Revision, StoreError};

/// A way in which a commit can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The commit returns [`StoreError::Full`]. Nothing is written, and the store stays usable.
    Full,
    /// The commit returns [`StoreError::Io`], and the changes are lost. The store is *poisoned*: it rejects
    /// all calls until [`MemoryStore::restart`].
    Lost,
    /// The commit returns [`StoreError::Io`] and the store is poisoned, but the changes are durable. Callers
    /// must expect this outcome after every I/O error.
    Unacknowledged,
}

/// The faults that a test has requested.
#[derive(Debug, Default)]
pub(super) struct Faults {
    /// The number of commits that still succeed, and the fault of the commit after them.
    scheduled: Option<(u64, Fault)>,
    is_full: bool,
    is_poisoned: bool,
}

impl MemoryStore {
    /// Lets `successes` more commits succeed, and makes the commit after them fail with `fault`.
    pub fn fail(&self, successes: u64, fault: Fault) {
        self.lock().faults.scheduled = Some((successes, fault));
    }

    /// Sets whether the simulated disk is full, in which case every commit fails with [`StoreError::Full`].
    pub fn set_full(&self, is_full: bool) {
        self.lock().faults.is_full = is_full;
    }

    /// Simulates a restart of the process: the records survive, as on a disk, and the store accepts calls
    /// again.
    pub fn restart(&self) {
        let faults = &mut self.lock().faults;
        faults.is_poisoned = false;
        faults.scheduled = None;
    }
}

impl Inner {
    /// Fails a commit if a fault is scheduled for it. For [`Fault::Unacknowledged`], the commit's `write_set`
    /// is applied anyway.
    pub(super) fn inject_fault(
        &mut self,
        write_set: &WriteSet<'_>,
        revision: Revision,
    ) -> Result<(), StoreError> {
        match self.faults.take_next() {
            None => return Ok(()),
            Some(Fault::Full) => {
                return Err(StoreError::Full { dir: PathBuf::from("memory"), needed: 1, free: 0 });
            }
            Some(Fault::Lost) => {}
            Some(Fault::Unacknowledged) => self.apply(write_set, revision),
        }

        self.faults.is_poisoned = true;
        Err(StoreError::io("flush", Path::new("memory"), io::Error::other("a fault was asked for")))
    }
}

impl Faults {
    pub(super) fn check_not_poisoned(&self) -> Result<(), StoreError> {
        if self.is_poisoned {
            return Err(StoreError::Poisoned);
        }
        Ok(())
    }

    /// Counts a commit, and returns the fault that it should fail with.
    fn take_next(&mut self) -> Option<Fault> {
        if self.is_full {
            return Some(Fault::Full);
        }

        let (remaining, fault) = self.scheduled.take()?;
        if remaining == 0 {
            return Some(fault);
        }
        self.scheduled = Some((remaining - 1, fault));
        None
    }
}
