//! End-to-end tests with real clients: what several test files share.

#![allow(clippy::macro_metavars_in_unsafe, reason = "`call!` is for calls that only tests make")]

pub mod alone;
pub mod approver;
pub mod aws_service;
pub mod browser;
pub mod clock;
pub mod console;
pub mod conversation;
pub mod etcd;
pub mod handshakes;
pub mod installation;
pub mod java;
pub mod level;
pub mod machines;
pub mod nginx;
pub mod openssl;
pub mod output;
pub mod pages;
pub mod pkcs11_tool;
pub mod process;
pub mod programs;
pub mod python_classes;
pub mod raw;
pub mod suites;
pub mod unittest;
pub mod workbench;

use std::env;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use strongroom_testkit::{Cluster, wait_until};

pub use alone::{alone, alone_as_root, alone_with_own_mounts, alone_with_own_network};

/// Returns the seed for a test's random inputs, and prints it. It's the same in each run, unless `SEED` sets another.
///
/// # Panics
///
/// When `SEED` isn't a number.
pub fn seed() -> u64 {
    let seed = env::var("SEED").map_or(1, |seed| seed.parse().expect("SEED is a number"));
    eprintln!("SEED={seed}");
    seed
}

/// Waits until a node has received so many requests since its start. It may not have answered them yet.
///
/// # Panics
///
/// When it hasn't within 30 seconds.
#[track_caller]
pub fn wait_for_requests(cluster: &Cluster, node: u16, requests: u64) {
    wait_until("the node has the requests", Duration::from_secs(30), || {
        cluster.node(node).requests >= requests
    });
}

/// Returns `PATH` with the programs that `cargo xtask tools` has unpacked, and with the system's servers.
pub fn search_path() -> OsString {
    let running = env::current_exe().expect("the path of the running program");
    // A test runs from target/PROFILE/build/PACKAGE/HASH/out.
    let unpacked = running.ancestors().nth(6).map(|target| target.join("tools/bin"));
    let own = env::var_os("PATH").unwrap_or_default();

    let folders =
        unpacked.into_iter().chain(env::split_paths(&own)).chain(["/usr/sbin".into(), "/usr/bin".into()]);
    env::join_paths(folders).expect("a target directory without a colon")
}

/// Returns the option that makes warnings about C and Java fatal, if `xtask/src/warnings.rs` asks for that.
pub fn werror() -> Option<&'static str> {
    env::var_os("STRONGROOM_TEST_DENY_WARNINGS").map(|_| "-Werror")
}

/// The path of a client's program.
///
/// # Panics
///
/// When it isn't installed; the message names the Debian package that has it.
#[track_caller]
pub fn program(name: &str, package: &str) -> PathBuf {
    env::split_paths(&search_path())
        .map(|folder| folder.join(name))
        .find(|program| program.is_file())
        .unwrap_or_else(|| {
            panic!("this test needs the program `{name}`: install the Debian package {package}, or run `cargo xtask test`")
        })
}
