//! Distinguishes a terminal's signals, which reach the whole foreground process group, from signals that were
//! sent to a single process.

use std::fs::File;

use rustix::process::getpgrp;
use rustix::termios::tcgetpgrp;
use signal_hook::consts::{SIGINT, SIGQUIT};
use signal_hook::low_level::siginfo::{Cause, Origin};

/// The process ID by which `getsid` refers to the calling process.
const THIS_PROCESS: libc::pid_t = 0;

/// The sender of a signal.
#[derive(Clone, Copy)]
enum Sender {
    Kernel,
    /// A process in the same session, such as the script that started this process.
    SameSession,
    /// A process in another session, such as a terminal emulator or `sshd`.
    OtherSession,
    /// A process that has already exited, such as the `kill` program.
    Exited,
}

/// Returns whether a signal came from a terminal, in which case the children have received it too.
pub(super) fn is_from_terminal(origin: &Origin) -> bool {
    if !crate::is_portable() {
        return origin.cause == Cause::Kernel;
    }
    looks_typed(origin.signal, sender(origin), is_in_foreground())
}

/// Guesses whether a signal came from a key press. macOS needs a guess because it doesn't report the cause of
/// a signal.
///
/// For Ctrl-C, macOS reports the process that wrote the key to the pseudoterminal as the sender. `kill -INT`
/// in the shell of another terminal is indistinguishable from that.
const fn looks_typed(signal: i32, sender: Sender, is_in_foreground: bool) -> bool {
    match sender {
        Sender::Kernel => true,
        Sender::OtherSession => is_in_foreground && matches!(signal, SIGINT | SIGQUIT),
        Sender::SameSession | Sender::Exited => false,
    }
}

fn sender(origin: &Origin) -> Sender {
    let Some(process) = origin.process else { return Sender::Kernel };

    match session_id(process.pid) {
        None => Sender::Exited,
        Some(session) if Some(session) == session_id(THIS_PROCESS) => Sender::SameSession,
        Some(_) => Sender::OtherSession,
    }
}

/// Returns the session ID of a process, or `None` on failure.
///
/// This uses libc, because a session can have the ID 0, which rustix's `Pid` can't represent.
#[allow(unsafe_code)]
fn session_id(pid: libc::pid_t) -> Option<libc::pid_t> {
    // SAFETY: `getsid` takes no pointers, and merely fails for an ID that no process has.
    match unsafe { libc::getsid(pid) } {
        -1 => None,
        session => Some(session),
    }
}

fn is_in_foreground() -> bool {
    File::open("/dev/tty").is_ok_and(|terminal| tcgetpgrp(terminal) == Ok(getpgrp()))
}

#[cfg(test)]
mod tests {
    use signal_hook::consts::SIGTERM;

    use super::*;

    #[test]
    fn keys_of_a_terminal_emulator_look_typed() {
        for sender in [Sender::OtherSession, Sender::Kernel] {
            assert!(looks_typed(SIGINT, sender, true) && looks_typed(SIGQUIT, sender, true));
        }
    }

    #[test]
    fn signals_of_scripts_and_supervisors_do_not_look_typed() {
        assert!(!looks_typed(SIGINT, Sender::SameSession, true));
        assert!(!looks_typed(SIGINT, Sender::Exited, true));
        assert!(!looks_typed(SIGINT, Sender::OtherSession, false));
        assert!(!looks_typed(SIGTERM, Sender::OtherSession, true));
    }
}
