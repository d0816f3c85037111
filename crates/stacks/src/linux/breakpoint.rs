//! Stops a debugger at the call that an injected fault hits, when `strongroom explore` replays a finding.

use std::ptr;
use std::sync::atomic::{AtomicBool, Ordering};

use libc::{SIG_IGN, SIGTRAP};

use super::DIRECTORY;
use super::crash::current_action;
use crate::BREAKPOINT_PREFIX;

/// Reports whether `explore` has requested a breakpoint for the fault on this line of the fault plan.
///
/// Returns true at most once in a process. Otherwise a fault that hits all later calls, such as an outage,
/// would stop the debugger at each of them.
pub fn take_breakpoint(fault_line: u64) -> bool {
    static IS_TAKEN: AtomicBool = AtomicBool::new(false);

    let Some(directory) = DIRECTORY.get() else { return false };
    let is_requested = directory.join(format!("{BREAKPOINT_PREFIX}{fault_line}")).exists();
    is_requested && !IS_TAKEN.swap(true, Ordering::Relaxed)
}

/// Stops an attached debugger. Has no effect on a process that isn't being debugged.
///
/// This works by raising `SIGTRAP` while the signal is ignored. A tracer still sees an ignored signal
/// (ptrace(2)).
pub fn trap() {
    let original_action = current_action(SIGTRAP);
    // These copies only provide initialized signal sets. Both are overwritten below.
    let mut only_trap = original_action.sa_mask;
    let mut original_mask = original_action.sa_mask;

    // SAFETY: Every pointer is either null, where the function allows that, or refers to an initialized local
    // variable. The application's signal action and signal mask are restored before the block ends.
    unsafe {
        libc::sigemptyset(&raw mut only_trap);
        libc::sigaddset(&raw mut only_trap, SIGTRAP);
        libc::signal(SIGTRAP, SIG_IGN);
        // The signal must be unblocked, because the worker threads of servers often block all signals.
        libc::pthread_sigmask(libc::SIG_UNBLOCK, &raw const only_trap, &raw mut original_mask);

        libc::raise(SIGTRAP);

        libc::pthread_sigmask(libc::SIG_SETMASK, &raw const original_mask, ptr::null_mut());
        libc::sigaction(SIGTRAP, &raw const original_action, ptr::null_mut());
    }
}
