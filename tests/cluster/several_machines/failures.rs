//! Members of etcd, daemons and links fail at random, while clients work on all machines.
//!
//! `SECONDS=600 SEED=1 cargo xtask test cluster::several_machines::failures` takes ten minutes.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use rustix::process::Signal;
use strongroom_testkit::{Background, run};
use strongroom_tests::alone_with_own_network;

use super::history::{Action, HistoryEntry, check};
use super::workload::{SETTING, SHARER, Workload, now, read};
use strongroom_tests::installation::{OFFICER, Site, install, wait_until_all_agree};

/// How long clients work, unless `SECONDS` says otherwise.
const SECONDS: u64 = 25;
/// How long clients may take to end.
const PATIENCE: Duration = Duration::from_secs(120);

#[derive(Clone, Copy, Debug)]
enum Fault {
    KillEtcd,
    StopEtcd,
    KillDaemon,
    StopDaemon,
    KillMachine,
    CutLink,
}

const FAULTS: [Fault; 6] = [
    Fault::KillEtcd,
    Fault::StopEtcd,
    Fault::KillDaemon,
    Fault::StopDaemon,
    Fault::KillMachine,
    Fault::CutLink,
];

#[test]
fn nothing_is_lost_while_machines_fail() {
    alone_with_own_network(|| match Workload::of_this_process() {
        Some(workload) => workload.run(),
        None => fail_at_random(),
    });
}

fn number(name: &str) -> Option<u64> {
    env::var(name).ok()?.parse().ok()
}

fn fail_at_random() {
    let (seconds, seed) = (number("SECONDS").unwrap_or(SECONDS), number("SEED").unwrap_or_else(rand::random));
    eprintln!("SEED={seed} SECONDS={seconds}");
    let folder = env::temp_dir();
    let mut sites = install(&folder, 3);
    let create =
        ["user", "create", "--username", SHARER, "--role", "crypto-user", "--password", "bens-secret"];
    run(sites[0].strongroom(&create).env("STRONGROOM_PIN", OFFICER).env("STRONGROOM_ROLE", "admin"));
    let began = now();
    let until = began + i64::try_from(seconds).expect("a time") * 1_000_000_000;
    let clients = start_clients(&sites, &folder, seed, until, &[]);
    let mut rng = StdRng::seed_from_u64(seed);
    while now() < until {
        sleep(Duration::from_millis(rng.random_range(500..4000)));
        let (site, fault) = (&mut sites[rng.random_range(0..3)], FAULTS[rng.random_range(0..FAULTS.len())]);
        eprintln!("{:4} s  {fault:?} on {}", (now() - began) / 1_000_000_000, site.machine.address());
        fault.begin(site);
        sleep(Duration::from_millis(rng.random_range(500..9000)));
        fault.end(site);
    }
    let initial = HistoryEntry {
        client: 0,
        object: SETTING.to_owned(),
        action: Action::Set(Some("600".to_owned())),
        began,
        ended: began,
    };
    let mut calls = vec![initial];
    calls.extend(finish(clients));
    wait_until_all_agree(&sites);

    // What each machine has at the end belongs to the history.
    let objects: BTreeSet<_> = calls.iter().map(|call| call.object.clone()).collect();
    let objects: Vec<_> = objects
        .into_iter()
        .filter(|object| !object.starts_with("user user") || object.ends_with('0'))
        .collect();
    let reads = finish(start_clients(&sites, &folder, seed, 0, &objects));
    assert!(reads.len() >= objects.len(), "only {} of {} objects were read", reads.len(), objects.len());
    report(&calls);
    calls.extend(reads);
    check(&calls);
}

fn start_clients(
    sites: &[Site],
    folder: &Path,
    seed: u64,
    until: i64,
    reads: &[String],
) -> Vec<(Background, Workload)> {
    let start = |(client, site): (usize, &Site)| {
        let history = folder.join(format!("history{client}-{}", reads.len()));
        let (home, seed, reads) = (site.home.clone(), seed + client as u64, reads.to_vec());
        let workload = Workload { client, home, history, seed, until, reads };
        let mut command = site.machine.command(env::current_exe().expect("the path of the running program"));
        let name = "several_machines::failures::nothing_is_lost_while_machines_fail";
        command.args([name, "--exact", "--nocapture", "--test-threads=1"]);
        workload.give_to(&mut command);
        (Background::start(&mut command), workload)
    };
    (1..).zip(sites).map(start).collect()
}

fn finish(clients: Vec<(Background, Workload)>) -> Vec<HistoryEntry> {
    let finish = |(mut client, workload): (Background, Workload)| {
        assert!(client.wait(PATIENCE).success(), "client {} failed", workload.client);
        read(&workload.history)
    };
    clients.into_iter().flat_map(finish).collect()
}

impl Fault {
    fn begin(self, site: &mut Site) {
        match self {
            Self::KillEtcd => site.etcd.kill(),
            Self::StopEtcd => site.etcd.signal(Signal::STOP),
            Self::KillDaemon => site.signal_daemon(Signal::KILL),
            Self::StopDaemon => site.signal_daemon(Signal::STOP),
            Self::KillMachine => {
                site.signal_daemon(Signal::KILL);
                site.etcd.kill();
            }
            Self::CutLink => site.machine.set_linked(false),
        }
    }

    fn end(self, site: &mut Site) {
        match self {
            Self::KillEtcd => site.start_etcd(),
            Self::StopEtcd => site.etcd.signal(Signal::CONT),
            Self::KillDaemon => site.start_daemon(),
            Self::StopDaemon => site.signal_daemon(Signal::CONT),
            Self::KillMachine => {
                site.start_etcd();
                site.start_daemon();
            }
            Self::CutLink => site.machine.set_linked(true),
        }
    }
}

/// Prints how long calls took.
fn report(calls: &[HistoryEntry]) {
    let mut kinds = BTreeMap::<_, Vec<i64>>::new();
    for call in calls {
        let kind = match call.action {
            Action::Unclear(_) => "unclear",
            Action::Read(_) => "read",
            Action::Refused { .. } => "refused",
            _ => "change",
        };
        kinds.entry(kind).or_default().push((call.ended - call.began) / 1_000_000);
    }
    for (kind, mut times) in kinds {
        times.sort_unstable();
        let at = |part: usize| times[(times.len() - 1) * part / 1000];
        eprintln!(
            "{kind}: {} calls, median {} ms, 99 % {} ms, longest {} ms",
            times.len(),
            at(500),
            at(990),
            at(1000)
        );
    }
}
