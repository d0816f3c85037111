//! The implementation of [`crate::process`] for Linux and macOS. The parent module documents each function.

mod children;
#[cfg(target_os = "linux")]
pub(super) mod linux;
mod signal_origin;

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use std::{fs, io, thread};

use rustix::fs::Mode;
use rustix::io::Errno;
use rustix::process::{
    Pid, Resource, Rlimit, Signal, geteuid, getrlimit, kill_process, setrlimit, test_kill_process,
};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::flag;
use signal_hook::iterator::Signals;

pub(super) use self::children::{
    ChildChannel, Foreground, ParentChannel, ProcessGroup, read_without_waiting, spawn_daemon,
};
use super::{LockMemoryError, StopSignal};

pub(super) const KILL_COMMAND: &str = "kill -9";
const STOP_SIGNALS: [i32; 3] = [SIGHUP, SIGINT, SIGTERM];
/// How long to sleep before checking whether a process has exited, if there is no handle to wait on.
const EXIT_POLL_DELAY: Duration = Duration::from_millis(20);
/// `OPEN_MAX` on macOS, which rejects a higher limit even if it reports the hard limit as unlimited
/// (setrlimit(2), COMPATIBILITY).
const MAX_OPEN_FILES: u64 = 10240;
/// The size to which a daemon grows its descriptor table at startup.
const RESERVED_DESCRIPTORS: i32 = 256;

#[derive(Debug)]
pub(super) enum Process {
    #[cfg(target_os = "linux")]
    Handle(linux::Handle),
    Id(Pid),
}

impl Process {
    pub(super) fn open(id: u32) -> io::Result<Self> {
        let pid = to_pid(id).ok_or(Errno::SRCH)?;

        #[cfg(target_os = "linux")]
        if let Some(handle) = linux::Handle::open(pid)? {
            return Ok(Self::Handle(handle));
        }

        if exists(id) { Ok(Self::Id(pid)) } else { Err(Errno::SRCH.into()) }
    }

    pub(super) fn terminate(&self) -> io::Result<()> {
        self.send(Signal::TERM)
    }

    pub(super) fn kill(&self) -> io::Result<()> {
        self.send(Signal::KILL)
    }

    pub(super) fn wait_at_most(&self, timeout: Duration) -> bool {
        match self {
            #[cfg(target_os = "linux")]
            Self::Handle(handle) => handle.wait_at_most(timeout),
            Self::Id(pid) => {
                thread::sleep(timeout.min(EXIT_POLL_DELAY));
                test_kill_process(*pid) == Err(Errno::SRCH)
            }
        }
    }

    fn send(&self, signal: Signal) -> io::Result<()> {
        match self {
            #[cfg(target_os = "linux")]
            Self::Handle(handle) => handle.send(signal),
            Self::Id(pid) => Ok(kill_process(*pid, signal)?),
        }
    }
}

pub(super) fn exists(id: u32) -> bool {
    to_pid(id).is_some_and(|pid| test_kill_process(pid) != Err(Errno::SRCH))
}

/// Converts a process ID. Returns `None` for 0 and for IDs that are negative as an `i32`, because `kill`
/// treats those as process groups.
fn to_pid(id: u32) -> Option<Pid> {
    i32::try_from(id).ok().and_then(Pid::from_raw)
}

pub(super) fn on_stop_signals(mut handler: impl FnMut(StopSignal) + Send + 'static) -> io::Result<()> {
    let mut signals = Signals::new(STOP_SIGNALS)?;
    thread::Builder::new().name("signals".to_owned()).spawn(move || {
        for number in signals.forever() {
            handler(StopSignal { number, is_hangup: number == SIGHUP });
        }
    })?;
    Ok(())
}

pub(super) fn flag_first_stop_signal(is_stopping: &Arc<AtomicBool>) -> io::Result<()> {
    for signal in STOP_SIGNALS {
        // The actions run in this order. The first one terminates the process if an earlier signal has set
        // `is_stopping`, so it must run before the second one sets `is_stopping` for this signal.
        flag::register_conditional_default(signal, Arc::clone(is_stopping))?;
        flag::register(signal, Arc::clone(is_stopping))?;
    }
    Ok(())
}

pub(super) fn keep_new_files_private() {
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
}

pub(super) fn disable_core_dumps() -> io::Result<()> {
    Ok(setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) })?)
}

pub(super) fn block_debuggers() -> io::Result<()> {
    #[cfg(target_os = "linux")]
    if !crate::is_portable() {
        rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable)?;
    }
    Ok(())
}

pub(super) fn lock_memory() -> Result<(), LockMemoryError> {
    #[cfg(target_os = "linux")]
    if !crate::is_portable() {
        return linux::lock_memory();
    }
    Err(LockMemoryError::Unsupported)
}

pub(super) fn raise_open_file_limit() -> Result<(), (Option<u64>, io::Error)> {
    // Briefly using a high descriptor makes Linux grow the descriptor table now. Once the process has several
    // threads, each growth waits for an RCU grace period, which takes more than 10 ms.
    let _ = rustix::io::fcntl_dupfd_cloexec(io::stderr(), RESERVED_DESCRIPTORS - 1);

    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let mut result = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });

    // macOS may reject its own hard limit, so try again with the highest limit that it accepts.
    if result.is_err() && crate::is_portable() && current.is_some_and(|current| current < MAX_OPEN_FILES) {
        result = setrlimit(Resource::Nofile, Rlimit { current: Some(MAX_OPEN_FILES), maximum });
    }
    result.map_err(|error| (current, error.into()))
}

#[allow(unsafe_code)]
pub(super) fn act_as_owner_of(directory: &Path) -> io::Result<bool> {
    let Ok(metadata) = fs::metadata(directory) else { return Ok(false) };
    let user = metadata.uid();
    let group = metadata.gid();
    if user == 0 || !geteuid().is_root() {
        return Ok(false);
    }

    #[cfg(target_os = "linux")]
    if !crate::is_portable() {
        return linux::act_as(user, group).map(|()| true);
    }

    // SAFETY: `setgroups` reads one group ID, which `group` provides. `setgid` and `setuid` take no pointers.
    let succeeded = unsafe {
        libc::setgroups(1, &raw const group) == 0 && libc::setgid(group) == 0 && libc::setuid(user) == 0
    };
    if succeeded { Ok(true) } else { Err(io::Error::last_os_error()) }
}

pub(super) fn leave_terminal() {
    // The result is ignored. `setsid` fails only for the leader of a process group, such as a system service,
    // which has no terminal.
    let _ = rustix::process::setsid();
}

pub(super) fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}
