//! Starts child processes on Windows.

use std::ffi::OsStr;
use std::io::{self, ErrorKind, Read, Write};
use std::os::windows::io::{AsRawHandle, OwnedHandle};
use std::os::windows::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command};
use std::ptr::{null, null_mut};
use std::{env, ptr};

use windows_sys::Win32::Foundation::{
    ERROR_BAD_EXE_FORMAT, GetHandleInformation, HANDLE, HANDLE_FLAG_INHERIT, STATUS_CONTROL_C_EXIT,
    SetHandleInformation,
};
use windows_sys::Win32::System::JobObjects::{
    AssignProcessToJobObject, CreateJobObjectW, JOB_OBJECT_LIMIT_BREAKAWAY_OK,
    JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE, JOBOBJECT_EXTENDED_LIMIT_INFORMATION,
    JobObjectExtendedLimitInformation, SetInformationJobObject, TerminateJobObject,
};
use windows_sys::Win32::System::Pipes::PeekNamedPipe;
use windows_sys::Win32::System::Threading::{
    CREATE_BREAKAWAY_FROM_JOB, CREATE_NEW_PROCESS_GROUP, CREATE_NO_WINDOW, GetCurrentProcess,
};

use super::{KILLED_EXIT_CODE, add_handler, take_handle};
use crate::process::SIGNAL_EXIT_OFFSET;
use crate::windows::check;

/// The creation flags that shield a process from this console's events, such as Ctrl-C. The process gets a
/// hidden console, because without a console its own children would open windows.
pub(super) const DETACHED: u32 = CREATE_NO_WINDOW | CREATE_NEW_PROCESS_GROUP;
/// The extensions other than `.exe` that a shell tries when it looks up a command.
const SCRIPT_EXTENSIONS: [&str; 3] = [".com", ".bat", ".cmd"];
/// The exit code that a Unix shell reports after Ctrl-C, whose signal `SIGINT` has the number 2.
const INTERRUPTED_EXIT_CODE: u8 = SIGNAL_EXIT_OFFSET + 2;
/// The handle value at which the search for inherited handles stops. Handles are multiples of 4, and Windows
/// uses the lowest free values first.
const HANDLE_SEARCH_END: usize = 0x4000;

#[derive(Debug)]
pub(in crate::process) struct Foreground {
    child: Child,
    _job: Option<KillOnExitJob>,
}

/// A job object: a set of processes, which the children of its members join automatically.
#[derive(Debug)]
pub(in crate::process) struct ProcessGroup(OwnedHandle);

/// A job object that contains this process. If this process exits without dropping the value, Windows kills
/// all members of the job.
#[derive(Debug)]
struct KillOnExitJob(ProcessGroup);

/// A child's output that fails with `WouldBlock` instead of waiting for data.
struct NonBlockingOutput(ChildStdout);

impl Foreground {
    pub(in crate::process) fn spawn(
        program: &OsStr,
        watchdog: Option<&ChildStdin>,
        prepare: impl Fn(&mut Command) -> &mut Command,
    ) -> io::Result<Self> {
        // The console sends events such as Ctrl-C to the child too, so this process ignores them. The child
        // runs even if the handler or the job can't be set up.
        let _ = add_handler(Box::new(|_| true));
        let job = KillOnExitJob::enter().ok();

        let child = match prepare(&mut Command::new(program)).spawn() {
            Ok(child) => child,
            Err(error) => match find_script(program) {
                Some(script) if is_missing_or_not_executable(&error) => {
                    prepare(&mut Command::new(script)).spawn()?
                }
                _ => return Err(error),
            },
        };

        // Tell the watchdog the child's process ID. On Unix the child does that, in case the parent is killed
        // first. Here the job object would then kill the child.
        if let Some(mut watchdog) = watchdog {
            let _ = writeln!(watchdog, "{}", child.id());
        }
        Ok(Self { child, _job: job })
    }

    pub(in crate::process) fn wait(mut self) -> io::Result<u8> {
        Ok(match self.child.wait()?.code() {
            Some(STATUS_CONTROL_C_EXIT) => INTERRUPTED_EXIT_CODE,
            code => code.and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX),
        })
    }
}

/// Returns whether a program failed to start because its file is missing or isn't a Windows executable. For
/// example, `gradlew` is a Unix script, and Windows must run `gradlew.bat` beside it.
fn is_missing_or_not_executable(error: &io::Error) -> bool {
    error.raw_os_error() == Some(ERROR_BAD_EXE_FORMAT.cast_signed()) || error.kind() == ErrorKind::NotFound
}

/// Finds a program such as `mvn.cmd` by its name without the extension. The standard library tries only
/// `.exe`.
fn find_script(program: &OsStr) -> Option<PathBuf> {
    let names = SCRIPT_EXTENSIONS.map(|extension| [program, extension.as_ref()].join(OsStr::new("")));

    let has_directory = Path::new(program).file_name() != Some(program);
    if has_directory {
        return names.into_iter().map(PathBuf::from).find(|path| path.is_file());
    }

    let search_path = env::var_os("PATH")?;
    env::split_paths(&search_path)
        // An empty entry in `PATH` must not stand for the working directory.
        .filter(|directory| !directory.as_os_str().is_empty())
        .flat_map(|directory| names.iter().map(move |name| directory.join(name)))
        .find(|path| path.is_file())
}

