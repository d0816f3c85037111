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
Usage: cargo xtask TASK

Getting started:
  quickstart [--home DIR]   build Strongroom, start a cluster, and serve HTTPS with a key stored in it
                            (the default data directory is target/quickstart/home)
  install [--prefix DIR]    build and install the command, the module and the providers (default: ~/.local)
      --etcd                also support clusters on several machines
      --binaries DIR        install the binaries in DIR instead of building them
  uninstall [--prefix DIR]  remove the installed files, but keep all data directories

Testing:
  test                      install the test tools, then lint, build, and run the default test level
  test --full               also run the slow tests, other platforms, all versions and all test vectors
  test --since COMMIT       run the default level, plus the tests that `check --since COMMIT` selects
  test NAME [--full]        run only the directories, modules and crates called NAME, such as `kms`,
                            or the tests whose names begin with NAME
  check [--since COMMIT]    run the tests that your changes can affect, and the tests that failed last time
      --list                print the patterns of those tests without running them
  deny                      check the dependencies' security advisories, licenses and sources
  lint                      only lint the Python files, shell scripts and workflows
  tools [--full]            only install the tools that the tests need
  native                    on Windows or macOS, test the system calls, cryptography, store and wheel
  windows COMMAND ...       run a Cargo command, such as `build` or `clippy`, for the Windows target

Documentation and packages:
  docs                      retake the manual's screenshots, and build the manual's site in target/site
                            (set STRONGROOM_BIN_DIR to use existing binaries instead of building them)
  docs --site-only          only build the site, without changing any file in the checkout
  dist [--target NAME]      build the packages in target/dist, by default for this machine's architecture
                            (NAME is x86_64, aarch64, all for both architectures, windows or macos)
  dist --binaries DIR       package the binaries in DIR instead of building binaries for old systems
  try                       install each package from target/dist in a clean system, and time the first signature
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
        .map_err(|error| TaskError::new(format!("cannot enter the workspace {}: {error}", root().display())))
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
