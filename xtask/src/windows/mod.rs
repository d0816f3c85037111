//! Building for Windows on Linux, and what the tests under Wine need, in the folder `windows` of the target directory.

pub(crate) mod toolchain;

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::compile::{check_documentation, with_lints, without_warnings};
use crate::packages::{self, PYTHON_FOR_WINDOWS};
use crate::step::{TaskError, cannot, create_folder, fill_once, step};
use crate::{conda, native, target};
use toolchain::{TRIPLE, cargo_for_windows};

/// The options of cargo that name the packages for Windows.
pub(crate) const PACKAGES: &[&str] = &[
    "--package=strongroom",
    "--package=strongroom-pkcs11",
    "--package=strongroom-jce",
    "--package=strongroom-ksp",
];

/// `cargo xtask windows`: runs a command of cargo for Windows.
pub(crate) fn run(subcommand: &str, arguments: &[&str]) -> Result<(), TaskError> {
    toolchain::install()?;
    step(&format!("cargo {subcommand} for Windows"), cargo_for_windows(subcommand)?.args(arguments))
}

/// Compiles and lints the packages for the tests, and returns the folder of the binaries. Warnings fail it.
/// The crates' test programs get links in the folder `tests`.
pub(crate) fn build() -> Result<PathBuf, TaskError> {
    let mut build = cargo_for_windows("build")?;
    without_warnings("build and lint for Windows", with_lints(build.args(PACKAGES)))?;
    let mut build = cargo_for_windows("test")?;
    let built = without_warnings(
        "build the tests for Windows",
        with_lints(build.arg("--no-run").args(native::TESTS)),
    )?;
    let tests = folder().join("tests");
    let _ = fs::remove_dir_all(&tests);
    for program in built.test_programs {
        let link = create_folder(&tests)?.join(program.name).with_extension("exe");
        fs::hard_link(&program.path, &link).map_err(|error| cannot("create", &link, &error))?;
    }
    let binaries = target().join(TRIPLE).join("debug");
    check_documentation(&binaries)?;
    Ok(binaries)
}

/// Lints the packages without building them. Warnings fail it.
pub(crate) fn lint() -> Result<(), TaskError> {
    without_warnings("lint for Windows", with_lints(cargo_for_windows("check")?.args(PACKAGES))).map(drop)
}

/// Installs .NET, Java and Python for Windows, and the latter's packages in the folder `site`.
pub(crate) fn install_clients() -> Result<(), TaskError> {
    conda::WINDOWS_DOTNET.install()?;
    conda::WINDOWS_JDK.install()?;
    conda::WINDOWS_PYTHON.install()?;
    packages::install_python()?;
    let version = conda::WINDOWS_PYTHON.release;
    let wanted = PYTHON_FOR_WINDOWS.join(" ");
    fill_once(&folder().join("site"), &format!("{version} {wanted}"), |site| {
        let mut pip = Command::new(packages::python());
        pip.args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--only-binary=:all:"]);
        pip.args(["--no-compile", "--platform", "win_amd64", "--python-version", version]);
        step(
            &format!("pip install {wanted} for Windows"),
            pip.arg("--target").arg(site).args(PYTHON_FOR_WINDOWS),
        )
    })
}

/// Returns the folder with the tools, the clients, and the package under test.
pub(crate) fn folder() -> PathBuf {
    target().join("windows")
}
