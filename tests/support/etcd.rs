//! Members of etcd, as its administrators start them.

use std::ffi::OsString;
use std::fs::{self, File};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;
use strongroom_testkit::{Background, free_port, run, wait_until};

use crate::machines::Machine;
use crate::openssl::plain;
use crate::program;

/// How long a member may take to start.
const PATIENCE: Duration = Duration::from_secs(30);

/// A member. It ends when this is dropped.
pub struct Member {
    arguments: Vec<OsString>,
    /// Its address for clients, without the scheme.
    pub address: String,
    log: PathBuf,
    process: Option<Background>,
}

/// The certificates of members and their clients.
pub struct Certificates {
    folder: PathBuf,
}

impl Member {
    /// Starts a single member on this machine, without TLS.
    pub fn alone(folder: &Path, more: &[&str]) -> Self {
        let (address, peer) =
            (format!("127.0.0.1:{}", free_port()), format!("http://127.0.0.1:{}", free_port()));
        let client = format!("http://{address}");
        let mut arguments = arguments("one", folder, &client, &peer, &format!("one={peer}"));
        arguments.extend(more.iter().map(OsString::from));
        let mut member = Self { arguments, address, log: folder.join("etcd.log"), process: None };
        member.start(Command::new(program("etcd", "etcd-server")));
        member
    }

    /// Starts a member on each machine, with TLS.
    pub fn on(machines: &[Machine], folder: &Path, certificates: &Certificates) -> Vec<Self> {
        let peer = |machine: &Machine| format!("https://{}:2380", machine.address());
        let all: Vec<_> =
            (1..).zip(machines).map(|(number, machine)| format!("m{number}={}", peer(machine))).collect();
        let member = |(number, machine): (usize, &Machine)| {
            let address = format!("{}:2379", machine.address());
            let folder = folder.join(format!("etcd{number}"));
            fs::create_dir(&folder).expect("a folder");
            let client = format!("https://{address}");
            let mut arguments =
                arguments(&format!("m{number}"), &folder, &client, &peer(machine), &all.join(","));
            for (option, file) in [("cert", "etcd.crt"), ("key", "etcd.key"), ("trusted-ca", "ca.crt")] {
                for peer in ["", "peer-"] {
                    arguments.push(format!("--{peer}{option}-file").into());
                    arguments.push(certificates.path(file).into());
                }
            }
            arguments.extend(["--client-cert-auth", "--peer-client-cert-auth"].map(OsString::from));
            Self { arguments, address, log: folder.join("etcd.log"), process: None }
        };
        let mut members: Vec<_> = (1..).zip(machines).map(member).collect();
        for (member, machine) in members.iter_mut().zip(machines) {
            member.start(machine.command(program("etcd", "etcd-server")));
        }
        members
    }

    /// Starts it again where it ended. `program` is etcd's.
    pub fn start(&mut self, mut program: Command) {
        let log = File::options().create(true).append(true).open(&self.log).expect("a log");
        program.args(&self.arguments).stdout(log.try_clone().expect("a descriptor")).stderr(log);
        self.process = Some(Background::start(&mut program));
        wait_until("etcd listens", PATIENCE, || TcpStream::connect(&self.address).is_ok());
    }

    /// Sends it a signal.
    pub fn signal(&self, signal: Signal) {
        self.process.as_ref().expect("it runs").signal(signal);
    }

    /// Kills it.
    pub fn kill(&mut self) {
        self.signal(Signal::KILL);
        self.process = None;
    }
}

fn arguments(name: &str, folder: &Path, client: &str, peer: &str, all: &str) -> Vec<OsString> {
    let mut arguments: Vec<OsString> = vec!["--data-dir".into(), folder.join("data").into()];
    for (option, value) in [
        ("name", name),
        ("listen-client-urls", client),
        ("advertise-client-urls", client),
        ("listen-peer-urls", peer),
        ("initial-advertise-peer-urls", peer),
        ("initial-cluster", all),
    ] {
        arguments.extend([format!("--{option}").into(), value.into()]);
    }
    arguments
}

impl Certificates {
    /// Creates an authority, and a certificate for these machines.
    pub fn new(folder: &Path, machines: &[Machine]) -> Self {
        let certificates = Self { folder: folder.join("certificates") };
        fs::create_dir(&certificates.folder).expect("a folder");
        let names: Vec<_> = machines.iter().map(|machine| format!("IP:{}", machine.address())).collect();
        let extension = format!("subjectAltName={}\n", names.join(","));
        fs::write(certificates.path("names"), extension).expect("a file");
        for command in [
            "req -x509 -newkey rsa:2048 -pkeyopt rsa_keygen_primes:3 -nodes \
             -keyout ca.key -out ca.crt -days 30 -subj /CN=authority",
            "req -newkey rsa:2048 -nodes -keyout etcd.key -out etcd.csr -subj /CN=etcd",
            "x509 -req -in etcd.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 30 -extfile names -out etcd.crt",
        ] {
            let arguments: Vec<_> = command.split(' ').collect();
            run(plain(&arguments).current_dir(&certificates.folder));
        }
        certificates
    }

    /// Returns the path of `ca.crt`, `etcd.crt` or `etcd.key`.
    pub fn path(&self, file: &str) -> PathBuf {
        self.folder.join(file)
    }
}
