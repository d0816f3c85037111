//! Stops a debugger at the call that a fault hits.

use std::ptr;
use std::sync::atomic::{AtomicBool, Ordering};

use libc::{SIG_IGN, SIGTRAP};

use super::FOLDER;
use super::crash::action_for;
use crate::BREAKPOINT_PREFIX;

/// Reports whether the fault in this line of the plan has a breakpoint. It does so only once in a process,
/// because an outage hits all later calls.
pub fn take_breakpoint(fault: u64) -> bool {
    static IS_TAKEN: AtomicBool = AtomicBool::new(false);
    FOLDER.get().is_some_and(|folder| folder.join(format!("{BREAKPOINT_PREFIX}{fault}")).exists())
        && !IS_TAKEN.swap(true, Ordering::Relaxed)
}

/// Raises `SIGTRAP` while it's ignored. A tracer still sees it (ptrace(2)), and other processes continue.
pub fn trap() {
    let action = action_for(SIGTRAP);
    // SAFETY: the pointers are valid, and the application's own action is restored.
    unsafe {
        let mut only_trap = action.sa_mask;
        let mut mask = action.sa_mask;
        libc::sigemptyset(&raw mut only_trap);
        libc::sigaddset(&raw mut only_trap, SIGTRAP);
        libc::signal(SIGTRAP, SIG_IGN);
        // The worker threads of servers often block all signals.
        libc::pthread_sigmask(libc::SIG_UNBLOCK, &raw const only_trap, &raw mut mask);
        libc::raise(SIGTRAP);
        libc::pthread_sigmask(libc::SIG_SETMASK, &raw const mask, ptr::null_mut());
        libc::sigaction(SIGTRAP, &raw const action, ptr::null_mut());
    }
}
