//! `strongroom cloudhsm on` and `off`: Strongroom at the paths of AWS CloudHSM's packages.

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

pub(crate) fn run(command: &CloudHsmCommand) -> Result<Output, CliError> {
    if !strongroom_os::IS_LINUX {
        return Err(CliError::new(
            ErrorCode::Usage,
            format!("{ROOT} is for Linux: use the module under its own name"),
        ));
    }

    match command {
        CloudHsmCommand::On { jar, versions } => {
            on(jar.clone().or_else(libraries::find_jar).as_deref(), versions)
        }
        CloudHsmCommand::Off { conflicting: false } => off(),
        CloudHsmCommand::Off { conflicting: true } => {
            let mut journal = Journal::open()?;
            legacy::adopt_installation(&mut journal);
            let warning = install::yield_to_other_jar(&mut journal)?;
            Ok(warning.iter().fold(Text::new(), Text::warning).without_json())
        }
    }
}

fn on(jar: Option<&Path>, versions: &[String]) -> Result<Output, CliError> {
    let installation = install::install(jar, versions)?;
    let links = lossy(&installation.links);

    let summary = format!("Strongroom answers at {} paths of AWS's client, in {ROOT}.", links.len());
    let text = installation.warnings.iter().fold(paragraph(summary), Text::warning);
    Ok(text.with_json(json!({ "links": links, "warnings": installation.warnings })))
}

fn off() -> Result<Output, CliError> {
    let removal = uninstall::uninstall()?;
    let removed = lossy(&removal.removed);
    let left = lossy(&removal.left);

    let mut text = paragraph(format!("Removed Strongroom from {} paths of AWS's client.", removed.len()));
    if !left.is_empty() {
        text = text.paragraph(format!(
            "These paths stay, because they aren't as `on` wrote them: {}.",
            left.join(", ")
        ));
    }

    let warnings = Vec::from_iter(remaining_configuration());
    let text = warnings.iter().fold(text, Text::warning);
    Ok(text.with_json(json!({ "removed": removed, "left": left, "warnings": warnings })))
}

/// Returns a warning if configuration files stay, because the libraries go on reading them.
fn remaining_configuration() -> Option<String> {
    let mut files = Vec::from(Tool::ALL.map(|tool| tool.usual_file));
    files.retain(|file| Path::new(file).exists());
    if files.is_empty() {
        return None;
    }

    Some(format!(
        "These files stay, and Strongroom's libraries may still take an address from them: {}.",
        files.join(", ")
    ))
}

fn lossy<'a>(paths: impl IntoIterator<Item = &'a PathBuf>) -> Vec<String> {
    paths.into_iter().map(|path| path.to_string_lossy().into_owned()).collect()
}

fn failure(path: &Path) -> impl Fn(io::Error) -> CliError {
    move |error| {
        let remedy =
            if error.kind() == io::ErrorKind::PermissionDenied { "; run this command as root" } else { "" };
        CliError::new(ErrorCode::File, format!("{} can't be changed: {error}{remedy}", path.display()))
    }
}

fn replace_file(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    strongroom_os::files::replace(path, &draft(path), bytes, mode)
}

fn draft(path: &Path) -> PathBuf {
    path.with_file_name(format!(".strongroom-{}", std::process::id()))
}
