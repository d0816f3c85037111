//! `C_WaitForSlotEvent`. A slot has an event when its cluster stops, comes back, or is replaced by another.

use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use cryptoki_sys::{CK_SLOT_ID, CKF_DONT_BLOCK};
use strongroom_model::{Error, Result, ReturnCode, leniency};

use crate::abi::{Call, OutPtr, narrow};
use crate::device::Target;
use crate::module::Module;
use crate::slot::Slot;
use crate::sync::lock;
use crate::{state, token_directory};

/// The time between two polls of the clusters.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a waiting thread sleeps before it checks again whether another thread has called `C_Finalize`.
const FINALIZE_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The state of a slot's token as the application last saw it, or `None` if it hasn't seen the slot yet.
#[derive(Default)]
pub(super) struct ReportedPresence(Mutex<Option<Presence>>);

/// The serial number of the slot's cluster, or `None` if no node can be reached. A different serial number
/// means that another cluster has replaced the token.
type Presence = Option<Arc<str>>;

/// Implements `C_WaitForSlotEvent` (PKCS#11 3.2, section 5.5).
///
/// A blocking call returns at the next event or after `C_Finalize`. The module has no threads of its own, so
/// the calling thread polls the clusters.
pub(crate) fn wait(
    module: &Module,
    call: &Call<'_>,
    output: OutPtr<CK_SLOT_ID>,
    has_reserved: bool,
) -> Result<()> {
    let is_blocking = call.flags() & CKF_DONT_BLOCK == 0;
    token_directory::check_blocking_wait(is_blocking)?;
    if has_reserved {
        return Err(Error::new(ReturnCode::ARGUMENTS_BAD, "pReserved must be NULL"));
    }
    // In SoftHSM mode, a non-blocking call may pass NULL, because SoftHSM has no events and ignores `pSlot`.
    if is_blocking || !leniency::is_enabled() {
        output.check_not_null()?;
    }

    loop {
        if let Some(slot) = find_event(module) {
            return output.put(narrow(slot.id())?);
        }
        if let Some(error) = rejection_by_all_devices(module, call) {
            return Err(error);
        }
        if !is_blocking {
            return Err(ReturnCode::NO_EVENT.into());
        }
        sleep_until_next_poll(module)?;
    }
}

/// Polls the clusters, and returns the first slot whose token has changed since the application last saw it.
fn find_event(module: &Module) -> Option<&Arc<Slot>> {
    module
        .slots()
        .iter()
        .find(|slot| !slot.is_assumed_present() && slot.reported_presence.poll_for_change(slot))
}

/// Returns an error if every slot imitates a device that doesn't implement `C_WaitForSlotEvent`.
///
/// This is checked after each poll, because a slot's device can change when a cluster appears in it.
fn rejection_by_all_devices(module: &Module, call: &Call<'_>) -> Option<Error> {
    let errors =
        module.slots().iter().map(|slot| slot.device().check(call, Target { slot, session: None }).err());
    // `Option::and` yields `None` as soon as one device accepts the call.
    errors.reduce(Option::and).flatten()
}

/// Sleeps for [`POLL_INTERVAL`], or fails as soon as another thread has finalized `module`.
fn sleep_until_next_poll(module: &Module) -> Result<()> {
    let start = Instant::now();
    while start.elapsed() < POLL_INTERVAL {
        let is_current = state::module().is_ok_and(|current| std::ptr::eq::<Module>(&**current, module));
        if !is_current {
            return Err(ReturnCode::CRYPTOKI_NOT_INITIALIZED.into());
        }
        thread::sleep(FINALIZE_CHECK_INTERVAL);
    }
    Ok(())
}

impl ReportedPresence {
    /// Records the presence unless one is recorded already. The first observation isn't an event.
    pub(super) fn record_first(&self, presence: Presence) {
        lock(&self.0).get_or_insert(presence);
    }

    /// Probes the slot's cluster and records its presence. Returns whether the presence has changed.
    fn poll_for_change(&self, slot: &Slot) -> bool {
        let presence = slot.probe_serial();
        let previous = lock(&self.0).replace(presence.clone());
        previous.is_some_and(|previous| previous != presence)
    }

    /// Copies the recorded presence for a forked child, unless it was locked during the fork.
    pub(super) fn for_forked_child(&self) -> Self {
        Self(Mutex::new(self.0.try_lock().ok().and_then(|reported| reported.clone())))
    }
}
