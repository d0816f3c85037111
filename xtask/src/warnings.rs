//! Decides whether warnings fail a run. Each release of a compiler adds some, so they do only with the
//! compilers that CI uses.

use std::env;
use std::process::Command;

use crate::step::{TaskError, output, rustc};
use crate::system;

/// The variable that makes warnings fatal with any compiler. `.ci/run` sets it. The tests and the kits'
/// scripts pass `-Werror` to the compilers of C and Java if they find it.
const DENY: &str = "STRONGROOM_TEST_DENY_WARNINGS";
/// The releases whose warnings the code is free of.
const RUST: &str = env!("CARGO_PKG_RUST_VERSION");
const GCC: &str = "16";
const JAVAC: &str = "javac 25";

/// Passes on the result of rustfmt, Clippy or rustdoc. With another Rust than CI's, it only prints a failure.
pub(crate) fn judge(lints: Result<(), TaskError>) -> Result<(), TaskError> {
    let Err(findings) = lints else { return Ok(()) };

    let version = output(rustc().arg("--version"))?;
    if env::var_os(DENY).is_some() || is_linted(&version) {
        return Err(findings);
    }

    eprintln!(
        "{}\nWarnings fail a run only with Rust {RUST}, which CI uses. You are using {version}",
        findings.to_string().replace("Failed: ", "Warning: ")
    );
    Ok(())
}

/// Reports that a part of the toolchain couldn't check the code. That fails only in CI.
pub(crate) fn lacks_component(name: &str) -> Result<(), TaskError> {
    let text = format!(
        "\nSkipped {name}, because it isn't installed. To install it, run:\n  rustup component add {name}"
    );
    if env::var_os(DENY).is_some() {
        return Err(TaskError::new(text));
    }

    eprintln!("{text}");
    Ok(())
}

/// Makes warnings about C and Java fatal for a command, if this machine has CI's compilers.
pub(crate) fn for_c_and_java(command: &mut Command) -> &mut Command {
    let version = |program, option| output(system::command(program).arg(option)).unwrap_or_default();
    if version("cc", "-dumpversion").trim().split('.').next() == Some(GCC)
        && version("javac", "--version").starts_with(JAVAC)
    {
        command.env(DENY, "1");
    }
    command
}

fn is_linted(version: &str) -> bool {
    version.starts_with(&format!("rustc {RUST}."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_workflows_compilers_have_fatal_warnings() {
        let read = |file: &str| std::fs::read_to_string(crate::root().join(file)).unwrap();
        let workflow = read(".github/workflows/ci.yml");

        for minor in 80..120 {
            let is_named = workflow.contains(&format!("image: rust:1.{minor}-"));
            assert_eq!(is_linted(&format!("rustc 1.{minor}.1 (59807616e 2026-04-14)")), is_named, "{minor}");
        }
        assert!(read(".ci/run").contains(&format!("{DENY}=1 ")));
        assert!(read("README.md").contains(&format!("Rust {RUST} or later")));
    }
}
