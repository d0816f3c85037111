//! Finds the SoftHSM tokens that an import selects, reads their PINs, and decrypts their objects.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use strongroom_softhsm::{Object, Token, TokenError, Tokens};
use strongroom_softhsm_files::{BuildDefaults, Config, TokenDirectory};
use zeroize::Zeroizing;

use crate::args::{ImportSoftHsm, PinArg};
use crate::commands::softhsm::hidden_changes;
use crate::error::{CliError, ErrorCode};
use crate::input::password;
use crate::seed::cluster_name_from_label;
use crate::system::files;

/// The setting in `softhsm2.conf` that names the directory of the tokens.
const TOKENDIR_SETTING: &str = "directories.tokendir";

/// A decrypted SoftHSM token that is ready to be imported.
pub(super) struct Source {
    /// The name of the cluster that the token is imported into.
    pub(super) cluster: String,
    pub(super) label: String,
    /// Changes whenever the content of the token changes.
    pub(super) checksum: u64,
    /// The token's user PIN, which becomes the password of the cluster's crypto user.
    pub(super) pin: Zeroizing<String>,
    /// Whether the user PIN came from a prompt or from standard input. Such a PIN must not be printed.
    pub(super) is_pin_hidden: bool,
    /// The token's security officer (SO) PIN, if `--so-pin` was passed. It becomes the password of the
    /// cluster's officer.
    pub(super) officer_pin: Option<Zeroizing<String>>,
    pub(super) objects: Vec<Object>,
    /// A warning about changes that programs have made to the token through Strongroom's SoftHSM mode.
    /// SoftHSM doesn't see these changes, and the import doesn't include them.
    pub(super) warning: Option<String>,
}

/// Reads and decrypts the tokens that the options select.
pub(super) fn read_selected(arguments: &ImportSoftHsm) -> Result<Vec<Source>, CliError> {
    let directory = tokens_directory(arguments)?;
    let all_tokens = strongroom_softhsm::read(&directory).map_err(token_error)?;
    let tokens = select(all_tokens, &arguments.tokens, &directory)?;
    if arguments.cluster.is_some() && tokens.len() > 1 {
        let message = format!(
            "--cluster works only for a single token: choose one with --token. The tokens are {}",
            list_tokens(&tokens)
        );
        return Err(CliError::new(ErrorCode::Usage, message));
    }

    let piped_pins = read_piped_pins(arguments, &tokens)?;
    let sources: Vec<Source> =
        tokens.iter().map(|token| decrypt(token, arguments, &piped_pins)).collect::<Result<_, _>>()?;

    for (index, source) in sources.iter().enumerate() {
        if sources[..index].iter().any(|earlier| earlier.cluster == source.cluster) {
            let message = format!(
                "several tokens would become the cluster {}: import them one at a time, with --token SERIAL \
                 and --cluster NAME. The tokens are {}",
                source.cluster,
                list_tokens(&tokens)
            );
            return Err(CliError::new(ErrorCode::Usage, message));
        }
    }
    Ok(sources)
}

/// Reads PINs from standard input. Each PIN option with the value `-` takes one line for each token. Reads
/// nothing if standard input is a terminal, because the user is prompted instead.
fn read_piped_pins(arguments: &ImportSoftHsm, tokens: &[Token]) -> Result<Vec<Zeroizing<String>>, CliError> {
    if io::stdin().is_terminal() {
        return Ok(Vec::new());
    }

    let pin_options = [&arguments.pin, &arguments.so_pin];
    let pins_per_token = pin_options.iter().filter(|option| matches!(option, Some(PinArg::Stdin))).count();

    let mut pins = Vec::new();
    for _ in 0..pins_per_token * tokens.len() {
        let line = password::next_line().map_err(|error| {
            error.with_advice(&format!("Provide one line for each PIN of {}", list_tokens(tokens)))
        })?;
        pins.push(password::trimmed(&line));
    }
    Ok(pins)
}

fn decrypt(
    token: &Token,
    arguments: &ImportSoftHsm,
    piped_pins: &[Zeroizing<String>],
) -> Result<Source, CliError> {
    let pin = read_pin(token, "user", Token::is_user_pin, arguments.pin.as_ref(), piped_pins)?;
    let objects = token.open(pin.as_bytes()).map_err(token_error)?;

    let officer_pin =
        arguments.so_pin.as_ref().map(|option| read_officer_pin(token, option, piped_pins)).transpose()?;

    let cluster = match &arguments.cluster {
        Some(name) => name.clone(),
        None => cluster_name_from_label(token.label()).unwrap_or_else(|| "softhsm".into()),
    };
    Ok(Source {
        cluster,
        label: token.label().to_owned(),
        checksum: token.checksum(),
        warning: hidden_changes::describe(&TokenDirectory::new(token.path()), token.label())
            .map(|changes| format!("{changes} Only what SoftHSM sees is imported.")),
        pin,
        is_pin_hidden: !matches!(arguments.pin, Some(PinArg::Given(_))),
        officer_pin,
        objects,
    })
}

