//! Adjusts `PATH` for the command of `run` or `explore`, so that `strongroom` resolves to the running program
//! instead of another installed version.

use std::env::{self, consts::EXE_SUFFIX};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{fs, io, iter};

use strongroom_os::files::{canonical, create_link, set_mode};
use strongroom_os::process::own_program;

/// The directories that `execvp` searches if `PATH` isn't set.
const DEFAULT_PATH: &str = "/bin:/usr/bin";

/// Returns the name and the value of a `PATH` in which `strongroom` resolves to this program. May create a
/// directory in `parent` that holds a link to this program.
///
/// Returns `None` if the inherited `PATH` already finds this program, or if no such value can be built.
pub(crate) fn variable(parent: &Path) -> Option<(&'static str, OsString)> {
    let program = own_program().ok()?;
    let name = format!("strongroom{EXE_SUFFIX}");
    let path = inherited_path();
    let first_match = env::split_paths(&path).find_map(|directory| canonical(&directory.join(&name)).ok());
    if first_match.as_ref() == Some(&program) {
        return None;
    }

    // If the link can't be created, use the program's own directory instead. On Windows, creating a link
    // needs a privilege.
    let directory =
        directory_with_link(&program, &name, parent).unwrap_or_else(|_| program.with_file_name(""));
    let new_path = env::join_paths(iter::once(directory).chain(env::split_paths(&path))).ok()?;
    Some(("PATH", new_path))
}

/// Works like [`variable`], but also appends the directory of this program, so that the programs next to it
/// are found as a last resort.
pub(crate) fn variable_with_siblings(parent: &Path) -> (&'static str, OsString) {
    let path = variable(parent).map_or_else(inherited_path, |(_, path)| path);
    let own_directory = own_program().ok().and_then(|program| program.parent().map(Path::to_owned));
    ("PATH", env::join_paths(env::split_paths(&path).chain(own_directory)).unwrap_or(path))
}

fn inherited_path() -> OsString {
    env::var_os("PATH").unwrap_or_else(|| DEFAULT_PATH.into())
}

/// Returns a directory in `parent` that contains nothing but a link to `program`, and creates it if
/// necessary.
///
/// Putting the program's own directory first in `PATH` would shadow other commands. For example, `/usr/bin`
/// would hide the `python` of a virtual environment.
fn directory_with_link(program: &Path, name: &str, parent: &Path) -> io::Result<PathBuf> {
    let directory = parent.join("bin");
    let link = directory.join(name);
    if link.exists() {
        return Ok(directory);
    }

    fs::create_dir(&directory)?;
    // Set the mode explicitly, so that other users' programs can search it regardless of the umask.
    set_mode(&directory, 0o755)?;
    create_link(program, &link)?;

    // Some systems allow creating a link but not following it. `metadata` follows the link, and fails there.
    link.metadata()?;
    Ok(directory)
}
