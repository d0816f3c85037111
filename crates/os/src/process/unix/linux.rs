//! Process features that only Linux has: pidfds, locking all memory, and per-thread user IDs.

use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, retry_on_intr};
use rustix::mm::{MlockAllFlags, mlockall};
use rustix::process::{
    Gid, Pid, PidfdFlags, Resource, Rlimit, Signal, Uid, getrlimit, pidfd_open, pidfd_send_signal, setrlimit,
};
use rustix::thread::{set_thread_gid, set_thread_groups, set_thread_res_uid};

use crate::process::LockMemoryError;

/// A pidfd, which keeps referring to the same process even after the process's ID is reused.
#[derive(Debug)]
pub(in crate::process) struct Handle(OwnedFd);

impl Handle {
    /// Opens a pidfd for a process. Returns `None` in portable mode, and if the kernel has no pidfds.
    pub(super) fn open(pid: Pid) -> io::Result<Option<Self>> {
        if crate::is_portable() {
            return Ok(None);
        }

        match pidfd_open(pid, PidfdFlags::empty()) {
            Ok(pidfd) => Ok(Some(Self(pidfd))),
            // Kernels before 5.3, such as those of Amazon Linux 2 and RHEL 8, have no pidfds.
            Err(Errno::NOSYS) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    pub(super) fn send(&self, signal: Signal) -> io::Result<()> {
        Ok(pidfd_send_signal(&self.0, signal)?)
    }

    pub(super) fn wait_at_most(&self, timeout: Duration) -> bool {
        // A pidfd becomes readable when its process exits.
        let mut watched = [PollFd::new(&self.0, PollFlags::IN)];
        let timeout = Timespec::try_from(timeout).ok();
        retry_on_intr(|| poll(&mut watched, timeout.as_ref())).is_ok_and(|ready| ready > 0)
    }
}

pub(super) fn lock_memory() -> Result<(), LockMemoryError> {
    let unlimited = Rlimit { current: None, maximum: None };
    let is_limited = getrlimit(Resource::Memlock).current.is_some();
    if is_limited && setrlimit(Resource::Memlock, unlimited).is_err() {
        return Err(LockMemoryError::Limited);
    }

    // `ONFAULT` locks each page at its first use. Otherwise every thread's stack would occupy its full size
    // at once.
    mlockall(MlockAllFlags::CURRENT | MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT)
        .map_err(|error| LockMemoryError::Refused(error.into()))
}

/// Switches the calling thread from root to another user and group, in a way that [`become_root`] can undo.
pub(super) fn act_as(user: u32, group: u32) -> io::Result<()> {
    let user = Uid::from_raw(user);
    set_thread_groups(&[])?;
    set_thread_gid(Gid::from_raw(group))?;

    // Root remains the saved user ID, which lets `become_root` switch back, and prevents the user from
    // tracing this thread. Programs that the thread runs don't inherit the saved ID.
    Ok(set_thread_res_uid(user, user, Uid::ROOT)?)
}

pub(in crate::process) fn become_root() -> io::Result<()> {
    set_thread_res_uid(Uid::ROOT, Uid::ROOT, Uid::ROOT)?;
    Ok(set_thread_gid(Gid::ROOT)?)
}
