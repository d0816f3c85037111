//! The packages' service of systemd. It runs the daemon of the packaged home directory, so that upgrades and removals find it.

use std::ffi::OsString;
use std::io::{self, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{SystemTime, UNIX_EPOCH};
use std::{env, fs};

use strongroom_daemon_home::Home;
use strongroom_os::files::{self, IfExists, PRIVATE};
use strongroom_os::{is_portable, process};

use crate::error::{CliError, ErrorCode};

const NAME: &str = "strongroom.service";
const HOME: &str = "/var/lib/strongroom";
const UNIT: &str = "/usr/lib/systemd/system/strongroom.service";
/// This folder exists if systemd runs (sd_booted(3)).
const SYSTEMD: &str = "/run/systemd/system";
/// The unit's `EnvironmentFile`. A reboot deletes it, as it ends a daemon that `up` has started without the service.
const SETTINGS: &str = "/run/strongroom.env";
/// The variable in that file that has further options for `strongroom serve`.
pub(crate) const OPTIONS_VARIABLE: &str = "STRONGROOM_SERVE_OPTIONS";

/// The service, with what systemd said about it.
pub(crate) struct Service {
    /// Lines of `NAME=VALUE`.
    properties: String,
}

impl Service {
    /// Returns whether systemd runs, and a package has installed a service for this home directory.
    pub(crate) fn is_installed_for(home: &Home) -> bool {
        let is_packaged = match (home.path().canonicalize(), fs::canonicalize(HOME)) {
            (Ok(given), Ok(packaged)) => given == packaged,
            _ => home.path() == Path::new(HOME),
        };
        !is_portable() && is_packaged && Path::new(SYSTEMD).is_dir() && Path::new(UNIT).is_file()
    }

    /// Returns the service of a home directory, or `None` if it has none. Fails unless root runs this command.
    pub(crate) fn for_home(home: &Home) -> Result<Option<Self>, CliError> {
        if !Self::is_installed_for(home) {
            return Ok(None);
        }
        let service = Self::ask()?;
        // The administrator may have given the service another home directory.
        let has_home = service.property("ExecStart").split(' ').any(|word| {
            let word = word.strip_prefix("--home=").unwrap_or(word);
            Path::new(word) == Path::new(HOME)
        });
        Ok((has_home || service.is_masked()).then_some(service))
    }

    /// Starts the service with options of `strongroom serve`, and with this command's variables for a daemon.
    /// Returns the daemon's process id, or `None` if it has ended already.
    pub(crate) fn start(&self, options: &[String]) -> Result<Option<u32>, CliError> {
        if self.is_masked() {
            let message = format!(
                "the service strongroom runs the daemon of {HOME}, but it's masked: run `systemctl unmask strongroom`, \
                 or choose another --home"
            );
            return Err(CliError::new(ErrorCode::Daemon, message));
        }
        if !self.property("ExecStart").contains(OPTIONS_VARIABLE)
            || !self.property("EnvironmentFile").contains(SETTINGS)
        {
            // Standard error may be closed.
            let _ = writeln!(
                io::stderr(),
                "the unit of the service strongroom was changed, so the daemon may lack this command's options and \
                 variables: compare `systemctl cat strongroom` with {UNIT}"
            );
        }
        let settings = settings(options, env::vars_os().filter_map(as_text));
        as_root(|| {
            files::create(Path::new(SETTINGS), PRIVATE, IfExists::Truncate)?.write_all(settings.as_bytes())
        })?
        .map_err(|error| CliError::new(ErrorCode::File, format!("{SETTINGS} can't be written: {error}")))?;
        // `start` would wait for the end of the pause that follows a crash.
        systemctl(&["restart"]).inspect_err(|_| self.give_up())?;
        Ok(Self::ask()?.property("MainPID").parse().ok().filter(|pid| *pid != 0))
    }

    /// Stops the service, also if it waits to start a crashed daemon again, and deletes what `start` has given it.
    pub(crate) fn stop(&self) -> Result<(), CliError> {
        forget_settings()?;
        if self.property("ActiveState") != "inactive" {
            systemctl(&["stop"])?;
            // This fails if the service is not loaded any more.
            let _ = systemctl(&["reset-failed"]);
        }
        Ok(())
    }

    /// Undoes a `start` that has failed. A service that was trying to start before goes on, because its reason may pass.
    pub(crate) fn give_up(&self) {
        // The caller reports the first failure.
        let _ = forget_settings();
        if self.property("ActiveState") != "activating" {
            let _ = Self::ask().and_then(|service| service.stop());
        }
    }

    /// Returns what the service and systemd have logged about it since a time.
    pub(crate) fn journal(since: SystemTime) -> String {
        let since = format!("--since=@{}", since.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs());
        // Without this, the last lines may still be on their way. Old versions lack the option.
        let _ = run("journalctl", &["--sync"]);
        run("journalctl", &["--unit", NAME, "--output=cat", "--quiet", &since]).unwrap_or_default()
    }

    fn ask() -> Result<Self, CliError> {
        let wanted = "--property=LoadState,ActiveState,MainPID,ExecStart,EnvironmentFiles";
        systemctl(&["show", wanted]).map(|properties| Self { properties })
    }

    /// Returns the lines whose names begin so: systemd 219 prints `EnvironmentFile`, later versions `EnvironmentFiles`.
    fn property(&self, name: &str) -> String {
        let lines = self.properties.lines().filter(|line| line.starts_with(name));
        lines.filter_map(|line| Some(line.split_once('=')?.1)).collect::<Vec<_>>().join(" ")
    }

    fn is_masked(&self) -> bool {
        self.property("LoadState") == "masked"
    }
}

fn as_text((name, value): (OsString, OsString)) -> Option<(String, String)> {
    Some((name.into_string().ok()?, value.into_string().ok()?))
}

/// Returns whether a daemon reads this variable. The others can have secrets that it needn't know.
fn is_for_daemon(name: &str) -> bool {
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    let is_proxy = ["http_proxy", "https_proxy", "all_proxy", "no_proxy"].contains(&&*name.to_lowercase());
    let is_known = ["STRONGROOM_LOG", "STRONGROOM_ALLOW_HSM1", "AWS_", "SSL_CERT_", "RUST_BACKTRACE"]
        .iter()
        .any(|start| name.starts_with(start));
    is_plain && (is_proxy || is_known)
}

/// Returns the content of an `EnvironmentFile` (systemd.exec(5)).
fn settings(options: &[String], variables: impl Iterator<Item = (String, String)>) -> String {
    let variables = variables.filter(|(name, _)| is_for_daemon(name));
    let lines = [(OPTIONS_VARIABLE.to_owned(), options.join(" "))].into_iter().chain(variables);
    lines
        .map(|(name, value)| format!("{name}=\"{}\"\n", value.replace('\\', r"\\").replace('"', "\\\"")))
        .collect()
}

fn forget_settings() -> Result<(), CliError> {
    match as_root(|| fs::remove_file(SETTINGS))? {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(CliError::new(ErrorCode::File, format!("{SETTINGS} can't be deleted: {error}")))
        }
        _ => Ok(()),
    }
}

