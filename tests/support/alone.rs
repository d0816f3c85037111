//! Tests that need a process of their own: they load the module, change the environment, count descriptors or
//! may crash.

use std::any::type_name_of_val;
use std::env;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use strongroom_testkit::{run_any, run_with, strongroom};

/// Set in the process that a test got for itself.
const ALONE: &str = "STRONGROOM_TEST_ALONE";
/// How long a test may take there. Tests that run for a time add what `SECONDS` says.
const LIMIT: Duration = Duration::from_secs(180);
const SECONDS: &str = "SECONDS";

/// Runs the rest of a test in a process of its own, with a folder of its own for temporary files. To be called
/// by the test function itself, with a closure that captures nothing.
///
/// What a crash leaves running is ended.
///
/// # Panics
///
/// When the test does there, or when that process crashes.
pub fn alone<F: FnOnce()>(test: F) {
    // The closure's type is called `file::path::of::test::{{closure}}`.
    let name = type_name_of_val(&test);
    let within = |command: Command| command;
    run_alone(name, within, test);
}

/// As [`alone`], as root or as the root of a user namespace. Nobody else may look into a daemon's `/proc`.
///
/// # Panics
///
/// As [`alone_with_own_mounts`].
pub fn alone_as_root<F: FnOnce()>(test: F) {
    if rustix::process::geteuid().is_root() { alone(test) } else { alone_with_own_mounts(test) }
}

/// As [`alone`], in a mount namespace of its own, as root or as somebody who looks like it.
///
/// # Panics
///
/// As [`alone`], and when the system grants no namespace.
pub fn alone_with_own_mounts<F: FnOnce()>(test: F) {
    run_alone(type_name_of_val(&test), with_own_mounts, test);
}

/// As [`alone`], in a network namespace of its own, where nobody else has any port of the loopback addresses, and there
/// is nothing else.
///
/// # Panics
///
/// As [`alone_with_own_mounts`].
pub fn alone_with_own_network<F: FnOnce()>(test: F) {
    run_alone(type_name_of_val(&test), with_own_network, test);
}

/// Returns a command that runs another's program and arguments in a mount namespace of its own.
pub fn with_own_mounts(command: Command) -> Command {
    let mut unshare = unshare("--mount");
    unshare.arg(command.get_program()).args(command.get_args());
    unshare
}

/// Returns a command that runs another's program and arguments in a network namespace with only the loopback.
pub fn with_own_network(command: Command) -> Command {
    let mut unshare = unshare("--net");
    unshare.args(["sh", "-c", r#""$0" link set lo up && exec "$@""#]);
    unshare.arg(crate::program("ip", "iproute2")).arg(command.get_program()).args(command.get_args());
    unshare
}

/// `unshare` with a namespace, as root or as somebody who looks like it.
fn unshare(namespace: &str) -> Command {
    let mut unshare = Command::new(crate::program("unshare", "util-linux"));
    unshare.arg(namespace);
    if !rustix::process::geteuid().is_root() {
        unshare.arg("--map-root-user");
    }
    unshare
}

fn run_alone(name: &str, within: impl Fn(Command) -> Command, test: impl FnOnce()) {
    if env::var_os(ALONE).is_some() {
        test();
        return;
    }
    let name = name.trim_end_matches("::{{closure}}").split_once("::").expect("a test's path").1;
    // A short path, since sockets will be below it.
    let folder = tempfile::Builder::new().prefix("a").tempdir().expect("a temporary folder");
    let mut command = Command::new(env::current_exe().expect("the path of the running program"));
    // Without `--quiet`, the line about a failure looks like the end of this process's own output to nextest.
    command.args([name, "--exact", "--nocapture", "--test-threads=1", "--quiet"]);
    let mut command = within(command);
    command.env(ALONE, "1").env("TMPDIR", folder.path());
    let _daemons = EndDaemons(folder.path());
    let seconds = env::var(SECONDS).ok().and_then(|seconds| seconds.parse().ok());
    let limit = LIMIT + Duration::from_secs(seconds.unwrap_or_default());
    let ended = run_with(&mut command, b"", limit).expect_success();
    assert!(ended.stdout().contains("1 passed"), "the test {name} wasn't found: {}", ended.report());
    eprint!("{}", ended.stderr());
}

/// Ends the daemons of clusters that weren't dropped.
struct EndDaemons<'a>(&'a Path);

impl Drop for EndDaemons<'_> {
    fn drop(&mut self) {
        let Ok(folders) = fs::read_dir(self.0) else { return };
        let homes = folders.flatten().map(|entry| entry.path().join("h"));
        // All at once, because a daemon whose etcd has gone takes seconds.
        thread::scope(|scope| {
            for home in homes.filter(|home| home.join("lock").is_file()) {
                scope.spawn(|| run_any(Command::new(strongroom()).args(["down", "--home"]).arg(home)));
            }
        });
    }
}
