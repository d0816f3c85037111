//! `C_WaitForSlotEvent`. A slot has an event if its cluster stops, comes back, or is replaced by another one.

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

/// The time between two requests to the clusters.
const INTERVAL: Duration = Duration::from_millis(250);
/// The time between two checks whether the application has finalised the module.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The presence of a slot's cluster that the application knows.
#[derive(Default)]
pub(crate) struct ReportedPresence(Mutex<Option<Presence>>);

/// The serial number of the slot's cluster; `None` if no node can be reached.
type Presence = Option<Arc<str>>;

/// `C_WaitForSlotEvent` (PKCS#11 3.2, section 5.5). If it blocks, it returns at the next event or after
/// `C_Finalize`. The module has no threads, so the calling thread polls the clusters.
pub(crate) fn wait(
    module: &Module,
    call: &Call<'_>,
    output: OutPtr<CK_SLOT_ID>,
    reserved: bool,
) -> Result<()> {
    token_directory::check_blocking_wait(call.flags() & CKF_DONT_BLOCK == 0)?;
    if reserved {
        return Err(Error::new(ReturnCode::ARGUMENTS_BAD, "pReserved must be NULL"));
    }
    // SoftHSM has no events, and ignores the pointer.
    if !(leniency::is_enabled() && call.flags() & CKF_DONT_BLOCK != 0) {
        output.check_not_null()?;
    }
    loop {
        if let Some(slot) =
            module.slots().iter().find(|slot| !slot.is_always_present() && slot.reported.update(slot))
        {
            return output.put(narrow(slot.id())?);
        }
        // A device may lack the function. A slot without a cluster may still get one of another profile.
        let lacking = |slot: &Arc<Slot>| slot.device().check(call, Target { slot, session: None }).err();
        if let Some(error) = all_err(module.slots(), lacking) {
            return Err(error);
        }
        if call.flags() & CKF_DONT_BLOCK != 0 {
            return Err(ReturnCode::NO_EVENT.into());
        }
        let asked = Instant::now();
        while asked.elapsed() < INTERVAL {
            if !state::module().is_ok_and(|current| std::ptr::eq::<Module>(&**current, module)) {
                return Err(ReturnCode::CRYPTOKI_NOT_INITIALIZED.into());
            }
            thread::sleep(CHECK_INTERVAL);
        }
    }
}

/// Returns an error if each slot has one.
fn all_err(slots: &[Arc<Slot>], error: impl Fn(&Arc<Slot>) -> Option<Error>) -> Option<Error> {
    slots.iter().map(error).reduce(Option::and).flatten()
}

impl ReportedPresence {
    /// Records the first known presence, which is no event.
    pub(crate) fn record_first(&self, present: Presence) {
        lock(&self.0).get_or_insert(present);
    }

    /// Records the current presence. Returns whether it has changed.
    fn update(&self, slot: &Slot) -> bool {
        let present = slot.probe_serial();
        let mut reported = lock(&self.0);
        match reported.replace(present.clone()) {
            Some(before) => before != present,
            None => false,
        }
    }

    /// Returns the state for a forked child.
    pub(crate) fn for_forked_child(&self) -> Self {
        Self(Mutex::new(self.0.try_lock().ok().and_then(|reported| reported.clone())))
    }
}
