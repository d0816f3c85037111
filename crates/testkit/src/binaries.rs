//! Locates the binaries under test, and the tools that Strongroom's own tests use.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::time::Duration;

use crate::process::run_with;

const BINARY_NAME: &str = "strongroom";
/// The time limit for building the binaries. It allows for a clean build on a small machine.
const BUILD_TIMEOUT: Duration = Duration::from_secs(3600);
/// The prefixes of the environment variables that describe a package, which Cargo sets when it runs tests.
const PACKAGE_VARIABLE_PREFIXES: [&str; 3] = ["CARGO_PKG_", "CARGO_MANIFEST_", "OUT_DIR"];

/// Returns the directory with `strongroom` and `libstrongroom_pkcs11.so`. That is the first of:
///
/// 1. `STRONGROOM_BIN_DIR`,
/// 2. the directory of the Cargo profile that the running test was built with, such as `target/debug`,
/// 3. the first directory in `PATH` that contains `strongroom`.
///
/// If Cargo runs a test of Strongroom's own workspace, the first call builds the binaries, and `PATH` is
/// ignored.
///
/// # Panics
///
/// Panics if none of these directories contains `strongroom`.
#[track_caller]
pub fn bin_dir() -> PathBuf {
    static BUILT_DIR: OnceLock<Option<PathBuf>> = OnceLock::new();

    if let Some(configured) = env::var_os("STRONGROOM_BIN_DIR").map(PathBuf::from) {
        assert!(
            configured.join(BINARY_NAME).is_file(),
            "STRONGROOM_BIN_DIR is {}, and there is no {BINARY_NAME} in it",
            configured.display()
        );
        return configured;
    }

    if let Some(built) = BUILT_DIR.get_or_init(build_in_own_workspace) {
        return built.clone();
    }

    // Search the executable's parent directories before `PATH`, because tests and their helper programs run
    // from `target/PROFILE` or one of its subdirectories.
    let executable = current_exe();
    let search_path = env::var_os("PATH").unwrap_or_default();
    let mut candidates =
        parent_dirs(&executable).map(Path::to_path_buf).chain(env::split_paths(&search_path));
    candidates.find(|dir| dir.join(BINARY_NAME).is_file()).unwrap_or_else(|| {
        panic!(
            "there is no `{BINARY_NAME}` near {} or in PATH; install Strongroom, or in its checkout run \
             `cargo build --workspace` with the same Cargo profile as this program",
            executable.parent().unwrap_or(Path::new("/")).display()
        )
    })
}

/// Returns the path of the `strongroom` binary under test, which is in [`bin_dir`].
///
/// # Panics
///
/// Panics if the binary can't be found.
#[track_caller]
pub fn strongroom() -> PathBuf {
    bin_dir().join(BINARY_NAME)
}

/// Returns the Python interpreter of the environment that `cargo xtask tools` creates in the target
/// directory. That environment has python-pkcs11, PyKCS11 and cryptography.
///
/// # Panics
///
/// Panics if the environment doesn't exist.
#[track_caller]
pub fn python() -> PathBuf {
    parent_dirs(&current_exe())
        .map(|dir| dir.join("python/bin/python3"))
        .find(|path| path.is_file())
        .unwrap_or_else(|| {
            panic!("the target directory has no Python environment; make it with `cargo xtask tools`")
        })
}

/// Returns the `node_modules` directory with graphene-pk11, which `cargo xtask tools` installs in the target
/// directory.
///
/// # Panics
///
/// Panics if graphene-pk11 isn't installed there.
#[track_caller]
pub fn node_modules() -> PathBuf {
    parent_dirs(&current_exe())
        .map(|dir| dir.join("node/node_modules"))
        .find(|dir| dir.join("graphene-pk11").is_dir())
        .unwrap_or_else(|| {
            panic!("the target directory has no graphene-pk11; install it with `cargo xtask tools`")
        })
}

/// Builds the binaries and returns their directory, if Cargo is running a test of Strongroom's own workspace.
///
/// The build is necessary because `cargo test` doesn't build a `cdylib`, and builds the `strongroom` command
/// only for that package's tests. Cargo's lock on the target directory serializes the builds of concurrent
/// tests.
fn build_in_own_workspace() -> Option<PathBuf> {
    // This crate is in `WORKSPACE/crates/testkit`.
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2)?;
    let is_own_test = env::var("CARGO_PKG_NAME").ok()?.starts_with(BINARY_NAME)
        && Path::new(&env::var_os("CARGO_MANIFEST_DIR")?).starts_with(workspace);
    if !is_own_test {
        return None;
    }

    let executable = env::current_exe().ok()?;
    let profile_dir = profile_dir(&executable)?;
    let target_dir = profile_dir.parent()?;

    let mut build = Command::new(env::var_os("CARGO")?);
    build
        .current_dir(workspace)
        .args(["build", "--quiet", "--lib", "--bins", "--target-dir"])
        .arg(target_dir);
    match profile_dir.file_name()?.to_str()? {
        // `--tests` selects the same features as `cargo test`, so only the libraries remain to be compiled.
        "debug" => build.arg("--tests"),
        profile => build.args(["--profile", profile]),
    };

    // Remove the test package's variables. Otherwise Cargo would rerun the build scripts that read them, and
    // then recompile all crates that depend on those scripts.
    for (name, _) in env::vars_os() {
        if PACKAGE_VARIABLE_PREFIXES.iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
            build.env_remove(name);
        }
    }

    run_with(&mut build, b"", BUILD_TIMEOUT).expect_success();
    Some(profile_dir.to_owned())
}

/// Returns the directory `target/PROFILE` that contains `executable`. Tests and examples are at different
/// depths below that directory, so this looks for the lock file that Cargo keeps there.
fn profile_dir(executable: &Path) -> Option<&Path> {
    parent_dirs(executable).find(|dir| dir.join(".cargo-lock").is_file())
}

#[track_caller]
fn current_exe() -> PathBuf {
    env::current_exe().expect("the path of the running program")
}

/// Returns the directories that contain `file`, innermost first.
fn parent_dirs(file: &Path) -> impl Iterator<Item = &Path> {
    file.ancestors().skip(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn profile_directory_is_found_from_tests_and_examples() {
        let executable = current_exe();
        let profile = profile_dir(&executable).expect("the test runs from a target directory");

        assert!(profile.join("build").is_dir(), "{}", profile.display());
        assert_eq!(profile_dir(&profile.join("examples/hold")), Some(profile));
    }
}
