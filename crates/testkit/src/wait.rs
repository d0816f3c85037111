//! Waits for a condition or for a process to exit, always with a time limit. Also finds free TCP ports.

use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::fd::{AsFd, BorrowedFd};
use std::thread;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, pidfd_open};

/// Calls `done` until it returns true. The delay between calls grows from 1 ms to 100 ms over two seconds.
///
/// # Panics
///
/// Panics if `done` doesn't return true within `limit`. The message ends with "waiting until" and `what`.
#[track_caller]
pub fn wait_until(what: &str, limit: Duration, mut done: impl FnMut() -> bool) {
    let started = Instant::now();
    while !done() {
        assert!(started.elapsed() < limit, "timed out after {limit:?} waiting until {what}");

        // Back off over time. Many conditions start a process, so polling at a high rate would keep a CPU
        // core busy during a long wait.
        let delay = (started.elapsed() / 20).clamp(Duration::from_millis(1), Duration::from_millis(100));
        thread::sleep(delay);
    }
}

/// Returns a currently free TCP port on the loopback interface.
///
/// The port is left in the state `TIME_WAIT`, so that for a minute, the system doesn't assign it to another
/// socket. A server can still listen on the port if it sets `SO_REUSEADDR`, as nearly all servers do.
///
/// # Panics
///
/// Panics if the system has no free port.
#[track_caller]
pub fn free_port() -> u16 {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port on the loopback");
    let address = listener.local_addr().expect("the port just bound");

    // The side that closes a connection first enters `TIME_WAIT`, so close the listener's side before the
    // client.
    let _client = TcpStream::connect(address).expect("a connection on the loopback");
    drop(listener.accept().expect("the connection just made"));
    address.port()
}

/// Waits until a process has exited, and returns false if it's still running after `limit`. A zombie counts
/// as having exited.
pub(crate) fn wait_for_exit(pid: u32, limit: Duration) -> bool {
    // No running process can have an invalid ID.
    let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw) else { return true };

    match pidfd_open(pid, PidfdFlags::empty()) {
        // A pidfd becomes readable when its process exits.
        Ok(pidfd) => wait_until_readable(pidfd.as_fd(), limit),
        // The process no longer exists.
        Err(Errno::SRCH) => true,
        // Fall back to polling, because Linux before 5.3 doesn't have `pidfd_open`, and some sandboxes forbid
        // it.
        Err(_) => poll_for_exit(pid, limit),
    }
}

/// Polls `/proc` until a process is gone or is a zombie. Returns false if it's still running after `limit`.
fn poll_for_exit(pid: Pid, limit: Duration) -> bool {
    let started = Instant::now();
    let stat_path = format!("/proc/{}/stat", pid.as_raw_nonzero());

    // The process's state follows its parenthesized name, and `Z` means zombie.
    while std::fs::read_to_string(&stat_path).is_ok_and(|stat| !stat.contains(") Z ")) {
        if started.elapsed() >= limit {
            return false;
        }
        thread::sleep(Duration::from_millis(5));
    }
    true
}

/// Waits until a file descriptor is readable. Returns false if it isn't readable after `limit`.
fn wait_until_readable(descriptor: BorrowedFd<'_>, limit: Duration) -> bool {
    let deadline = Instant::now() + limit;
    loop {
        let remaining = deadline.saturating_duration_since(Instant::now());
        let timeout =
            Timespec { tv_sec: remaining.as_secs().cast_signed(), tv_nsec: remaining.subsec_nanos().into() };

        match poll(&mut [PollFd::new(&descriptor, PollFlags::IN)], Some(&timeout)) {
            Ok(0) => return false,
            Ok(_) => return true,
            Err(Errno::INTR) => {}
            Err(error) => panic!("poll failed: {error}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn end_of_a_process_is_seen_without_pidfd() {
        let mut child = std::process::Command::new("sleep").arg("60").spawn().unwrap();
        let ended_early = poll_for_exit(Pid::from_child(&child), Duration::from_millis(20));

        child.kill().unwrap();
        assert!(!ended_early && poll_for_exit(Pid::from_child(&child), Duration::from_secs(30)));
        child.wait().unwrap();
    }
}
