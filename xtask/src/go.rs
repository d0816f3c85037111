//! The Go modules in `kits/go`, with Go's caches in the target directory.

use std::process::Command;

use crate::step::{TaskError, output, step};
use crate::{system, target, toolchains};

/// The tools from Debian.
pub(crate) const TOOLS: &[&str] = &["golang-go"];
const MODULES: [&str; 2] = ["kits/go/strongroomtest", "kits/go/sample"];

/// Downloads the sample's dependency. Also compiles that and the standard library, which would otherwise
/// count as the time of a test.
pub(crate) fn install() -> Result<(), TaskError> {
    toolchains::install_go()?;
    MODULES.into_iter().try_for_each(|module| {
        step(&format!("compile the tests of {module}"), go(module).args(["test", "-run", "^$", "./..."]))
    })
}

/// Checks the formatting of files, and runs `go vet` on the modules.
pub(crate) fn lint(files: &[&String]) -> Result<(), TaskError> {
    // Without names, gofmt would read its standard input. Old versions succeed although they list files.
    if !files.is_empty() {
        let unformatted = output(system::command("gofmt").arg("-l").args(files))?;
        if !unformatted.is_empty() {
            let names = unformatted.trim().replace('\n', " ");
            return Err(TaskError::new(format!("\nFailed: gofmt. Run:\n  gofmt -w {names}")));
        }
    }

    MODULES
        .into_iter()
        .try_for_each(|module| step(&format!("go vet {module}"), go(module).args(["vet", "./..."])))
}

fn go(module: &str) -> Command {
    let mut command = system::command("go");
    command
        .current_dir(module)
        .env("GOCACHE", target().join("go"))
        .env("GOMODCACHE", target().join("go-modules"));
    // Go makes its downloads read-only by default, and `cargo clean` would fail on them.
    command.env("GOFLAGS", "-modcacherw").env("GOWORK", "off");
    command
}
