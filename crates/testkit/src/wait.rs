//! Waits for conditions, always with a time limit.

use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::fd::BorrowedFd;
use std::thread;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, pidfd_open};

/// Calls `done` until it returns true: every millisecond at first, and every 100 ms after two seconds.
///
/// # Panics
///
/// When it doesn't within `limit`; the message names `what`.
#[track_caller]
pub fn wait_until(what: &str, limit: Duration, mut done: impl FnMut() -> bool) {
    let began = Instant::now();
    while !done() {
        assert!(began.elapsed() < limit, "timed out after {limit:?} waiting until {what}");
        // Many conditions start a process, which would keep a core busy during a long wait.
        thread::sleep((began.elapsed() / 20).clamp(Duration::from_millis(1), Duration::from_millis(100)));
    }
}

/// Returns a TCP port of the loopback interface that is free now.
///
/// The port is left in the state `TIME_WAIT`, so for a minute the system gives it to nobody else. A server that sets `SO_REUSEADDR`
/// can listen there, as nearly all do.
///
/// # Panics
///
/// When the system has none left.
#[track_caller]
pub fn free_port() -> u16 {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port on the loopback");
    let address = listener.local_addr().expect("the port just bound");
    let _client = TcpStream::connect(address).expect("a connection on the loopback");
    // The side that closes first waits.
    drop(listener.accept().expect("the connection just made"));
    address.port()
}

/// Waits until a process has ended. Returns false after `limit`. A zombie counts as ended.
pub(crate) fn wait_for_end(pid: u32, limit: Duration) -> bool {
    let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw) else { return true };
    match pidfd_open(pid, PidfdFlags::empty()) {
        Ok(process) => is_ready(rustix::fd::AsFd::as_fd(&process), limit),
        Err(rustix::io::Errno::SRCH) => true,
        // Linux before 5.3 lacks the call, and some sandboxes forbid it.
        Err(_) => poll_for_end(pid, limit),
    }
}

fn poll_for_end(pid: Pid, limit: Duration) -> bool {
    let began = Instant::now();
    let stat = format!("/proc/{}/stat", pid.as_raw_nonzero());

    while std::fs::read_to_string(&stat).is_ok_and(|stat| !stat.contains(") Z ")) {
        if began.elapsed() >= limit {
            return false;
        }
        thread::sleep(Duration::from_millis(5));
    }
    true
}

/// Waits until a descriptor can be read. Returns false after `limit`.
fn is_ready(descriptor: BorrowedFd<'_>, limit: Duration) -> bool {
    let deadline = Instant::now() + limit;
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let left = Timespec { tv_sec: left.as_secs().cast_signed(), tv_nsec: left.subsec_nanos().into() };
        match poll(&mut [PollFd::new(&descriptor, PollFlags::IN)], Some(&left)) {
            Ok(0) => return false,
            Ok(_) => return true,
            Err(rustix::io::Errno::INTR) => {}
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
        let ended_early = poll_for_end(Pid::from_child(&child), Duration::from_millis(20));

        child.kill().unwrap();
        assert!(!ended_early && poll_for_end(Pid::from_child(&child), Duration::from_secs(30)));
        child.wait().unwrap();
    }
}
