//! Bundles the PKCS#11 module into the command, and sets the stack size on Windows.
//!
//! `cargo install --git` installs only executables, so a command built that way must carry the module inside
//! itself. The `bundled` feature requests the same for other builds.

use std::env;
use std::env::consts::{DLL_PREFIX, DLL_SUFFIX};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The main thread's stack size in bytes, as on Linux. The default on Windows is only 1 or 2 MiB.
const STACK_SIZE: usize = 8 * 1024 * 1024;

/// Prefixes of the environment variables that describe this package, which the module's build must not
/// inherit.
const PACKAGE_VARIABLE_PREFIXES: [&str; 4] =
    ["CARGO_PKG_", "CARGO_CFG_", "CARGO_FEATURE_", "CARGO_MANIFEST_"];

fn main() {
    println!("cargo::rustc-check-cfg=cfg(bundled_module)");
    println!("cargo::rerun-if-changed=build.rs");
    set_windows_stack_size();

    let manifest_dir = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it"));
    if !is_cargo_git_checkout(&manifest_dir) && env::var_os("CARGO_FEATURE_BUNDLED").is_none() {
        return;
    }

    let workspace = manifest_dir.ancestors().nth(2).expect("the workspace");
    build_module(workspace);

    println!("cargo::rustc-cfg=bundled_module");
    println!("cargo::rustc-env=BUNDLED_FILE={DLL_PREFIX}strongroom_pkcs11{DLL_SUFFIX}");
    for source in ["pkcs11-shim", "crates", "Cargo.lock"] {
        println!("cargo::rerun-if-changed={}", workspace.join(source).display());
    }
}

fn set_windows_stack_size() {
    match env::var("TARGET").expect("cargo sets it").split_once("-windows-") {
        Some((_, "msvc")) => println!("cargo::rustc-link-arg-bins=/STACK:{STACK_SIZE}"),
        Some(_) => println!("cargo::rustc-link-arg-bins=-Wl,--stack,{STACK_SIZE}"),
        None => {}
    }
}

/// Returns whether `path` is in a repository that Cargo has cloned, as it does for `cargo install --git`.
fn is_cargo_git_checkout(path: &Path) -> bool {
    path.to_string_lossy().replace('\\', "/").contains("/git/checkouts/")
}

/// Builds the PKCS#11 module into `$OUT_DIR/module`, from where `src/system/libraries.rs` includes it.
fn build_module(workspace: &Path) {
    // The Cargo process that runs this script holds the lock of the default target directory.
    let target_dir = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets it")).join("module");

    let mut cargo = Command::new(env::var_os("CARGO").expect("cargo sets it"));
    cargo.current_dir(workspace).args(["build", "--release", "--locked", "--package", "strongroom-pkcs11"]);
    cargo.args(["--config", "profile.release.strip=true"]);
    cargo.arg("--target-dir").arg(&target_dir);

    for (name, _) in env::vars_os() {
        let name = name.to_string_lossy();
        if PACKAGE_VARIABLE_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
            cargo.env_remove(&*name);
        }
    }

    let status = cargo.status().expect("cargo can be run");
    assert!(status.success(), "the PKCS#11 module can't be built: {status}");
}
