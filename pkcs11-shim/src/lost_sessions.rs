//! Ends the sessions that a fault plan takes away, and remembers why they ended.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use strongroom_client::Client;
use strongroom_model::{Error, IDLE_SESSION_ENDED, Result, ReturnCode};

use crate::module::Module;
use crate::slot::Slot;
use crate::state;
use crate::sync::lock;

/// The most lost sessions of a slot whose cause is remembered.
const MAX_REMEMBERED: usize = 2048;

/// Why a session has ended although the application didn't close it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LossCause {
    /// Sessions end when the token is removed from its slot (PKCS#11 3.2, section 5.6).
    Removal,
    Restart,
    Idle,
}

/// The lost sessions of a slot.
#[derive(Default)]
pub(crate) struct LostSessions {
    /// The handles and the causes, the newest first.
    causes: Mutex<VecDeque<(u64, LossCause)>>,
    /// Held while a thread checks for a removal and closes the sessions. A session that another thread opened
    /// meanwhile would be closed, too.
    checking: Mutex<()>,
}

impl LossCause {
    /// Returns the error of a call whose session has ended for this cause.
    pub(crate) fn error(self, code: ReturnCode) -> Error {
        let message = match self {
            Self::Removal => "the session ended when the token was removed from its slot (fault plan)",
            Self::Restart => "the session ended when the HSM restarted (fault plan)",
            Self::Idle => IDLE_SESSION_ENDED,
        };
        Error::new(code, message)
    }
}

impl LostSessions {
    /// Returns why a session was lost, if it was.
    pub(crate) fn cause(&self, handle: u64) -> Option<LossCause> {
        lock(&self.causes).iter().find(|(lost, _)| *lost == handle).map(|(_, loss)| *loss)
    }

    pub(crate) fn record(&self, handle: u64, loss: LossCause) {
        let _fork_guard = state::block_forks();
        let mut causes = lock(&self.causes);
        causes.truncate(MAX_REMEMBERED - 1);
        causes.push_front((handle, loss));
    }

    /// Returns the state for a forked child.
    pub(crate) fn for_forked_child(&self) -> Self {
        let causes = self.causes.try_lock().map(|causes| causes.clone()).unwrap_or_default();
        Self { causes: Mutex::new(causes), checking: Mutex::default() }
    }
}

/// Ends all sessions of a slot, and gives its objects new handles.
pub(crate) fn close_all(module: &Module, slot: &Arc<Slot>, loss: LossCause) {
    module.close_slot_sessions(slot, |handle| slot.lost_sessions.record(handle, loss));
    slot.rotation.randomize();
}

/// Ends the sessions of a slot if its token was removed since they were opened.
///
/// # Errors
///
/// If sessions have ended: `DEVICE_REMOVED` while the token is still out of its slot, and
/// `SESSION_HANDLE_INVALID` afterward. Another thread may have ended them without an error here.
#[cold]
pub(crate) fn check_removal(module: &Module, slot: &Arc<Slot>, client: &Client) -> Result<()> {
    let _checking = lock(&slot.lost_sessions.checking);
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

/// Ends the sessions that a removal has taken from a slot, so that a new session isn't mistaken for one of
/// them.
pub(crate) fn before_new_session(module: &Module, slot: &Arc<Slot>, client: &Client) {
    // Without sessions, a remote client sends no request by which it could have learned of a removal.
    if !slot.has_sessions() {
        client.renew_removal_check();
    }

    if client.needs_removal_check() {
        // The error concerns only the old sessions.
        let _ = check_removal(module, slot, client);
    }
}

/// Ends the sessions of a slot after a node has refused a request because of a removal.
#[cold]
pub(crate) fn after_device_removed(module: &Module, slot: &Arc<Slot>, client: &Client) {
    client.renew_removal_check();
    // The call returns the node's error.
    let _ = check_removal(module, slot, client);
}
