//! What a test suite waits for, beside SoftHSM: `cargo bench -p strongroom-benches --bench suite`.
//!
//! Words behind `--` choose rows by name.
#![allow(clippy::print_stdout, reason = "its output is the table")]

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use strongroom_benches::{Peer, SOFTHSM, Session, interleave, is_wanted, median, repeat};
use strongroom_testkit::{Cluster, strongroom};

/// The number of processes for a median.
const RUNS: usize = 101;
/// The number of RSA keys for a mean. The time for one varies tenfold.
const KEYS: u32 = 100;
/// How long a suite computes between two keys.
const OTHER_WORK: Duration = Duration::from_millis(250);

fn main() {
    let cluster = Cluster::start();
    cluster.configure_this_process();
    let folder = tempfile::tempdir().expect("a folder for SoftHSM");
    let softhsm = Peer::softhsm(folder.path());
    let peers = [&Peer::strongroom(&cluster), &softhsm];
    println!("| a suite waits for | Strongroom | SoftHSM | times as fast |\n|---|---|---|---|");

    row("a token, created and removed", "ms", || {
        alternate([&|| run(Command::new(strongroom()).args(["run", "--", "true"])), &softhsm_token])
    });
    row("`pkcs11-tool`, which logs in and signs", "ms", || {
        let digest = folder.path().join("digest");
        std::fs::write(&digest, [1; 32]).expect("a file");
        for peer in peers {
            peer.session().p256(true, "signer");
        }
        let sign = |module: &Path, pin| {
            let words = ["--pin", pin, "--sign", "--mechanism", "ECDSA", "--input-file"];
            run(Command::new("pkcs11-tool").arg("--module").arg(module).args(words).arg(&digest));
        };
        alternate([&|| sign(cluster.module(), cluster.pin()), &|| sign(Path::new(SOFTHSM), "1234")])
    });
    let calls = |name, work: fn(&Session<'_>)| {
        row(name, "µs", || {
            let [ours, theirs] = peers.map(Peer::session);
            interleave([&mut || work(&ours), &mut || work(&theirs)]).map(|rounds| rounds.mean())
        });
    };
    calls("SHA-256 of 1 KiB", |session| session.sha256(&[1; 1024]));
    calls("a session AES key, imported and destroyed", |session| {
        session.destroy(session.import_aes(&[7; 32]))
    });
    calls("a session AES key, generated and destroyed", |session| session.destroy(session.aes(false, "k")));
    // The modules don't alternate here, because Strongroom would prepare keys while SoftHSM works.
    for (name, bits, other_work) in [
        ("an RSA-2048 pair, in a loop", 2048, Duration::ZERO),
        ("an RSA-4096 pair, in a loop", 4096, Duration::ZERO),
        ("an RSA-2048 pair, after 250 ms of other work", 2048, OTHER_WORK),
    ] {
        row(name, "ms", || peers.map(|peer| mean_of_rsa_pairs(&peer.session(), bits, other_work)));
    }
}

fn row(name: &str, unit: &str, measure: impl FnOnce() -> [f64; 2]) {
    if is_wanted(name) {
        let [ours, theirs] = measure();
        println!("| {name} | {ours:.1} {unit} | {theirs:.1} {unit} | {:.2} |", theirs / ours);
    }
}

/// Runs two jobs in turn, and returns their median times in milliseconds.
fn alternate(jobs: [&dyn Fn(); 2]) -> [f64; 2] {
    let times: Vec<_> = (0..RUNS).map(|_| jobs.map(milliseconds)).collect();
    [0, 1].map(|job| median(times.iter().map(|both| both[job]).collect()))
}

fn mean_of_rsa_pairs(session: &Session<'_>, bits: u64, other_work: Duration) -> f64 {
    let times = (0..KEYS).map(|_| {
        repeat(other_work, || {});
        milliseconds(|| session.destroy(session.rsa(bits, false, "r")))
    });
    times.sum::<f64>() / f64::from(KEYS)
}

fn softhsm_token() {
    let folder = tempfile::tempdir().expect("a folder");
    let config = folder.path().join("softhsm2.conf");
    std::fs::write(&config, format!("directories.tokendir = {}\n", folder.path().display())).expect("a file");
    let words = ["--init-token", "--free", "--label", "a", "--pin", "1234", "--so-pin", "1234"];
    run(Command::new("softhsm2-util").args(words).env("SOFTHSM2_CONF", config));
}

/// Runs a program. The testkit would poll for its end, which adds time.
fn run(command: &mut Command) {
    let output = command.output().expect("the program is installed");
    assert!(output.status.success(), "{command:?}: {output:?}");
}

fn milliseconds(job: impl FnOnce()) -> f64 {
    let begun = Instant::now();
    job();
    begun.elapsed().as_secs_f64() * 1e3
}
