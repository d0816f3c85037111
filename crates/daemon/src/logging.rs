//! Sets up the daemon's log: the filter, the destination, and the logging of panics.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_client::process_log::{LEVELS, Level};
use strongroom_daemon_home::{Home, HomeError};
use strongroom_os::files::{self, IfExists, PRIVATE};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::{LevelFilter, ParseError};

/// The environment variable with the log filter.
const FILTER_VARIABLE: &str = "STRONGROOM_LOG";
const DEFAULT_FILTER: &str = "info";

/// Log targets of version 0.2, which existing filters may still name, and their replacements. The names are
/// replaced as substrings in this order, so `strongroom_server` must come after its submodules.
const RENAMED_TARGETS: [(&str, &str); 8] = [
    ("strongroom_server::audit", "strongroom_daemon_audit"),
    ("strongroom_server::backups", "strongroom_daemon_backups"),
    ("strongroom_server::control", "strongroom_daemon_control"),
    ("strongroom_server::machines", "strongroom_daemon_machines"),
    ("strongroom_server", "strongroom_daemon"),
    ("strongroom_control_plane", "strongroom_aws_cloudhsm"),
    ("strongroom_kms", "strongroom_aws_kms"),
    ("strongroom_private_ca", "strongroom_aws_private_ca"),
];

/// The log file. To rotate the log, rename the file and call [`LogFile::reopen`], which creates a new one.
#[derive(Clone, Debug)]
pub(crate) struct LogFile {
    path: PathBuf,
    file: Arc<Mutex<File>>,
}

/// What is wrong with a log filter. The message is printed after the name of the setting.
#[derive(Debug, thiserror::Error)]
enum FilterError {
    #[error("has an unknown level")]
    UnknownLevel,
    #[error("isn't a valid filter ({0})")]
    Invalid(ParseError),
}

/// Starts logging to standard error or, with `to_file`, to `daemon.log` in the data directory. Returns the
/// log file if there is one. If the process already has a logger, that logger stays in place.
pub(crate) fn start(
    home: &Home,
    to_file: bool,
    configured_filter: Option<&str>,
) -> Result<Option<LogFile>, HomeError> {
    let from_environment = std::env::var(FILTER_VARIABLE).ok().filter(|value| !value.is_empty());
    let (filter, problem) =
        parse_filter(from_environment.as_deref().or(configured_filter).unwrap_or_default());

    let subscriber = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_ansi(false)
        // Ignore failures to write a line. By default they are reported to standard error, and the daemon
        // would panic if that write failed too, as it does on a full disk.
        .log_internal_errors(false);
    let file = if to_file { Some(LogFile::open(home.log())?) } else { None };
    let started = match file.clone() {
        Some(file) => subscriber.with_writer(move || file.clone()).try_init(),
        None => subscriber.with_writer(io::stderr).try_init(),
    };
    // Initialization fails if the process already has a logger.
    if started.is_err() {
        return Ok(file);
    }

    log_panics();
    if let Some(problem) = problem {
        let setting = if from_environment.is_some() { FILTER_VARIABLE } else { "`log` in the configuration" };
        tracing::warn!("{setting} {problem}: using {DEFAULT_FILTER}. Write {LEVELS}");
    }
    Ok(file)
}

/// Parses a log filter. A mistake must not keep the daemon from starting, so this function always returns a
/// usable filter, along with the error if there is one.
fn parse_filter(filter: &str) -> (EnvFilter, Option<FilterError>) {
    let mut filter = filter.to_owned();
    for (old, new) in RENAMED_TARGETS {
        filter = filter.replace(old, new);
    }

    let directives = filter.split(',').map(str::trim).filter(|directive| !directive.is_empty());
    let mut directives: Vec<String> = directives.map(normalize_level).collect();

    // `EnvFilter` treats an unknown word as a target, and would log nothing but that target. Add the default
    // level in that case, so that a misspelled level doesn't silence the log.
    let has_unknown_word = directives.iter().any(|directive| is_unknown_word(directive));
    if has_unknown_word || directives.is_empty() {
        directives.push(DEFAULT_FILTER.to_owned());
    }

    match EnvFilter::try_new(directives.join(",")) {
        Ok(filter) if has_unknown_word => (filter, Some(FilterError::UnknownLevel)),
        Ok(filter) => (filter, None),
        Err(error) => (EnvFilter::new(DEFAULT_FILTER), Some(FilterError::Invalid(error))),
    }
}

/// Replaces the level at the end of a directive with the spelling that `EnvFilter` knows, such as `warn` for
/// `WARNING`.
fn normalize_level(directive: &str) -> String {
    let (target, level) = directive.split_at(directive.rfind('=').map_or(0, |at| at + 1));
    format!("{target}{}", Level::parse(level).map_or(level, |level| level.name()))
}

/// Returns whether a directive is a single word that is neither a level nor one of Strongroom's targets.
fn is_unknown_word(directive: &str) -> bool {
    let is_target = directive.starts_with("strongroom") || directive.contains(['=', ':', '[']);
    !is_target && directive.parse::<LevelFilter>().is_err()
}

impl LogFile {
    fn open(path: PathBuf) -> Result<Self, HomeError> {
        let file = append_to(&path).map_err(|error| HomeError::io("open", &path, error))?;
        Ok(Self { path, file: Arc::new(Mutex::new(file)) })
    }

    /// Opens the log's path again, creating a new file if the old one was renamed.
    pub(crate) fn reopen(&self) {
        match append_to(&self.path) {
            Ok(file) => *self.file.lock() = file,
            // Logging continues in the old file.
            Err(error) => tracing::error!("{} can't be reopened: {error}", self.path.display()),
        }
    }
}

impl Write for LogFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.lock().write(bytes)
    }

    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        // Holding the lock for the whole write keeps lines of different threads from interleaving.
        self.file.lock().write_all(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn append_to(path: &Path) -> io::Result<File> {
    files::create(path, PRIVATE, IfExists::Append)
}

/// Logs every panic with its source location, even if the daemon recovers from the panic.
fn log_panics() {
    std::panic::set_hook(Box::new(|info| {
        let location = info.location().map(ToString::to_string).unwrap_or_default();
        let message = info.payload_as_str().unwrap_or("no message");
        tracing::error!("panic at {location}: {message}; this is a bug in Strongroom");
    }));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filter_accepts_former_crate_names() {
        for (filter, parsed) in [
            ("strongroom_server=debug", "strongroom_daemon=debug"),
            ("strongroom_server::audit=trace", "strongroom_daemon_audit=trace"),
            ("strongroom_kms=debug", "strongroom_aws_kms=debug"),
            ("strongroom_node=debug", "strongroom_node=debug"),
        ] {
            assert_eq!(parsed_text(filter), (parsed.to_owned(), false));
        }
    }

    #[test]
    fn unknown_level_gets_a_warning_and_the_default() {
        for (filter, parsed, has_warning) in [
            ("warning", "warn", false),
            ("strongroom_node=WARNING, error", "strongroom_node=warn,error", false),
            ("", "info", false),
            ("off", "off", false),
            ("strongroom_node", "strongroom_node=trace", false),
            ("verbose", "verbose=trace,info", true),
            ("strongroom_node=verbose", "info", true),
        ] {
            assert_eq!(parsed_text(filter), (parsed.to_owned(), has_warning), "{filter}");
        }
    }

    fn parsed_text(filter: &str) -> (String, bool) {
        let (parsed, problem) = parse_filter(filter);
        (parsed.to_string(), problem.is_some())
    }
}
