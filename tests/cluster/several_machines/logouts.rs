//! Logouts right after other machines have failed.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use rustix::process::Signal;
use strongroom_model::{
    Attributes, Blob, Handle, Mechanism, MechanismType, ObjectClass, Result, ReturnCode, Role,
};
use strongroom_testkit::{bin_dir, run};
use strongroom_tests::installation::{CRYPTO_USER, Site, install, wait_until_all_agree};
use strongroom_tests::{alone_with_own_network, program};
use strongroom_wire::{Attach, Login, Operation, Request, Response, Ticket};

use crate::hostile::wire::Stranger;

/// How long a short program may take. A machine that fails may answer for 4 to 5 seconds more.
const SOON: Duration = Duration::from_secs(2);

/// Machines that are killed at the end, since a paused daemon can't end, and etcd takes seconds without all its members.
struct Sites(Vec<Site>);

impl Drop for Sites {
    fn drop(&mut self) {
        for site in &mut self.0 {
            site.signal_daemon(Signal::KILL);
            site.etcd.kill();
        }
    }
}

/// A program that keeps a copy of its ticket.
struct Keeper {
    instance: [u8; 16],
    ticket: Ticket,
    home: Stranger,
}

impl Keeper {
    fn log_in(site: &Site, number: u8) -> Self {
        let instance = [number; 16];
        let mut home = connect(site, instance);
        let (user, password) = CRYPTO_USER.split_once(':').expect("a name and a password");
        let (user, password) = (Some(user.parse().expect("a name")), Blob::from(password.as_bytes()));
        let answer = home.ask(None, Request::Login(Login { role: Role::CryptoUser, user, password }));
        let Ok(Response::Ticket(ticket)) = answer else { panic!("no ticket: {answer:?}") };
        Self { instance, ticket, home }
    }

    /// Shows the copy to a machine, and signs there.
    fn sign_at(&self, site: &Site, key: Handle) -> (Stranger, Result<Response>) {
        let mut connection = connect(site, self.instance);
        let signed = connection.ask(Some(Attach::Ticket(self.ticket.clone())), sign(key));
        (connection, signed)
    }
}

#[test]
fn logout_waits_only_for_machines_that_saw_the_ticket() {
    alone_with_own_network(|| {
        let folder = env::temp_dir();
        let Sites(sites) = &mut Sites(install(&folder, 3));
        // Without its leader, etcd would need a second or two for an election.
        sites.sort_by_cached_key(|site| leads_etcd(site, &folder));
        let [cut, paused, healthy] = &sites[..] else { panic!("three machines") };
        run(pkcs11_tool(healthy).args(["--keypairgen", "--key-type", "EC:prime256v1", "--label", "short"]));
        let (mut stayer, mut traveller) = (Keeper::log_in(healthy, 1), Keeper::log_in(healthy, 2));
        let key = private_key(&mut stayer.home);
        let (mut abroad, signed) = traveller.sign_at(cut, key);
        signed.expect("another machine accepts the ticket");
        wait_until_all_agree(sites);

        paused.signal_daemon(Signal::STOP);
        cut.machine.set_linked(false);
        soon("a logout", || stayer.home.ask(None, Request::Logout).expect("a logout"));
        connect(cut, [3; 16]).ask(None, Request::ListUsers).expect("the machine still trusts its state");
        thread::scope(|scope| {
            scope.spawn(|| {
                let refused = stayer.sign_at(cut, key).1.expect_err("a machine that missed the logout signs");
                assert_eq!(refused.code, ReturnCode::DEVICE_ERROR, "{refused}");
            });
            scope.spawn(|| {
                abroad.ask(None, sign(key)).expect("the machine still signs for a login that it knows");
                traveller.home.ask(None, Request::Logout).expect("a logout");
                abroad.ask(None, sign(key)).expect_err("a connection signs after the logout");
            });
            run_short_programs(healthy, &folder);
        });

        paused.signal_daemon(Signal::CONT);
        for keeper in [&stayer, &traveller] {
            for site in [cut, paused, healthy] {
                keeper.sign_at(site, key).1.expect_err("a machine signs after the logout");
            }
        }
    });
}

/// Runs programs that log in, sign and log out, each after the logout of another.
fn run_short_programs(site: &Site, folder: &Path) {
    let digest = folder.join("digest");
    fs::write(&digest, [1; 32]).expect("a file in the test's own folder");
    let mut tool = pkcs11_tool(site);
    tool.args(["--sign", "--mechanism", "ECDSA", "--input-file"]).arg(digest);
    soon("pkcs11-tool", || run(&mut tool));
    let mut command =
        site.strongroom(&["crypto", "sign", "ecdsa", "--hash-function", "sha256", "--data", "AQID"]);
    command.args(["--key-filter", "attr.label=short", "attr.class=private-key"]);
    command.env("STRONGROOM_PIN", CRYPTO_USER).env("STRONGROOM_ROLE", "crypto-user");
    soon("the command", || run(&mut command));
}

#[track_caller]
fn soon<T>(what: &str, act: impl FnOnce() -> T) {
    let began = Instant::now();
    act();
    let took = began.elapsed();
    eprintln!("{what} took {took:?}");
    assert!(took < SOON, "{what} took {took:?}");
}

fn pkcs11_tool(site: &Site) -> Command {
    let mut command = site.machine.command(program("pkcs11-tool", "opensc"));
    command.arg("--module").arg(bin_dir().join("libstrongroom_pkcs11.so")).args([
        "--login",
        "--pin",
        CRYPTO_USER,
    ]);
    command.env("STRONGROOM_CONFIG", site.home.join("client.toml"));
    command
}

/// Connects to the node of a machine. Its socket also works while the machine has no network.
fn connect(site: &Site, instance: [u8; 16]) -> Stranger {
    let files =
        fs::read_dir(site.home.join("s")).expect("the sockets").map(|file| file.expect("a file").path());
    let socket = files.into_iter().find(|path| path.extension().is_some_and(|end| end == "sock"));
    Stranger::welcomed(&socket.expect("a node"), instance).expect("a connection")
}

fn private_key(connection: &mut Stranger) -> Handle {
    let answer = connection.ask(None, Request::Find { template: Attributes::new(), after: None, limit: 10 });
    let Ok(Response::Found(found)) = answer else { panic!("no objects: {answer:?}") };
    found.objects.iter().find(|object| object.class == ObjectClass::PrivateKey).expect("a private key").handle
}

fn sign(key: Handle) -> Request {
    let operation =
        Operation { key, mechanism: Mechanism::plain(MechanismType::ECDSA), data: Blob::from([1; 32]) };
    Request::Sign { operation, digested: false }
}

fn leads_etcd(site: &Site, folder: &Path) -> bool {
    let mut curl = Command::new(program("curl", "curl"));
    curl.current_dir(folder.join("certificates"));
    curl.args(["-sSf", "--max-time", "20", "--cacert", "ca.crt", "--cert", "etcd.crt", "--key", "etcd.key"]);
    let metrics = run(curl.arg(format!("https://{}/metrics", site.etcd.address))).stdout();
    metrics.lines().any(|line| line == "etcd_server_is_leader 1")
}
