//! `cargo xtask install` and `uninstall`: the files of the tar package below a prefix, from one build.

mod build;
mod manifest;
mod users;

use std::path::{Path, PathBuf};
use std::{env, fs, process};

use crate::dist::layout::{self, COMMAND_PATH};
use crate::step::{TaskError, announce, create_folder, quoted};
use crate::{USAGE, target};
use manifest::Manifest;

/// The options of both tasks.
#[derive(Default)]
struct Options {
    prefix: Option<PathBuf>,
    binaries: Option<PathBuf>,
    has_etcd: bool,
}

impl Options {
    /// Parses the options. Relative paths begin at `caller`, the directory in which the user runs Cargo.
    fn parse(mut words: &[&str], caller: &Path) -> Result<Self, TaskError> {
        let mut options = Self::default();
        loop {
            words = match words {
                [] => return Ok(options),
                ["--etcd", rest @ ..] if options.binaries.is_none() => {
                    options.has_etcd = true;
                    rest
                }
                ["--binaries", path, rest @ ..] if !options.has_etcd => {
                    options.binaries = Some(caller.join(path));
                    rest
                }
                // A script's unset variable gives an empty word, and a quoted tilde isn't expanded.
                ["--prefix", path, ..] if path.is_empty() || path.starts_with(['~', '-']) => {
                    return Err(TaskError::new(format!(
                        "--prefix needs a directory, such as \"$HOME/.local\", but got \"{path}\""
                    )));
                }
                ["--prefix", path, rest @ ..] => {
                    options.prefix = Some(caller.join(path).components().collect());
                    rest
                }
                _ => return Err(TaskError::new(USAGE)),
            };
        }
    }

    fn prefix(&self) -> Result<PathBuf, TaskError> {
        let default = || Some(env::home_dir()?.join(".local"));
        let prefix = self.prefix.clone().or_else(default);
        prefix.ok_or_else(|| TaskError::new("HOME isn't set: specify a directory with --prefix"))
    }
}

/// A directory for the files of one installation. Dropping this deletes the directory.
struct WorkDirectory(PathBuf);

impl WorkDirectory {
    fn create() -> Result<Self, TaskError> {
        let path = target().join(format!("install-{}", process::id()));
        let _ = fs::remove_dir_all(&path);
        create_folder(path).map(Self)
    }
}

impl Drop for WorkDirectory {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Builds and installs. If only the jars can't be built, it installs the rest and then fails.
pub(crate) fn install(words: &[&str], caller: &Path) -> Result<(), TaskError> {
    let options = Options::parse(words, caller)?;
    let prefix = options.prefix()?;
    let binaries = options.binaries.map_or_else(|| build::binaries(options.has_etcd), Ok)?;

    let work = WorkDirectory::create()?;
    let jars = create_folder(work.0.join("jars"))?;
    let missing_tools = build::missing_java_tools();
    let built_jars = if missing_tools.is_empty() { build::jars(&binaries, &jars) } else { Ok(()) };
    let files = work.0.join("files");
    layout::fill(&files, &binaries, &jars)?;

    announce(&format!("install in {}", prefix.display()));
    for path in Manifest::create(&prefix)?.install(&files)? {
        eprintln!("{}", path.display());
    }

    if !missing_tools.is_empty() {
        eprintln!(
            "\nThe jars for Java weren't built, because PATH has no {}. If you need the jars, install JDK 25 \
             and Maven 3.10, and run this command again.",
            missing_tools.join(" and no ")
        );
    }
    print_next_steps(&prefix);
    built_jars.map_err(|error| TaskError::new(format!("{error}\nEverything but the jars is installed.")))
}

/// Removes the files that [`install`] has written and that haven't changed since.
pub(crate) fn uninstall(words: &[&str], caller: &Path) -> Result<(), TaskError> {
    let options = Options::parse(words, caller)?;
    if options.has_etcd || options.binaries.is_some() {
        return Err(TaskError::new(USAGE));
    }
    let prefix = options.prefix()?;
    let Some(manifest) = Manifest::open(&prefix)? else {
        return Err(TaskError::new(format!(
            "`cargo xtask install` has installed nothing in {}. If you installed Strongroom elsewhere, \
             specify that directory with --prefix.",
            prefix.display()
        )));
    };

    let commands = [users::daemons(&prefix), users::modes(&prefix, &manifest)].concat();
    if !commands.is_empty() {
        return Err(TaskError::new(format!(
            "Nothing was removed, because the installation is in use. Run the following, and try again:\n  {}",
            commands.join("\n  ")
        )));
    }

    for path in manifest.uninstall()? {
        eprintln!("{} wasn't removed, because it has changed since it was installed.", path.display());
    }
    eprintln!(
        "Removed Strongroom from {}. Your data directories, with their clusters and keys, were kept.",
        prefix.display()
    );
    Ok(())
}

fn print_next_steps(prefix: &Path) {
    let commands = users::daemons(prefix);
    if !commands.is_empty() {
        eprintln!(
            "\nRunning daemons keep using the earlier build until they restart. To stop them, run:\n  {}",
            commands.join("\n  ")
        );
    }

    let path = env::var_os("PATH").unwrap_or_default();
    let found =
        env::split_paths(&path).map(|directory| directory.join("strongroom")).find(|file| file.is_file());
    let installed = prefix.join(COMMAND_PATH).canonicalize().ok();
    let export = format!("export PATH={}:\"$PATH\"", quoted(prefix.join("bin")));
    match found {
        None => {
            eprintln!("\n`strongroom` isn't in your PATH. Add this line to your shell's profile:\n  {export}")
        }
        Some(other) if other.canonicalize().ok() != installed => {
            eprintln!(
                "\nAnother installation, {}, takes precedence in your PATH. Remove it, or run:\n  {export}",
                other.display()
            );
        }
        Some(_) => {}
    }

    eprintln!(
        "\nTo try Strongroom, list the users of a temporary cluster:\n  strongroom run -- strongroom user list\n\
         \nTo test your own application, see docs/start/testing.md."
    );
}
