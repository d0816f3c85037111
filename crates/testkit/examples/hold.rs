//! Starts a cluster, prints its daemon's process ID and its data directory, and keeps the cluster running
//! until standard input is closed.

use std::io::{Read, Write, stdin, stdout};

use strongroom_testkit::Cluster;

fn main() -> std::io::Result<()> {
    let cluster = Cluster::start();
    writeln!(stdout(), "{} {}", cluster.daemon_pid(), cluster.home().display())?;
    stdin().read_to_end(&mut Vec::new())?;
    Ok(())
}
