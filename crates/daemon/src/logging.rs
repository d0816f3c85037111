//! Sets up logging.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_daemon_home::{Home, HomeError};
use strongroom_os::files::{self, IfExists, PRIVATE};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::ParseError;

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
    let (filter, bad) = match wanted.as_deref().or(configured).map(parse_filter) {
        None => (EnvFilter::new(DEFAULT), None),
        Some(Ok(filter)) => (filter, None),
        // The daemon must start although the filter is wrong.
        Some(Err(error)) => (EnvFilter::new(DEFAULT), Some(error)),
    };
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
        if let Some(error) = bad {
            tracing::warn!(
                "{VARIABLE} or `log` in the configuration isn't a valid filter ({error}): using {DEFAULT:?}"
            );
        }
    }
    Ok(file)
}

fn parse_filter(filter: &str) -> Result<EnvFilter, ParseError> {
    let rename = |filter: String, (old, new): &(&str, &str)| filter.replace(old, new);
    EnvFilter::try_new(RENAMED_TARGETS.iter().fold(filter.to_owned(), rename))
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
            assert_eq!(parse_filter(filter).unwrap().to_string(), parsed);
        }
    }
}
