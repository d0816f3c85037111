//! Hardens the daemon's process so that secrets stay in memory, and raises the limit on open files.

use strongroom_os::process::{self, LockMemoryError};

/// Applies all process-wide settings. A setting that the system rejects is logged and skipped.
pub(crate) fn prepare() {
    process::keep_new_files_private();

    if let Err(error) = process::disable_core_dumps() {
        tracing::warn!(
            "core dumps can't be disabled ({error}): run `ulimit -c 0` before you start the daemon"
        );
    }
    if let Err(error) = process::block_debuggers() {
        tracing::warn!("the daemon can't be protected from debuggers of the same user ({error})");
    }
    lock_memory();

    if let Err((limit, error)) = process::raise_open_file_limit() {
        tracing::info!("the limit of open files can't be raised from {limit:?}: {error}");
    }
}

/// Locks memory, so that keys aren't swapped out.
fn lock_memory() {
    match process::lock_memory() {
        Ok(()) => {}
        Err(LockMemoryError::Unsupported) => tracing::info!(
            "this system can't lock memory, so keys could be swapped to disk: encrypt the disk, or disable swap"
        ),
        Err(LockMemoryError::Limited) => tracing::info!(
            "memory isn't locked, so keys could be swapped to disk: run `ulimit -l unlimited` before you start the daemon, or disable swap"
        ),
        Err(LockMemoryError::Refused(error)) => tracing::info!(
            "memory isn't locked ({error}), so keys could be swapped to disk: disable swap, or allow CAP_IPC_LOCK"
        ),
    }
}
