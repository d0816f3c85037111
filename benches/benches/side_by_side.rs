//! Strongroom, across a process boundary, beside SoftHSM2 inside the process, in one run.
//!
//! `cargo bench -p strongroom-benches --bench side_by_side` prints a table of rates and their ratios, marks those that
//! miss their bound, and then exits with 1. Words behind `--` choose rows by name.
#![allow(clippy::print_stdout, reason = "its output is the table")]

use std::process::ExitCode;
use std::time::Duration;

use cryptoki_sys::{CKM_ECDSA, CKM_RSA_PKCS, CKM_SHA256_HMAC};
use strongroom_benches::{Key, Peer, Rates, Session, compare, is_wanted};
use strongroom_testkit::Cluster;

/// Odd, and many, since a neighbour on the machine takes a core for a second or two now and then.
const ROUNDS: usize = 15;
const SLICE: Duration = Duration::from_millis(400);
/// Among how many keys the searches are.
const CROWD: usize = 1000;
/// Numbers of threads, and the least ratio for each.
const AS_FAST: [(usize, f64); 2] = [(1, 1.0), (16, 1.0)];

fn main() -> ExitCode {
    let cluster = Cluster::builder().secure_password_hashes().durable().nodes(2).start();
    cluster.configure_this_process();
    let folder = tempfile::tempdir().expect("a folder for SoftHSM");
    let softhsm = Peer::softhsm(folder.path());
    let strongroom = Peer::strongroom(&cluster);
    let mut table = Table { peers: [&strongroom, &softhsm], missed: 0 };

    println!("| operation | threads | strongroom/s | softhsm/s | ratio | at least |");
    println!("|---|---|---|---|---|---|");
    signatures_and_ciphers(&mut table);
    other_operations(&mut table);
    with_unrelated_plan(&mut table, &cluster);
    over_tls(&mut table);
    table.crowd();
    table.plain("find by label among 1,000 keys", 1, 50.0, |s| assert_eq!(s.find("crowd 500"), 2));

    if table.missed > 0 {
        println!("{} ratios are below their bounds", table.missed);
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

/// Measures signing and encryption, with session keys and with token keys.
fn signatures_and_ciphers(table: &mut Table<'_>) {
    for token in [false, true] {
        table.keyed(
            "RSA-2048 sign",
            token,
            &[(1, 1.8), (16, 1.8)],
            |s| s.rsa(2048, token, "r"),
            |s, key| {
                s.sign(CKM_RSA_PKCS, key, &[1; 51], &mut [0; 256]);
            },
        );
        table.keyed(
            "P-256 sign",
            token,
            &[(1, 1.0), (2, 1.0), (16, 2.0)],
            |s| s.p256(token, "e"),
            |s, key| {
                s.sign(CKM_ECDSA, key, &[1; 32], &mut [0; 64]);
            },
        );
        table.keyed(
            "HMAC-SHA256 64 B",
            token,
            &AS_FAST,
            |s| s.generic(token, "h"),
            |s, key| {
                s.sign(CKM_SHA256_HMAC, key, &[1; 64], &mut [0; 32]);
            },
        );
        table.keyed(
            "AES-GCM 1 KiB",
            token,
            &AS_FAST,
            |s| s.aes(token, "a"),
            |s, key| {
                s.encrypt_gcm(key, &[1; 1024], &mut [0; 1040]);
            },
        );
        table.keyed(
            "AES-CBC 16 KiB",
            token,
            &AS_FAST,
            |s| s.aes(token, "c"),
            |s, key| {
                s.encrypt_cbc(key, &[1; 16 << 10], &mut [0; 16 << 10]);
            },
        );
    }
}

/// Measures large messages, key agreement, and operations that need no existing key.
fn other_operations(table: &mut Table<'_>) {
    table.keyed("AES-GCM 1 MiB", false, &AS_FAST, |s| s.aes(false, "b"), {
        let data = vec![1; 1 << 20];
        move |s, key| {
            s.encrypt_gcm(key, &data, &mut vec![0; (1 << 20) + 16]);
        }
    });
    table.keyed(
        "ECDH P-256",
        false,
        &AS_FAST,
        |s| s.p256_for_ecdh(false, "d"),
        |s, key| s.destroy(s.ecdh(key)),
    );
    for (threads, bound) in AS_FAST {
        table.plain("random 32 B", threads, bound, |s| s.random(&mut [0; 32]));
        table.plain("SHA-256 1 KiB", threads, bound, |s| s.sha256(&[1; 1024]));
        table
            .plain("session AES key: import, destroy", threads, bound, |s| s.destroy(s.import_aes(&[7; 32])));
        table.plain("session AES key: generate, destroy", threads, bound, |s| s.destroy(s.aes(false, "k")));
        table.plain("session P-256 pair: generate, destroy", threads, bound, |s| {
            s.destroy(s.p256(false, "p"))
        });
    }
    for threads in [1, 16] {
        table.plain("token P-256 pair: generate, destroy", threads, 5.0, |s| {
            let key = s.p256(true, "g");
            s.destroy(key);
        });
    }
}

/// Adds rows for calls that a loaded fault plan can't affect.
fn with_unrelated_plan(table: &mut Table<'_>, cluster: &Cluster) {
    cluster.load_plan("[[fault]]\nfunction = 'C_WrapKey'\nreturn = 'CKR_DEVICE_ERROR'");
    for token in [false, true] {
        table.keyed(
            "P-256 sign under a plan",
            token,
            &AS_FAST,
            |s| s.p256(token, "pe"),
            |s, key| _ = s.sign(CKM_ECDSA, key, &[1; 32], &mut [0; 64]),
        );
        table.keyed(
            "HMAC-SHA256 64 B under a plan",
            token,
            &AS_FAST,
            |s| s.generic(token, "ph"),
            |s, key| _ = s.sign(CKM_SHA256_HMAC, key, &[1; 64], &mut [0; 32]),
        );
    }
    cluster.clear_plan();
}

/// Adds rows for a second cluster, which its module reaches as it would from another container.
fn over_tls(table: &mut Table<'_>) {
    let cluster = Cluster::builder().by_tls().nodes(2).start();
    let remote = Peer::of("strongroom", &cluster.bound_module(), cluster.pin());
    let mut rows = Table { peers: [&remote, table.peers[1]], missed: 0 };

    rows.keyed(
        "AES-GCM 16 KiB over TLS",
        false,
        &[(1, 0.25), (16, 0.4)],
        |s| s.aes(false, "t"),
        |s, key| _ = s.encrypt_gcm(key, &[1; 16 << 10], &mut [0; (16 << 10) + 16]),
    );
    table.missed += rows.missed;
}

struct Table<'a> {
    peers: [&'a Peer; 2],
    missed: usize,
}

impl<'a> Table<'a> {
    /// Rows for an operation with a key that each thread makes for itself (session keys) or shares (token keys).
    fn keyed(
        &mut self,
        name: &str,
        token: bool,
        bounds: &[(usize, f64)],
        make: impl Fn(&Session<'a>) -> Key + Sync,
        work: impl Fn(&Session<'a>, Key) + Sync,
    ) {
        let name = format!("{name}, {} key", if token { "token" } else { "session" });
        if !is_wanted(&name) {
            return;
        }
        let sessions = self.peers.map(Peer::session);
        let shared = [make(&sessions[0]), make(&sessions[1])];
        for (threads, bound) in bounds {
            let work = &work;
            let rates = compare(self.peers, *threads, ROUNDS, SLICE, |peer, _| {
                move |session: &Session<'a>| work(session, shared[peer])
            });
            self.row(&name, *threads, *bound, rates);
        }
        for (session, key) in sessions.iter().zip(shared) {
            session.destroy(key);
        }
    }

    fn plain(&mut self, name: &str, threads: usize, bound: f64, work: impl Fn(&Session<'a>) + Sync) {
        if is_wanted(name) {
            let work = &work;
            let rates = compare(self.peers, threads, ROUNDS, SLICE, |_, _| {
                move |session: &Session<'a>| work(session)
            });
            self.row(name, threads, bound, rates);
        }
    }

    /// Fills both tokens.
    fn crowd(&self) {
        if is_wanted("find by label") {
            for session in self.peers.map(Peer::session) {
                for number in 0..CROWD / 2 + 1 {
                    session.p256(true, &format!("crowd {number}"));
                }
            }
        }
    }

    fn row(&mut self, name: &str, threads: usize, bound: f64, rates: Rates) {
        let Rates { ours, theirs } = rates;
        let is_missed = rates.ratio() < bound;
        self.missed += usize::from(is_missed);
        let verdict = format!("{bound}{}", if is_missed { " MISSED" } else { "" });
        println!("| {name} | {threads} | {ours:.0} | {theirs:.0} | {:.2} | {verdict} |", rates.ratio());
    }
}
