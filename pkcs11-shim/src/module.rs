//! The initialised module: its slots and its sessions.

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, RandomState};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, RwLock};

use cryptoki_sys::{CK_SESSION_HANDLE, CK_SLOT_ID};
use strongroom_model::{Error, Result, ReturnCode, slot_alias};

use crate::abi::{Call, IS_NARROW, OutPtr, narrow, widen};
use crate::lost_sessions::{self, LossCause};
use crate::session::Session;
use crate::slot::Slot;
use crate::slot::list::SlotList;
use crate::slot::other_slots::OtherSlot;
use crate::sync::{HandleHasher, read, write};
use crate::{device, library_name, login, state, token_directory};

const SHARDS: usize = 64;

/// The state from `C_Initialize` to `C_Finalize`.
pub(crate) struct Module {
    slots: SlotList,
    sessions: Box<[Shard]>,
    /// True if a forked child inherited it and hasn't called `C_Initialize` yet.
    inherited: AtomicBool,
}

/// A part of the table of sessions. Threads with different sessions seldom use the same one.
#[derive(Default)]
#[repr(align(64))]
struct Shard(RwLock<HashMap<u64, Arc<Session>, BuildHasherDefault<HandleHasher>>>);

impl Module {
    /// Reads the configuration. Without one, the module has a slot without a token.
    ///
    /// # Errors
    ///
    /// `GENERAL_ERROR` if a device's file can't be used, or if no cluster can be reached although all must.
    pub(crate) fn new(config: Option<Arc<Path>>) -> Result<Self> {
        let slots = match token_directory::mode() {
            Some(mode) => token_directory::slots(mode)?,
            None => Slot::from_config(config.or_else(|| library_name::bound_config_path().map(Arc::from)))?,
        };
        Ok(Self::with(slots.into_iter().map(Arc::new).collect(), false))
    }

    fn with(slots: Vec<Arc<Slot>>, inherited: bool) -> Self {
        Self {
            slots: SlotList::new(slots),
            sessions: std::iter::repeat_with(Shard::default).take(SHARDS).collect(),
            inherited: AtomicBool::new(inherited),
        }
    }

    /// Returns the slots in the order of the configuration.
    pub(crate) fn slots(&self) -> &[Arc<Slot>] {
        self.slots.get()
    }

    /// Adds a spare slot, if there is a token directory and the last one has got a token.
    pub(crate) fn add_spare_slot(&self) {
        self.slots.push_with(token_directory::next_spare);
    }

    /// Returns a slot.
    ///
    /// # Errors
    ///
    /// `SLOT_ID_INVALID`.
    pub(crate) fn slot(&self, id: CK_SLOT_ID) -> Result<&Arc<Slot>> {
        let found = self.slots().iter().find(|slot| [slot.id(), slot_alias(slot.id())].contains(&widen(id)));
        found.ok_or_else(|| {
            OtherSlot::from_id(id).map_or_else(|| device::unknown_slot(self, id), OtherSlot::error)
        })
    }

    /// Returns a session.
    ///
    /// # Errors
    ///
    /// `SESSION_HANDLE_INVALID`.
    pub(crate) fn session(&self, handle: CK_SESSION_HANDLE) -> Result<Arc<Session>> {
        let handle = widen(handle);
        let session = read(&self.shard(handle).0).get(&handle).cloned();
        session.ok_or_else(|| self.no_session(handle))
    }

    /// `C_OpenSession`. The module never calls the callback.
    pub(crate) fn open_session(
        &self,
        slot: CK_SLOT_ID,
        call: &Call<'_>,
        output: OutPtr<CK_SESSION_HANDLE>,
    ) -> Result<()> {
        output.check_not_null()?;
        let handle = self.unused_handle(next_number);
        let session = Arc::new(Session::open(self.slot(slot)?, call, handle)?);
        lost_sessions::before_new_session(self, session.slot(), session.client());
        {
            let _fork_guard = state::block_forks();
            session.slot().register_session(session.is_read_write())?;
            write(&self.shard(handle).0).insert(handle, session);
        }
        output.put(narrow(handle)?)
    }

    /// `C_CloseSession`.
    pub(crate) fn close_session(&self, handle: CK_SESSION_HANDLE) -> Result<()> {
        let handle = widen(handle);
        let removed = {
            let _fork_guard = state::block_forks();
            write(&self.shard(handle).0).remove(&handle)
        };
        let session = removed.ok_or_else(|| self.no_session(handle))?;
        close(&session);
        Ok(())
    }

    /// `C_CloseAllSessions`.
    pub(crate) fn close_all_sessions(&self, slot: CK_SLOT_ID) -> Result<()> {
        self.close_slot_sessions(self.slot(slot)?, |_| ());
        Ok(())
    }

