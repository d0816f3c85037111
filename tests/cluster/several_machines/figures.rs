//! How long it takes to create a key, and how many signatures there are, with the store on this machine and in etcd.
//!
//! `cargo xtask test cluster::several_machines::figures` prints the figures.

use std::env;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::mechanism::Mechanism;
use cryptoki::object::Attribute;
use cryptoki::session::{Session, UserType};
use cryptoki::types::AuthPin;
use strongroom_testkit::{bin_dir, run, run_with, strongroom};
use strongroom_tests::alone_with_own_network;
use strongroom_tests::etcd::Member;
use strongroom_tests::raw::P256;

use strongroom_tests::installation::{CRYPTO_USER, PATIENCE, install};

/// Set for the process of a client: the module's configuration.
const CLIENT: &str = "STRONGROOM_TEST_FIGURES";
/// The name of the test, which is also the client's program.
const NAME: &str = "several_machines::figures::etcd_delays_new_keys_but_no_signatures";
/// The number of keys that are created.
const KEYS: usize = 200;
/// How long a client signs.
const SIGNING: Duration = Duration::from_secs(3);
const THREADS: usize = 4;

/// What a client has measured.
#[derive(Debug)]
struct Figures {
    /// The median time of a new key.
    new_key: Duration,
    signatures_per_second: f64,
}

#[test]
fn etcd_delays_new_keys_but_no_signatures() {
    alone_with_own_network(|| {
        if env::var_os(CLIENT).is_some() {
            return measure();
        }
        let folder = env::temp_dir();
        let up = |name: &str, more: &[&str]| {
            let home = folder.join(name).join("h");
            let mut up = Command::new(strongroom());
            up.args(["up", "--nodes", "2", "--crypto-user", CRYPTO_USER, "--home"]).arg(&home).args(more);
            run(&mut up);
            home
        };
        let here = |home: PathBuf| figures(Command::new(env::current_exe().expect("this program")), home);
        let sled = here(up("sled", &[]));
        let one = {
            let etcd = Member::alone(&folder, &[]);
            here(up("one", &["--store", &format!("etcd://{}", etcd.address)]))
        };
        let sites = install(&folder, 3);
        let program = env::current_exe().expect("this program");
        let at = |number: usize| figures(sites[number].machine.command(&program), sites[number].home.clone());
        let first = at(0);
        let all: Vec<_> = std::thread::scope(|scope| {
            let clients: Vec<_> = (0..3).map(|number| scope.spawn(move || at(number))).collect();
            clients.into_iter().map(|client| client.join().expect("a client")).collect()
        });
        let together: f64 = all.iter().map(|figures| figures.signatures_per_second).sum();
        eprintln!(
            "this machine: {sled:?}\none member of etcd: {one:?}\nthree machines, one client: {first:?}"
        );
        eprintln!("three machines, a client on each: {together:.0} signatures/s");
        for figures in [&sled, &one, &first] {
            assert!(figures.new_key < Duration::from_millis(500), "{figures:?}");
            assert!(
                figures.signatures_per_second > sled.signatures_per_second / 3.0,
                "{figures:?}, {sled:?}"
            );
        }
    });
}

fn figures(mut program: Command, home: PathBuf) -> Figures {
    program.args([NAME, "--exact", "--nocapture", "--test-threads=1"]);
    program.env(CLIENT, "1").env("STRONGROOM_CONFIG", home.join("client.toml"));
    let told = run_with(&mut program, b"", PATIENCE).expect_success().stderr();
    let numbers = told.lines().find_map(|line| line.split_once("figures ")).expect("figures").1;
    let (new_key, signatures) = numbers.split_once(' ').expect("two numbers");
    Figures {
        new_key: Duration::from_micros(new_key.parse().expect("a number")),
        signatures_per_second: signatures.parse().expect("a number"),
    }
}

/// Measures as a client, and prints the results.
fn measure() {
    let module = Pkcs11::new(bin_dir().join("libstrongroom_pkcs11.so")).expect("the module loads");
    module.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)).expect("C_Initialize");
    let slot = module.get_slots_with_token().expect("C_GetSlotList")[0];
    let open = || module.open_rw_session(slot).expect("C_OpenSession");
    let session = open();
    session.login(UserType::User, Some(&AuthPin::new(CRYPTO_USER.into()))).expect("C_Login");
    let template = [Attribute::Token(true), Attribute::ValueLen(32.into())];
    let mut times: Vec<_> = (0..KEYS)
        .map(|_| {
            let began = Instant::now();
            session.generate_key(&Mechanism::AesKeyGen, &template).expect("C_GenerateKey");
            began.elapsed()
        })
        .collect();
    times.sort_unstable();
    let (_, key) = session
        .generate_key_pair(
            &Mechanism::EccKeyPairGen,
            &[Attribute::EcParams(P256.to_vec())],
            &[Attribute::Token(true), Attribute::Sign(true)],
        )
        .expect("C_GenerateKeyPair");
    let sign = |session: Session| {
        let (began, mut count) = (Instant::now(), 0u32);
        while began.elapsed() < SIGNING {
            session.sign(&Mechanism::Ecdsa, key, &[1; 32]).expect("C_Sign");
            count += 1;
        }
        f64::from(count) / began.elapsed().as_secs_f64()
    };
    let rate: f64 = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..THREADS)
            .map(|_| {
                let session = open();
                scope.spawn(move || sign(session))
            })
            .collect();
        threads.into_iter().map(|thread| thread.join().expect("a thread")).sum()
    });
    eprintln!("figures {} {rate:.0}", times[KEYS / 2].as_micros());
}
