//! Finds and decrypts the tokens of SoftHSM.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use strongroom_softhsm::{Object, Token, TokenError, Tokens, read};
use strongroom_softhsm_files::{BuildDefaults, Config, TokenDirectory};
use zeroize::Zeroizing;

use crate::args::{ImportSoftHsm, PinArg};
use crate::commands::softhsm::hidden_changes;
use crate::error::{CliError, ErrorCode};
use crate::input::password;
use crate::seed::cluster_name_from_label;
use crate::system::files;

/// The option of `softhsm2.conf` that names the directory of the tokens.
const TOKENDIR: &str = "directories.tokendir";
/// A token with all its objects, and the cluster that it becomes.
pub(super) struct Source {
    pub(super) cluster: String,
    pub(super) label: String,
    pub(super) checksum: u64,
    pub(super) pin: Zeroizing<String>,
    /// Whether that PIN wasn't on the command line, and so must not be printed.
    pub(super) is_pin_unseen: bool,
    /// The officer's PIN if it's given.
    pub(super) officer_pin: Option<Zeroizing<String>>,
    pub(super) objects: Vec<Object>,
    /// What programs have changed in SoftHSM's place, which the import lacks.
    pub(super) warning: Option<String>,
}

/// Reads the tokens that the options select.
pub(super) fn find(arguments: &ImportSoftHsm) -> Result<Vec<Source>, CliError> {
    let folder = folder(arguments)?;
    let tokens = select(read(&folder).map_err(refused)?, &arguments.tokens, &folder)?;
    if let (Some(_), [_, _, ..]) = (&arguments.cluster, &tokens[..]) {
        let message =
            format!("--cluster is for one token: choose it with --token. There are {}", names(&tokens));
        return Err(CliError::new(ErrorCode::Usage, message));
    }
    let piped = piped_pins(arguments, &tokens)?;
    let sources: Vec<Source> =
        tokens.iter().map(|token| open(token, arguments, &piped)).collect::<Result<_, _>>()?;
    for (at, source) in sources.iter().enumerate() {
        if sources[..at].iter().any(|earlier| earlier.cluster == source.cluster) {
            let message = format!(
                "several tokens would become the cluster {}: import each by itself, with --token SERIAL and \
                 --cluster NAME. There are {}",
                source.cluster,
                names(&tokens)
            );
            return Err(CliError::new(ErrorCode::Usage, message));
        }
    }
    Ok(sources)
}

/// Reads the PINs on standard input, unless that is a terminal.
fn piped_pins(arguments: &ImportSoftHsm, tokens: &[Token]) -> Result<Vec<Zeroizing<String>>, CliError> {
    if io::stdin().is_terminal() {
        return Ok(Vec::new());
    }
    let options =
        [&arguments.pin, &arguments.so_pin].into_iter().filter(|pin| matches!(pin, Some(PinArg::Stdin)));
    let lines = (0..options.count() * tokens.len())
        .map(|_| password::next_line().map(|line| password::trimmed(&line)));
    let pins: Result<Vec<_>, CliError> = lines.collect();
    pins.map_err(|error| error.with_advice(&format!("Give a line for each PIN of {}", names(tokens))))
}

