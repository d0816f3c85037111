//! Finds the tokens that SoftHSM's configuration points at, and implements `strongroom softhsm with`.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use strongroom_client::{Client, ClusterConfig, TokenDaemon};
use strongroom_os::places;
use strongroom_os::process::Foreground;
use strongroom_softhsm_files::{Config, Header, Switch, TokenDirectory, header};

use super::{file_error, hidden_changes, lossy, own_path, softhsm_error, switch};
use crate::config::{client_toml, secrets};
use crate::error::CliError;
use crate::output::Column::{Fixed, Optional, Wrapped};
use crate::output::{Output, Row, Text};
use crate::system::privileges;

/// The call timeout of the connection with which `strongroom softhsm with` keeps a daemon alive. It's short
/// because an injected fault may have made the node hang.
const KEEP_ALIVE_TIMEOUT_MS: u64 = 200;

/// A token's directory, and the header with its label and serial number.
type Token = (TokenDirectory, Header);

/// Fails if the system's or the user's own configuration has a token that SoftHSM wrote, which may hold real
/// keys. The configuration in `SOFTHSM2_CONF` is ignored, because its tokens are assumed to belong to tests.
pub(super) fn check_no_real_tokens(switches: &[Switch]) -> Result<(), CliError> {
    let mut tokens = tokens_of_all_configs(switches, None);
    let Some((directory, header)) = tokens.find(|(directory, _)| directory.is_written_by_softhsm()) else {
        return Ok(());
    };

    Err(softhsm_error(format!(
        "this machine has the SoftHSM token {:?} in {}, and SoftHSM wouldn't see changes made to it in \
         SoftHSM mode: move real keys with `strongroom import softhsm`, or add --force",
        header.name(),
        directory.path().display()
    )))
}

/// Returns a warning for each token that was created or changed in SoftHSM mode.
pub(super) fn hidden_change_warnings(switches: &[Switch]) -> Vec<String> {
    let tokens = tokens_of_all_configs(switches, std::env::var_os("SOFTHSM2_CONF").map(PathBuf::from));
    tokens.filter_map(|(directory, header)| hidden_changes::describe(&directory, &header.name())).collect()
}

/// Returns the tokens of every configuration that SoftHSM might use on this machine: the system-wide files,
/// the files of this user and of the user who ran `sudo`, each library's defaults, and `extra_config`.
fn tokens_of_all_configs(switches: &[Switch], extra_config: Option<PathBuf>) -> impl Iterator<Item = Token> {
    let (user_config, mut files) = places::softhsm_configs();
    files.extend([extra_config, user_config, places::softhsm_config_of_sudo_user()].into_iter().flatten());

    let mut directories = BTreeSet::new();
    for defaults in switches.iter().map(switch::build_defaults) {
        let configs = files.iter().chain(&defaults.config).filter_map(|file| Config::read(file).ok());

        // An empty configuration selects the token directory that is compiled into the library.
        let empty_config = Config::parse(b"");
        directories.extend(configs.chain([empty_config]).map(|config| defaults.tokens(&config)));
    }

    // Unreadable directories and tokens are skipped.
    directories.into_iter().flat_map(|directory| TokenDirectory::list(&directory, drop).unwrap_or_default())
}

/// Appends a table of the tokens that a program would see in this environment, followed by warnings about
/// them. Also returns the tokens as JSON.
pub(super) fn describe(text: Text, switch: &Switch) -> (Text, Vec<Value>) {
    let mut warnings = Vec::new();
    let (parent, tokens) = match list(Some(switch), |problem| warnings.push(problem)) {
        Ok(listing) => listing,
        Err(error) => return (text.warning(error.message()), Vec::new()),
    };
    let text = add_table(text, &parent, &tokens);

    let mut descriptions = Vec::new();
    for (directory, token) in &tokens {
        let warning = if directory.is_written_by_softhsm() {
            hidden_changes::describe(directory, &token.name())
        } else {
            None
        };
        descriptions.push(json!({
            "slot": token.slot(),
            "label": token.name(),
            "serial": header::text(&token.serial),
            "directory": lossy(directory.path()),
            "created_by": creator(directory),
            "warning": warning,
        }));
        warnings.extend(warning);
    }

    (warnings.iter().fold(text, Text::warning), descriptions)
}

