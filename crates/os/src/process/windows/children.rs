//! Child processes on Windows.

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

use super::{KILLED, add_handler, owned};
use crate::process::BY_SIGNAL;
use crate::windows::check;

/// The flags for a process that no event of this console reaches. It gets a hidden console, since without any
/// its children would open windows.
pub(super) const DETACHED: u32 = CREATE_NO_WINDOW | CREATE_NEW_PROCESS_GROUP;
/// The endings beside `.exe` that a shell tries for a command's name.
const ENDINGS: [&str; 3] = [".com", ".bat", ".cmd"];
/// The exit code that a shell of Unix reports after Ctrl-C.
const INTERRUPTED: u8 = BY_SIGNAL + 2;
/// The end of the values among which inherited handles are looked for. Handles are multiples of 4, and the
/// lowest free values are used first.
const HANDLES_END: usize = 0x4000;

#[derive(Debug)]
pub(in crate::process) struct Foreground {
    child: Child,
    _job: Option<OwnJob>,
}

/// A job object: a set of processes, which their children join.
#[derive(Debug)]
pub(in crate::process) struct Members(OwnedHandle);

/// A job with this process, whose members are killed if this process ends before it has dropped the job.
#[derive(Debug)]
struct OwnJob(Members);

struct Available(ChildStdout);

impl Foreground {
    pub(in crate::process) fn spawn(
        program: &OsStr,
        watcher: Option<&ChildStdin>,
        prepare: impl Fn(&mut Command) -> &mut Command,
    ) -> io::Result<Self> {
        // The console sends its events to the command, too. Without a handler or a job, the command still
        // runs.
        let _ = add_handler(Box::new(|_| true));
        let job = OwnJob::enter().ok();
        let child = prepare(&mut Command::new(program)).spawn().or_else(|error| {
            // `gradlew` is a script for Unix, beside `gradlew.bat`.
            let is_other = error.raw_os_error() == Some(ERROR_BAD_EXE_FORMAT.cast_signed());
            match find_script(program).filter(|_| is_other || error.kind() == ErrorKind::NotFound) {
                Some(script) => prepare(&mut Command::new(script)).spawn(),
                None => Err(error),
            }
        })?;

        // The job covers the time until this line arrives.
        if let Some(mut watcher) = watcher {
            let _ = writeln!(watcher, "{}", child.id());
        }
        Ok(Self { child, _job: job })
    }

    pub(in crate::process) fn wait(mut self) -> io::Result<u8> {
        Ok(match self.child.wait()?.code() {
            Some(STATUS_CONTROL_C_EXIT) => INTERRUPTED,
            code => code.and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX),
        })
    }
}

/// Finds a program such as `mvn.cmd` by its name without the ending. The standard library only tries `.exe`.
fn find_script(program: &OsStr) -> Option<PathBuf> {
    let is_bare = Path::new(program).file_name() == Some(program);
    let folders =
        if is_bare { env::split_paths(&env::var_os("PATH")?).collect() } else { vec![PathBuf::new()] };
    let names = ENDINGS.map(|ending| [program, ending.as_ref()].join(OsStr::new("")));
    // An empty entry of `PATH` must not mean the working directory.
    let folders = folders.iter().filter(|folder| !is_bare || !folder.as_os_str().is_empty());
    folders.flat_map(|folder| names.iter().map(|name| folder.join(name))).find(|path| path.is_file())
}

impl Members {
    pub(in crate::process) fn spawn(command: &mut Command) -> io::Result<(Child, Self)> {
        let members = Self::new()?;
        let mut child = command.spawn()?;
        // This fails if the child has ended already, which is no error.
        match members.add(child.as_raw_handle()) {
            Err(error) if child.try_wait()?.is_none() => child.kill().and(Err(error)),
            _ => Ok((child, members)),
        }
    }

    pub(in crate::process) fn kill(&self) -> io::Result<()> {
        // SAFETY: the handle is open.
        check(unsafe { TerminateJobObject(self.0.as_raw_handle(), KILLED) })
    }

    fn new() -> io::Result<Self> {
        // SAFETY: both arguments are optional, and the call returns a new handle.
        unsafe { owned(CreateJobObjectW(null(), null())) }.map(Self)
    }

    fn add(&self, process: HANDLE) -> io::Result<()> {
        // SAFETY: the job's handle is open, and the system checks the other one.
        check(unsafe { AssignProcessToJobObject(self.0.as_raw_handle(), process) })
    }

    fn set_limits(&self, flags: u32) -> io::Result<()> {
        let mut limits = JOBOBJECT_EXTENDED_LIMIT_INFORMATION::default();
        limits.BasicLimitInformation.LimitFlags = flags;
        let class = JobObjectExtendedLimitInformation;
        let size = size_of_val(&limits) as u32;
        // SAFETY: the handle is open, and the structure is that of the class.
        check(unsafe {
            SetInformationJobObject(self.0.as_raw_handle(), class, (&raw const limits).cast(), size)
        })
    }
}

impl OwnJob {
    /// Puts this process into a new job. Adding only the child would miss the processes that it starts at
    /// once.
    fn enter() -> io::Result<Self> {
        let members = Members::new()?;
        members.set_limits(JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE | JOB_OBJECT_LIMIT_BREAKAWAY_OK)?;
        // SAFETY: the call only returns a constant.
        members.add(unsafe { GetCurrentProcess() })?;
        Ok(Self(members))
    }
}

impl Drop for OwnJob {
    fn drop(&mut self) {
        // What the command has left running on purpose stays, as on Unix. The same call has succeeded before.
        let _ = self.0.set_limits(JOB_OBJECT_LIMIT_BREAKAWAY_OK);
    }
}

pub(in crate::process) fn spawn_daemon(command: &mut Command) -> io::Result<Child> {
    // A child inherits all handles that this process has inherited, and would keep the caller's pipes open.
    let values = (4..HANDLES_END).step_by(4).map(ptr::without_provenance_mut);
    let inherited: Vec<HANDLE> = values.filter(|handle| is_inheritable(*handle)).collect();
    let set_inheritance = |flag| {
        for handle in &inherited {
            // SAFETY: the system checks the handle, and the flag doesn't affect its owner.
            unsafe { SetHandleInformation(*handle, HANDLE_FLAG_INHERIT, flag) };
        }
    };
    set_inheritance(0);
    // Terminals and launchers end their jobs with the command. Some of those jobs forbid leaving them.
    let spawned = match command.creation_flags(DETACHED | CREATE_BREAKAWAY_FROM_JOB).spawn() {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => command.creation_flags(DETACHED).spawn(),
        spawned => spawned,
    };
    set_inheritance(HANDLE_FLAG_INHERIT);
    spawned
}

fn is_inheritable(handle: HANDLE) -> bool {
    let mut flags = 0;
    // SAFETY: the call fails for a value that is no handle.
    unsafe { GetHandleInformation(handle, &raw mut flags) != 0 && flags & HANDLE_FLAG_INHERIT != 0 }
}

pub(in crate::process) fn read_without_waiting(output: ChildStdout) -> io::Result<impl Read> {
    Ok(Available(output))
}

impl Read for Available {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let pipe = self.0.as_raw_handle();
        let mut len = 0;
        // SAFETY: the handle is open, and all other results are optional.
        match check(unsafe { PeekNamedPipe(pipe, null_mut(), 0, null_mut(), &raw mut len, null_mut()) }) {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(0),
            Err(error) => Err(error),
            Ok(()) if len == 0 => Err(ErrorKind::WouldBlock.into()),
            Ok(()) => self.0.read(buffer),
        }
    }
}
