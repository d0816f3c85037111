//! What only Linux can do: handles of processes, locked memory, and a user for each thread.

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

#[derive(Debug)]
pub(in crate::process) struct Handle(OwnedFd);

impl Handle {
    /// Returns `None` if there are no handles.
    pub(super) fn open(pid: Pid) -> io::Result<Option<Self>> {
        if crate::is_portable() {
            return Ok(None);
        }
        match pidfd_open(pid, PidfdFlags::empty()) {
            // Linux has them since 5.3. Amazon Linux 2 and RHEL 8 have older kernels.
            Err(Errno::NOSYS) => Ok(None),
            opened => Ok(Some(Self(opened?))),
        }
    }

    pub(super) fn send(&self, signal: Signal) -> io::Result<()> {
        Ok(pidfd_send_signal(&self.0, signal)?)
    }

    pub(super) fn wait_at_most(&self, limit: Duration) -> bool {
        let mut watched = [PollFd::new(&self.0, PollFlags::IN)];
        let limit = Timespec::try_from(limit).ok();
        retry_on_intr(|| poll(&mut watched, limit.as_ref())).is_ok_and(|ready| ready > 0)
    }
}

pub(super) fn lock_memory() -> Result<(), LockMemoryError> {
    let unlimited = Rlimit { current: None, maximum: None };
    if getrlimit(Resource::Memlock).current.is_some() && setrlimit(Resource::Memlock, unlimited).is_err() {
        return Err(LockMemoryError::Limited);
    }
    // Pages are locked at their first use. Otherwise each thread's stack would take its full size at once.
    mlockall(MlockAllFlags::CURRENT | MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT)
        .map_err(|error| LockMemoryError::Refused(error.into()))
}

pub(super) fn act_as(user: u32, group: u32) -> io::Result<()> {
    let user = Uid::from_raw(user);
    set_thread_groups(&[])?;
    set_thread_gid(Gid::from_raw(group))?;
    // The saved ID keeps the user from tracing this thread. Programs that it runs don't inherit that.
    Ok(set_thread_res_uid(user, user, Uid::ROOT)?)
}

pub(in crate::process) fn become_root() -> io::Result<()> {
    set_thread_res_uid(Uid::ROOT, Uid::ROOT, Uid::ROOT)?;
    Ok(set_thread_gid(Gid::ROOT)?)
}
