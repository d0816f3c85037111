//! The groups of tests, and the needs that they share.

mod aws;
mod clusters;
mod distribution;
mod harness;
mod libraries;
mod workspace;

use super::Group;
use crate::needs::Need::{self, *};

/// Code that the default level doesn't compile, and the paths whose change has it linted. The full level
/// lints all.
pub(crate) const LINTS: &[(Need, &[&str])] = &[
    (
        Benchmarks,
        &["benches/", "crates/crypto/src/", "crates/testkit/src/", "crates/twin/src/", "crates/wire/src/"],
    ),
    (WindowsLints, &["crates/jce/", "pkcs11-shim/"]),
];

/// The small programs that end-to-end tests of all subjects use.
const BASICS: Need = Debian(&[
    "binutils",
    "bsdutils",
    "curl",
    "iproute2",
    "jq",
    "libengine-pkcs11-openssl",
    "libfaketime",
    "libp11-kit-dev",
    "mount",
    "opensc",
    "openssl",
    "patch",
    "procps",
    "python3",
    "util-linux",
]);
const AWS_CLI: Need = Debian(&["awscli"]);
const CHROMIUM: Need = Debian(&["chromium", "chromium-driver"]);
const ETCD: Need = Debian(&["etcd-server"]);
const GO: Need = Debian(&["golang-github-miekg-pkcs11-dev", "golang-go", "golang-golang-x-crypto-dev"]);
const JAVA: Need = Debian(&["openjdk-17-jdk-headless"]);
const NGINX: Need = Debian(&["apache2-utils", "nginx"]);
const SOFTHSM: Need = Debian(&["softhsm2", "sqlite3"]);
const SSH: Need = Debian(&["openssh-client", "openssh-server"]);

/// Returns all groups.
pub(crate) fn groups() -> impl Iterator<Item = &'static Group> {
    [
        workspace::GROUPS,
        libraries::GROUPS,
        clusters::GROUPS,
        aws::GROUPS,
        harness::GROUPS,
        distribution::GROUPS,
    ]
    .into_iter()
    .flatten()
}
