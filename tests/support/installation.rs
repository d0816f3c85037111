//! An installation on several machines, each with a member of etcd and a daemon.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::etcd::{Certificates, Member};
use crate::machines::Machine;
use crate::program;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use strongroom_testkit::{run, run_any, run_with, strongroom, wait_until};

/// The officer of the cluster.
pub const OFFICER: &str = "admin:officers-secret";
/// Its crypto user.
pub const CRYPTO_USER: &str = "app:1234-secret";
/// How long etcd may take to elect its first leader, and a machine to recover.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// A machine with what runs there.
pub struct Site {
    /// The machine.
    pub machine: Machine,
    /// Its member of etcd.
    pub etcd: Member,
    /// The data directory of its daemon.
    pub home: PathBuf,
}

/// Starts the machines, and a cluster with one node on each.
///
/// # Panics
///
/// When a command fails.
pub fn install(folder: &Path, count: usize) -> Vec<Site> {
    let machines = Machine::start(count);
    let certificates = Certificates::new(folder, &machines);
    let members = Member::on(&machines, folder, &certificates);
    let addresses: Vec<_> = members.iter().map(|member| member.address.clone()).collect();
    let home = |number: usize| folder.join(format!("m{number}/h"));
    let sites = (1..).zip(machines).zip(members);
    let sites: Vec<_> =
        sites.map(|((number, machine), etcd)| Site { machine, etcd, home: home(number) }).collect();
    let first = &sites[0];
    let up = || {
        let mut command = first.strongroom(&["up", "--nodes", "1", "--officer-password", "officers-secret"]);
        command.args(["--crypto-user", CRYPTO_USER, "--store", &format!("etcd://{}", addresses.join(","))]);
        for (option, file) in
            [("--store-ca", "ca.crt"), ("--store-cert", "etcd.crt"), ("--store-key", "etcd.key")]
        {
            command.arg(option).arg(certificates.path(file));
        }
        command
    };
    let mut last = String::new();
    wait_until("etcd has a leader, and a cluster is created", PATIENCE, || {
        let ended = run_any(&mut up());
        last = ended.report();
        ended.success()
    });
    for site in &sites[1..] {
        let invitation = run(&mut first.strongroom(&["invite"])).stdout();
        run_with(&mut site.strongroom(&["join", "-"]), invitation.as_bytes(), PATIENCE).expect_success();
    }
    // Programs that start while the daemon here is dead need the other machines.
    run(&mut first.strongroom(&["up"]));
    sites
}

impl Site {
    /// Returns a command of Strongroom for this machine's data directory.
    pub fn strongroom(&self, arguments: &[&str]) -> Command {
        let mut command = self.machine.command(strongroom());
        command.args(arguments).arg("--home").arg(&self.home);
        command
    }

    /// Sends a signal to the daemon.
    ///
    /// # Panics
    ///
    /// When the data directory has no daemon.
    pub fn signal_daemon(&self, signal: Signal) {
        let lock = fs::read_to_string(self.home.join("lock")).expect("the lock of a data directory");
        let pid = lock.trim().parse().ok().and_then(Pid::from_raw).expect("the id of the daemon");
        let _ = kill_process(pid, signal);
    }

    /// Starts the daemon.
    pub fn start_daemon(&self) {
        run_with(&mut self.strongroom(&["up"]), b"", PATIENCE).expect_success();
    }

    /// Starts the member of etcd.
    pub fn start_etcd(&mut self) {
        self.etcd.start(self.machine.command(program("etcd", "etcd-server")));
    }

    /// Returns the revision and the nodes of the cluster, as the daemon here knows them.
    pub fn status(&self) -> (Value, Vec<Value>) {
        let status = run_any(&mut self.strongroom(&["status"])).stdout();
        let status: Value = serde_json::from_str(&status).unwrap_or_default();
        let cluster = &status["data"]["clusters"][0];
        (cluster["revision"].clone(), cluster["nodes"].as_array().cloned().unwrap_or_default())
    }
}

/// Waits until all nodes run and have the same changes.
pub fn wait_until_all_agree(sites: &[Site]) {
    wait_until("all nodes agree", PATIENCE, || {
        let found: Vec<_> = sites.iter().map(Site::status).collect();
        let is_running = |node: &Value| node["state"] == "running";
        found.iter().all(|(revision, nodes)| {
            *revision == found[0].0 && nodes.len() == sites.len() && nodes.iter().all(is_running)
        })
    });
}
