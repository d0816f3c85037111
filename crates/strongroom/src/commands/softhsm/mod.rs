//! `strongroom softhsm ...`, and the daemons of the tokens. `docs/internals/softhsm-mode.md` explains the
//! mode.

pub(super) mod daemon;
mod dpkg;
pub(super) mod homes;
pub(super) mod run_folder;
mod switch;
mod tokens;

use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};

use serde_json::json;
use strongroom_os::files::access;
use strongroom_softhsm_files::Switch;

use self::switch::State;
use crate::args::{SoftHsmCommand, SoftHsmLibrary};
use crate::error::{CliError, ErrorCode};
use crate::files::quoted;
use crate::output::{Output, say};

/// Runs one of the commands.
pub(crate) fn run(command: &SoftHsmCommand) -> Result<Output, CliError> {
    if !strongroom_os::IS_LINUX {
        return Err(failure(
            "taking SoftHSM's place needs Linux: use `strongroom run` and the module's own path",
        ));
    }
    homes::remove_abandoned();
    match command {
        SoftHsmCommand::On { library, force } => on(library, *force),
        SoftHsmCommand::Off(library) => off(&switch::find(library.path.as_deref())?),
        SoftHsmCommand::Status(library) => status(library),
        SoftHsmCommand::With { token, command } => tokens::run_with(token, command),
    }
}

fn on(library: &SoftHsmLibrary, force: bool) -> Result<Output, CliError> {
    let switch = switch::find(library.path.as_deref())?;
    if !force && switch::state(&switch)? == State::Off {
        tokens::check_none_is_real()?;
    }
    let command = own_path()?;
    let is_diverted = switch::turn_on(&switch, &crate::module_path::find()?, &command)?;
    let mut text = say(format!("Strongroom now answers at {}.", switch.library.display())).say(format!(
        "This is only for tests: whoever can read a token's directory has its keys. {} undoes it.",
        advice("off", library)
    ));
    if library.path.is_none()
        && !command.ancestors().all(|path| access(path).is_ok_and(|found| found.mode & 1 != 0))
    {
        text = text.warn(format!(
            "Not all users can run {}, and the others can't start a token's daemon.",
            command.display()
        ));
    }
    if !is_diverted && library.path.is_none() {
        text = text.warn(
            "Without dpkg, an upgrade of SoftHSM's package brings SoftHSM back. Run this command after it.",
        );
    }
    Ok(text.with(json!({ "on": true, "path": lossy(&switch.library), "command": lossy(&command) })))
}

fn off(switch: &Switch) -> Result<Output, CliError> {
    let path = lossy(&switch.library);
    let sentence = match switch::turn_off(switch)? {
        true => format!("{path} is as it was before `strongroom softhsm on`."),
        false => format!("Strongroom isn't in the place of {path}, so nothing has changed."),
    };
    Ok(say(sentence).with(json!({ "on": false, "path": path })))
}

fn status(library: &SoftHsmLibrary) -> Result<Output, CliError> {
    let switch = switch::find(library.path.as_deref())?;
    let state = switch::state(&switch)?;
    let path = lossy(&switch.library);
    let command = switch.command().filter(|_| state == State::On);
    let problem = match &command {
        Some(command) if !command.is_file() => Some(format!("The command {} is gone", command.display())),
        None if state != State::Off => {
            Some("The module was replaced, or its installation was interrupted".to_owned())
        }
        _ => None,
    };
    let problem = problem.map(|problem| format!("{problem}: run {} again.", advice("on", library)));
    let mut text = say(match &command {
        Some(command) => format!("Strongroom answers at {path}, with the command {}.", command.display()),
        None => format!("Strongroom isn't in the place of {path}."),
    });
    if let Some(problem) = &problem {
        text = text.warn(problem);
    }
    let (text, tokens) = tokens::describe(text.gap());
    let command = command.as_deref().map(lossy);
    Ok(text.with(json!({ "on": command.is_some(), "path": path, "command": command, "problem": problem, "tokens": tokens })))
}

fn advice(verb: &str, library: &SoftHsmLibrary) -> String {
    let option = library.path.as_ref().map(|path| format!(" --path {}", quoted(path)));
    format!("`strongroom softhsm {verb}{}`", option.unwrap_or_default())
}

fn own_path() -> Result<PathBuf, CliError> {
    std::env::current_exe().map_err(|error| failure(format!("the path of this program is unknown: {error}")))
}

fn lossy(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

fn failure(cause: impl Display) -> CliError {
    CliError::new(ErrorCode::SoftHsm, cause.to_string())
}

fn file_failure(participle: &str, path: &Path) -> impl Fn(io::Error) -> CliError {
    move |error| failure(format!("{} can't be {participle}: {error}", path.display()))
}
