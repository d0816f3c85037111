//! `strongroom softhsm ...`, and the daemons of the tokens. `docs/internals/softhsm-mode.md` explains the
//! mode.

mod bookmark;
pub(super) mod daemon;
mod dpkg;
pub(super) mod hidden_changes;
pub(super) mod homes;
pub(super) mod run_directory;
mod strict;
mod switch;
mod tokens;

use std::fmt::Display;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use serde_json::json;
use strongroom_softhsm_files::Switch;

use self::switch::State;
use crate::args::{SoftHsmCommand, SoftHsmLibrary};
use crate::error::{CliError, ErrorCode};
use crate::output::{self, Output, Text};
use crate::system::files::quoted;

/// Runs one of the commands.
pub(crate) fn run(command: &SoftHsmCommand) -> Result<Output, CliError> {
    if !strongroom_os::IS_LINUX {
        return Err(failure(
            "taking SoftHSM's place needs Linux: use `strongroom run` and the module's own path",
        ));
    }
    homes::remove_abandoned();
    match command {
        SoftHsmCommand::On { library, force, strict } => on(library, *force, *strict),
        SoftHsmCommand::Off(library) => off(library),
        SoftHsmCommand::Status(library) => status(library),
        SoftHsmCommand::With { token, command } => tokens::run_with(token, command),
    }
}

fn on(library: &SoftHsmLibrary, force: bool, is_strict: bool) -> Result<Output, CliError> {
    let switches = switch::find(library.path.as_deref())?;
    let module = crate::system::libraries::find_module()?;
    let mut text = Text::new();
    let mut warnings = Vec::new();
    let mut switched = Vec::new();

    if !force && switches.iter().any(|switch| matches!(switch::state(switch), Ok(State::Off))) {
        tokens::check_none_is_real(&switches)?;
    }

    for switch in &switches {
        let path = lossy(&switch.library);
        match switch::check_writable(&switch.library) {
            Err(error) if !switched.is_empty() => {
                warnings.push(format!("SoftHSM still answers at {path}, because {}.", error.message()));
                continue;
            }
            checked => checked?,
        }

        let twin = is_strict.then(|| strict::probe(&library_to_probe(switch)?)).transpose()?;
        switched.push((path.clone(), switch::turn_on(switch, &module, &own_path()?, twin.as_deref())?));
        text = text.paragraph(format!("Strongroom now answers at {path}."));

        if library.path.is_none() && !switch::is_packaged(switch) {
            warnings
                .push(format!("An upgrade of SoftHSM brings it back at {path}. Run this command after it."));
        }
        if switch.original().exists() && switch.defaults().config.is_none() {
            warnings.push(format!("The default configuration of {path} is unknown: set SOFTHSM2_CONF."));
        }
    }

    let message = format!(
        "This is only for tests: whoever can read the directory of a new token has its keys. {} brings SoftHSM back.",
        advice("off", library)
    );
    let (path, command) = &switched[0];
    let paths: Vec<_> = switched.iter().map(|(path, _)| path).collect();
    Ok(warn(text.paragraph(&message), &warnings).with_json(json!({
        "on": true,
        "path": path,
        "paths": paths,
        "command": lossy(command),
        "message": message,
        "warnings": warnings,
    })))
}

/// Returns the library that a switch replaces, or else an installed one.
fn library_to_probe(switch: &Switch) -> Result<PathBuf, CliError> {
    switch::softhsm_library(switch)
        .or_else(|| switch::find(None).ok()?.iter().find_map(switch::softhsm_library))
        .ok_or_else(|| failure("--strict needs SoftHSM's library: install SoftHSM first"))
}

fn off(library: &SoftHsmLibrary) -> Result<Output, CliError> {
    let switches = match &library.path {
        Some(path) => switch::find(Some(path))?,
        None => switch::installed(),
    };
    let mut text = Text::new();
    let mut left = Vec::new();

    if switches.is_empty() {
        text = text.paragraph("SoftHSM isn't installed, so nothing has changed.");
    }
    for switch in &switches {
        let path = switch.library.display();
        let Some(restored) = switch::turn_off(switch)? else {
            text =
                text.paragraph(format!("Strongroom isn't in the place of {path}, so nothing has changed."));
            continue;
        };

        if restored.was_replaced {
            text =
                text.paragraph(format!("{path} stays, because it isn't the module that `on` has installed."));
            left.push(lossy(&switch.library));
        } else {
            text = text.paragraph(format!("{path} is as it was before `strongroom softhsm on`."));
        }
        for folder in &restored.left {
            text = text.paragraph(format!("{} stays, because it has other files.", folder.display()));
            left.push(lossy(folder));
        }
    }

    let warnings = tokens::unseen_by_softhsm(&switches);
    let path = switches.first().map(|switch| lossy(&switch.library));
    Ok(warn(text, &warnings)
        .with_json(json!({ "on": false, "path": path, "left": left, "warnings": warnings })))
}

fn status(library: &SoftHsmLibrary) -> Result<Output, CliError> {
    let switches = switch::find(library.path.as_deref())?;
    let mut text = Text::new();
    let mut commands = Vec::new();
    let mut problems = Vec::new();

    for switch in &switches {
        let state = switch::state(switch)?;
        let path = switch.library.display();
        let command = switch.command().filter(|_| state == State::On);
        text = text.paragraph(match &command {
            Some(command) => format!("Strongroom answers at {path}, with the command {}.", command.display()),
            None => format!("Strongroom isn't in the place of {path}."),
        });

        if state != State::Off {
            problems.extend(problem(switch, command.as_deref()));
        } else if commands.iter().any(Option::is_some) {
            problems.push(format!("SoftHSM still answers at {path}"));
        }
        commands.push(command.as_deref().map(lossy));
    }

    let first = &switches[0];
    let verb = if first.twin().is_some() { "on --strict" } else { "on" };
    let problem = problems.first().map(|problem| format!("{problem}: run {} again.", advice(verb, library)));
    let (text, tokens) = tokens::describe(problem.iter().fold(text, Text::warning).blank_line(), first);
    Ok(text.with_json(json!({
        "on": commands[0].is_some(),
        "strict": first.twin().is_some(),
        "path": lossy(&first.library),
        "command": commands[0],
        "problem": problem,
        "tokens": tokens,
    })))
}

/// Returns what is wrong with a switch that was turned on.
fn problem(switch: &Switch, command: Option<&Path>) -> Option<String> {
    let Some(command) = command else {
        return Some("The module was replaced, or its installation was interrupted".to_owned());
    };

    if !command.is_file() {
        Some(format!("The command {} is gone", command.display()))
    } else if switch::is_of_root(&switch.library) && !switch::is_of_root(command) {
        Some(format!("Root runs {}, which another user can replace", command.display()))
    } else if crate::system::libraries::find_module().is_ok_and(|module| !switch::has_module(switch, &module))
    {
        Some("The module is from another version of Strongroom".to_owned())
    } else {
        None
    }
}

/// Adds warnings to a text. Without a terminal they go to standard error, since scripts discard the output.
fn warn(text: Text, warnings: &[String]) -> Text {
    if io::stdout().is_terminal() {
        return warnings.iter().fold(text, Text::warning);
    }

    for warning in warnings {
        output::warn(warning);
    }
    text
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