impl ProcessGroup {
    pub(in crate::process) fn spawn(command: &mut Command) -> io::Result<(Child, Self)> {
        let group = Self::new()?;
        let mut child = command.spawn()?;

        // Adding a child that has already exited fails harmlessly. A child that is still running is killed
        // instead, because `kill` couldn't reach it outside the job.
        match group.add(child.as_raw_handle()) {
            Err(error) if child.try_wait()?.is_none() => child.kill().and(Err(error)),
            _ => Ok((child, group)),
        }
    }

    pub(in crate::process) fn kill(&self) -> io::Result<()> {
        // SAFETY: `self` keeps the job's handle open.
        check(unsafe { TerminateJobObject(self.0.as_raw_handle(), KILLED_EXIT_CODE) })
    }

    fn new() -> io::Result<Self> {
        // SAFETY: both arguments may be null. `CreateJobObjectW` returns null or a new handle that nothing
        // else owns.
        unsafe { take_handle(CreateJobObjectW(null(), null())) }.map(Self)
    }

    fn add(&self, process: HANDLE) -> io::Result<()> {
        // SAFETY: `self` keeps the job's handle open, and Windows validates `process`.
        check(unsafe { AssignProcessToJobObject(self.0.as_raw_handle(), process) })
    }

    fn set_limits(&self, flags: u32) -> io::Result<()> {
        let mut limits = JOBOBJECT_EXTENDED_LIMIT_INFORMATION::default();
        limits.BasicLimitInformation.LimitFlags = flags;
        let class = JobObjectExtendedLimitInformation;
        let size = size_of_val(&limits) as u32;

        // SAFETY: `self` keeps the job's handle open. `limits` has `size` bytes, and is the structure that
        // Windows expects for `class`.
        check(unsafe {
            SetInformationJobObject(self.0.as_raw_handle(), class, (&raw const limits).cast(), size)
        })
    }
}

impl KillOnExitJob {
    /// Puts this process into a new job, which its future children join. Adding a child after its start would
    /// miss the processes that the child starts immediately.
    fn enter() -> io::Result<Self> {
        let job = ProcessGroup::new()?;
        job.set_limits(JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE | JOB_OBJECT_LIMIT_BREAKAWAY_OK)?;
        // SAFETY: `GetCurrentProcess` has no preconditions, and returns a constant pseudo handle.
        job.add(unsafe { GetCurrentProcess() })?;
        Ok(Self(job))
    }
}

impl Drop for KillOnExitJob {
    fn drop(&mut self) {
        // Remove the limit that kills the members. As on Unix, processes that the child has left running then
        // survive a normal exit. The result is ignored because the same call succeeded in `enter`.
        let _ = self.0.set_limits(JOB_OBJECT_LIMIT_BREAKAWAY_OK);
    }
}

pub(in crate::process) fn spawn_daemon(command: &mut Command) -> io::Result<Child> {
    // Inheritance is turned off for all handles while the daemon starts. Otherwise the daemon would inherit
    // the pipes of this process's caller, and keep them open.
    let candidates = (4..HANDLE_SEARCH_END).step_by(4).map(ptr::without_provenance_mut);
    let inheritable: Vec<HANDLE> = candidates.filter(|handle| is_inheritable(*handle)).collect();
    set_inheritable(&inheritable, false);

    // Terminals and launchers kill their job object when the command exits, so the daemon breaks away from
    // the job. If the job forbids that, the daemon is started inside it.
    let result = match command.creation_flags(DETACHED | CREATE_BREAKAWAY_FROM_JOB).spawn() {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => command.creation_flags(DETACHED).spawn(),
        result => result,
    };

    set_inheritable(&inheritable, true);
    result
}

fn set_inheritable(handles: &[HANDLE], is_inheritable: bool) {
    let flags = if is_inheritable { HANDLE_FLAG_INHERIT } else { 0 };
    for handle in handles {
        // SAFETY: Windows validates the handle, and the inheritance flag doesn't affect how the handle's
        // owner can use it.
        unsafe { SetHandleInformation(*handle, HANDLE_FLAG_INHERIT, flags) };
    }
}

fn is_inheritable(handle: HANDLE) -> bool {
    let mut flags = 0;
    // SAFETY: `GetHandleInformation` merely fails for a value that isn't a handle, and `flags` is valid for a
    // write.
    unsafe { GetHandleInformation(handle, &raw mut flags) != 0 && flags & HANDLE_FLAG_INHERIT != 0 }
}

pub(in crate::process) fn read_without_waiting(output: ChildStdout) -> io::Result<impl Read> {
    Ok(NonBlockingOutput(output))
}

impl Read for NonBlockingOutput {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let pipe = self.0.as_raw_handle();
        let mut available_len = 0;

        // SAFETY: `self` keeps the pipe's handle open, `available_len` is valid for a write, and the other
        // pointers may be null.
        match check(unsafe {
            PeekNamedPipe(pipe, null_mut(), 0, null_mut(), &raw mut available_len, null_mut())
        }) {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(0),
            Err(error) => Err(error),
            Ok(()) if available_len == 0 => Err(ErrorKind::WouldBlock.into()),
            Ok(()) => self.0.read(buffer),
        }
    }
}
