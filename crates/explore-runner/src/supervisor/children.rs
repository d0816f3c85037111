//! Finds, reaps and kills the descendants of the current process.
//!
//! The process must be a subreaper (prctl(2)). Orphaned descendants then become its direct children, so even
//! a program that daemonizes can be found.

use std::fs;
use std::path::Path;

use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, set_child_subreaper, wait, waitpid};
use strongroom_explore::Exit;

use super::DAEMONS;
use crate::workspace::tree;

/// A direct child of the current process.
struct ChildProcess {
    pid: Pid,
    name: String,
    is_zombie: bool,
}

/// When dropped, kills all descendants that were started during the guard's lifetime.
pub(crate) struct DescendantGuard {
    /// The children that existed before the guard, such as a `tee` that was inherited from a script.
    preexisting: Vec<Pid>,
}

impl DescendantGuard {
    pub(crate) fn new() -> Self {
        become_subreaper();
        Self { preexisting: running(None) }
    }
}

impl Drop for DescendantGuard {
    fn drop(&mut self) {
        kill_all(self.preexisting.drain(..));
    }
}

/// Makes orphaned descendants children of the current process.
pub(super) fn become_subreaper() {
    // A failure is tolerated, because it only means that processes which daemonize aren't found and killed.
    let _ = set_child_subreaper(Some(getpid()));
}

/// Kills and reaps all descendants except the `spared` children. Returns the names of the processes that were
/// still running, without the daemons of SoftHSM tokens.
///
/// Only direct children are signaled, because their process IDs can't be reused before they are reaped.
/// Killing a child turns its children into direct children, so the loop repeats until none are left.
pub(super) fn kill_all(spared: impl IntoIterator<Item = Pid>) -> Vec<String> {
    let mut skipped: Vec<Pid> = spared.into_iter().collect();
    let mut names = Vec::new();
    let mut has_found_token_daemon = false;

    loop {
        let mut children = list_children();
        children.retain(|child| !skipped.contains(&child.pid));
        if children.is_empty() {
            break;
        }

        for child in children {
            if is_token_daemon(child.pid) {
                has_found_token_daemon = true;
            } else if !child.is_zombie {
                names.push(child.name);
            }

            match kill_process(child.pid, Signal::KILL) {
                Ok(()) => _ = rustix::io::retry_on_intr(|| waitpid(Some(child.pid), WaitOptions::empty())),
                // Skip a child that can't be killed, or the loop would never end. It belongs to another user,
                // for example because it was started with sudo.
                Err(_) => skipped.push(child.pid),
            }
        }
    }

    // A daemon that was killed couldn't delete its own files.
    if has_found_token_daemon && let Some(daemons) = DAEMONS.get() {
        (daemons.clean_up_tokens)();
    }
    names
}

/// Reaps the children that have exited, without blocking, and returns their exit statuses.
pub(super) fn reap() -> Vec<(Pid, Exit)> {
    let mut exited = Vec::new();
    while let Ok(Some((pid, status))) = wait(WaitOptions::NOHANG) {
        let exit = match status.terminating_signal() {
            Some(signal) => Exit::Signal(signal),
            None => Exit::Code(status.exit_status().unwrap_or(1)),
        };
        exited.push((pid, exit));
    }
    exited
}

/// Returns the children that are still running, except `excluded` and the daemons of SoftHSM tokens.
pub(super) fn running(excluded: Option<Pid>) -> Vec<Pid> {
    list_children()
        .into_iter()
        .filter(|child| !child.is_zombie && Some(child.pid) != excluded && !is_token_daemon(child.pid))
        .map(|child| child.pid)
        .collect()
}

/// Reports whether a process is the daemon of a SoftHSM token. Strongroom's PKCS#11 module starts such
/// daemons without the command's knowledge, so they don't count as the command's processes.
fn is_token_daemon(pid: Pid) -> bool {
    let command_line = fs::read(format!("/proc/{}/cmdline", pid.as_raw_nonzero())).unwrap_or_default();
    command_line.split(|byte| *byte == 0).skip(1).take(2).eq([&b"serve"[..], b"--token"])
}

fn list_children() -> Vec<ChildProcess> {
    let own_pid = getpid().as_raw_nonzero().to_string();
    tree::entries(Path::new("/proc")).filter_map(|entry| read_child(&entry, &own_pid)).collect()
}

/// Reads an entry of `/proc`. Returns `None` unless the entry is a process whose parent is `parent_pid`.
fn read_child(entry: &fs::DirEntry, parent_pid: &str) -> Option<ChildProcess> {
    let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
    let stat = fs::read(entry.path().join("stat")).ok()?;
    let stat = String::from_utf8_lossy(&stat);

    // The format is "pid (name) state parent ..." (proc_pid_stat(5)). The name can contain any character,
    // including a parenthesis, so it ends at the last one.
    let (_, after_pid) = stat.split_once('(')?;
    let (name, rest) = after_pid.rsplit_once(')')?;
    let mut fields = rest.split_whitespace();
    let state = fields.next()?;
    if fields.next()? != parent_pid {
        return None;
    }

    Some(ChildProcess { pid, name: name.to_owned(), is_zombie: state == "Z" })
}
