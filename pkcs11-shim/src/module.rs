//! The initialized module: its slots, and the table of open sessions.

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, RandomState};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, RwLock};

use cryptoki_sys::{CK_SESSION_HANDLE, CK_SLOT_ID};
use strongroom_client::Client;
use strongroom_model::{Error, Result, ReturnCode, slot_alias};

use crate::abi::{Call, IS_NARROW, OutPtr, narrow, widen};
use crate::lost_sessions::{self, LossCause};
use crate::session::Session;
use crate::slot::Slot;
use crate::slot::list::SlotList;
use crate::slot::other_slots::OtherSlot;
use crate::sync::{HandleHasher, read, write};
use crate::{device, library_name, login, state, token_directory};

/// The number of shards in the session table.
const SHARD_COUNT: usize = 64;

/// The state that exists from `C_Initialize` to `C_Finalize`.
pub(crate) struct Module {
    slots: SlotList,
    sessions: Box<[Shard]>,
    /// Whether a forked child has inherited this module, and hasn't called `C_Initialize` yet.
    inherited: AtomicBool,
}

/// A part of the session table with its own lock, so that threads with different sessions rarely contend.
#[derive(Default)]
#[repr(align(64))]
struct Shard {
    by_handle: RwLock<HashMap<u64, Arc<Session>, BuildHasherDefault<HandleHasher>>>,
}

impl Module {
    /// Reads the configuration and creates the slots. Without a configuration, there is one empty slot.
    ///
    /// # Errors
    ///
    /// `CKR_GENERAL_ERROR` if the file that describes an imitated device can't be used, or if every cluster
    /// must be reachable during `C_Initialize` and none is.
    pub(crate) fn new(config_path: Option<Arc<Path>>) -> Result<Self> {
        let slots = match token_directory::mode() {
            // In SoftHSM mode, the slots come from SoftHSM's token directory instead of a configuration.
            Some(mode) => token_directory::slots(mode)?,
            None => {
                Slot::from_config(config_path.or_else(|| library_name::bound_config_path().map(Arc::from)))?
            }
        };
        Ok(Self::with_slots(slots.into_iter().map(Arc::new).collect()))
    }

    fn with_slots(slots: Vec<Arc<Slot>>) -> Self {
        Self {
            slots: SlotList::new(slots),
            sessions: std::iter::repeat_with(Shard::default).take(SHARD_COUNT).collect(),
            inherited: AtomicBool::new(false),
        }
    }

    /// Returns the slots in the order of the configuration.
    pub(crate) fn slots(&self) -> &[Arc<Slot>] {
        self.slots.get()
    }

    /// In SoftHSM mode, the last slot is a *spare slot* with an uninitialized token. Appends a new spare slot
    /// if `C_InitToken` has used that one.
    pub(crate) fn add_spare_slot_if_needed(&self) {
        self.slots.push_with(token_directory::next_spare);
    }

    /// Returns the slot with this ID. Also accepts the slot's alias, a smaller number for applications that
    /// can't hold a 64-bit ID.
    ///
    /// # Errors
    ///
    /// `CKR_SLOT_ID_INVALID` if there is no such slot, and [`OtherSlot::error`] for one of the unusable slots
    /// that a fault plan can add.
    pub(crate) fn slot(&self, id: CK_SLOT_ID) -> Result<&Arc<Slot>> {
        let found = self.slots().iter().find(|slot| [slot.id(), slot_alias(slot.id())].contains(&widen(id)));
        found.ok_or_else(|| match OtherSlot::from_id(id) {
            Some(other_slot) => other_slot.error(),
            None => device::unknown_slot(self, id),
        })
    }

    /// Returns the open session with this handle.
    ///
    /// # Errors
    ///
    /// `CKR_SESSION_HANDLE_INVALID` if there is no such session.
    pub(crate) fn session(&self, handle: CK_SESSION_HANDLE) -> Result<Arc<Session>> {
        let handle = widen(handle);
        let session = read(&self.shard(handle).by_handle).get(&handle).cloned();
        session.ok_or_else(|| self.invalid_session(handle))
    }

    /// Implements `C_OpenSession`. The module never calls the application's `Notify` callback.
    pub(crate) fn open_session(
        &self,
        slot: CK_SLOT_ID,
        call: &Call<'_>,
        output: OutPtr<CK_SESSION_HANDLE>,
    ) -> Result<()> {
        output.check_not_null()?;

        let handle = self.unused_handle(next_session_number);
        let session = Arc::new(Session::open(self.slot(slot)?, call, handle)?);
        lost_sessions::before_new_session(self, session.slot(), session.client());

        {
            let _fork_guard = state::block_forks();
            session.slot().register_session(session.is_read_write())?;
            write(&self.shard(handle).by_handle).insert(handle, session);
        }
        output.put(narrow(handle)?)
    }

    /// Implements `C_CloseSession`.
    pub(crate) fn close_session(&self, handle: CK_SESSION_HANDLE) -> Result<()> {
        let handle = widen(handle);
        let removed = {
            let _fork_guard = state::block_forks();
            write(&self.shard(handle).by_handle).remove(&handle)
        };

        let session = removed.ok_or_else(|| self.invalid_session(handle))?;
        close(&session);
        Ok(())
    }

    /// Implements `C_CloseAllSessions`.
    pub(crate) fn close_all_sessions(&self, slot: CK_SLOT_ID) -> Result<()> {
        self.close_slot_sessions(self.slot(slot)?, |_| ());
        Ok(())
    }

