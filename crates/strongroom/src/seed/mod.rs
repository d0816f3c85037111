//! Determines the clusters and objects that `up`, `run` or `explore` must create.
//!
//! A seed file, passed with `--seed`, is a TOML file that lists PKCS#11 tokens with their keys and
//! certificates. Each token becomes a cluster. This module merges the file with the other command-line
//! options.

pub(crate) mod loader;
mod public_files;

use std::fmt::Display;
use std::path::Path;

use strongroom_cluster::{MAX_NAME, check_label};
use strongroom_crypto::digest::digest;
use strongroom_daemon_home::Home;
use strongroom_model::{Blob, Hash, Profile, ProfileSettings, UserName, hex, is_service_cluster};
use strongroom_node::PasswordLimits;
use strongroom_seed::{Entry, EntryError};
use strongroom_text::visible;

use self::loader::Loader;
pub(crate) use self::public_files::remove as remove_public_files;
use crate::args::{NewCluster, NewUser};
use crate::error::{CliError, ErrorCode};
use crate::input::password::PasswordArg;
use crate::session::Session;
use crate::system::files;

/// The tokens to create, in the order of their slots. Without `--seed`, there is one token without keys.
pub(crate) struct Seed {
    pub(crate) tokens: Vec<Token>,
    /// A digest of the seed file and of all files that it refers to, in hexadecimal. It's empty without
    /// `--seed`.
    pub(crate) fingerprint: String,
}

/// One token of a seed: its cluster, and the keys and certificates that the cluster must have.
pub(crate) struct Token {
    /// The options from the command line, completed with the values from the seed file.
    pub(crate) new_cluster: NewCluster,
    /// The keys and certificates, each with its location in the seed file for error messages.
    entries: Vec<(String, Entry)>,
}

impl Seed {
    /// Reads and validates the seed file and all files that it refers to. No daemon has to be running.
    pub(crate) fn read(options: &NewCluster) -> Result<Self, CliError> {
        let Some(path) = &options.seed else {
            let tokens = vec![Token { new_cluster: options.clone(), entries: Vec::new() }];
            return Ok(Self { tokens, fingerprint: String::new() });
        };

        let content = files::read_small(path)?;
        let mut fingerprint = digest(Hash::Sha256, &[&content]);

        // The parser calls the closure for each file that an entry names, relative to the seed file.
        let parsed = strongroom_seed::parse(&content, &mut |name| {
            let file = read_entry_file(&path.with_file_name("").join(name))?;
            fingerprint = digest(Hash::Sha256, &[&fingerprint, &file]);
            Ok(file)
        });
        let declared_tokens =
            parsed.map_err(|error| invalid_seed_error(error).at_location(&path.display().to_string()))?;

        let mut tokens: Vec<Token> = Vec::new();
        for token in declared_tokens {
            let new_cluster = merge_options(options, &token, &tokens)
                .map_err(|error| error.at_location(&location(path, token.line)))?;
            let entries =
                token.entries.into_iter().map(|(line, entry)| (location(path, line), entry)).collect();
            tokens.push(Token { new_cluster, entries });
        }
        Ok(Self { tokens, fingerprint: hex(&fingerprint) })
    }

    /// Returns the options of the first cluster, which is the one that `--cluster` names.
    pub(crate) fn first(&self) -> &NewCluster {
        &self.tokens[0].new_cluster
    }

    /// Returns the names of the clusters, in the order of their slots.
    pub(crate) fn clusters(&self) -> Vec<&str> {
        self.tokens.iter().map(|token| token.new_cluster.cluster.as_str()).collect()
    }
}

impl Token {
    /// Logs in to the token's cluster, and returns a loader that has compared the entries with the cluster's
    /// objects. Returns `None` for a token without entries.
    pub(crate) fn open(&self, home: &Home) -> Result<Option<Loader<'_>>, CliError> {
        if self.entries.is_empty() {
            return Ok(None);
        }

        let cluster = &self.new_cluster.cluster;
        let conflict_advice = format!(
            "A seed file never replaces an object: change the label, or start again after `strongroom \
             cluster delete --cluster {cluster}`"
        );
        let session = Session::log_in_as_first_user(home, cluster)?;
        Ok(Some(Loader::new(session, &self.entries, &conflict_advice)?))
    }
}

