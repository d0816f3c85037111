//! `cargo xtask lint`: checks Python, Go, shell scripts and workflows. The builds check Rust and Java.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::conda::{ACTIONLINT, DOCKER_COMPOSE, RATTLER, SHELLCHECK};
use crate::step::{TaskError, cannot, output, step};
use crate::{go, packages, target, toolchains};

/// The files that are older than these checks, one in each line.
const EXEMPT: &str = "xtask/unlinted.txt";
/// The tools from Debian.
pub(crate) const TOOLS: &[&str] = &["git", "golang-go", "python3-venv"];
/// The tools from PyPI. `pytest` and the client of conda-forge have types that the files use.
const PYTHON_TOOLS: &[&str] = &["mypy==2.5.0", RATTLER, "pytest==9.2.0", "ruff==0.17.8"];
/// The tools from PyPI that bring the schemas of GitLab CI and Kubernetes, and so need no network.
const SCHEMA_TOOLS: &[&str] = &["check-jsonschema==0.40.0", "kubernetes-validate==1.37.0"];

/// Installs the linters. Their versions are pinned, because each release finds something new.
pub(crate) fn install() -> Result<(), TaskError> {
    toolchains::install_go()?;
    SHELLCHECK.install()?;
    ACTIONLINT.install()?;
    packages::install_python_in(&folder(), PYTHON_TOOLS)
}

/// Installs the tools with which `tests/packages` checks the files in the guides to CI and containers.
pub(crate) fn install_for_guides() -> Result<(), TaskError> {
    ACTIONLINT.install()?;
    DOCKER_COMPOSE.install()?;
    packages::install_python_in(&target().join("schemas"), SCHEMA_TOOLS)
}

/// Returns whether a change of a file can change the result.
pub(crate) fn is_checked(file: &str) -> bool {
    file.ends_with(".py")
        || file.ends_with(".go")
        || is_script(file)
        || is_workflow(file)
        || [EXEMPT, "pyproject.toml"].contains(&file)
}

/// Runs the tools.
pub(crate) fn run() -> Result<(), TaskError> {
    let tools = folder();
    let files = new_files()?;
    let python: Vec<_> = files.iter().filter(|file| file.ends_with(".py")).collect();
    let scripts: Vec<_> = files.iter().filter(|file| is_script(file)).collect();

    // Without names, ruff would check all files.
    if !python.is_empty() {
        let ruff = || Command::new(tools.join("bin/ruff"));
        step("ruff check", ruff().args(["check", "--no-cache", "--"]).args(&python))?;
        step("ruff format", ruff().args(["format", "--no-cache", "--diff", "--"]).args(&python))?;
    }
    step("mypy", Command::new(tools.join("bin/mypy")).arg("--cache-dir").arg(tools.join("cache")))?;
    if !scripts.is_empty() {
        step("shellcheck", Command::new(SHELLCHECK.program()).arg("--").args(&scripts))?;
    }
    go::lint(&files.iter().filter(|file| file.ends_with(".go")).collect::<Vec<_>>())?;
    let mut actionlint = Command::new(ACTIONLINT.program());
    actionlint.arg("-shellcheck").arg(SHELLCHECK.program());
    step("actionlint", actionlint.args(files.iter().filter(|file| is_workflow(file))))
}

fn folder() -> PathBuf {
    target().join("lint")
}

/// Returns the files of the workspace that aren't exempt, also those that git doesn't have yet.
fn new_files() -> Result<Vec<String>, TaskError> {
    let list = fs::read_to_string(EXEMPT).map_err(|error| cannot("read", Path::new(EXEMPT), &error))?;
    let exempt: BTreeSet<_> = list.lines().filter(|line| !line.starts_with('#')).collect();
    if let Some(gone) = exempt.iter().find(|file| !Path::new(file).is_file()) {
        return Err(TaskError::new(format!("{EXEMPT} lists {gone}, which doesn't exist: remove that line")));
    }
    let all =
        output(Command::new("git").args(["ls-files", "-z", "--cached", "--others", "--exclude-standard"]))?;
    let is_new = |file: &&str| !exempt.contains(file) && Path::new(file).is_file();
    Ok(all.split('\0').filter(is_new).map(str::to_owned).collect())
}

fn is_workflow(file: &str) -> bool {
    file.starts_with(".github/workflows/")
}

/// Returns whether a file is a shell script, by its name or its first line.
fn is_script(file: &str) -> bool {
    let names_a_shell = |line: &str| {
        line.starts_with("#!") && line.split(['/', ' ']).any(|word| ["sh", "bash"].contains(&word))
    };
    file.ends_with(".sh")
        || fs::read_to_string(file).is_ok_and(|text| text.lines().next().is_some_and(names_a_shell))
}
