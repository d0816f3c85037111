//! `strongroom softhsm`: turns SoftHSM mode on and off, and reports its state.
//!
//! In SoftHSM mode, Strongroom's PKCS#11 module is installed at the path of SoftHSM's library, and each token
//! is served by its own [`daemon`]. `docs/reference/softhsm-mode.md` explains the design.
//!
//! A machine can have several copies of SoftHSM's library. A [`Switch`] represents one such path, where the
//! mode can be on or off.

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
use crate::system::libraries;

/// Runs a subcommand of `strongroom softhsm`.
pub(crate) fn run(command: &SoftHsmCommand) -> Result<Output, CliError> {
    if !strongroom_os::IS_LINUX {
        return Err(softhsm_error(
            "SoftHSM mode needs Linux: use `strongroom run` and the module's own path",
        ));
    }

    homes::remove_abandoned();
    match command {
        SoftHsmCommand::On { library, force, strict } => turn_on(library, *force, *strict),
        SoftHsmCommand::Off(library) => turn_off(library),
        SoftHsmCommand::Status(library) => status(library),
        SoftHsmCommand::With { token, command } => tokens::run_with(token, command),
    }
}

fn turn_on(library: &SoftHsmLibrary, force: bool, is_strict: bool) -> Result<Output, CliError> {
    let switches = switch::find(library.path.as_deref())?;
    let module = libraries::find_module()?;
    if !force && switches.iter().any(|switch| matches!(switch::state(switch), Ok(State::Off))) {
        tokens::check_no_real_tokens(&switches)?;
    }

    let mut text = Text::new();
    let mut warnings = Vec::new();
    let mut installed = Vec::new();
    for switch in &switches {
        let path = lossy(&switch.library);

        // An unwritable library is an error if it's the first one. Any later one is skipped with a warning.
        if let Err(error) = switch::check_writable(&switch.library) {
            if installed.is_empty() {
                return Err(error);
            }
            warnings.push(format!("SoftHSM's library is still at {path}, because {}.", error.message()));
            continue;
        }

        let twin = if is_strict { Some(strict::probe(&library_to_probe(switch)?)?) } else { None };
        let command = switch::turn_on(switch, &module, &own_path()?, twin.as_deref())?;
        text = text.paragraph(format!("SoftHSM mode is now on for {path}."));
        warnings.extend(installation_warnings(switch, library));
        installed.push((path, command));
    }

    let message = format!(
        "This is only for tests: anyone who can read a new token's directory can read its keys. To restore \
         SoftHSM, run {}.",
        suggested_command("off", library)
    );
    let (first_path, command) = &installed[0];
    let paths: Vec<_> = installed.iter().map(|(path, _)| path).collect();
    Ok(show_warnings(text.paragraph(&message), &warnings).with_json(json!({
        "on": true,
        "path": first_path,
        "paths": paths,
        "command": lossy(command),
        "message": message,
        "warnings": warnings,
    })))
}

/// Returns the SoftHSM library that `--strict` imitates: the one that the switch replaces, or else any
/// installed one.
fn library_to_probe(switch: &Switch) -> Result<PathBuf, CliError> {
    switch::softhsm_library(switch)
        .or_else(|| switch::find(None).ok()?.iter().find_map(switch::softhsm_library))
        .ok_or_else(|| softhsm_error("--strict needs SoftHSM's library: install SoftHSM first"))
}

/// Returns warnings about the limitations of a switch that has just been turned on.
fn installation_warnings(switch: &Switch, library: &SoftHsmLibrary) -> Vec<String> {
    let path = switch.library.display();

    let mut warnings = Vec::new();
    if library.path.is_none() && !switch::is_managed_by_dpkg(switch) {
        warnings.push(format!(
            "Upgrading SoftHSM restores its library at {path}. Run this command again after each upgrade."
        ));
    }
    if switch.original().exists() && switch.defaults().config.is_none() {
        warnings.push(format!("The default configuration of {path} is unknown: set SOFTHSM2_CONF."));
    }
    warnings
}

fn turn_off(library: &SoftHsmLibrary) -> Result<Output, CliError> {
    let switches = match &library.path {
        Some(path) => switch::find(Some(path))?,
        None => switch::installed(),
    };

    let mut text = Text::new();
    if switches.is_empty() {
        text = text.paragraph("SoftHSM isn't installed, so nothing has changed.");
    }

    let mut kept_paths = Vec::new();
    for switch in &switches {
        let path = switch.library.display();
        let Some(leftovers) = switch::turn_off(switch)? else {
            text = text.paragraph(format!("SoftHSM mode isn't on for {path}, so nothing has changed."));
            continue;
        };

        if leftovers.was_replaced {
            text =
                text.paragraph(format!("{path} was kept, because it isn't the module that `on` installed."));
            kept_paths.push(lossy(&switch.library));
        } else {
            text = text.paragraph(format!("{path} is as it was before `strongroom softhsm on`."));
        }
        for directory in &leftovers.kept_directories {
            text =
                text.paragraph(format!("{} was kept, because it contains other files.", directory.display()));
            kept_paths.push(lossy(directory));
        }
    }

    let warnings = tokens::hidden_change_warnings(&switches);
    let first_path = switches.first().map(|switch| lossy(&switch.library));
    let data = json!({ "on": false, "path": first_path, "left": kept_paths, "warnings": warnings });
    Ok(show_warnings(text, &warnings).with_json(data))
}

