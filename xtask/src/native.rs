//! `cargo xtask native`: the tests for a machine with Windows or macOS, which need only Rust, C and Python 3.

use std::process::Command;

use crate::step::{TaskError, cargo, step};
use crate::target;

/// The options of cargo that name the crates' tests for every system: those of the system's calls, the known answers
/// of the cryptography, and the store's crashes and damaged files.
#[rustfmt::skip]
pub(crate) const TESTS: &[&str] = &[
    "--package", "strongroom-os", "--package", "strongroom-crypto", "--package", "strongroom-store",
    "--lib", "--test", "kill", "--test", "damage",
];

/// The tasks that use Linux's packages, namespaces or libraries.
const LINUX_TASKS: [&str; 9] =
    ["check", "dist", "install", "quickstart", "test", "tools", "try", "uninstall", "windows"];

/// Fails if a task can't work on a system, which is named as in [`std::env::consts::OS`].
pub(crate) fn check_task(task: &str, system: &str) -> Result<(), TaskError> {
    if system == "linux" || !LINUX_TASKS.contains(&task) {
        return Ok(());
    }
    Err(TaskError::new(format!(
        "`cargo xtask {task}` needs Linux. To install Strongroom on this system and start a cluster, run:\n  \
         cargo install --locked --path crates/strongroom --features bundled\n  \
         strongroom up\n\
         To test Strongroom here, run `cargo xtask native`."
    )))
}

/// Runs [`TESTS`], the manual's `cargo build` and `pip install .`, and then the sample's tests. It sets no
/// variable for the builds, because users have none.
pub(crate) fn run() -> Result<(), TaskError> {
    step("test the crates", cargo(&["test", "--locked"]).args(TESTS))?;
    // This also builds xtask, and Windows can't replace a running program.
    step("build", cargo(&["build", "--locked", "--target-dir"]).arg(target().join("native-build")))?;

    let folder = target().join("native");
    let system_python = if cfg!(windows) { "python" } else { "python3" };
    let python = if cfg!(windows) { "Scripts/python.exe" } else { "bin/python3" };
    step(
        "create a Python environment",
        Command::new(system_python).args(["-m", "venv", "--clear"]).arg(&folder),
    )?;
    let python = || Command::new(folder.join(python));
    let mut install = python();
    install.args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "."]);
    install.args(["--requirement", "kits/python/sample/requirements.txt"]);
    step("build and install the wheel", install.env_remove("STRONGROOM_BIN_DIR"))?;
    let mut pytest = python();
    pytest.args(["-B", "-m", "pytest", "-p", "no:cacheprovider", "kits/python/sample"]);
    step("test the Python sample", pytest.env_remove("STRONGROOM_BIN_DIR"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quickstart_names_the_install_command_on_other_systems() {
        let page = std::fs::read_to_string(crate::root().join("docs/start/install.md")).unwrap();
        let install = page.lines().find(|line| line.starts_with("cargo install")).unwrap();
        for system in ["windows", "macos"] {
            let message = check_task("quickstart", system).unwrap_err().to_string();
            assert!(message.lines().any(|line| line.trim() == install), "{message}");
            check_task("native", system).unwrap();
        }
        check_task("quickstart", "linux").unwrap();
    }
}
