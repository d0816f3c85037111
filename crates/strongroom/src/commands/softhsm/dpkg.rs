//! Manages the dpkg diversion of SoftHSM's library; see dpkg-divert(1).
//!
//! In SoftHSM mode, Strongroom's module is installed at the path of that library. A *diversion* makes dpkg
//! install the package's file at a different path. Without it, an upgrade of Debian's SoftHSM package would
//! overwrite the module.

use std::env::consts::ARCH;
use std::path::{Path, PathBuf};
use std::process::Command;

use strongroom_softhsm_files::Switch;

use super::{file_error, softhsm_error};
use crate::error::CliError;

const DPKG_DIVERT: &str = "/usr/bin/dpkg-divert";

/// Returns the path at which Debian's package installs SoftHSM's library, whether or not the package is
/// installed. Returns `None` if dpkg doesn't manage this system.
pub(super) fn library() -> Option<PathBuf> {
    if !Path::new(DPKG_DIVERT).exists() || !Path::new("/etc/debian_version").exists() {
        return None;
    }
    Some(format!("/usr/lib/{ARCH}-linux-gnu/softhsm/libsofthsm2.so").into())
}

/// Adds the diversion, unless it exists. This changes only dpkg's database: the caller must move the files.
pub(super) fn add_diversion(switch: &Switch) -> Result<(), CliError> {
    run_dpkg_divert(switch, "--add")
}

/// Removes the diversion, if it exists. This changes only dpkg's database: the caller must move the files.
pub(super) fn remove_diversion(switch: &Switch) -> Result<(), CliError> {
    run_dpkg_divert(switch, "--remove")
}

fn run_dpkg_divert(switch: &Switch, action: &str) -> Result<(), CliError> {
    let output = Command::new(DPKG_DIVERT)
        .args(["--local", "--no-rename", "--divert"])
        .arg(switch.original())
        .arg(action)
        .arg(&switch.library)
        .output()
        .map_err(file_error("run", Path::new(DPKG_DIVERT)))?;

    if !output.status.success() {
        return Err(softhsm_error(String::from_utf8_lossy(&output.stderr).trim()));
    }
    Ok(())
}
