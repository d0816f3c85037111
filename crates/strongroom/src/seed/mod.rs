//! `--seed` of `up`, `run` and `explore`: the clusters that a seed file and the options describe together.

pub(crate) mod loader;
mod public_files;

use std::fmt::Display;
use std::path::Path;

use strongroom_cluster::check_label;
use strongroom_crypto::digest::digest;
use strongroom_daemon_home::Home;
use strongroom_model::{Blob, Hash, Profile, ProfileSettings, UserName, hex, is_service_cluster};
use strongroom_node::PasswordLimits;
use strongroom_seed::{Entry, EntryError};
use strongroom_text::visible;

use self::loader::Loader;
pub(crate) use self::public_files::remove as remove_public_files;
use crate::args::{NewCluster, NewUser};
use crate::commands::import::cluster_name;
use crate::error::{CliError, ErrorCode};
use crate::input::password::PasswordArg;
use crate::session::Session;
use crate::system::files;

/// The tokens to create, in the order of their slots. Without `--seed`, that is one token without keys.
pub(crate) struct Seed {
    pub(crate) tokens: Vec<Token>,
    /// A text that changes with the content of the seed file, or of a file that it names.
    pub(crate) fingerprint: String,
}

/// One cluster, with the entries that it must have.
pub(crate) struct Token {
    /// The options, completed from the seed file.
    pub(crate) new_cluster: NewCluster,
    /// Each entry with its file and line, for messages.
    entries: Vec<(String, Entry)>,
}

impl Seed {
    /// Reads and checks the seed file and all files that it names. This needs no daemon.
    pub(crate) fn read(options: &NewCluster) -> Result<Self, CliError> {
        let Some(path) = &options.seed else {
            let tokens = vec![Token { new_cluster: options.clone(), entries: Vec::new() }];
            return Ok(Self { tokens, fingerprint: String::new() });
        };

        let content = files::read_small(path)?;
        let mut fingerprint = digest(Hash::Sha256, &[&content]);
        let declared = strongroom_seed::parse(&content, &mut |name| {
            let file = read_entry_file(&path.with_file_name("").join(name))?;
            fingerprint = digest(Hash::Sha256, &[&fingerprint, &file]);
            Ok(file)
        });

        let mut tokens: Vec<Token> = Vec::new();
        for token in declared.map_err(|error| invalid(error).at_location(&path.display().to_string()))? {
            let new = completed(options, &token, &tokens)
                .map_err(|error| error.at_location(&place(path, token.line)))?;
            let entries = token.entries.into_iter().map(|(line, entry)| (place(path, line), entry)).collect();
            tokens.push(Token { new_cluster: new, entries });
        }
        Ok(Self { tokens, fingerprint: hex(&fingerprint) })
    }

    /// Returns the options of the cluster that `--cluster` names.
    pub(crate) fn first(&self) -> &NewCluster {
        &self.tokens[0].new_cluster
    }

    /// Returns the names of the clusters.
    pub(crate) fn clusters(&self) -> Vec<&str> {
        self.tokens.iter().map(|token| token.new_cluster.cluster.as_str()).collect()
    }
}

impl Token {
    /// Logs in to the token's cluster, and compares the entries with its objects. Returns `None` for a token
    /// without entries.
    pub(crate) fn open(&self, home: &Home) -> Result<Option<Loader<'_>>, CliError> {
        if self.entries.is_empty() {
            return Ok(None);
        }

        let cluster = &self.new_cluster.cluster;
        let hint = format!(
            "A seed replaces nothing: change the label, or start again after `strongroom cluster delete --cluster {cluster}`"
        );
        Loader::new(Session::log_in_as_first_user(home, cluster)?, &self.entries, &hint).map(Some)
    }
}

/// Reads a file that an entry names.
pub(crate) fn read_entry_file(path: &Path) -> Result<Blob, EntryError> {
    files::read_small(path).map_err(|error| EntryError::Read(error.message().to_owned()))
}

/// Returns the options for one token. The command line overrides the file.
fn completed(
    options: &NewCluster,
    token: &strongroom_seed::Token,
    earlier: &[Token],
) -> Result<NewCluster, CliError> {
    let mut new = options.clone();
    if !earlier.is_empty() {
        let name = token.label.as_deref().and_then(cluster_name);
        new.cluster = name.unwrap_or_else(|| format!("token-{}", earlier.len()));
        new.token_label = None;
    }
    if new.token_label.is_none()
        && let Some(label) = &token.label
    {
        check_label(label).map_err(invalid)?;
        new.token_label = Some(label.clone());
    }
    check_distinct(&new, earlier)?;

    if new.officer_password.is_none()
        && let Some(pin) = &token.so_pin
    {
        new.officer_password = Some(password(options, "so_pin", pin, "--officer-password PASSWORD")?);
    }

    let Some(pin) = &token.pin else { return Ok(new) };
    let app = UserName::first_user();
    if new.crypto_users.is_empty() {
        new.crypto_users.push(NewUser { name: app.clone(), password: None });
    }
    for user in new.crypto_users.iter_mut().filter(|user| user.name == app && user.password.is_none()) {
        user.password = Some(password(options, "pin", pin, "--crypto-user app:PASSWORD")?);
    }
    Ok(new)
}

/// Checks the length of the PIN in a `field`. `option` is the one that overrides the field.
fn password(options: &NewCluster, field: &str, pin: &str, option: &str) -> Result<PasswordArg, CliError> {
    let profile = options.node_profile().unwrap_or(Profile::Standard);
    PasswordLimits::check(ProfileSettings::new(profile, options.new_cloudhsm_options()), pin.as_bytes())
        .map_err(|rule| invalid(format!("{field} {rule}. Change it, or override it with {option}")))?;
    Ok(PasswordArg::from(pin))
}

/// Refuses a token that an application or a command could take for another one.
fn check_distinct(new: &NewCluster, earlier: &[Token]) -> Result<(), CliError> {
    if earlier.iter().any(|token| token_label(&token.new_cluster) == token_label(new)) {
        return Err(invalid("an earlier token has the same label: change one"));
    }

    let name = &new.cluster;
    if is_service_cluster(name)
        || earlier.iter().any(|token| token.new_cluster.cluster.eq_ignore_ascii_case(name))
    {
        return Err(invalid(format!(
            "the token's cluster would have the name {name}, which is taken: change its label"
        )));
    }
    Ok(())
}

fn token_label(new: &NewCluster) -> &str {
    new.token_label.as_ref().unwrap_or(&new.cluster)
}

fn place(path: &Path, line: usize) -> String {
    format!("{}: line {line}", path.display())
}

fn invalid(problem: impl Display) -> CliError {
    CliError::new(ErrorCode::FileContent, visible(&problem.to_string()))
}
