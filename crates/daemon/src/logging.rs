//! Sets up logging.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_client::process_log::{LEVELS, Level};
use strongroom_daemon_home::{Home, HomeError};
use strongroom_os::files::{self, IfExists, PRIVATE};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

/// The environment variable with the log filter.
const VARIABLE: &str = "STRONGROOM_LOG";
const DEFAULT: &str = "info";

/// Targets that filters for version 0.2 can name, and their names now. A target also selects those that begin
/// with it.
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

/// The log file. It can be renamed while the daemon runs; [`LogFile::reopen`] then creates another.
#[derive(Clone, Debug)]
pub(crate) struct LogFile {
    path: PathBuf,
    file: Arc<Mutex<File>>,
}

/// Starts logging to `daemon.log` in the home directory, which it returns, or to standard error. Does nothing
/// in a process that logs already.
pub(crate) fn start(
    home: &Home,
    to_file: bool,
    configured: Option<&str>,
) -> Result<Option<LogFile>, HomeError> {
    let wanted = std::env::var(VARIABLE).ok().filter(|value| !value.is_empty());
    let (filter, problem) = parse_filter(wanted.as_deref().or(configured).unwrap_or_default());
    let lines = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_ansi(false)
        // Otherwise a line that can't be written is reported to standard error, and the daemon panics if that
        // fails too, as on a full disk.
        .log_internal_errors(false);
    let file = to_file.then(|| LogFile::open(home.log())).transpose()?;
    let started = match file.clone() {
        Some(file) => lines.with_writer(move || file.clone()).try_init(),
        None => lines.with_writer(io::stderr).try_init(),
    };
    if started.is_ok() {
        log_panics();
        if let Some(problem) = problem {
            let setting = if wanted.is_some() { VARIABLE } else { "`log` in the configuration" };
            tracing::warn!("{setting} {problem}: using {DEFAULT}. Write {LEVELS}");
        }
    }
    Ok(file)
}

/// Returns the filter to use, and what is wrong with the given one. The daemon must start in any case.
fn parse_filter(filter: &str) -> (EnvFilter, Option<String>) {
    let rename = |filter: String, (old, new): &(&str, &str)| filter.replace(old, new);
    let filter = RENAMED_TARGETS.iter().fold(filter.to_owned(), rename);
    let directives = filter.split(',').map(str::trim).filter(|directive| !directive.is_empty());
    let mut directives: Vec<String> = directives.map(with_level_name).collect();

    // `EnvFilter` takes an unknown word for a target, and then logs nothing else.
    let has_unknown_word = directives.iter().any(|directive| is_unknown_word(directive));
    if has_unknown_word || directives.is_empty() {
        directives.push(DEFAULT.to_owned());
    }

    match EnvFilter::try_new(directives.join(",")) {
        Ok(filter) => (filter, has_unknown_word.then(|| "has an unknown level".to_owned())),
        Err(error) => (EnvFilter::new(DEFAULT), Some(format!("isn't a valid filter ({error})"))),
    }
}

/// Gives the level at the end of a directive the name that `EnvFilter` knows.
fn with_level_name(directive: &str) -> String {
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

    /// Opens the file that has the log's name now, or creates it.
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
        // The lock keeps lines of different threads apart.
        self.file.lock().write_all(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn append_to(path: &Path) -> io::Result<File> {
    files::create(path, PRIVATE, IfExists::Append)
}

/// Logs every panic with its place, even if the daemon recovers from it.
fn log_panics() {
    std::panic::set_hook(Box::new(|info| {
        let place = info.location().map(ToString::to_string).unwrap_or_default();
        let payload = info.payload();
        let message = payload
            .downcast_ref::<&str>()
            .copied()
            .or_else(|| payload.downcast_ref::<String>().map(String::as_str))
            .unwrap_or("no message");
        tracing::error!("panic at {place}: {message}; this is a bug in Strongroom");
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
