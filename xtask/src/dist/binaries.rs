//! The command, the module and the libraries for OpenSSL and Java, as packages have them.

use std::env::consts::ARCH;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, iter};

use super::{Dist, cannot};
use crate::compile::FEATURES;
use crate::step::{Failure, cargo, step};
use crate::target;

/// The names of the files.
pub(super) const COMMAND: &str = "strongroom";
pub(super) const MODULE: &str = "libstrongroom_pkcs11.so";
pub(super) const OPENSSL: &str = "libstrongroom_openssl.so";
pub(super) const JCE: &str = "libstrongroom_jce.so";

/// The C library that they need at least: that of CentOS 7 and all later systems.
const GLIBC: &str = "2.17";

/// Builds them for old systems, and returns their folder. Zig has the old C library's symbols.
pub(super) fn build(python: &Path) -> Result<PathBuf, Failure> {
    let triple = format!("{ARCH}-unknown-linux-gnu");
    // Another linker makes cargo compile everything anew, so this has a folder of its own.
    let folder = target().join("dist-build");
    let mut path = OsString::from(python.join("bin"));
    path.push(":");
    path.push(env::var_os("PATH").unwrap_or_default());
    let mut build = cargo(&["zigbuild", "--release", "--locked", "--target", &format!("{triple}.{GLIBC}")]);
    build
        .args([
            "--package",
            "strongroom",
            "--package",
            "strongroom-pkcs11",
            "--package",
            "strongroom-openssl",
            "--package",
            "strongroom-jce",
        ])
        .args(FEATURES);
    // For the archive of symbols.
    build.env("CARGO_PROFILE_RELEASE_DEBUG", "1");
    build.arg("--target-dir").arg(&folder);
    step("build for old systems", build.env("PATH", path))?;
    Ok(folder.join(triple).join("release"))
}

/// Puts them into the packages without their symbols for debuggers, which get an archive of their own.
pub(super) fn strip(built: &Path, dist: &Dist) -> Result<(), Failure> {
    let name = format!("strongroom-{}-{ARCH}-linux-debug", dist.version);
    let symbols = dist.folder(&name)?;
    for file in [COMMAND, MODULE, OPENSSL, JCE] {
        let from = built.join(file);
        if !from.is_file() {
            return Err(Failure::new(format!("{} is missing: build it first", from.display())));
        }
        let debug = symbols.join(format!("{file}.debug"));
        let mut keep = Command::new("objcopy");
        keep.args(["--only-keep-debug", "--compress-debug-sections=zlib"]).arg(&from).arg(&debug);
        step(&format!("keep the symbols of {file}"), &mut keep)?;
        let link: OsString =
            iter::once(OsString::from("--add-gnu-debuglink=")).chain([debug.into()]).collect();
        let stripped = dist.stage.join(file);
        let mut strip = Command::new("objcopy");
        strip.arg("--strip-unneeded").arg(link).arg(&from).arg(&stripped);
        step(&format!("strip {file}"), &mut strip)?;
    }
    dist.compress(&dist.stage, &name, &name)?;
    fs::remove_dir_all(&symbols).map_err(|error| cannot(&symbols, &error))
}
