//! The tokens that SoftHSM's configuration names.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::PathBuf;

use serde_json::{Value, json};
use strongroom_client::{Client, ClusterConfig, TokenDaemon};
use strongroom_os::places;
use strongroom_os::process::Foreground;
use strongroom_softhsm_files::{Config, Header, TokenDirectory, header};

use super::{failure, file_failure, lossy, own_path};
use crate::error::CliError;
use crate::output::Column::{Extra, Prose, Whole};
use crate::output::{Output, Row, Text};
use crate::{client_config, privileges};

/// Fails if the system's or the user's own configuration has a token that SoftHSM wrote. Those under
/// `SOFTHSM2_CONF` belong to tests.
pub(super) fn check_none_is_real() -> Result<(), CliError> {
    let configs = places::softhsm_configs().0.into_iter().filter_map(|file| Config::read(&file).ok());
    let folders: BTreeSet<PathBuf> =
        configs.map(|config| config.tokens()).chain([Config::DEFAULT_TOKENDIR.into()]).collect();
    let mut tokens = folders.iter().flat_map(|folder| TokenDirectory::list(folder, drop).unwrap_or_default());
    let Some((directory, header)) = tokens.find(|(directory, _)| directory.is_of_softhsm()) else {
        return Ok(());
    };
    Err(failure(format!(
        "this machine has the SoftHSM token {:?} in {}, whose keys would lose the protection of its PIN: move real keys \
         with `strongroom import softhsm`, or add --force if it's only for tests",
        header.name(),
        directory.path().display()
    )))
}

/// Describes the tokens below a text, and as JSON.
pub(super) fn describe(text: Text) -> (Text, Vec<Value>) {
    let mut problems = Vec::new();
    let (folder, tokens) = match list(|problem| problems.push(problem)) {
        Ok(found) => found,
        Err(error) => return (text.warn(error.message()), Vec::new()),
    };
    let origin =
        |directory: &TokenDirectory| if directory.is_of_softhsm() { "SoftHSM" } else { "Strongroom" };
    let rows = tokens
        .iter()
        .map(|(directory, header)| Row::new(&[&header.slot(), &header.name(), &origin(directory)]));
    let text = match tokens.is_empty() {
        true => text.say(format!("{} has no tokens.", folder.display())),
        false => text
            .say(format!("The tokens in {}:", folder.display()))
            .table(&[Whole("slot"), Prose("label"), Extra("created by")], rows),
    };
    let described = tokens.iter().map(|(directory, token)| {
        json!({
            "slot": token.slot(),
            "label": token.name(),
            "serial": header::text(&token.serial),
            "directory": lossy(directory.path()),
            "created_by": origin(directory),
        })
    });
    (problems.iter().fold(text, Text::warn), described.collect())
}

/// Runs this program again, with the home directory of a token's daemon.
pub(super) fn run_with(wanted: &str, words: &[OsString]) -> Result<Output, CliError> {
    let (folder, mut tokens) = list(drop)?;
    tokens.retain(|(_, header)| header.name() == wanted || header.serial == wanted.as_bytes());
    let [(directory, header)] = &tokens[..] else {
        return Err(failure(format!(
            "{} has {} token {wanted:?}: `softhsm2-util --show-slots` lists labels and serial numbers",
            folder.display(),
            if tokens.is_empty() { "no" } else { "more than one" }
        )));
    };
    let program = own_path()?;
    let daemon = TokenDaemon::new(directory.clone(), header.slot(), &program)
        .map_err(file_failure("read", directory.path()))?;
    // The error is on standard error already.
    let Ok(admitted) = daemon.reach(None) else { return Ok(Output::Exit(1)) };
    // A connection keeps the daemon running, and so do the faults that can make this fail.
    let client = Client::new(ClusterConfig { call_timeout_ms: 200, ..daemon.client_config()? });
    let _ = client.probe();
    client_config::refresh(&privileges::enter(&admitted.home)?, None)?;
    privileges::leave();
    let child = Foreground::spawn(program.as_os_str(), None, |command| {
        command.args(words).env("STRONGROOM_HOME", &admitted.home)
    });
    child.and_then(Foreground::wait).map(Output::Exit).map_err(file_failure("run", &program))
}

fn list(mut unreadable: impl FnMut(String)) -> Result<(PathBuf, Vec<(TokenDirectory, Header)>), CliError> {
    let folder = Config::read(&Config::path()).map_err(failure)?.tokens();
    let tokens = TokenDirectory::list(&folder, |error| unreadable(error.to_string())).map_err(failure)?;
    Ok((folder, tokens))
}
