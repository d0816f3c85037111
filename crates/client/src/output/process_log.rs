//! The process-wide log of the library that an application has loaded: the PKCS#11 module, or the library for
//! OpenSSL or Java.
//!
//! `STRONGROOM_LOG` enables the log and sets its level. Lines go to the file that `STRONGROOM_LOG_FILE`
//! names, or else to standard error. They contain function names, return codes and error messages, but never
//! secrets.

use std::ffi::OsString;
use std::fmt;
use std::panic::PanicHookInfo;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, Ordering};
use std::sync::{Once, OnceLock};
use std::time::{Duration, SystemTime};

use strongroom_os::application::{is_privileged, write_to_standard_error};

use crate::config::Logging;
pub use crate::output::log::Level;
use crate::output::output_file::LOG;

impl Level {
    const ALL: [Self; 5] = [Self::Error, Self::Warn, Self::Info, Self::Debug, Self::Trace];

    /// Returns the level's name as it appears in the log.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Warn => "warn",
            Self::Info => "info",
            Self::Debug => "debug",
            Self::Trace => "trace",
        }
    }

    /// Parses a level's name, ignoring case and surrounding whitespace. The libraries and the daemon both use
    /// this.
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        if text.eq_ignore_ascii_case("warning") {
            return Some(Self::Warn);
        }
        Self::ALL.into_iter().find(|level| text.eq_ignore_ascii_case(level.name()))
    }
}

/// The list of valid level names, for error messages.
pub const LEVELS: &str = "off, error, warn, info, debug or trace";

/// The value of [`LEVEL`] that turns the log off. Every [`Level`] has a higher number.
const OFF: u8 = 0;

/// The current [`Level`] as a number, or [`OFF`].
static LEVEL: AtomicU8 = AtomicU8::new(OFF);
/// The ID of the process that set [`LEVEL`]. In a forked child, this is initially the parent's ID.
static LEVEL_PROCESS_ID: AtomicU32 = AtomicU32::new(0);
/// Whether `STRONGROOM_LOG` set [`LEVEL`], in which case a configuration file doesn't override it.
static IS_LEVEL_FROM_VARIABLE: AtomicBool = AtomicBool::new(false);

/// The absolute path from `STRONGROOM_LOG_FILE`. It's fixed by the first [`set_up`], because an application
/// may change its working directory and its environment later.
static FILE: OnceLock<Option<PathBuf>> = OnceLock::new();

/// The log settings of the first configuration file that had any.
static CONFIGURED_LOGGING: OnceLock<Logging> = OnceLock::new();

/// Configures the log from the environment variables, and makes panics go to the log instead of to standard
/// error.
pub fn set_up() {
    FILE.get_or_init(|| {
        let name = variable("STRONGROOM_LOG_FILE")?;
        std::path::absolute(name).ok()
    });

    // If `STRONGROOM_LOG` is unset, turn the log off, but only if this process has set the level itself. A
    // forked child keeps its parent's level, because servers clear the environment of their workers.
    let level = variable("STRONGROOM_LOG");
    if level.is_some() || LEVEL_PROCESS_ID.load(Ordering::Relaxed) == std::process::id() {
        IS_LEVEL_FROM_VARIABLE.store(level.is_some(), Ordering::Relaxed);
        set_level("STRONGROOM_LOG", &level.unwrap_or_default().to_string_lossy());
    }

    // The hook affects only this library, which has its own copy of the standard library. An application that
    // is written in Rust keeps its own hook.
    static HOOK: Once = Once::new();
    HOOK.call_once(|| std::panic::set_hook(Box::new(log_panic)));
}

/// Logs the location of a panic, without its message.
fn log_panic(panic: &PanicHookInfo<'_>) {
    match panic.location() {
        Some(location) => {
            write(Level::Error, format_args!("panic at {}:{}", location.file(), location.line()))
        }
        None => write(Level::Error, format_args!("panic")),
    }
}

