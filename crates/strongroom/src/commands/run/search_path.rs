//! Lets the command of `run` or `explore` find this very program as `strongroom`.

use std::env::{self, consts::EXE_SUFFIX};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{fs, io, iter};

use strongroom_os::files::{canonical, create_link, set_mode};
use strongroom_os::process::own_program;

/// Where `execvp` searches without `PATH`.
const DEFAULT_PATH: &str = "/bin:/usr/bin";

/// Returns a new `PATH`, unless the present one leads to this program. It may create a directory in `within`.
pub(crate) fn variable(within: &Path) -> Option<(&'static str, OsString)> {
    let program = own_program().ok()?;
    let name = format!("strongroom{EXE_SUFFIX}");
    let path = inherited();
    let found = env::split_paths(&path).find_map(|folder| canonical(&folder.join(&name)).ok());
    if found.as_ref() == Some(&program) {
        return None;
    }
    // On Windows, links need a privilege.
    let first = folder_with_link(&program, &name, within).unwrap_or_else(|_| program.with_file_name(""));
    Some(("PATH", env::join_paths(iter::once(first).chain(env::split_paths(&path))).ok()?))
}

/// Like [`variable`], but the programs beside this one are found too, after all others.
pub(crate) fn variable_with_siblings(within: &Path) -> (&'static str, OsString) {
    let path = variable(within).map_or_else(inherited, |(_, path)| path);
    let own_folder = own_program().ok().and_then(|program| program.parent().map(Path::to_owned));
    ("PATH", env::join_paths(env::split_paths(&path).chain(own_folder)).unwrap_or(path))
}

fn inherited() -> OsString {
    env::var_os("PATH").unwrap_or_else(|| DEFAULT_PATH.into())
}

/// Returns a directory with only the program. Its own, such as `/usr/bin`, would hide the `python` of a
/// virtual environment.
fn folder_with_link(program: &Path, name: &str, within: &Path) -> io::Result<PathBuf> {
    let folder = within.join("bin");
    let link = folder.join(name);
    if !link.exists() {
        fs::create_dir(&folder)?;
        // Programs of other users search it, whatever the umask is.
        set_mode(&folder, 0o755)?;
        create_link(program, &link)?;
        // A system may create links, but not follow them.
        link.metadata()?;
    }
    Ok(folder)
}
