//! Builds the binaries and the jars that `cargo xtask install` installs.

use std::fs;
use std::path::{Path, PathBuf};

use crate::dist::layout::JAR;
use crate::dist::{self, JCE, PACKAGES};
use crate::step::{TaskError, cannot, cargo, output, step};
use crate::{compile, system, target};

/// Builds all binaries at once, so that Cargo compiles each dependency once. Returns their directory.
pub(super) fn binaries(has_etcd: bool) -> Result<PathBuf, TaskError> {
    let mut build = cargo(&["build", "--release", "--locked"]);
    // Cargo's configuration could name another directory, and this one could then have older binaries.
    build.arg("--target-dir").arg(target()).env_remove("CARGO_BUILD_TARGET");
    for package in PACKAGES {
        build.args(["--package", package]);
    }
    if has_etcd {
        system::install(&[system::PROTOC])?;
        compile::with_protoc(&mut build).args(["--features", "strongroom/etcd"]);
    }

    step("build", compile::with_large_pages(&mut build))?;
    Ok(target().join("release"))
}

/// Returns the programs that [`jars`] needs and can't find.
pub(super) fn missing_java_tools() -> Vec<&'static str> {
    let is_missing =
        |program: &&str| output(system::command("sh").args(["-c", "command -v \"$0\"", program])).is_err();
    ["javac", "mvn"].into_iter().filter(is_missing).collect()
}

/// Builds the Java provider and the JUnit extension in a directory, under names without a version.
pub(super) fn jars(binaries: &Path, directory: &Path) -> Result<(), TaskError> {
    let version = dist::version()?;
    let provider = dist::java_provider(&[binaries.join(JCE)], directory, &version)?;
    rename(&provider, &directory.join(JAR))?;

    let extension = dist::junit_extension(directory, &version)?;
    rename(&extension, &directory.join("strongroom-junit.jar"))
}

fn rename(from: &Path, to: &Path) -> Result<(), TaskError> {
    fs::rename(from, to).map_err(|error| cannot("rename", from, &error))
}
