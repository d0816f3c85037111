//! Fetches the test suites that other projects ship with their packages, in the folder `suites` of the target directory.
//! `tests/clients/suites/mod.rs` runs them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::compile::without_warnings;
use crate::packages::{PYTHON_PKCS11, python};
use crate::step::{TaskError, cannot, cargo, fill_once, json, step};
use crate::target;

/// What the tests of python-pkcs11 import beyond what our tests do.
const PARAMETERIZED: &str = "parameterized==0.9.0";

/// Fetches the suite in Python.
pub(crate) fn install_python() -> Result<(), TaskError> {
    fill_once(&target().join("suites/python-pkcs11"), PYTHON_PKCS11, install_python_pkcs11)
}

/// Builds the suite in Rust. It waits while cargo builds something else in the target directory.
pub(crate) fn install_rust() -> Result<(), TaskError> {
    let manifest = manifest_of_cryptoki()?;
    fill_once(&target().join("suites/cryptoki"), &manifest.to_string_lossy(), |folder| {
        install_cryptoki(folder, &manifest)
    })
}

/// Only the source package has the tests.
fn install_python_pkcs11(folder: &Path) -> Result<(), TaskError> {
    let pip = |arguments: &[&str]| {
        let mut pip = Command::new(python());
        pip.args(["-m", "pip", "--quiet", "--disable-pip-version-check"]).args(arguments).arg(folder);
        pip
    };
    step(
        &format!("download the source of {PYTHON_PKCS11}"),
        &mut pip(&["download", "--no-deps", "--no-binary", "python-pkcs11", PYTHON_PKCS11, "--dest"]),
    )?;
    let entries = fs::read_dir(folder).map_err(|error| cannot("read", folder, &error))?;
    let archive = entries.flatten().map(|entry| entry.path()).find(|path| path.extension().is_some());
    let archive = archive
        .ok_or_else(|| TaskError::new(format!("pip didn't download an archive into {}", folder.display())))?;
    let mut tar = Command::new("tar");
    tar.arg("--directory").arg(folder).arg("--extract").arg("--file").arg(&archive);
    step(
        "unpack the tests of python-pkcs11",
        tar.args(["--strip-components=1", "--wildcards", "*/tests/*"]),
    )?;
    step(
        &format!("pip install {PARAMETERIZED}"),
        &mut pip(&["install", "--no-deps", PARAMETERIZED, "--target"]),
    )
}

/// Cargo builds the tests of a package from crates.io only if the package is a workspace of its own.
fn install_cryptoki(folder: &Path, manifest: &Path) -> Result<(), TaskError> {
    let package = folder.join("package");
    let original = manifest.parent().unwrap_or(manifest);
    step("copy the source of cryptoki", Command::new("cp").arg("-r").arg(original).arg(&package))?;
    let manifest = package.join("Cargo.toml");
    let text = fs::read_to_string(&manifest).map_err(|error| cannot("read", &manifest, &error))?;
    fs::write(&manifest, text + "\n[workspace]\n").map_err(|error| cannot("write", &manifest, &error))?;
    let mut build = cargo(&["build", "--test", "*", "--manifest-path"]);
    build.arg(&manifest).arg("--target-dir").arg(target());
    build.envs([("CARGO_INCREMENTAL", "0"), ("CARGO_PROFILE_DEV_DEBUG", "0")]);
    for program in without_warnings("build the tests of cryptoki", &mut build)?.test_programs {
        let copy = folder.join(&program.name);
        fs::copy(&program.path, &copy).map_err(|error| cannot("copy", &copy, &error))?;
    }
    Ok(())
}

/// Cargo has fetched the package, because our own tests use it.
fn manifest_of_cryptoki() -> Result<PathBuf, TaskError> {
    let metadata = json(&mut cargo(&["metadata", "--format-version", "1"]))?;
    let packages = metadata["packages"].as_array().map(Vec::as_slice).unwrap_or_default();
    let cryptoki = packages.iter().find(|package| package["name"] == "cryptoki");
    let manifest = cryptoki.and_then(|package| package["manifest_path"].as_str());
    manifest
        .map(PathBuf::from)
        .ok_or_else(|| TaskError::new("the workspace doesn't use the package cryptoki"))
}