fn add_table(text: Text, parent: &Path, tokens: &[Token]) -> Text {
    if tokens.is_empty() {
        return text.paragraph(format!("{} has no tokens.", parent.display()));
    }

    let rows = tokens
        .iter()
        .map(|(directory, header)| Row::new(&[&header.slot(), &header.name(), &creator(directory)]));
    text.paragraph(format!("The tokens in {}:", parent.display()))
        .table(&[Fixed("slot"), Wrapped("label"), Optional("created by")], rows)
}

fn creator(directory: &TokenDirectory) -> &'static str {
    if directory.is_written_by_softhsm() { "SoftHSM" } else { "Strongroom" }
}

/// Runs `strongroom` with `arguments` in the data directory of a token's daemon, and starts that daemon if
/// necessary. `name` is the token's label or serial number.
pub(super) fn run_with(name: &str, arguments: &[OsString]) -> Result<Output, CliError> {
    let (directory, header) = find_token(name)?;
    let program = own_path()?;
    let daemon = TokenDaemon::new(directory.clone(), header.slot(), &program)
        .map_err(file_error("read", directory.path()))?;

    // `reach` starts the daemon if necessary. It prints its own error, so only the exit code is left to set.
    let Ok(running_daemon) = daemon.reach() else { return Ok(Output::Exit(1)) };

    // Open a connection, which keeps the daemon running until the command has finished. An error is ignored:
    // a fault plan can make the request fail, but a loaded plan also keeps the daemon running.
    let client =
        Client::new(ClusterConfig { call_timeout_ms: KEEP_ALIVE_TIMEOUT_MS, ..daemon.client_config()? });
    let _ = client.probe();

    // The command finds the token's cluster through `client.toml`, which is written as the daemon's user.
    let home = privileges::enter(&running_daemon.home)?;
    secrets::lock(&home).and_then(|_lock| client_toml::update(&home))?;
    privileges::leave();

    let child = Foreground::spawn(program.as_os_str(), None, |command| {
        command.args(arguments).env("STRONGROOM_HOME", &running_daemon.home)
    });
    child.and_then(Foreground::wait).map(Output::Exit).map_err(file_error("run", &program))
}

/// Returns the only token that has `name` as its label or serial number.
fn find_token(name: &str) -> Result<Token, CliError> {
    let switches = switch::find(None).unwrap_or_default();
    let (parent, mut tokens) = list(switches.first(), drop)?;
    tokens.retain(|(_, header)| header.name() == name || header.serial == name.as_bytes());

    if tokens.len() != 1 {
        return Err(softhsm_error(format!(
            "{} has {} token {name:?}: `softhsm2-util --show-slots` lists labels and serial numbers",
            parent.display(),
            if tokens.is_empty() { "no" } else { "more than one" }
        )));
    }
    Ok(tokens.remove(0))
}

/// Returns the directory of tokens that SoftHSM's configuration selects in this environment, and the tokens
/// in it. `on_unreadable` receives the error message for each token that can't be read.
fn list(
    switch: Option<&Switch>,
    mut on_unreadable: impl FnMut(String),
) -> Result<(PathBuf, Vec<Token>), CliError> {
    let defaults = switch.map(Switch::defaults).unwrap_or_default();
    let parent = defaults.tokens(&Config::read(&defaults.config_path()).map_err(softhsm_error)?);
    let tokens =
        TokenDirectory::list(&parent, |error| on_unreadable(error.to_string())).map_err(softhsm_error)?;
    Ok((parent, tokens))
}
