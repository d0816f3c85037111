//! The CA certificates of the container image, with which the daemon reaches S3 and STS.
//!
//! They come from Debian's package, because the trust store of the machine that builds can have private CAs.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::write;
use crate::packages::bootstrap;
use crate::step::{TaskError, create_folder, output};
use crate::target;

/// Returns the archive with the files of Debian's package, and downloads it if it's missing.
pub(super) fn download() -> Result<PathBuf, TaskError> {
    let archive = archive_path();
    if !archive.exists() {
        let options = ["--variant=extract", "--include=ca-certificates"];
        bootstrap("get the CA certificates for the container image", &options, &archive)?;
    }
    Ok(archive)
}

/// Has the next image download the certificates again.
pub(super) fn forget() {
    let _ = fs::remove_file(archive_path());
}

/// Adds the bundle and its license to a root file system. The package's dependencies only make that bundle,
/// so they stay out.
pub(super) fn add_to(root: &Path) -> Result<(), TaskError> {
    let archive = download()?;
    for (members, folder, name) in [
        ("./usr/share/ca-certificates/mozilla/*.crt", "etc/ssl/certs", "ca-certificates.crt"),
        ("./usr/share/doc/ca-certificates/copyright", "usr/share/doc/ca-certificates", "copyright"),
    ] {
        let mut tar = Command::new("tar");
        tar.args(["--extract", "--to-stdout", "--wildcards", "--file"]).arg(&archive).arg(members);
        create_folder(root.join(folder))?;
        write(&root.join(folder).join(name), &format!("{}\n", output(&mut tar)?.trim_end()))?;
    }
    Ok(())
}

fn archive_path() -> PathBuf {
    target().join("ca-certificates.tar")
}
