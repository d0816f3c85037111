//! The diversion that keeps Debian's package of SoftHSM from overwriting the module; see dpkg-divert(1).

use std::env::consts::ARCH;
use std::path::{Path, PathBuf};
use std::process::Command;

use strongroom_softhsm_files::Switch;

use super::{failure, file_failure};
use crate::error::CliError;

const DIVERT: &str = "/usr/bin/dpkg-divert";

/// Returns where the package has or would have its library, if dpkg manages this system.
pub(super) fn library() -> Option<PathBuf> {
    let is_debian = [DIVERT, "/etc/debian_version"].iter().all(|path| Path::new(path).exists());
    is_debian.then(|| format!("/usr/lib/{ARCH}-linux-gnu/softhsm/libsofthsm2.so").into())
}

/// Adds or removes the diversion, unless that is done. Only the caller moves files.
pub(super) fn set_diverted(switch: &Switch, is_diverted: bool) -> Result<(), CliError> {
    let output = Command::new(DIVERT)
        .args(["--local", "--no-rename", "--divert"])
        .arg(switch.original())
        .arg(if is_diverted { "--add" } else { "--remove" })
        .arg(&switch.library)
        .output()
        .map_err(file_failure("run", Path::new(DIVERT)))?;
    if output.status.success() {
        Ok(())
    } else {
        Err(failure(String::from_utf8_lossy(&output.stderr).trim()))
    }
}
