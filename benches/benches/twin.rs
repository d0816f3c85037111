//! What a twin costs. `cargo bench -p strongroom-benches --bench twin`.
//!
//! Two copies of the module use one cluster, one of them as the twin of `standard`, whose file is among the
//! largest.

#![expect(clippy::print_stdout, reason = "the table is the result")]

use std::path::Path;
use std::time::{Duration, Instant};
use std::{env, fs, ptr};

use cryptoki_sys::{CKM_ECDSA, CKM_SHA256_HMAC, CKM_SHA256_RSA_PKCS, CKR_OK};
use strongroom_benches::{Peer, Session, compare};
use strongroom_model::Profile;
use strongroom_testkit::{Cluster, Module};
use strongroom_twin::Answers;

const ROUNDS: usize = 201;
const SLICE: Duration = Duration::from_millis(15);

fn main() {
    let cluster = Cluster::start();
    let device = cluster.folder().join("device.toml");
    fs::write(&device, Answers::of_profile(Profile::Standard).to_string()).expect("a writable folder");
    let plain = fs::read_to_string(cluster.config()).expect("client.toml");
    let peers = [("twin", format!("{plain}twin = {device:?}\n")), ("plain", plain)].map(|(name, config)| {
        let [module, file] =
            ["so", "toml"].map(|extension| cluster.folder().join(name).with_extension(extension));
        fs::copy(cluster.module(), &module)
            .and_then(|_| fs::write(&file, config))
            .expect("a writable folder");
        // SAFETY: no other thread reads the environment.
        unsafe { env::set_var("STRONGROOM_CONFIG", file) };
        let (first, median) = initialization(&module);
        println!("C_Initialize, {name}: first {first:.2?}, median {median:.2?}");
        Peer::of(name, &module, cluster.pin())
    });
    let session = peers[1].session();
    for (name, mechanism, key) in [
        ("P-256", CKM_ECDSA, session.p256(true, "ec")),
        ("RSA-2048", CKM_SHA256_RSA_PKCS, session.rsa(2048, true, "rsa")),
        ("HMAC", CKM_SHA256_HMAC, session.generic(true, "hmac")),
    ] {
        let sign = |session: &Session<'_>| assert!(session.sign(mechanism, key, &[1; 32], &mut [0; 256]) > 0);
        // The machine's speed changes by more than a twin costs, so only neighboring slices are compared.
        let mut rounds = [(); ROUNDS].map(|()| compare(peers.each_ref(), 1, 1, SLICE, |_, _| sign));
        rounds.sort_by(|one, other| one.ratio().total_cmp(&other.ratio()));
        let median = rounds[ROUNDS / 2];
        println!(
            "{name}: {:.1} us, as a twin {:+.1} %",
            1e6 / median.theirs,
            (1.0 / median.ratio() - 1.0) * 100.0
        );
    }
}

/// Returns the time of the first `C_Initialize`, and the median of all.
fn initialization(path: &Path) -> (Duration, Duration) {
    let module = Module::load(path);
    let [initialize, finalize] =
        [module.functions().C_Initialize, module.functions().C_Finalize].map(|function| {
            // SAFETY: both functions accept NULL.
            move || assert_eq!(unsafe { function.expect("a function")(ptr::null_mut()) }, CKR_OK)
        });
    let mut times = [(); ROUNDS].map(|()| {
        let began = Instant::now();
        initialize();
        let took = began.elapsed();
        finalize();
        took
    });
    let first = times[0];
    times.sort();
    (first, times[ROUNDS / 2])
}
