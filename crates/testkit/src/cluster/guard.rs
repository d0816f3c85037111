//! Cleans up a cluster if its test process dies without dropping it.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::binaries::strongroom;

/// A process that stops the daemon and deletes the cluster's directory if the test dies, even by `SIGKILL`.
///
/// The process is a shell that blocks reading from a pipe. When the test exits, the system closes that pipe,
/// and the shell goes on to clean up.
#[derive(Debug)]
pub(super) struct Guard(Child);

impl Guard {
    pub(super) fn start(directory: &Path, home: &Path) -> Self {
        let shell = Command::new("/bin/sh")
            // "guard" is the script's `$0`, and the next three arguments are `$1` to `$3`.
            .args(["-c", r#"read _; "$1" down --home "$3"; rm -rf "$2""#, "guard"])
            .arg(strongroom())
            .arg(directory)
            .arg(home)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            // In its own process group, the shell survives a Ctrl-C that kills the test.
            .process_group(0)
            .spawn();
        Self(shell.expect("a shell"))
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        // Kill the shell before its pipe closes, so that it doesn't run its commands. A cluster that is
        // dropped normally cleans up by itself.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