fn read_officer_pin(
    token: &Token,
    option: &PinArg,
    piped_pins: &[Zeroizing<String>],
) -> Result<Zeroizing<String>, CliError> {
    let pin = read_pin(token, "SO", Token::is_officer_pin, Some(option), piped_pins)?;
    if !token.is_officer_pin(pin.as_bytes()) {
        let message = format!("the SO PIN of the SoftHSM token {:?} is wrong", token.label());
        return Err(CliError::new(ErrorCode::Password, message));
    }
    Ok(pin)
}

/// Takes a token's PIN from the option's value, from the piped lines, or from a prompt that names `role`.
/// `is_correct` only selects among the piped lines, so the caller must still verify the returned PIN.
fn read_pin(
    token: &Token,
    role: &str,
    is_correct: fn(&Token, &[u8]) -> bool,
    option: Option<&PinArg>,
    piped_pins: &[Zeroizing<String>],
) -> Result<Zeroizing<String>, CliError> {
    match option {
        Some(PinArg::Given(pin)) => pin.read_new(),
        Some(PinArg::Stdin) if !piped_pins.is_empty() => {
            // SoftHSM numbers its slots randomly, so the user can't know the order of the tokens. Therefore
            // every line is tried. The check reads the token's files directly, so wrong PINs lock nothing. If
            // no line matches, the first one is returned, and the caller reports it as wrong.
            let correct_pin = piped_pins.iter().find(|pin| is_correct(token, pin.as_bytes()));
            Ok(correct_pin.unwrap_or(&piped_pins[0]).clone())
        }
        _ => password::ask(&format!("the {role} PIN of the SoftHSM token {:?}", token.label()))
            .map_err(|error| error.with_advice("Use `--pin -` to read it from standard input")),
    }
}

/// Returns the tokens whose label or serial number is in `names`, or all tokens if `names` is empty.
fn select(all_tokens: Tokens, names: &[String], directory: &Path) -> Result<Vec<Token>, CliError> {
    let Tokens { mut tokens, mut unreadable } = all_tokens;
    let missing = names.iter().find(|name| !tokens.iter().any(|token| has_name(token, name)));

    // An unreadable token fails the import only if the user may have selected it: either all tokens are
    // selected, or one of `names` matches no readable token.
    if (names.is_empty() || missing.is_some())
        && let Some(error) = unreadable.pop()
    {
        return Err(token_error(error));
    }
    if let Some(missing) = missing {
        let message = format!(
            "{} has no token {missing:?}. The tokens are {}",
            directory.display(),
            list_tokens(&tokens)
        );
        return Err(CliError::new(ErrorCode::Usage, message));
    }

    if !names.is_empty() {
        tokens.retain(|token| names.iter().any(|name| has_name(token, name)));
    }
    Ok(tokens)
}

fn has_name(token: &Token, name: &str) -> bool {
    token.label() == name || token.serial() == name
}

/// Formats the labels and serial numbers of tokens for an error message.
fn list_tokens(tokens: &[Token]) -> String {
    let names: Vec<String> = tokens
        .iter()
        .map(|token| format!("{:?} (serial number {})", token.label(), token.serial()))
        .collect();
    names.join(", ")
}

/// Returns the directory with SoftHSM's tokens, from `--tokendir` or else from SoftHSM's configuration.
fn tokens_directory(arguments: &ImportSoftHsm) -> Result<PathBuf, CliError> {
    if let Some(directory) = &arguments.tokendir {
        return Ok(directory.clone());
    }

    let config = arguments.config.clone().unwrap_or_else(|| BuildDefaults::default().config_path());
    let text = files::read_text(&config).map_err(|error| {
        error.with_advice(
            "Pass SoftHSM's configuration file with --config, or its token directory with --tokendir",
        )
    })?;

    Config::parse(text.as_bytes()).tokendir.ok_or_else(|| {
        let message = format!("{} has no line `{TOKENDIR_SETTING} = DIR`: use --tokendir", config.display());
        CliError::new(ErrorCode::FileContent, message)
    })
}

fn token_error(error: TokenError) -> CliError {
    let code = match &error {
        TokenError::Corrupt { .. } => ErrorCode::FileContent,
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
