//! Chores of the workspace: the tasks of `cargo xtask`, which [`USAGE`] lists.

#![forbid(unsafe_code)]
// Only `native` is meant for Windows.
#![cfg_attr(windows, allow(dead_code, unused_imports))]

mod budget;
mod changes;
mod comments;
mod compile;
mod conda;
mod cpu_time;
mod deny;
mod dist;
mod docs;
mod failures;
mod go;
#[cfg(unix)]
mod install;
mod lint;
mod maven;
mod native;
mod needs;
mod nextest;
mod packages;
mod portable;
#[cfg(unix)]
mod quickstart;
mod rust_target;
mod selection;
mod step;
mod suites;
mod system;
mod table;
mod test;
mod toolchains;
mod warnings;
mod windows;

use std::env;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use step::TaskError;

const USAGE: &str = "\
cargo xtask quickstart [--home DIR]   build, bring up a cluster, serve HTTPS with a key in it, say what comes next
                                      (the cluster's home is target/quickstart unless named)
cargo xtask install [--prefix DIR]    build and install the command, the module and the providers, by default in ~/.local
                                      (--etcd adds support for several machines; --binaries DIR replaces the build)
cargo xtask uninstall [--prefix DIR]  remove those files, and keep all data directories
cargo xtask test                      install what the tests need, then lint, build, and run the default level
cargo xtask test --full               the same with the slow tests, other systems, all versions and all vectors
cargo xtask test --since COMMIT       the default level, and what `check` adds for the changes since a commit
cargo xtask test NAME [--full]        only the folders, modules and crates of that name, such as `kms`, or tests whose names begin so
cargo xtask check [--since COMMIT]    only what the changed files can affect, and the tests that failed last time
cargo xtask check --list [...]        only print the patterns of those tests
cargo xtask deny                      check the dependencies' advisories, licenses and sources
cargo xtask lint                      only check Python files, shell scripts and workflows
cargo xtask tools [--full]            only install what the tests need
cargo xtask docs                      take the manual's screenshots again, and build its site in target/site
                                      (STRONGROOM_BIN_DIR names binaries to use instead of a new build)
cargo xtask docs --site-only          only build the site, which changes no file of the checkout
cargo xtask dist [--target NAME]      make the packages that users install, in target/dist
                                      (for this machine's architecture, or for x86_64, aarch64, all for both, windows or macos)
cargo xtask dist --binaries DIR       the same of the binaries in DIR, instead of new ones for old systems
cargo xtask try                       install each package of target/dist in a clean system, and time the first signature
cargo xtask native                    on Windows or macOS: test the system's calls, cryptography, store and wheel
cargo xtask windows COMMAND ...       run a command of cargo, such as `build` or `clippy`, for Windows
";

fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    #[cfg(target_os = "linux")]
    if let [cpu_time::TASK, log, program, rest @ ..] = words.as_slice() {
        return cpu_time::run(Path::new(log), program, rest);
    }
    #[cfg(unix)]
    let caller = env::current_dir().unwrap_or_else(|_| root());
    // Cargo starts us in the folder it was called in; everything here counts from the workspace.
    let outcome = env::set_current_dir(root())
        .map_err(|error| {
            TaskError::new(format!("the workspace {} can't be entered: {error}", root().display()))
        })
        .and_then(|()| words.first().map_or(Ok(()), |task| native::check_task(task, env::consts::OS)))
        .and_then(|()| match words.as_slice() {
            #[cfg(unix)]
            ["quickstart"] => quickstart::run(None),
            #[cfg(unix)]
            ["quickstart", "--home", home] => quickstart::run(Some(Path::new(home))),
            #[cfg(unix)]
            ["install", options @ ..] => install::install(options, &caller),
            #[cfg(unix)]
            ["uninstall", options @ ..] => install::uninstall(options, &caller),
            ["test", rest @ ..] => test::test(rest),
            ["check", rest @ ..] => test::check(rest),
            ["deny"] => deny::run(),
            ["lint"] => {
                system::install(lint::TOOLS).and_then(|()| lint::install()).and_then(|()| lint::run())
            }
            ["tools"] => test::tools(false),
            ["tools", "--full"] => test::tools(true),
            ["docs"] => docs::pictures().and_then(|()| docs::site()),
            ["docs", "--site-only"] => docs::site(),
            ["dist", options @ ..] => dist::run(options),
            ["native"] => native::run(),
            ["try"] => dist::try_packages(),
            ["windows", subcommand, rest @ ..] => windows::run(subcommand, rest),
            _ => Err(TaskError::new(USAGE)),
        });
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("{failure}");
            ExitCode::FAILURE
        }
    }
}

/// The workspace, as cargo says now: it may have moved since this was built.
fn root() -> PathBuf {
    let xtask =
        env::var_os("CARGO_MANIFEST_DIR").map_or_else(|| env!("CARGO_MANIFEST_DIR").into(), PathBuf::from);
    xtask.parent().expect("xtask lies in the workspace").to_path_buf()
}

/// Where cargo builds, as an absolute path.
fn target() -> PathBuf {
    let named = env::var_os("CARGO_TARGET_DIR").map_or_else(|| PathBuf::from("target"), PathBuf::from);
    root().join(named)
}
