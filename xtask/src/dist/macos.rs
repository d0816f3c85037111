//! The archive and the wheel for macOS on Arm, which are built on Linux.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::binaries::{COMMAND, PROFILE, build_folder, zigbuild};
use super::{LINKER, PACKERS, copy, install_from_pypi, tar, version, wheel};
use crate::compile::{check_documentation, with_lints, without_warnings};
use crate::step::{TaskError, announce, cannot, create_folder, step};
use crate::{rust_target, target};

/// Rust's name of the target.
const TRIPLE: &str = "aarch64-apple-darwin";
/// The values of `--target` that mean macOS.
pub(super) const NAMES: [&str; 2] = ["macos", TRIPLE];
/// The oldest macOS. The wheel's tag in `kits/python/build_hook.py` names it, too.
const OLDEST: &str = "13.0";
const MODULE: &str = "libstrongroom_pkcs11.dylib";
/// The beginning of a Mach-O file: `MH_MAGIC_64` and `CPU_TYPE_ARM64`.
const HEADER: [u8; 8] = [0xcf, 0xfa, 0xed, 0xfe, 0x0c, 0, 0, 1];

/// Installs the linker and the standard library.
pub(crate) fn install_tools() -> Result<(), TaskError> {
    install_from_pypi(&[LINKER, PACKERS].concat())?;
    rust_target::add(TRIPLE)
}

/// Compiles and lints in the tests' profile, and makes the packages in the folder `macos` of the target directory.
pub(crate) fn pack_for_tests() -> Result<(), TaskError> {
    without_warnings("build and lint for macOS", with_lints(&mut cargo_build()))?;
    let binaries = target().join(TRIPLE).join("debug");
    check_documentation(&binaries)?;
    pack(&binaries, &target().join("macos"))
}

/// Returns whether a folder is that of a build for macOS.
pub(super) fn are_in(folder: &Path) -> bool {
    folder.join(MODULE).exists()
}

/// Builds the binaries for a release, and returns their folder.
pub(super) fn build() -> Result<PathBuf, TaskError> {
    install_tools()?;
    step("build for macOS", cargo_build().args(["--profile", PROFILE, "--target-dir"]).arg(build_folder()))?;
    Ok(build_folder().join(TRIPLE).join(PROFILE))
}

/// Makes the packages in a folder, whose other files stay. The archive has the layout of that for Linux.
pub(super) fn pack(binaries: &Path, folder: &Path) -> Result<(), TaskError> {
    [COMMAND, MODULE].iter().try_for_each(|file| check(&binaries.join(file)))?;
    install_from_pypi(PACKERS)?;
    let name = format!("strongroom-{}-aarch64-macos", version()?);
    let work = folder.join("stage");
    let content = work.join(&name);
    // The linker has signed the binaries, so they aren't changed here.
    copy(&binaries.join(COMMAND), &create_folder(content.join("bin"))?.join(COMMAND))?;
    copy(&binaries.join(MODULE), &create_folder(content.join("lib"))?.join(MODULE))?;
    copy(Path::new("LICENSE"), &content.join("LICENSE"))?;
    let mut archive = tar(&folder.join(format!("{name}.tar.gz")));
    step(&format!("create {name}.tar.gz"), archive.args(["--gzip", "--directory"]).arg(&work).arg(&name))?;
    fs::remove_dir_all(&work).map_err(|error| cannot("remove", &work, &error))?;
    wheel(binaries, folder)?;
    announce(&format!("packages for macOS: {}", folder.display()));
    Ok(())
}

fn cargo_build() -> Command {
    let mut build = zigbuild(TRIPLE);
    build.args(["--package", "strongroom", "--package", "strongroom-pkcs11"]);
    build.env("MACOSX_DEPLOYMENT_TARGET", OLDEST);
    build
}

fn check(binary: &Path) -> Result<(), TaskError> {
    let mut header = [0; HEADER.len()];
    match File::open(binary).and_then(|mut file| file.read_exact(&mut header)) {
        Ok(()) if header == HEADER => Ok(()),
        Ok(()) => {
            Err(TaskError::new(format!("{} isn't a macOS binary for Arm: rebuild it", binary.display())))
        }
        Err(error) => {
            Err(TaskError::new(format!("cannot read {} ({error}): build it first", binary.display())))
        }
    }
}
