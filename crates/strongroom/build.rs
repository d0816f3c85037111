//! Puts the PKCS#11 module into the command when `cargo install --git` builds it, because that installs programs only. The feature
//! `bundled` does the same for other builds. Also sets the size of the stack for Windows.

use std::env;
use std::env::consts::{DLL_PREFIX, DLL_SUFFIX};
use std::path::PathBuf;
use std::process::Command;

/// The stack of the main thread in bytes, as on Linux. Windows would give it 1 or 2 MiB.
const STACK: usize = 8 * 1024 * 1024;

fn main() {
    println!("cargo::rustc-check-cfg=cfg(bundled_module)");
    println!("cargo::rerun-if-changed=build.rs");
    match env::var("TARGET").expect("cargo sets it").split_once("-windows-") {
        Some((_, "msvc")) => println!("cargo::rustc-link-arg-bins=/STACK:{STACK}"),
        Some(_) => println!("cargo::rustc-link-arg-bins=-Wl,--stack,{STACK}"),
        None => {}
    }
    let manifest = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it"));
    let is_checkout_of_cargo = manifest.to_string_lossy().replace('\\', "/").contains("/git/checkouts/");
    if !is_checkout_of_cargo && env::var_os("CARGO_FEATURE_BUNDLED").is_none() {
        return;
    }
    // A folder of its own, because the running cargo has locked the other one.
    let target = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets it")).join("module");
    let workspace = manifest.ancestors().nth(2).expect("the workspace");
    let mut build = Command::new(env::var_os("CARGO").expect("cargo sets it"));
    build.current_dir(workspace).args(["build", "--release", "--locked", "--package", "strongroom-pkcs11"]);
    build.args(["--config", "profile.release.strip=true"]);
    build.arg("--target-dir").arg(&target);
    // These are about the package that is being built.
    for (name, _) in env::vars_os() {
        let name = name.to_string_lossy();
        if ["CARGO_PKG_", "CARGO_CFG_", "CARGO_FEATURE_", "CARGO_MANIFEST_"]
            .iter()
            .any(|start| name.starts_with(start))
        {
            build.env_remove(&*name);
        }
    }
    let status = build.status().expect("cargo can be run");
    assert!(status.success(), "the PKCS#11 module can't be built: {status}");
    println!("cargo::rustc-cfg=bundled_module");
    println!("cargo::rustc-env=BUNDLED_FILE={DLL_PREFIX}strongroom_pkcs11{DLL_SUFFIX}");
    for source in ["pkcs11-shim", "crates", "Cargo.lock"] {
        println!("cargo::rerun-if-changed={}", workspace.join(source).display());
    }
}