    /// Closes all sessions of a slot. `on_close` gets the handle of each.
    pub(crate) fn close_slot_sessions(&self, slot: &Arc<Slot>, on_close: impl Fn(u64)) {
        for shard in &self.sessions {
            let closed: Vec<_> = {
                let _fork_guard = state::block_forks();
                let of_slot = |_: &u64, session: &mut Arc<Session>| Arc::ptr_eq(session.slot(), slot);
                write(&shard.0).extract_if(of_slot).collect()
            };
            for (handle, session) in closed {
                on_close(handle);
                close(&session);
            }
        }
    }

    /// Returns the slot of a session that a fault plan has ended, and the cause.
    pub(crate) fn lost_session(&self, handle: u64) -> Option<(&Arc<Slot>, LossCause)> {
        self.slots().iter().find_map(|slot| Some((slot, slot.lost_sessions.cause(handle)?)))
    }

    /// Reports whether a forked child has inherited the module, and hasn't called `C_Initialize` yet.
    pub(crate) fn is_inherited(&self) -> bool {
        self.inherited.load(Ordering::Acquire)
    }

    /// Looks for configurations and daemons that have appeared since `C_Initialize`, so that a plan meets the first call of a slot.
    pub(crate) fn look_for_daemons(&self) {
        self.slots().iter().filter_map(|slot| slot.client().ok()).for_each(|client| client.look_for_daemon());
    }

    /// Reports whether this is the first `C_Initialize` in a child that inherited its parent's module.
    pub(crate) fn take_inherited(&self) -> bool {
        self.inherited.swap(false, Ordering::AcqRel)
    }

    /// Keeps other threads from changing the clients' state. The thread that forks calls this before the fork.
    pub(crate) fn before_fork(&self) {
        self.slots().iter().for_each(|slot| slot.before_fork());
    }

    /// Lets other threads continue. The parent calls this after the fork.
    pub(crate) fn after_fork(&self) {
        self.slots().iter().for_each(|slot| slot.after_fork());
    }

    /// Creates a forked child's module, with the parent's slots and sessions and its own connections.
    pub(crate) fn for_forked_child(parent: &Self) -> Self {
        let slots: Vec<_> = parent.slots().iter().map(|slot| Arc::new(slot.for_forked_child())).collect();
        let child = Self::with(slots, true);
        for (old, new) in parent.sessions.iter().zip(&child.sessions) {
            let Ok(old) = old.0.try_read() else { continue };
            let sessions = old.iter().filter_map(|(handle, session)| {
                let slot = child.slots().get(session.slot().index())?;
                Some((*handle, Arc::new(session.for_forked_child(slot)?)))
            });
            write(&new.0).extend(sessions);
        }
        child
    }

    /// Returns a handle for a new session. Handles of 32 bits wrap around, since an application that opens a session
    /// for each request can use them up within days.
    fn unused_handle(&self, mut next_number: impl FnMut() -> u64) -> u64 {
        loop {
            let number = next_number();
            let handle = if IS_NARROW { number & u64::from(u32::MAX) } else { number };
            if handle == number || (handle != 0 && !read(&self.shard(handle).0).contains_key(&handle)) {
                return handle;
            }
        }
    }

    #[cold]
    fn no_session(&self, handle: u64) -> Error {
        match self.lost_session(handle) {
            Some((_, loss)) => loss.error(ReturnCode::SESSION_HANDLE_INVALID),
            None => {
                Error::new(ReturnCode::SESSION_HANDLE_INVALID, format!("there is no session {handle:#x}"))
            }
        }
    }

    fn shard(&self, handle: u64) -> &Shard {
        &self.sessions[(handle % SHARDS as u64) as usize]
    }
}

/// Closes a session that was removed from the table. The last one ends the login.
fn close(session: &Session) {
    session.close();
    let last = {
        let _fork_guard = state::block_forks();
        session.slot().login_state.remove_session(session.is_read_write())
    };
    if last {
        login::end_with_last_session(session.slot());
    }
}

/// Returns the number of a new session. The first two billion are below 2^32, since some applications store them in 32 bits.
fn next_number() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    if NEXT.load(Ordering::Relaxed) == 0 {
        // If another thread was faster, its start value is as good.
        let _ = NEXT.compare_exchange(0, random_start(), Ordering::Relaxed, Ordering::Relaxed);
    }
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// Returns a start value from 1 to 2^31. It's different in each process, so that a handle from another process is invalid.
fn random_start() -> u64 {
    (RandomState::new().hash_one(std::process::id()) >> 33) + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn session_handles_of_32_bits_wrap_around_and_skip_zero() {
        let (module, mut numbers) = (Module::with(Vec::new(), false), 0xffff_ffff..);
        let handles = [(); 2].map(|()| module.unused_handle(|| numbers.next().unwrap()));
        assert_eq!(handles, [0xffff_ffff, if IS_NARROW { 1 } else { 1 << 32 }]);
    }
}
