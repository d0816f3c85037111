//! The implementation of [`crate::process`] for Windows. The parent module documents each function.

#![allow(unsafe_code)]

mod channel;
mod children;

use std::os::windows::io::{AsRawHandle, FromRawHandle, OwnedHandle};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{env, io, thread};

use windows_sys::Win32::Foundation::{ERROR_INVALID_PARAMETER, HANDLE, WAIT_OBJECT_0};
use windows_sys::Win32::System::Console::{CTRL_BREAK_EVENT, CTRL_C_EVENT, SetConsoleCtrlHandler};
use windows_sys::Win32::System::Diagnostics::Debug::{GetErrorMode, SEM_NOGPFAULTERRORBOX, SetErrorMode};
use windows_sys::Win32::System::Threading::{
    INFINITE, OpenProcess, PROCESS_SYNCHRONIZE, PROCESS_TERMINATE, TerminateProcess, WaitForSingleObject,
};

pub(super) use self::channel::{ChildChannel, ParentChannel};
pub(super) use self::children::{Foreground, ProcessGroup, read_without_waiting, spawn_daemon};
use super::{LockMemoryError, StopSignal};
use crate::windows::check;

pub(super) const KILL_COMMAND: &str = "taskkill /f /pid";
/// The exit code of a killed process, the same that `taskkill` sets.
const KILLED_EXIT_CODE: u32 = 1;
/// How long this process may take to shut down after its console was closed. Windows may allow less.
const SHUTDOWN_GRACE_PERIOD: Duration = Duration::from_secs(20);

/// A handler for console events such as Ctrl-C. It returns whether the process keeps running.
type Handler = Box<dyn FnMut(u32) -> bool + Send>;

static HANDLERS: Mutex<Vec<Handler>> = Mutex::new(Vec::new());

#[derive(Debug)]
pub(super) struct Process(OwnedHandle);

impl Process {
    pub(super) fn open(id: u32) -> io::Result<Self> {
        // SAFETY: `OpenProcess` accepts any ID, and returns null or a new handle that nothing else owns.
        unsafe { take_handle(OpenProcess(PROCESS_SYNCHRONIZE | PROCESS_TERMINATE, 0, id)) }.map(Self)
    }

    pub(super) fn terminate(&self) -> io::Result<()> {
        self.kill()
    }

    pub(super) fn kill(&self) -> io::Result<()> {
        // SAFETY: `self` keeps the process's handle open.
        match check(unsafe { TerminateProcess(self.0.as_raw_handle(), KILLED_EXIT_CODE) }) {
            // `TerminateProcess` fails for a process that has already exited, which counts as success here.
            Err(_) if self.wait_at_most(Duration::ZERO) => Ok(()),
            result => result,
        }
    }

    pub(super) fn wait_at_most(&self, timeout: Duration) -> bool {
        let timeout = u32::try_from(timeout.as_millis()).unwrap_or(INFINITE);
        // SAFETY: `self` keeps the process's handle open.
        unsafe { WaitForSingleObject(self.0.as_raw_handle(), timeout) == WAIT_OBJECT_0 }
    }
}

pub(super) fn exists(id: u32) -> bool {
    match Process::open(id) {
        Ok(process) => !process.wait_at_most(Duration::ZERO),
        // Windows reports an unused ID as an invalid parameter. Any other error means that the process
        // exists.
        Err(error) => error.raw_os_error() != Some(ERROR_INVALID_PARAMETER.cast_signed()),
    }
}

pub(super) fn on_stop_signals(mut handler: impl FnMut(StopSignal) + Send + 'static) -> io::Result<()> {
    add_handler(Box::new(move |event| {
        handler(StopSignal { number: event.cast_signed(), is_hangup: false });
        true
    }))
}

pub(super) fn flag_first_stop_signal(is_stopping: &Arc<AtomicBool>) -> io::Result<()> {
    let is_stopping = Arc::clone(is_stopping);
    add_handler(Box::new(move |_| {
        // The process survives the first signal, but not a second one.
        let was_stopping = is_stopping.swap(true, Ordering::SeqCst);
        !was_stopping
    }))
}

fn add_handler(handler: Handler) -> io::Result<()> {
    let mut handlers = HANDLERS.lock().unwrap_or_else(PoisonError::into_inner);
    if handlers.is_empty() {
        // SAFETY: `dispatch` has the signature of a `HandlerRoutine`, and is part of the executable, so it's
        // never unloaded.
        check(unsafe { SetConsoleCtrlHandler(Some(dispatch), 1) })?;
    }
    handlers.push(handler);
    Ok(())
}

/// Passes a console event to all handlers. Windows calls this function in a new thread.
extern "system" fn dispatch(event: u32) -> i32 {
    let mut keeps_running = true;
    for handler in HANDLERS.lock().unwrap_or_else(PoisonError::into_inner).iter_mut() {
        keeps_running &= handler(event);
    }

    // For any event other than Ctrl-C and Ctrl-Break, Windows kills the process as soon as this function
    // returns. Sleeping gives the other threads time to shut down.
    if keeps_running && ![CTRL_C_EVENT, CTRL_BREAK_EVENT].contains(&event) {
        thread::sleep(SHUTDOWN_GRACE_PERIOD);
    }
    keeps_running.into()
}

pub(super) fn keep_new_files_private() {}

pub(super) fn disable_core_dumps() -> io::Result<()> {
    // `SEM_NOGPFAULTERRORBOX` prevents Windows Error Reporting from being invoked after a crash.
    // SAFETY: `GetErrorMode` and `SetErrorMode` only take and return flags, and have no preconditions.
    unsafe { SetErrorMode(GetErrorMode() | SEM_NOGPFAULTERRORBOX) };
    Ok(())
}

pub(super) fn block_debuggers() -> io::Result<()> {
    Ok(())
}

pub(super) fn lock_memory() -> Result<(), LockMemoryError> {
    Err(LockMemoryError::Unsupported)
}

pub(super) fn raise_open_file_limit() -> Result<(), (Option<u64>, io::Error)> {
    // There is nothing to raise, because Windows already allows each process 16 million handles.
    Ok(())
}

pub(super) fn act_as_owner_of(_: &std::path::Path) -> io::Result<bool> {
    Ok(false)
}

pub(super) fn leave_terminal() {}

pub(super) fn host_name() -> String {
    env::var("COMPUTERNAME").unwrap_or_default()
}

/// Takes ownership of the handle that a Win32 function has just returned, or returns the function's error.
///
/// # Safety
///
/// `handle` must be null, or an open handle that nothing else owns.
unsafe fn take_handle(handle: HANDLE) -> io::Result<OwnedHandle> {
    if handle.is_null() {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the caller guarantees that `handle` is open and has no other owner.
    Ok(unsafe { OwnedHandle::from_raw_handle(handle) })
}
