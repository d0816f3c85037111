//! `strongroom cloudhsm on` and `off`, which install and remove Strongroom at the paths of AWS CloudHSM's
//! client, so that programs and scripts for CloudHSM run unchanged.
//!
//! A [`Journal`] records what `on` has created, so that neither command changes the files of other software,
//! such as AWS's own packages.

mod header;
mod install;
mod journal;
mod layout;
mod legacy;
mod uninstall;

use std::io;
use std::path::{Path, PathBuf};

use serde_json::json;

use self::journal::Journal;
use self::layout::ROOT;
use super::Tool;
use crate::args::CloudHsmCommand;
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Text, paragraph};
use crate::system::libraries;

/// Runs a subcommand of `cloudhsm`. Fails on systems other than Linux.
pub(crate) fn run(command: &CloudHsmCommand) -> Result<Output, CliError> {
    if !strongroom_os::IS_LINUX {
        let message = format!("{ROOT} is only supported on Linux: load the module from its own path instead");
        return Err(CliError::new(ErrorCode::Usage, message));
    }

    match command {
        CloudHsmCommand::On { jar, versions } => {
            let jar = jar.clone().or_else(libraries::find_jar);
            turn_on(jar.as_deref(), versions)
        }
        CloudHsmCommand::Off { conflicting: false } => turn_off(),
        CloudHsmCommand::Off { conflicting: true } => remove_conflicting_links(),
    }
}

fn turn_on(jar: Option<&Path>, versions: &[String]) -> Result<Output, CliError> {
    let installer = install::install(jar, versions)?;
    let links = path_strings(&installer.links);

    let summary = format!("Installed Strongroom at {} paths of AWS's client, in {ROOT}.", links.len());
    let text = installer.warnings.iter().fold(paragraph(summary), Text::warning);
    Ok(text.with_json(json!({ "links": links, "warnings": installer.warnings })))
}

fn turn_off() -> Result<Output, CliError> {
    let removal = uninstall::uninstall()?;
    let removed = path_strings(&removal.removed);
    let remaining = path_strings(&removal.remaining);

    let mut text = paragraph(format!("Removed Strongroom from {} paths of AWS's client.", removed.len()));
    if !remaining.is_empty() {
        text = text.paragraph(format!(
            "These paths were kept, because they differ from what `on` wrote: {}.",
            remaining.join(", ")
        ));
    }

    let warnings = Vec::from_iter(remaining_configuration_warning());
    let text = warnings.iter().fold(text, Text::warning);
    Ok(text.with_json(json!({ "removed": removed, "left": remaining, "warnings": warnings })))
}

/// Removes Strongroom's links from `/opt/cloudhsm/java` if other software has a jar in that directory.
/// Strongroom's system packages run this from a package manager's trigger.
fn remove_conflicting_links() -> Result<Output, CliError> {
    let mut journal = Journal::open()?;
    legacy::adopt_installation(&mut journal);

    let warning = install::yield_to_foreign_jar(&mut journal)?;
    Ok(warning.iter().fold(Text::new(), Text::warning).without_json())
}

/// Returns a warning if any of AWS's configuration files exist, because Strongroom's libraries can still read
/// those files after `cloudhsm off`.
fn remaining_configuration_warning() -> Option<String> {
    let mut files = Vec::from(Tool::ALL.map(|tool| tool.default_file));
    files.retain(|file| Path::new(file).exists());
    if files.is_empty() {
        return None;
    }

    Some(format!(
        "These files were kept, and Strongroom's libraries may still read an address from them: {}.",
        files.join(", ")
    ))
}

fn path_strings<'a>(paths: impl IntoIterator<Item = &'a PathBuf>) -> Vec<String> {
    paths.into_iter().map(|path| path.to_string_lossy().into_owned()).collect()
}

/// Returns a function for `map_err` that reports a failure to create, replace or delete `path`.
fn map_change_error(path: &Path) -> impl Fn(io::Error) -> CliError {
    move |error| {
        let hint =
            if error.kind() == io::ErrorKind::PermissionDenied { "; run this command as root" } else { "" };
        CliError::new(ErrorCode::File, format!("{} can't be changed: {error}{hint}", path.display()))
    }
}

/// Creates or replaces a file atomically.
fn replace_file(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    strongroom_os::files::replace(path, &temporary_path(path), bytes, mode)
}

/// Returns the path at which a new file or link is prepared before it's renamed to `path`.
fn temporary_path(path: &Path) -> PathBuf {
    path.with_file_name(format!(".strongroom-{}", std::process::id()))
}
