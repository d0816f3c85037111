//! Finds, waits for and ends the descendants of this process.

use std::fs;

use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, set_child_subreaper, wait, waitpid};
use strongroom_explore::Exit;

use super::DAEMONS;

/// Kills the descendants that were started in its lifetime, when it's dropped.
pub(crate) struct Orphans {
    /// The children that this process has inherited, such as the `tee` of a script.
    earlier: Vec<Pid>,
}

impl Orphans {
    pub(crate) fn adopt() -> Self {
        // Without it, daemons would only be missed.
        let _ = set_child_subreaper(Some(getpid()));
        Self { earlier: running(None) }
    }
}

impl Drop for Orphans {
    fn drop(&mut self) {
        kill_all(self.earlier.drain(..));
    }
}

/// Kills all descendants but some children, waits for them, and returns the names of those that still ran.
///
/// It only signals children, whose ids no other process can get before this one has waited for them. Their own children then become
/// ours, since this process is a subreaper (prctl(2)).
pub(super) fn kill_all(spared: impl IntoIterator<Item = Pid>) -> Vec<String> {
    let mut names = Vec::new();
    let mut left: Vec<Pid> = spared.into_iter().collect();
    let mut has_tokens = false;
    loop {
        let mut found = children();
        found.retain(|(pid, _)| !left.contains(pid));
        if found.is_empty() {
            if has_tokens && let Some(daemons) = DAEMONS.get() {
                (daemons.clean_up_tokens)();
            }
            return names;
        }
        for (pid, name) in found {
            let is_token = serves_token(pid);
            has_tokens |= is_token;
            match kill_process(pid, Signal::KILL) {
                Ok(()) => _ = rustix::io::retry_on_intr(|| waitpid(Some(pid), WaitOptions::empty())),
                // It belongs to another user, as after sudo.
                Err(_) => left.push(pid),
            }
            names.extend(name.filter(|_| !is_token));
        }
    }
}

/// Waits for the children that have ended, and returns how they did.
pub(super) fn reap() -> Vec<(Pid, Exit)> {
    let ended = std::iter::from_fn(|| wait(WaitOptions::NOHANG).ok().flatten());
    let ended = ended.map(|(pid, status)| {
        (
            pid,
            status
                .terminating_signal()
                .map_or_else(|| Exit::Code(status.exit_status().unwrap_or(1)), Exit::Signal),
        )
    });
    ended.collect()
}

/// Returns the children that run, but one.
pub(super) fn running(spared: Option<Pid>) -> Vec<Pid> {
    children()
        .into_iter()
        .filter(|(pid, name)| name.is_some() && Some(*pid) != spared && !serves_token(*pid))
        .map(|(pid, _)| pid)
        .collect()
}

/// Returns whether a process is the daemon of a SoftHSM token, which the command doesn't know of.
fn serves_token(pid: Pid) -> bool {
    let line = fs::read(format!("/proc/{}/cmdline", pid.as_raw_nonzero())).unwrap_or_default();
    line.split(|byte| *byte == 0).skip(1).take(2).eq([&b"serve"[..], b"--token"])
}

/// Returns the children, with the names of those that haven't ended.
fn children() -> Vec<(Pid, Option<String>)> {
    let own = getpid().as_raw_nonzero().to_string();
    let child = |entry: fs::DirEntry| {
        let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
        let stat = fs::read(entry.path().join("stat")).ok()?;
        let stat = String::from_utf8_lossy(&stat);
        // proc_pid_stat(5): "pid (name) state parent ...". The name can have any character.
        let (name, rest) = stat.split_once('(')?.1.rsplit_once(')')?;
        let mut fields = rest.split_whitespace();
        let (state, parent) = (fields.next()?, fields.next()?);
        (parent == own).then(|| (pid, (state != "Z").then(|| name.to_owned())))
    };
    fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(child).collect()
}
