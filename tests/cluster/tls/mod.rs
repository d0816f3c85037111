//! Applications that reach their nodes over TLS: what works as it does over sockets, and which peers nodes and clients refuse.

#![allow(clippy::macro_metavars_in_unsafe, reason = "`call!` is for calls that only tests make")]

mod algorithms;
mod configure;
mod hostile;
mod mutual;
mod refusals;
mod renewal;
mod scan;
mod service;

use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use strongroom_testkit::{Cluster, Finished, run, run_any};
use strongroom_tests::openssl::plain;

/// How long anything may take that isn't refused.
const PATIENCE: Duration = Duration::from_secs(20);

/// The address of a node.
fn address(cluster: &Cluster, node: usize) -> SocketAddr {
    cluster.addresses()[node].parse().expect("an address")
}

/// A connection to a node by which nothing has been said.
fn dial(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).expect("a node that listens");
    stream.set_read_timeout(Some(PATIENCE)).expect("a time limit");
    stream.set_write_timeout(Some(PATIENCE)).expect("a time limit");
    stream
}

/// What the users of a cluster are, as a client with a configuration sees them. Nobody has to log in for that.
fn users(cluster: &Cluster, config: &Path) -> Finished {
    let mut command = cluster.strongroom(&["user", "list"]);
    let mut command = without_home(&mut command);
    run_any(command.env("STRONGROOM_CONFIG", config))
}

/// The same command without `--home`, which would lead to the sockets.
fn without_home(command: &mut Command) -> Command {
    let mut other = Command::new(command.get_program());
    let arguments: Vec<_> = command.get_args().take_while(|argument| *argument != "--home").collect();
    other.args(arguments);
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => other.env(name, value),
            None => other.env_remove(name),
        };
    }
    other
}

/// A cluster with one node that is reached by TLS, and that a client reaches so.
fn single() -> Cluster {
    Cluster::builder().nodes(1).by_tls().start()
}

/// Certificates made by `openssl` in a folder.
struct Ca {
    folder: PathBuf,
}

impl Ca {
    /// A CA that signs itself.
    fn new(folder: &Path) -> Self {
        let folder = folder.join("ca");
        std::fs::create_dir(&folder).expect("a folder");
        let ca = Self { folder };
        ca.openssl(
            "req -x509 -newkey rsa:2048 -pkeyopt rsa_keygen_primes:3 -nodes \
             -keyout ca.key -out ca.crt -days 30 -subj /CN=customer",
        );
        ca
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// Runs `openssl` there; arguments are split at blanks.
    #[track_caller]
    fn openssl(&self, arguments: &str) -> Finished {
        let arguments: Vec<_> = arguments.split(' ').collect();
        run(plain(&arguments).current_dir(&self.folder))
    }

    /// Makes `NAME.key` and `NAME.crt`, signed by the CA as CloudHSM's guide does.
    fn issue(&self, name: &str, more: &str) {
        self.openssl(&format!(
            "req -newkey rsa:2048 -nodes -keyout {name}.key -out {name}.csr -subj /CN={name}"
        ));
        self.openssl(&format!(
            "x509 -req -in {name}.csr -CA ca.crt -CAkey ca.key -CAcreateserial -out {name}.crt {more}"
        ));
    }

    /// Makes a certificate of version 1. Since OpenSSL 3.2, that needs a new option.
    fn sign_v1(&self, csr: &str, out: &str) {
        let has_option = self.openssl("req -help").output().contains("-x509v1");
        let command = if has_option { "req -x509v1 -config /dev/null" } else { "x509 -req" };
        self.openssl(&format!("{command} -days 3652 -in {csr} -CA ca.crt -CAkey ca.key -out {out}"));
    }

    /// Does what [`Self::issue`] does, with a certificate that has expired.
    fn issue_expired(&self, name: &str) {
        self.issue(name, "-days 1");
        let arguments = format!("-in {name}.csr -CA ca.crt -CAkey ca.key -out {name}.crt");
        strongroom_tests::openssl::issue_expired(&self.folder, &arguments);
    }
}
