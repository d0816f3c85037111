//! Data directories whose sockets have long paths, or whose port files are stale.

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::PathBuf;
use std::process::Command;

use strongroom_os::PORTABLE_VARIABLE;
use strongroom_testkit::{run_any, strongroom};

use crate::common::{data, refusal};

const UP: &str = "up --insecure-fast-password-hashes";

/// A data directory whose daemon ends with the test.
struct TestHome {
    path: PathBuf,
    is_portable: bool,
}

impl TestHome {
    fn command(&self, words: &str) -> Command {
        let mut command = Command::new(strongroom());
        command.args(words.split(' ')).env("STRONGROOM_HOME", &self.path);
        command.envs(self.is_portable.then_some((PORTABLE_VARIABLE, "1")));
        command
    }
}

impl Drop for TestHome {
    fn drop(&mut self) {
        run_any(&mut self.command("down"));
    }
}

#[test]
fn home_with_a_long_path_is_served() {
    let folder = tempfile::tempdir().unwrap();
    let home = TestHome { path: folder.path().join("d".repeat(250)), is_portable: false };
    for words in [UP, "status", "fault node stop 0", "user list", "down", UP, "user list"] {
        data(&mut home.command(words));
    }
}

#[test]
fn stale_port_file_with_a_silent_port_means_no_daemon() {
    let folder = tempfile::tempdir().unwrap();
    let home = TestHome { path: folder.path().join("home"), is_portable: true };
    let port_file = home.path.join("control.sock");
    data(&mut home.command(UP));
    let mut stale = fs::read(&port_file).unwrap();
    data(&mut home.command("down"));
    let without_daemon = refusal(&mut home.command("node list"));

    let silent = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    stale[18..20].copy_from_slice(&silent.local_addr().unwrap().port().to_be_bytes());
    fs::write(&port_file, stale).unwrap();
    assert_eq!(refusal(&mut home.command("node list")), without_daemon);
    for words in ["down", UP, "node list"] {
        data(&mut home.command(words));
    }
}
