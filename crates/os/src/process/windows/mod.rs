//! Processes on Windows.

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
pub(super) use self::children::{Foreground, Members, read_without_waiting, spawn_daemon};
use super::{LockMemoryError, StopSignal};
use crate::windows::check;

pub(super) const KILL_COMMAND: &str = "taskkill /f /pid";
/// The exit code of a killed process, as `taskkill` sets it.
const KILLED: u32 = 1;
/// How long a process can go on after its console was closed. Windows may allow less.
const LAST_MOMENTS: Duration = Duration::from_secs(20);

/// Gets an event of the console, and returns whether the process goes on.
type Handler = Box<dyn FnMut(u32) -> bool + Send>;

static HANDLERS: Mutex<Vec<Handler>> = Mutex::new(Vec::new());

#[derive(Debug)]
pub(super) struct Process(OwnedHandle);

impl Process {
    pub(super) fn open(id: u32) -> io::Result<Self> {
        // SAFETY: the call takes any id, and returns a new handle.
        unsafe { owned(OpenProcess(PROCESS_SYNCHRONIZE | PROCESS_TERMINATE, 0, id)) }.map(Self)
    }

    pub(super) fn terminate(&self) -> io::Result<()> {
        self.kill()
    }

    pub(super) fn kill(&self) -> io::Result<()> {
        // SAFETY: the handle is open.
        let killed = check(unsafe { TerminateProcess(self.0.as_raw_handle(), KILLED) });
        // The call refuses a process that has ended.
        killed.or_else(|error| if self.wait_at_most(Duration::ZERO) { Ok(()) } else { Err(error) })
    }

    pub(super) fn wait_at_most(&self, limit: Duration) -> bool {
        let limit = u32::try_from(limit.as_millis()).unwrap_or(INFINITE);
        // SAFETY: the handle is open.
        unsafe { WaitForSingleObject(self.0.as_raw_handle(), limit) == WAIT_OBJECT_0 }
    }
}

pub(super) fn exists(id: u32) -> bool {
    match Process::open(id) {
        Ok(process) => !process.wait_at_most(Duration::ZERO),
        Err(error) => error.raw_os_error() != Some(ERROR_INVALID_PARAMETER.cast_signed()),
    }
}

pub(super) fn on_stop_signals(mut handle: impl FnMut(StopSignal) + Send + 'static) -> io::Result<()> {
    add_handler(Box::new(move |event| {
        handle(StopSignal { number: event.cast_signed(), is_hangup: false });
        true
    }))
}

pub(super) fn flag_first_stop_signal(is_set: &Arc<AtomicBool>) -> io::Result<()> {
    let is_set = Arc::clone(is_set);
    add_handler(Box::new(move |_| !is_set.swap(true, Ordering::SeqCst)))
}

fn add_handler(handler: Handler) -> io::Result<()> {
    let mut handlers = HANDLERS.lock().unwrap_or_else(PoisonError::into_inner);
    if handlers.is_empty() {
        // SAFETY: the function has the signature of a handler, and is a part of the program.
        check(unsafe { SetConsoleCtrlHandler(Some(dispatch), 1) })?;
    }
    handlers.push(handler);
    Ok(())
}

/// Handles an event of the console. Windows calls this in a new thread.
extern "system" fn dispatch(event: u32) -> i32 {
    let mut goes_on = true;
    for handler in HANDLERS.lock().unwrap_or_else(PoisonError::into_inner).iter_mut() {
        goes_on &= handler(event);
    }
    // After all other events, the process is killed as soon as this returns.
    if goes_on && ![CTRL_C_EVENT, CTRL_BREAK_EVENT].contains(&event) {
        thread::sleep(LAST_MOMENTS);
    }
    goes_on.into()
}

pub(super) fn keep_new_files_private() {}

pub(super) fn disable_core_dumps() -> io::Result<()> {
    // SAFETY: both calls only take and return flags. This one keeps Windows Error Reporting away.
    unsafe { SetErrorMode(GetErrorMode() | SEM_NOGPFAULTERRORBOX) };
    Ok(())
}

pub(super) fn refuse_debuggers() -> io::Result<()> {
    Ok(())
}

pub(super) fn lock_memory() -> Result<(), LockMemoryError> {
    Err(LockMemoryError::Unsupported)
}

pub(super) fn raise_limit_of_open_files() -> Result<(), (Option<u64>, io::Error)> {
    // A process can have 16 million handles.
    Ok(())
}

pub(super) fn act_as_owner_of(_: &std::path::Path) -> io::Result<bool> {
    Ok(false)
}

pub(super) fn leave_terminal() {}

pub(super) fn host_name() -> String {
    env::var("COMPUTERNAME").unwrap_or_default()
}

/// Takes the result of a call that returns a handle.
///
/// # Safety
///
/// The handle must be null, or open and without another owner.
unsafe fn owned(handle: HANDLE) -> io::Result<OwnedHandle> {
    if handle.is_null() {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the caller gives the handle away.
    Ok(unsafe { OwnedHandle::from_raw_handle(handle) })
}