/// Reads a key file or a certificate file that an entry refers to.
pub(crate) fn read_entry_file(path: &Path) -> Result<Blob, EntryError> {
    files::read_small(path).map_err(|error| EntryError::Read(error.message().to_owned()))
}

/// Derives a cluster name from a token label, using only characters that are safe in file names. Returns
/// `None` if the label has no ASCII letter or digit.
pub(crate) fn cluster_name_from_label(label: &str) -> Option<String> {
    let sanitized =
        label.replace(|character: char| !character.is_ascii_alphanumeric() && character != '_', "-");
    let name = sanitized.trim_matches(['-', '_']);
    if name.is_empty() {
        return None;
    }
    Some(name.chars().take(MAX_NAME).collect())
}

/// Returns the options for one token of the seed file. The command line takes precedence over the file.
fn merge_options(
    options: &NewCluster,
    token: &strongroom_seed::Token,
    earlier_tokens: &[Token],
) -> Result<NewCluster, CliError> {
    let mut merged = options.clone();

    // `--cluster` and `--token-label` apply only to the first token. Later clusters are named after their
    // token labels.
    if !earlier_tokens.is_empty() {
        let name = token.label.as_deref().and_then(cluster_name_from_label);
        merged.cluster = name.unwrap_or_else(|| format!("token-{}", earlier_tokens.len()));
        merged.token_label = None;
    }
    if merged.token_label.is_none()
        && let Some(label) = &token.label
    {
        check_label(label).map_err(invalid_seed_error)?;
        merged.token_label = Some(label.clone());
    }
    check_distinct(&merged, earlier_tokens)?;

    if merged.officer_password.is_none()
        && let Some(pin) = &token.so_pin
    {
        merged.officer_password = Some(validated_pin(options, "so_pin", pin, "--officer-password PASSWORD")?);
    }

    // The file's `pin` is the password of the default crypto user, `app`.
    if let Some(pin) = &token.pin {
        let first_user = UserName::first_user();
        if merged.crypto_users.is_empty() {
            merged.crypto_users.push(NewUser { name: first_user.clone(), password: None });
        }
        for user in &mut merged.crypto_users {
            if user.name == first_user && user.password.is_none() {
                user.password = Some(validated_pin(options, "pin", pin, "--crypto-user app:PASSWORD")?);
            }
        }
    }
    Ok(merged)
}

/// Checks a PIN from the seed file against the password limits of the cluster's profile. The error message
/// includes the file's `field`, and `override_option`, with which the user can override that field.
fn validated_pin(
    options: &NewCluster,
    field: &str,
    pin: &str,
    override_option: &str,
) -> Result<PasswordArg, CliError> {
    let profile = options.node_profile().unwrap_or(Profile::Standard);
    PasswordLimits::check(ProfileSettings::new(profile, options.new_cloudhsm_options()), pin.as_bytes())
        .map_err(|rule| {
            invalid_seed_error(format!("{field} {rule}. Change it, or override it with {override_option}"))
        })?;
    Ok(PasswordArg::from(pin))
}

/// Rejects a token whose label or cluster name is already taken. Both must be unique, because applications
/// select tokens by label, and commands select clusters by name.
fn check_distinct(options: &NewCluster, earlier_tokens: &[Token]) -> Result<(), CliError> {
    if earlier_tokens.iter().any(|token| token_label(&token.new_cluster) == token_label(options)) {
        return Err(invalid_seed_error("an earlier token has the same label: change one"));
    }

    let name = &options.cluster;
    let is_duplicate =
        earlier_tokens.iter().any(|token| token.new_cluster.cluster.eq_ignore_ascii_case(name));
    if is_service_cluster(name) || is_duplicate {
        return Err(invalid_seed_error(format!(
            "the token's cluster would have the name {name}, which is taken: change its label"
        )));
    }
    Ok(())
}

fn token_label(options: &NewCluster) -> &str {
    options.token_label.as_ref().unwrap_or(&options.cluster)
}

fn location(path: &Path, line: usize) -> String {
    format!("{}: line {line}", path.display())
}

fn invalid_seed_error(problem: impl Display) -> CliError {
    CliError::new(ErrorCode::FileContent, visible(&problem.to_string()))
}
