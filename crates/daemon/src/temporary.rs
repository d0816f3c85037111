//! Ties the lifetime of a temporary daemon to the process that started it, for `strongroom run`.

use std::io::{self, BufRead};
use std::sync::mpsc::Sender;

use strongroom_os::process::Process;

/// Starts a thread that sends on `stop` when standard input is closed. Standard input is a pipe, which the
/// system closes no matter how the parent process exits.
///
/// Each line of input is the ID of a process that uses the cluster. These processes are killed first.
pub(crate) fn watch_input(stop: Sender<()>) -> io::Result<()> {
    std::thread::Builder::new().name("input".to_owned()).spawn(move || {
        // Open each process as soon as its ID arrives, so that a later process with the same ID isn't killed.
        let lines = io::stdin().lock().lines().map_while(Result::ok);
        let clients: Vec<_> =
            lines.filter_map(|line| Process::open(line.trim().parse().ok()?).ok()).collect();

        for client in clients {
            // Ignore errors, because most of the processes have already exited.
            let _ = client.kill();
        }
        let _ = stop.send(());
    })?;
    Ok(())
}
