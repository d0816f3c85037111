//! A daemon that lives as long as the process that started it, for `strongroom run`.

use std::io::{self, BufRead};
use std::os::fd::OwnedFd;
use std::sync::mpsc::Sender;

use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

/// Sends `end` when standard input ends: a pipe, which the system closes whatever ends the other process.
/// Each line in it is the id of a process that uses the cluster and is killed then.
pub(crate) fn watch_input(end: Sender<()>) -> io::Result<()> {
    std::thread::Builder::new().name("input".to_owned()).spawn(move || {
        let lines = io::stdin().lock().lines().map_while(Result::ok);
        // A handle keeps its process apart from a later one with the same id.
        let users: Vec<OwnedFd> = lines.filter_map(|line| open(&line)).collect();
        for user in users {
            // Most have ended.
            let _ = pidfd_send_signal(&user, Signal::KILL);
        }
        let _ = end.send(());
    })?;
    Ok(())
}

fn open(line: &str) -> Option<OwnedFd> {
    let pid = Pid::from_raw(line.trim().parse().ok()?)?;
    pidfd_open(pid, PidfdFlags::empty()).ok()
}
