//! The command, the module and the libraries for OpenSSL and Java, as packages have them.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, iter};

use super::processor::Processor;
use super::stage::Stage;
use super::{python_folder, write};
use crate::step::{TaskError, cannot, cargo, output, step};
use crate::{compile, rust_target, system, target};

/// The names of the files.
pub(super) const COMMAND: &str = "strongroom";
pub(super) const MODULE: &str = "libstrongroom_pkcs11.so";
pub(super) const OPENSSL: &str = "libstrongroom_openssl.so";
pub(crate) const JCE: &str = "libstrongroom_jce.so";
const FILES: [&str; 4] = [COMMAND, MODULE, OPENSSL, JCE];
/// The Cargo packages of those files.
pub(crate) const PACKAGES: [&str; 4] =
    ["strongroom", "strongroom-pkcs11", "strongroom-openssl", "strongroom-jce"];

/// The profile of all packages in `Cargo.toml`, and the name of its build directory.
pub(super) const PROFILE: &str = "optimized";
/// The C library that they need at least: that of CentOS 7 and all later systems.
const GLIBC: &str = "2.17";
/// The file in the folder of a build that names its commit.
const COMMIT: &str = "commit";

/// A folder with these files, all for one processor.
pub(super) struct Binaries {
    pub(super) processor: Processor,
    folder: PathBuf,
}

impl Binaries {
    /// Takes those in a folder.
    pub(super) fn of(folder: &Path) -> Result<Self, TaskError> {
        let processor = Processor::of(&folder.join(COMMAND))?;
        for file in FILES {
            if Processor::of(&folder.join(file))? != processor {
                return Err(TaskError::new(format!(
                    "{file} and {COMMAND} in {} are for different architectures: rebuild both",
                    folder.display()
                )));
            }
        }
        Ok(Self { processor, folder: folder.to_path_buf() })
    }

    /// Builds them for old systems. Zig has the old C library's symbols, and compiles C for any processor.
    pub(super) fn build(processor: Processor) -> Result<Self, TaskError> {
        system::install(&[system::PROTOC])?;
        rust_target::add(&processor.triple())?;
        let mut build = zigbuild(&format!("{}.{GLIBC}", processor.triple()));
        compile::with_protoc(&mut build).args(["--profile", PROFILE, "--features", "strongroom/etcd"]);
        for package in PACKAGES {
            build.args(["--package", package]);
        }
        // For the archive of symbols.
        build.env("CARGO_PROFILE_OPTIMIZED_DEBUG", "1");
        build.arg("--target-dir").arg(build_folder());
        step(&format!("build for old systems with {}", processor.name), &mut build)?;
        let folder = release_folder(processor);
        write(&folder.join(COMMIT), &commit())?;
        Self::of(&folder)
    }

    /// Returns whether this commit was built for a processor, so that [`Self::build`] has little or nothing to compile.
    pub(super) fn are_built(processor: Processor) -> bool {
        fs::read_to_string(release_folder(processor).join(COMMIT)).is_ok_and(|built| built == commit())
    }

    /// Puts them into the packages without their symbols for debuggers, which get an archive of their own.
    pub(super) fn strip(&self, stage: &Stage) -> Result<(), TaskError> {
        let name = format!("{}-debug", stage.archive_name());
        let symbols = stage.subfolder(&name)?;
        for file in FILES {
            let from = self.folder.join(file);
            let debug = symbols.join(format!("{file}.debug"));
            let mut keep = self.processor.objcopy();
            keep.args(["--only-keep-debug", "--compress-debug-sections=zlib"]).arg(&from).arg(&debug);
            step(&format!("keep the symbols of {file}"), &mut keep)?;
            let link: OsString =
                iter::once(OsString::from("--add-gnu-debuglink=")).chain([debug.into()]).collect();
            let mut strip = self.processor.objcopy();
            strip.arg("--strip-unneeded").arg(link).arg(&from).arg(stage.folder.join(file));
            step(&format!("strip {file}"), &mut strip)?;
        }
        stage.compress(&name)?;
        fs::remove_dir_all(&symbols).map_err(|error| cannot("remove", &symbols, &error))
    }
}

/// Returns a `cargo build` for a target, with Zig as the compiler of C and the linker.
pub(super) fn zigbuild(target: &str) -> Command {
    let mut path = OsString::from(python_folder().join("bin"));
    path.push(":");
    path.push(env::var_os("PATH").unwrap_or_default());
    let mut build = cargo(&["zigbuild", "--locked", "--target", target]);
    build.env("PATH", path);
    build
}

/// Another linker makes cargo compile everything anew, so these builds have a folder of their own.
pub(super) fn build_folder() -> PathBuf {
    target().join("dist-build")
}

fn release_folder(processor: Processor) -> PathBuf {
    build_folder().join(processor.triple()).join(PROFILE)
}

/// Returns the current commit, or nothing outside of a repository.
fn commit() -> String {
    output(Command::new("git").args(["rev-parse", "HEAD"])).unwrap_or_default()
}