fn systemctl(words: &[&str]) -> Result<String, CliError> {
    run("systemctl", &[words, &[NAME]].concat())
}

/// Runs a program of systemd as root, and returns its output.
fn run(program: &str, words: &[&str]) -> Result<String, CliError> {
    let output =
        as_root(|| Command::new(Path::new("/bin").join(program)).args(words).stdin(Stdio::null()).output())?;
    let why = match output {
        Ok(output) if output.status.success() => {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    let message =
        format!("`{program} {}` failed ({why}): read `systemctl status strongroom`", words.join(" "));
    Err(CliError::new(ErrorCode::Daemon, message))
}

/// Does something as root in another thread. This thread goes on to act as the owner of the home directory.
fn as_root<T: Send>(work: impl FnOnce() -> T + Send) -> Result<T, CliError> {
    process::as_root(work).map_err(|_| {
        let message = format!(
            "the service strongroom runs the daemon of {HOME}, and only root may start it: run this command with sudo"
        );
        CliError::new(ErrorCode::Daemon, message)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_service_gets_the_options_and_only_the_variables_of_a_daemon() {
        let variables = [
            ("STRONGROOM_PIN", "app:secret"),
            ("AWS_SECRET_ACCESS_KEY", r#"a"b\c"#),
            ("AWS_\nLD_PRELOAD", "x"),
            ("LD_PRELOAD", "x"),
            ("https_proxy", "http://localhost:1"),
        ];
        let variables = variables.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
        let expected = [
            r#"STRONGROOM_SERVE_OPTIONS="--background --aws""#,
            r#"AWS_SECRET_ACCESS_KEY="a\"b\\c""#,
            r#"https_proxy="http://localhost:1""#,
        ];
        let written = settings(&["--background".to_owned(), "--aws".to_owned()], variables);
        assert_eq!(written.lines().collect::<Vec<_>>(), expected);
    }
}
