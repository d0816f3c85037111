//! Where the binaries under test are.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::time::Duration;

use crate::process::run_with;

const BINARY: &str = "strongroom";
/// How long a build from nothing may take on a small machine.
const BUILD_TIMEOUT: Duration = Duration::from_secs(3600);

/// The directory that holds `strongroom` and `libstrongroom_pkcs11.so`: `STRONGROOM_BIN_DIR`, else the directory of the
/// profile that the running test was built in, such as `target/debug`, else the first directory in `PATH` with a `strongroom`.
///
/// For a test that cargo starts in Strongroom's own workspace, the first call builds them, and `PATH` doesn't count.
///
/// # Panics
///
/// When there is none.
#[track_caller]
pub fn bin_dir() -> PathBuf {
    if let Some(named) = env::var_os("STRONGROOM_BIN_DIR") {
        let named = PathBuf::from(named);
        assert!(
            named.join(BINARY).is_file(),
            "STRONGROOM_BIN_DIR is {}, and there is no {BINARY} in it",
            named.display()
        );
        return named;
    }
    static BUILT: OnceLock<Option<PathBuf>> = OnceLock::new();
    if let Some(built) = BUILT.get_or_init(build_in_own_workspace) {
        return built.clone();
    }
    // Tests and helpers run from target/PROFILE, or from a directory below that one.
    let running = env::current_exe().expect("the path of the running program");
    let beside = running.ancestors().skip(1).map(Path::to_path_buf);
    let installed = env::var_os("PATH").unwrap_or_default();
    beside
        .chain(env::split_paths(&installed))
        .find(|folder| folder.join(BINARY).is_file())
        .unwrap_or_else(|| {
            panic!(
                "there is no `{BINARY}` near {} or in PATH; install Strongroom, or in its checkout run `cargo build \
                 --workspace` with the profile of this program",
                running.parent().unwrap_or(Path::new("/")).display()
            )
        })
}

/// Builds the binaries if cargo runs a test of this workspace, and returns their folder. `cargo test` builds no `cdylib`, and the
/// command only for its own tests. Cargo's lock keeps several processes apart.
fn build_in_own_workspace() -> Option<PathBuf> {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2)?;
    let is_ours = env::var("CARGO_PKG_NAME").ok()?.starts_with(BINARY)
        && Path::new(&env::var_os("CARGO_MANIFEST_DIR")?).starts_with(workspace);
    let running = env::current_exe().ok().filter(|_| is_ours)?;
    // A test runs from target/PROFILE/build/PACKAGE/HASH/out.
    let folder = running.ancestors().nth(5)?;
    let mut build = Command::new(env::var_os("CARGO")?);
    build
        .current_dir(workspace)
        .args(["build", "--quiet", "--lib", "--bins", "--target-dir"])
        .arg(folder.parent()?);
    match folder.file_name()?.to_str()? {
        // With the features of `cargo test`, only the libraries are left to compile.
        "debug" => build.arg("--tests"),
        profile => build.args(["--profile", profile]),
    };
    // Build scripts that read these variables would run again, and all that depends on them would be compiled again.
    for (name, _) in env::vars_os() {
        if ["CARGO_PKG_", "CARGO_MANIFEST_", "OUT_DIR"]
            .iter()
            .any(|start| name.to_string_lossy().starts_with(start))
        {
            build.env_remove(name);
        }
    }
    run_with(&mut build, b"", BUILD_TIMEOUT).expect_success();
    Some(folder.to_owned())
}

/// The path of the `strongroom` binary under test.
///
/// # Panics
///
/// When it isn't built.
#[track_caller]
pub fn strongroom() -> PathBuf {
    bin_dir().join(BINARY)
}

/// The Python interpreter that has python-pkcs11, PyKCS11 and cryptography: of the environment that `cargo xtask tools`
/// makes in the target directory.
///
/// # Panics
///
/// When it isn't there.
#[track_caller]
pub fn python() -> PathBuf {
    let running = env::current_exe().expect("the path of the running program");
    let beside_tests = running.ancestors().skip(1).map(Path::to_path_buf);
    let found = beside_tests.map(|folder| folder.join("python/bin/python3")).find(|path| path.is_file());
    found.unwrap_or_else(|| {
        panic!("the target directory has no Python environment; make it with `cargo xtask tools`")
    })
}

/// The directory of Node's packages that has graphene-pk11: `cargo xtask tools` installs it in the target directory.
///
/// # Panics
///
/// When it isn't there.
#[track_caller]
pub fn node_modules() -> PathBuf {
    let running = env::current_exe().expect("the path of the running program");
    let beside_tests = running.ancestors().skip(1).map(Path::to_path_buf);
    let found = beside_tests
        .map(|folder| folder.join("node/node_modules"))
        .find(|folder| folder.join("graphene-pk11").is_dir());
    found.unwrap_or_else(|| {
        panic!("the target directory has no graphene-pk11; install it with `cargo xtask tools`")
    })
}
