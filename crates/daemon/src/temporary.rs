//! A daemon that lives as long as the process that started it, for `strongroom run`.

use std::io::{self, BufRead};
use std::sync::mpsc::Sender;

use strongroom_os::process::Process;

/// Sends `end` when standard input ends: a pipe, which the system closes whatever ends the other process.
/// Each line in it is the id of a process that uses the cluster and is killed then.
pub(crate) fn watch_input(end: Sender<()>) -> io::Result<()> {
    std::thread::Builder::new().name("input".to_owned()).spawn(move || {
        let lines = io::stdin().lock().lines().map_while(Result::ok);
        // Each is opened at once, to keep it apart from a later process with the same id.
        let users: Vec<_> = lines.filter_map(|line| Process::open(line.trim().parse().ok()?).ok()).collect();
        for user in users {
            // Most have ended.
            let _ = user.kill();
        }
        let _ = end.send(());
    })?;
    Ok(())
}
