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

/// Runs these tests. Then it builds the wheel, installs it in a new environment, and runs the sample's tests.
pub(crate) fn run() -> Result<(), TaskError> {
    step("tests of the crates", without_nasm(cargo(&["test", "--locked"]).args(TESTS)))?;
    let mut build =
        cargo(&["build", "--locked", "--package", "strongroom", "--package", "strongroom-pkcs11"]);
    step("build", without_nasm(&mut build))?;

    let folder = target().join("native");
    let system_python = if cfg!(windows) { "python" } else { "python3" };
    let python = if cfg!(windows) { "Scripts/python.exe" } else { "bin/python3" };
    step(
        "make a Python environment",
        Command::new(system_python).args(["-m", "venv", "--clear"]).arg(&folder),
    )?;
    let python = || Command::new(folder.join(python));
    let mut install = python();
    install.args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "."]);
    install.args(["--requirement", "kits/python/sample/requirements.txt"]);
    step("install the wheel", install.env("STRONGROOM_BIN_DIR", target().join("debug")))?;
    let mut pytest = python();
    pytest.args(["-B", "-m", "pytest", "-p", "no:cacheprovider", "kits/python/sample"]);
    step("tests of the sample", pytest.env_remove("STRONGROOM_BIN_DIR"))
}

/// Lets a command of cargo compile AWS-LC for Windows, whose assembly code comes as object files, without NASM.
pub(crate) fn without_nasm(cargo: &mut Command) -> &mut Command {
    cargo.env("AWS_LC_SYS_PREBUILT_NASM", "1")
}
