//! Checks that only `crates/os` knows how operating systems differ.

use crate::numbers::offences;
use crate::sources::{assert_none, sources};

/// Parts of the names of a system's calls and files, and of conditions on the system.
const NAMES: [&str; 15] = [
    "rustix::",
    "libc::",
    "nix::",
    "signal_hook",
    "windows_sys",
    "os::unix",
    "os::fd",
    "os::linux",
    "os::windows",
    "\"/proc",
    "\"/dev/",
    "unix)",
    "windows)",
    "target_os",
    "target_vendor",
];

/// The other code that may use them.
const EXCEPTIONS: &[&str] = &[
    "crates/os/",
    // Only Windows calls this.
    "crates/ksp/src/abi/",
    // These run only on Linux.
    "crates/etcd/",
    "crates/explore-runner/",
    "crates/openssl/",
    "crates/stacks/",
    "crates/strongroom/src/commands/run/openssl.rs",
    // These leave out `explore` and the fuzz targets.
    "crates/strongroom/src/commands/mod.rs",
    "crates/strongroom/src/main.rs",
    "pkcs11-shim/src/lib.rs",
    // It's published by itself, so it can't depend on `crates/os`.
    "crates/testkit/",
];

#[test]
fn only_the_os_crate_names_a_systems_calls() {
    let is_checked = |path: &str| {
        (path.starts_with("crates/") || path.starts_with("pkcs11-shim/"))
            && path.contains("/src/")
            && path.ends_with(".rs")
            && !path.ends_with("tests.rs")
            && !path.contains("/tests/")
            && !EXCEPTIONS.iter().any(|exception| path.starts_with(exception))
    };
    let mut offenses = Vec::new();
    for source in sources().iter().filter(|source| is_checked(&source.path)) {
        offenses.extend(named(&source.text).map(|(at, line)| format!("{}:{at}: {line}", source.path)));
    }
    assert_none(&offenses, "add a function to crates/os, named for its purpose:");
}

/// `canonicalize` frees what `realpath` has allocated; see `tests/pkcs11/allocator.rs`.
#[test]
fn code_of_the_libraries_never_calls_canonicalize() {
    // No library for Unix contains this code.
    let elsewhere = [
        "crates/daemon",
        "crates/explore-runner/",
        "crates/os/src/files/windows/",
        "crates/strongroom/",
        "crates/testkit/",
    ];
    let is_checked = |path: &str| {
        (path.starts_with("crates/") || path.starts_with("pkcs11-shim/"))
            && !path.contains("tests")
            && !elsewhere.iter().any(|place| path.starts_with(place))
    };

    let found = offences(is_checked, |code| code.contains("canonicalize"));
    assert_none(&found, "call `strongroom_os::files::canonical` instead:");
}

#[test]
fn check_finds_calls_but_not_comments_or_tests() {
    let text =
        "use std::os::unix::fs;\n// libc::fork\n#[cfg(windows)]\n#[cfg(test)]\nmod tests {\nuse rustix::fs;";
    assert_eq!(named(text).map(|(at, _)| at).collect::<Vec<_>>(), [1, 3]);
}

/// Returns the lines with one of the names and their numbers, up to the file's tests.
fn named(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let code = text.lines().take_while(|line| *line != "mod tests {").map(str::trim);
    (1..)
        .zip(code)
        .filter(|(_, line)| !line.starts_with("//") && NAMES.iter().any(|name| line.contains(name)))
}
