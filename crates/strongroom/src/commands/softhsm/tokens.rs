//! The tokens that SoftHSM's configuration names.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::PathBuf;

use serde_json::{Value, json};
use strongroom_client::{Client, ClusterConfig, TokenDaemon};
use strongroom_os::places;
use strongroom_os::process::Foreground;
use strongroom_softhsm_files::{Config, Header, Switch, TokenDirectory, header};

use super::{failure, file_failure, hidden_changes, lossy, own_path, switch};
use crate::config::{client_toml, secrets};
use crate::error::CliError;
use crate::output::Column::{Fixed, Optional, Wrapped};
use crate::output::{Output, Row, Text};
use crate::system::privileges;

/// Fails if the system's or the user's own configuration has a token that SoftHSM wrote. Those under
/// `SOFTHSM2_CONF` belong to tests.
pub(super) fn check_none_is_real(switches: &[Switch]) -> Result<(), CliError> {
    let mut tokens = known(switches, None);
    let Some((directory, header)) = tokens.find(|(directory, _)| directory.is_of_softhsm()) else {
        return Ok(());
    };
    Err(failure(format!(
        "this machine has the SoftHSM token {:?} in {}, and SoftHSM wouldn't see what programs change \
         in it: move real keys with `strongroom import softhsm`, or add --force",
        header.name(),
        directory.path().display()
    )))
}

/// Describes each token that SoftHSM won't see as it is now.
pub(super) fn unseen_by_softhsm(switches: &[Switch]) -> Vec<String> {
    let tokens = known(switches, std::env::var_os("SOFTHSM2_CONF").map(PathBuf::from));
    tokens.filter_map(|(directory, header)| hidden_changes::describe(&directory, &header.name())).collect()
}

/// Returns the tokens of a named configuration, and of those of the builds, the user and the caller of
/// `sudo`.
fn known(switches: &[Switch], named: Option<PathBuf>) -> impl Iterator<Item = (TokenDirectory, Header)> {
    let (of_user, mut files) = places::softhsm_configs();
    files.extend([named, of_user, places::softhsm_config_of_sudo_user()].into_iter().flatten());

    let mut folders = BTreeSet::new();
    for build in switches.iter().map(switch::build_defaults) {
        let configs = files.iter().chain(&build.config).filter_map(|file| Config::read(file).ok());
        folders.extend(configs.chain([Config::parse(b"")]).map(|config| build.tokens(&config)));
    }
    folders.into_iter().flat_map(|folder| TokenDirectory::list(&folder, drop).unwrap_or_default())
}

/// Describes the tokens below a text, and as JSON.
pub(super) fn describe(text: Text, switch: &Switch) -> (Text, Vec<Value>) {
    let mut problems = Vec::new();
    let (folder, tokens) = match list(Some(switch), |problem| problems.push(problem)) {
        Ok(found) => found,
        Err(error) => return (text.warning(error.message()), Vec::new()),
    };
    let origin =
        |directory: &TokenDirectory| if directory.is_of_softhsm() { "SoftHSM" } else { "Strongroom" };
    let rows = tokens
        .iter()
        .map(|(directory, header)| Row::new(&[&header.slot(), &header.name(), &origin(directory)]));
    let text = match tokens.is_empty() {
        true => text.paragraph(format!("{} has no tokens.", folder.display())),
        false => text
            .paragraph(format!("The tokens in {}:", folder.display()))
            .table(&[Fixed("slot"), Wrapped("label"), Optional("created by")], rows),
    };
    let mut described = Vec::new();
    for (directory, token) in &tokens {
        let warning =
            hidden_changes::describe(directory, &token.name()).filter(|_| directory.is_of_softhsm());
        described.push(json!({
            "slot": token.slot(),
            "label": token.name(),
            "serial": header::text(&token.serial),
            "directory": lossy(directory.path()),
            "created_by": origin(directory),
            "warning": warning,
        }));
        problems.extend(warning);
    }
    (problems.iter().fold(text, Text::warning), described)
}

/// Runs this program again, with the home directory of a token's daemon.
pub(super) fn run_with(wanted: &str, words: &[OsString]) -> Result<Output, CliError> {
    let (folder, mut tokens) = list(switch::find(None).unwrap_or_default().first(), drop)?;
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
    let Ok(admitted) = daemon.reach() else { return Ok(Output::Exit(1)) };
    // A connection keeps the daemon running, and so do the faults that can make this fail.
    let client = Client::new(ClusterConfig { call_timeout_ms: 200, ..daemon.client_config()? });
    let _ = client.probe();

    let home = privileges::enter(&admitted.home)?;
    secrets::lock(&home).and_then(|_alone| client_toml::update(&home))?;
    privileges::leave();
    let child = Foreground::spawn(program.as_os_str(), None, |command| {
        command.args(words).env("STRONGROOM_HOME", &admitted.home)
    });
    child.and_then(Foreground::wait).map(Output::Exit).map_err(file_failure("run", &program))
}

fn list(
    switch: Option<&Switch>,
    mut unreadable: impl FnMut(String),
) -> Result<(PathBuf, Vec<(TokenDirectory, Header)>), CliError> {
    let build = switch.map(Switch::defaults).unwrap_or_default();
    let folder = build.tokens(&Config::read(&build.config_path()).map_err(failure)?);
    let tokens = TokenDirectory::list(&folder, |error| unreadable(error.to_string())).map_err(failure)?;
    Ok((folder, tokens))
}
