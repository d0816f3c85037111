//! Prepares the daemon's process: keeps secrets in memory, and raises the limit of open files.

use rustix::fs::Mode;
use rustix::mm::{MlockAllFlags, mlockall};
use rustix::process::{
    DumpableBehavior, Resource, Rlimit, getrlimit, set_dumpable_behavior, setrlimit, umask,
};

/// Prepares the process. If the system refuses something, logs it and continues.
pub(crate) fn prepare() {
    // New files are private unless the daemon sets another mode.
    umask(Mode::RWXG | Mode::RWXO);
    no_core_dumps();
    lock_memory();
    raise(Resource::Nofile);
}

fn no_core_dumps() {
    let none = Rlimit { current: Some(0), maximum: Some(0) };
    if let Err(error) = setrlimit(Resource::Core, none) {
        tracing::warn!(
            "core dumps can't be disabled ({error}): run `ulimit -c 0` before you start the daemon"
        );
    }
    if let Err(error) = set_dumpable_behavior(DumpableBehavior::NotDumpable) {
        tracing::warn!("the daemon can't be protected from debuggers of the same user ({error})");
    }
}

/// Locks memory, so that keys aren't swapped out. Does so only without a limit, because beyond it the system
/// refuses memory.
fn lock_memory() {
    let unlimited = Rlimit { current: None, maximum: None };
    let allowed =
        getrlimit(Resource::Memlock).current.is_none() || setrlimit(Resource::Memlock, unlimited).is_ok();
    // Pages are locked at their first use. Otherwise each thread's stack would take its full size at once.
    let flags = MlockAllFlags::CURRENT | MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT;
    if !allowed {
        tracing::info!(
            "memory isn't locked, so keys could be swapped to disk: run `ulimit -l unlimited` before you start the daemon, or disable swap"
        );
    } else if let Err(error) = mlockall(flags) {
        tracing::info!(
            "memory isn't locked ({error}), so keys could be swapped to disk: disable swap, or allow CAP_IPC_LOCK"
        );
    }
}

/// Raises a limit as far as possible without privileges.
fn raise(resource: Resource) {
    let limit = getrlimit(resource);
    let raised = Rlimit { current: limit.maximum, maximum: limit.maximum };
    if let Err(error) = setrlimit(resource, raised) {
        tracing::info!("the limit of open files can't be raised from {:?}: {error}", limit.current);
    }
}