fn status(library: &SoftHsmLibrary) -> Result<Output, CliError> {
    let switches = switch::find(library.path.as_deref())?;

    let mut text = Text::new();
    // One entry for each path of SoftHSM's library: the program that Strongroom's module at that path runs to
    // start daemons, or `None` if the module isn't switched on there.
    let mut commands = Vec::new();
    let mut problems = Vec::new();
    for switch in &switches {
        let state = switch::state(switch)?;
        let path = switch.library.display();
        let command = if state == State::On { switch.command() } else { None };
        text = text.paragraph(match &command {
            Some(command) => {
                format!("SoftHSM mode is on for {path}, with the command {}.", command.display())
            }
            None => format!("SoftHSM mode is off for {path}."),
        });

        if state != State::Off {
            problems.extend(installation_problem(switch, command.as_deref()));
        } else if commands.iter().any(Option::is_some) {
            // Strongroom has replaced SoftHSM's library at an earlier path, but not at this one.
            problems.push(format!("SoftHSM's library is still at {path}"));
        }
        commands.push(command.as_deref().map(lossy));
    }

    // Running `strongroom softhsm on` again corrects all problems, so only the first is reported.
    let first = &switches[0];
    let is_strict = first.twin().is_some();
    let fix = suggested_command(if is_strict { "on --strict" } else { "on" }, library);
    let problem = problems.first().map(|problem| format!("{problem}: run {fix} again."));
    if let Some(problem) = &problem {
        text = text.warning(problem);
    }

    let (text, tokens) = tokens::describe(text.blank_line(), first);
    Ok(text.with_json(json!({
        "on": commands[0].is_some(),
        "strict": is_strict,
        "path": lossy(&first.library),
        "command": commands[0],
        "problem": problem,
        "tokens": tokens,
    })))
}

/// Returns what is wrong with a switch that was turned on. `command` is the program that the installed module
/// runs to start a daemon, or `None` if the module isn't installed correctly.
fn installation_problem(switch: &Switch, command: Option<&Path>) -> Option<String> {
    let Some(command) = command else {
        return Some("The module was replaced, or its installation was interrupted".to_owned());
    };

    if !command.is_file() {
        Some(format!("The command {} is gone", command.display()))
    } else if switch::only_root_can_replace(&switch.library) && !switch::only_root_can_replace(command) {
        Some(format!("Root runs {}, which another user can replace", command.display()))
    } else if libraries::find_module().is_ok_and(|module| !switch::is_same_as_module(switch, &module)) {
        Some("The module is from another version of Strongroom".to_owned())
    } else {
        None
    }
}

/// Appends the warnings to `text` if standard output is a terminal. Otherwise prints them on standard error,
/// because scripts often discard standard output.
fn show_warnings(text: Text, warnings: &[String]) -> Text {
    if io::stdout().is_terminal() {
        return warnings.iter().fold(text, Text::warning);
    }

    for warning in warnings {
        output::warn(warning);
    }
    text
}

/// Formats a subcommand of `strongroom softhsm` for a message, with the `--path` that the user has passed.
fn suggested_command(subcommand: &str, library: &SoftHsmLibrary) -> String {
    let option = library.path.as_ref().map(|path| format!(" --path {}", quoted(path)));
    format!("`strongroom softhsm {subcommand}{}`", option.unwrap_or_default())
}

fn own_path() -> Result<PathBuf, CliError> {
    std::env::current_exe()
        .map_err(|error| softhsm_error(format!("the path of this program is unknown: {error}")))
}

/// Converts a path into a string for JSON, replacing bytes that aren't valid UTF-8.
fn lossy(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

fn softhsm_error(cause: impl Display) -> CliError {
    CliError::new(ErrorCode::SoftHsm, cause.to_string())
}

/// Returns a function for `map_err` that builds an error such as "PATH can't be read: …". `action` is the
/// past participle in that message.
fn file_error(action: &str, path: &Path) -> impl Fn(io::Error) -> CliError {
    move |error| softhsm_error(format!("{} can't be {action}: {error}", path.display()))
}