/// Returns the value of an environment variable, unless it's unset or empty. A setuid or setgid program
/// always gets `None`, because an unprivileged user controls its environment.
pub fn variable(name: &str) -> Option<OsString> {
    std::env::var_os(name).filter(|value| !value.is_empty() && !is_privileged())
}

/// Applies the log settings of a configuration file, unless `STRONGROOM_LOG` has set the level.
pub fn configured(logging: &Logging) {
    if IS_LEVEL_FROM_VARIABLE.load(Ordering::Relaxed) {
        return;
    }

    let Some(level) = &logging.log_level else { return };
    CONFIGURED_LOGGING.get_or_init(|| logging.clone());
    set_level("log_level", level);
}

/// Sets the level from the value of the named setting. An invalid value selects `warn` and logs a warning, so
/// that a typo doesn't silently leave the log empty.
fn set_level(setting: &str, value: &str) {
    LEVEL_PROCESS_ID.store(std::process::id(), Ordering::Relaxed);

    let level = Level::parse(value);
    if level.is_some() || means_no_log(value) {
        LEVEL.store(level.map_or(OFF, |level| level as u8), Ordering::Relaxed);
        return;
    }

    LEVEL.store(Level::Warn as u8, Ordering::Relaxed);
    write(Level::Warn, format_args!("{setting} isn't one of {LEVELS}: using warn"));
}

/// Returns whether a value turns the log off. Filter expressions such as `strongroom=debug` do, because they
/// are meant for the daemon, which reads the same variable.
fn means_no_log(value: &str) -> bool {
    let value = value.trim().to_ascii_lowercase();
    matches!(value.as_str(), "" | "off" | "0")
        || value.starts_with("strongroom")
        || value.contains(['=', ','])
}

/// Returns whether messages of this level are currently logged.
pub fn enabled(level: Level) -> bool {
    LEVEL.load(Ordering::Relaxed) >= level as u8
}

/// Writes a message to the log, if its level is enabled.
pub fn write(level: Level, message: fmt::Arguments<'_>) {
    if !enabled(level) {
        return;
    }

    let now = unix_time();
    let line = format!(
        "{}.{:03} strongroom[{}] {}: {message}\n",
        now.as_secs(),
        now.subsec_millis(),
        std::process::id(),
        level.name()
    );

    let Some(path) = path() else {
        // Ignore errors, because logging must never make the application fail.
        let _ = write_to_standard_error(&line);
        return;
    };
    if let Some(error) = LOG.append(&path, &line) {
        let path = path.display();
        report_to_user(format_args!(
            "the log can't be written to {path}: {error}. Set STRONGROOM_LOG_FILE to a writable file"
        ));
    }
}

/// Returns the current path of the log file, or `None` if the log is off or goes to standard error.
pub(crate) fn path() -> Option<PathBuf> {
    if !enabled(Level::Error) {
        return None;
    }

    match FILE.get() {
        Some(Some(path)) => Some(path.clone()),
        _ => CONFIGURED_LOGGING.get()?.file_at(unix_time().as_secs()),
    }
}

fn unix_time() -> Duration {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}

/// Prints a problem that the user must correct to standard error, regardless of the log level.
pub fn report_to_user(message: fmt::Arguments<'_>) {
    // If standard error fails too, there is nowhere left to report the problem.
    let _ = write_to_standard_error(&format!("strongroom[{}]: {message}\n", std::process::id()));
}

/// Forwards a client's message to this log. Pass this function to [`Client::log_to`](crate::Client::log_to).
pub fn write_client_message(level: Level, message: &str) {
    write(level, format_args!("{message}"));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_have_names() {
        for level in Level::ALL {
            assert_eq!(Level::parse(&level.name().to_uppercase()), Some(level));
        }
        assert_eq!(Level::parse("loud"), None);
        assert_eq!(Level::parse("Warning "), Some(Level::Warn));
        assert!(Level::Error < Level::Trace);
    }
}