fn open(token: &Token, arguments: &ImportSoftHsm, piped: &[Zeroizing<String>]) -> Result<Source, CliError> {
    let read_pin =
        |option: Option<&PinArg>, kind: &str, fits: fn(&Token, &[u8]) -> bool| match (option, piped) {
            (Some(PinArg::Given(pin)), _) => pin.read_new(),
            // Slots have random numbers, so the lines can have any order. A wrong PIN locks nothing here.
            (Some(PinArg::Stdin), [first, ..]) => {
                Ok(piped.iter().find(|pin| fits(token, pin.as_bytes())).unwrap_or(first).clone())
            }
            _ => password::ask(&format!("the {kind} PIN of the SoftHSM token {:?}", token.label()))
                .map_err(|error| error.with_advice("Use `--pin -` to read it from standard input")),
        };
    let pin = read_pin(arguments.pin.as_ref(), "user", Token::is_user_pin)?;
    let objects = token.open(pin.as_bytes()).map_err(refused)?;
    let officer_pin =
        arguments.so_pin.as_ref().map(|pin| read_pin(Some(pin), "SO", Token::is_officer_pin)).transpose()?;
    if officer_pin.as_ref().is_some_and(|pin| !token.is_officer_pin(pin.as_bytes())) {
        let message = format!("the SO PIN of the SoftHSM token {:?} is wrong", token.label());
        return Err(CliError::new(ErrorCode::Password, message));
    }

    Ok(Source {
        cluster: arguments
            .cluster
            .clone()
            .or_else(|| cluster_name_from_label(token.label()))
            .unwrap_or_else(|| "softhsm".into()),
        label: token.label().to_owned(),
        checksum: token.checksum(),
        warning: hidden_changes::describe(&TokenDirectory::new(token.path()), token.label())
            .map(|unseen| format!("{unseen} The import has only what SoftHSM sees.")),
        pin,
        is_pin_unseen: !matches!(arguments.pin, Some(PinArg::Given(_))),
        officer_pin,
        objects,
    })
}

/// Returns the tokens with these labels or serial numbers, or all if none is named. An unreadable token can be any of those that are
/// missing.
fn select(found: Tokens, wanted: &[String], folder: &Path) -> Result<Vec<Token>, CliError> {
    let Tokens { tokens, mut unreadable } = found;
    let is_one = |token: &Token, wanted: &String| token.label() == wanted || token.serial() == wanted;
    let missing = wanted.iter().find(|wanted| !tokens.iter().any(|token| is_one(token, wanted)));
    if (wanted.is_empty() || missing.is_some())
        && let Some(error) = unreadable.pop()
    {
        return Err(refused(error));
    }
    if let Some(missing) = missing {
        let (folder, names) = (folder.display(), names(&tokens));
        let message = format!("{folder} has no token {missing:?}. There are {names}");
        return Err(CliError::new(ErrorCode::Usage, message));
    }
    let is_wanted = |token: &Token| wanted.is_empty() || wanted.iter().any(|wanted| is_one(token, wanted));
    Ok(tokens.into_iter().filter(is_wanted).collect())
}

/// Lists tokens for a message.
fn names(tokens: &[Token]) -> String {
    let names: Vec<String> = tokens
        .iter()
        .map(|token| format!("{:?} (serial number {})", token.label(), token.serial()))
        .collect();
    names.join(", ")
}

/// Returns the directory of the tokens.
fn folder(arguments: &ImportSoftHsm) -> Result<PathBuf, CliError> {
    if let Some(folder) = &arguments.tokendir {
        return Ok(folder.clone());
    }
    let config = arguments.config.clone().unwrap_or_else(|| BuildDefaults::default().config_path());
    let text = files::read_text(&config).map_err(|error| {
        error.with_advice("Name SoftHSM's configuration with --config, or its tokens with --tokendir")
    })?;
    Config::parse(text.as_bytes()).tokendir.ok_or_else(|| {
        let message = format!("{} has no line `{TOKENDIR} = DIR`: use --tokendir", config.display());
        CliError::new(ErrorCode::FileContent, message)
    })
}

fn refused(error: TokenError) -> CliError {
    let code = match &error {
        TokenError::Damaged { .. } => ErrorCode::FileContent,
        TokenError::NoPin(_) | TokenError::WrongPin(_) => ErrorCode::Password,
        _ => ErrorCode::File,
    };
    CliError::new(code, error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_is_named_after_the_label() {
        for (label, name) in [
            ("web", "web"),
            ("Mein T\u{f6}ken 2", "Mein-T-ken-2"),
            (" (test) ", "test"),
            ("\u{f6}", "softhsm"),
            ("", "softhsm"),
        ] {
            assert_eq!(cluster_name_from_label(label).as_deref().unwrap_or("softhsm"), name);
        }
    }
}
