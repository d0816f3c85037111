//! Building for Windows on Linux, and what the tests under Wine need, in the folder `windows` of the target directory.

pub(crate) mod toolchain;

use std::path::PathBuf;

use crate::step::{TaskError, step};
use crate::target;
use toolchain::cargo_for_windows;

/// The options of cargo that name the packages for Windows.
pub(crate) const PACKAGES: &[&str] = &["--package", "strongroom-pkcs11", "--package", "strongroom-jce"];

/// `cargo xtask windows`: runs a command of cargo for Windows.
pub(crate) fn run(subcommand: &str, arguments: &[&str]) -> Result<(), TaskError> {
    toolchain::install()?;
    step(&format!("cargo {subcommand} for Windows"), cargo_for_windows(subcommand)?.args(arguments))
}

/// Returns the folder with the tools, the clients, and the package under test.
pub(crate) fn folder() -> PathBuf {
    target().join("windows")
}