    /// Closes all sessions of a slot, and calls `on_close` with the handle of each.
    pub(crate) fn close_slot_sessions(&self, slot: &Arc<Slot>, on_close: impl Fn(u64)) {
        for shard in &self.sessions {
            let closed: Vec<_> = {
                let _fork_guard = state::block_forks();
                write(&shard.by_handle).extract_if(|_, session| Arc::ptr_eq(session.slot(), slot)).collect()
            };

            for (handle, session) in closed {
                on_close(handle);
                close(&session);
            }
        }
    }

    /// Returns the slot of a session that a fault plan has closed, and why the session was closed.
    pub(crate) fn lost_session(&self, handle: u64) -> Option<(&Arc<Slot>, LossCause)> {
        self.slots().iter().find_map(|slot| Some((slot, slot.lost_sessions.cause(handle)?)))
    }

    /// Returns whether a forked child has inherited the module, and hasn't called `C_Initialize` yet.
    pub(crate) fn is_inherited(&self) -> bool {
        self.inherited.load(Ordering::Acquire)
    }

    /// Looks for configurations and daemons that have appeared since `C_Initialize`, so that a fault plan
    /// already applies to the first call that uses a slot.
    pub(crate) fn look_for_daemons(&self) {
        for slot in self.slots() {
            if let Ok(client) = slot.client() {
                client.look_for_daemon();
            }
        }
    }

    /// Clears [`Self::is_inherited`] and returns its previous value, which is true only for the first
    /// `C_Initialize` in a forked child.
    pub(crate) fn clear_inherited(&self) -> bool {
        self.inherited.swap(false, Ordering::AcqRel)
    }

    /// Locks the clients of all slots, so that no other thread is changing a client during a fork.
    pub(crate) fn before_fork(&self) {
        for client in self.existing_clients() {
            client.before_fork();
        }
    }

    /// Releases the locks of [`Self::before_fork`] in the parent process.
    pub(crate) fn after_fork_in_parent(&self) {
        for client in self.existing_clients() {
            client.after_fork_parent();
        }
    }

    /// Creates a forked child's module, with the parent's slots and sessions but with its own connections.
    pub(crate) fn for_forked_child(parent: &Self) -> Self {
        let slots: Vec<_> = parent.slots().iter().map(|slot| Arc::new(slot.for_forked_child())).collect();
        let child = Self { inherited: AtomicBool::new(true), ..Self::with_slots(slots) };

        for (parent_shard, child_shard) in parent.sessions.iter().zip(&child.sessions) {
            // A shard that was locked during the fork stays locked forever in the child, so its sessions
            // aren't inherited.
            let Ok(parent_sessions) = parent_shard.by_handle.try_read() else { continue };
            let sessions = parent_sessions.iter().filter_map(|(handle, session)| {
                let slot = child.slots().get(session.slot().index())?;
                Some((*handle, Arc::new(session.for_forked_child(slot)?)))
            });
            write(&child_shard.by_handle).extend(sessions);
        }
        child
    }

    fn existing_clients(&self) -> impl Iterator<Item = &Arc<Client>> {
        self.slots().iter().filter_map(|slot| slot.existing_client())
    }

    /// Returns a handle for a new session.
    ///
    /// An application that opens a session for each request can exhaust 32 bits within days. So if `CK_ULONG`
    /// has 32 bits, the handles wrap around, and then skip 0 and the handles that are in use.
    fn unused_handle(&self, mut next_session_number: impl FnMut() -> u64) -> u64 {
        loop {
            let number = next_session_number();
            let handle = if IS_NARROW { number & u64::from(u32::MAX) } else { number };
            let has_wrapped = handle != number;
            if !has_wrapped || (handle != 0 && !read(&self.shard(handle).by_handle).contains_key(&handle)) {
                return handle;
            }
        }
    }

    #[cold]
    fn invalid_session(&self, handle: u64) -> Error {
        match self.lost_session(handle) {
            Some((_, cause)) => cause.error(ReturnCode::SESSION_HANDLE_INVALID),
            None => {
                Error::new(ReturnCode::SESSION_HANDLE_INVALID, format!("there is no session {handle:#x}"))
            }
        }
    }

    fn shard(&self, handle: u64) -> &Shard {
        &self.sessions[(handle % SHARD_COUNT as u64) as usize]
    }
}

/// Closes a session that has been removed from the table. Closing a slot's last session logs the user out.
fn close(session: &Session) {
    session.close();

    let must_log_out = {
        let _fork_guard = state::block_forks();
        session.slot().login_state.remove_session(session.is_read_write())
    };
    if must_log_out {
        login::log_out_after_last_session(session.slot());
    }
}

/// Returns the number of a new session. At least the first two billion numbers are below 2^32, because some
/// applications store session handles in 32 bits.
fn next_session_number() -> u64 {
    const UNSET: u64 = 0;
    static NEXT: AtomicU64 = AtomicU64::new(UNSET);

    if NEXT.load(Ordering::Relaxed) == UNSET {
        // The exchange fails if another thread has just set the start value, and any start value will do.
        let _ = NEXT.compare_exchange(UNSET, random_start(), Ordering::Relaxed, Ordering::Relaxed);
    }
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// Returns a random first session number from 1 to 2^31. A handle from another process is then unlikely to be
/// valid in this one.
fn random_start() -> u64 {
    const RANDOM_BITS: u32 = 31;
    (RandomState::new().hash_one(std::process::id()) >> (u64::BITS - RANDOM_BITS)) + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn session_handles_of_32_bits_wrap_around_and_skip_zero() {
        let (module, mut numbers) = (Module::with_slots(Vec::new()), 0xffff_ffff..);
        let handles = [(); 2].map(|()| module.unused_handle(|| numbers.next().unwrap()));
        assert_eq!(handles, [0xffff_ffff, if IS_NARROW { 1 } else { 1 << 32 }]);
    }
}
