//! Custom key stores, in clusters and behind proxies.

use std::path::Path;
use std::process::Command;

use strongroom_testkit::{free_port, run};
use strongroom_tests::aws_service::Service;

use crate::kms::{command, play};

#[test]
fn each_failed_connection_has_its_cause() {
    play(&Service::start(), "key_stores.py", &[]);
}

#[test]
fn changed_password_does_not_lock_kmsuser() {
    play(&Service::start(), "changed_password.py", &[]);
}

/// KMS uses the keys of a cluster through the daemon's own proxy, and finds each fault of another one.
#[test]
fn external_key_stores_use_their_proxies() {
    with_proxies("external_key_stores.py");
}

#[test]
fn the_proxy_follows_the_specification() {
    with_proxies("xks_proxy.py");
}

/// Runs a program with a daemon that serves a proxy, and that may call this and others.
#[track_caller]
fn with_proxies(program: &str) {
    let certificates = tempfile::Builder::new().prefix("sr").tempdir().expect("a temporary folder");
    let file = |name: &str| certificates.path().join(name).display().to_string();
    certify(certificates.path());
    let own = free_port();
    let faulty = free_port();
    let nobody = free_port();
    let proxy = |host: &str, port: u16| {
        // The tests wait for the timeout of the faulty proxy only.
        let timeout = if port == faulty { 2000 } else { 20_000 };
        format!(
            "[[aws.xks_proxies]]\nhost = {host:?}\naddress = \"127.0.0.1:{port}\"\nca_file = {:?}\ntimeout_ms = {timeout}\n",
            file("ca.crt")
        )
    };
    let service = Service::configured(&format!(
        "{}{}{}{}[xks]\nlisten = \"127.0.0.1:{own}\"\ncertificate = {:?}\nprivate_key = {:?}\npath_prefix = \"/ours\"\n\
         cluster = \"default\"\nuser = \"app\"\npassword = \"app-password\"\n[[xks.credentials]]\naccess_key = \"{}\"\n\
         secret_key = \"{}\"\n",
        proxy("own.test", own),
        proxy("other.test", own),
        proxy("faulty.test", faulty),
        proxy("nobody.test", nobody),
        file("proxy.crt"),
        file("proxy.key"),
        "A".repeat(20),
        "s".repeat(43),
    ));
    let mut program = command(&service, program);
    program.env("CERTIFICATES", certificates.path());
    run(program.env("PORT", faulty.to_string()).env("OWN", own.to_string()));
}

/// Creates an authority, and a certificate for the proxies.
fn certify(folder: &Path) {
    let openssl = |arguments: &str| {
        run(Command::new("openssl").args(arguments.split_whitespace()).current_dir(folder));
    };
    openssl(
        "req -x509 -newkey rsa:2048 -pkeyopt rsa_keygen_primes:3 -nodes \
         -days 30 -keyout ca.key -out ca.crt -subj /CN=authority",
    );
    openssl("req -newkey rsa:2048 -nodes -keyout proxy.key -out proxy.csr -subj /CN=proxy");
    std::fs::write(folder.join("names"), "subjectAltName=DNS:own.test,DNS:faulty.test")
        .expect("one's own folder");
    openssl(
        "x509 -req -in proxy.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 30 -extfile names -out proxy.crt",
    );
}
