//! Closes sessions when a fault plan, which injects failures for tests, removes the token or restarts the
//! HSM. The cause is recorded for each of these *lost* sessions, so that later errors can report it.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use strongroom_client::Client;
use strongroom_model::{Error, IDLE_SESSION_ENDED, Result, ReturnCode};

use crate::module::Module;
use crate::slot::Slot;
use crate::state;
use crate::sync::lock;

/// The maximum number of lost sessions per slot whose cause is kept.
const MAX_RECORDED_SESSIONS: usize = 2048;

/// Why a session was closed although the application didn't close it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LossCause {
    /// The token was removed from its slot, which closes all sessions (PKCS#11 3.2, section 5.6).
    Removal,
    /// The HSM restarted.
    Restart,
    /// The session had no calls for too long.
    Idle,
}

/// The sessions of a slot that a fault plan has closed.
#[derive(Default)]
pub(crate) struct LostSessions {
    /// The session handles and their causes, newest first.
    causes: Mutex<VecDeque<(u64, LossCause)>>,
    /// Held while a thread checks for a removal and closes the sessions. A thread that wants to open a
    /// session in the meantime waits for this lock, because its new session would otherwise be closed too.
    check_lock: Mutex<()>,
}

impl LossCause {
    /// Returns the error for a call on a session that was closed for this cause.
    pub(crate) fn error(self, code: ReturnCode) -> Error {
        let message = match self {
            Self::Removal => "the session was closed when the token was removed from its slot (fault plan)",
            Self::Restart => "the session was closed when the HSM restarted (fault plan)",
            Self::Idle => IDLE_SESSION_ENDED,
        };
        Error::new(code, message)
    }
}

impl LostSessions {
    /// Returns why a fault plan has closed the session, or `None` if there is no record of that.
    pub(crate) fn cause(&self, handle: u64) -> Option<LossCause> {
        lock(&self.causes).iter().find(|(lost, _)| *lost == handle).map(|(_, cause)| *cause)
    }

    /// Records why a session was closed. If the list is full, the oldest record is dropped.
    pub(crate) fn record(&self, handle: u64, cause: LossCause) {
        let _fork_guard = state::block_forks();
        let mut causes = lock(&self.causes);
        causes.truncate(MAX_RECORDED_SESSIONS - 1);
        causes.push_front((handle, cause));
    }

    /// Copies the records for a forked child, unless they were locked during the fork.
    pub(crate) fn for_forked_child(&self) -> Self {
        let causes = self.causes.try_lock().map(|causes| causes.clone()).unwrap_or_default();
        Self { causes: Mutex::new(causes), check_lock: Mutex::default() }
    }
}

/// Closes all sessions of a slot, records the cause, and invalidates the slot's object handles.
pub(crate) fn close_all(module: &Module, slot: &Arc<Slot>, cause: LossCause) {
    module.close_slot_sessions(slot, |handle| slot.lost_sessions.record(handle, cause));
    slot.rotation.randomize();
}

/// Closes the sessions of a slot if its token has been removed since they were opened.
///
/// # Errors
///
/// If this call closes the sessions, it returns `CKR_DEVICE_REMOVED` while the token is still absent, and
/// `CKR_SESSION_HANDLE_INVALID` once the token is back. It succeeds if another thread has closed them first.
#[cold]
pub(crate) fn close_if_removed(module: &Module, slot: &Arc<Slot>, client: &Client) -> Result<()> {
    let _check_guard = lock(&slot.lost_sessions.check_lock);
    // Another thread may have done the check while this one waited for the lock.
    if !client.needs_removal_check() {
        return Ok(());
    }

    let mut result = Ok(());
    client.check_removal(slot.has_sessions(), |removal| {
        close_all(module, slot, LossCause::Removal);
        let code =
            if removal.is_removed { ReturnCode::DEVICE_REMOVED } else { ReturnCode::SESSION_HANDLE_INVALID };
        result = Err(LossCause::Removal.error(code));
    });
    result
}

/// Handles any earlier removal of the token before a session is opened, so that the removal doesn't close the
/// new session together with the old ones.
pub(crate) fn before_new_session(module: &Module, slot: &Arc<Slot>, client: &Client) {
    // A remote client learns of a removal only through requests, and it sends none while it has no sessions.
    // It may therefore have missed a removal, so force a check.
    if !slot.has_sessions() {
        client.renew_removal_check();
    }

    if client.needs_removal_check() {
        // An error here concerns only the old sessions, so it must not fail `C_OpenSession`.
        let _ = close_if_removed(module, slot, client);
    }
}

/// Closes the sessions of a slot after a node has rejected a request with `CKR_DEVICE_REMOVED`.
#[cold]
pub(crate) fn after_device_removed(module: &Module, slot: &Arc<Slot>, client: &Client) {
    client.renew_removal_check();
    // The caller returns the node's error to the application, so this call's error isn't needed.
    let _ = close_if_removed(module, slot, client);
}
