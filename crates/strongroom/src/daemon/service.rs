//! Controls the systemd service that Strongroom's Linux packages install.
//!
//! The packages' data directory is [`PACKAGED_HOME`]. Its daemon always runs in this service, so that
//! upgrading or removing the package can find and stop the daemon.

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
use crate::system::files::write_error;

const UNIT_NAME: &str = "strongroom.service";
const UNIT_FILE: &str = "/usr/lib/systemd/system/strongroom.service";
const PACKAGED_HOME: &str = "/var/lib/strongroom";
/// A directory that exists only if the system was booted with systemd (sd_booted(3)).
const SYSTEMD_RUNTIME_DIR: &str = "/run/systemd/system";
/// The unit's `EnvironmentFile`, which passes a command's settings to the daemon. It's in `/run` so that the
/// settings last until the next reboot, like those of a daemon that `up` starts without the service.
const ENVIRONMENT_FILE: &str = "/run/strongroom.env";
/// The variable in [`ENVIRONMENT_FILE`] that has additional options for `strongroom serve`.
pub(crate) const OPTIONS_VARIABLE: &str = "STRONGROOM_SERVE_OPTIONS";

/// The systemd service, with a snapshot of its properties.
pub(crate) struct Service {
    /// The output of `systemctl show`: one `NAME=VALUE` on each line.
    properties: String,
}

impl Service {
    /// Returns whether systemd is running, and a package has installed a service for this data directory.
    pub(crate) fn is_installed_for(home: &Home) -> bool {
        let is_packaged_home = match (home.path().canonicalize(), fs::canonicalize(PACKAGED_HOME)) {
            (Ok(actual), Ok(packaged)) => actual == packaged,
            _ => home.path() == Path::new(PACKAGED_HOME),
        };
        !is_portable()
            && is_packaged_home
            && Path::new(SYSTEMD_RUNTIME_DIR).is_dir()
            && Path::new(UNIT_FILE).is_file()
    }

    /// Returns the service of a data directory, or `None` if it has none. If a service is installed, this
    /// fails unless root runs the command.
    pub(crate) fn for_home(home: &Home) -> Result<Option<Self>, CliError> {
        if !Self::is_installed_for(home) {
            return Ok(None);
        }

        // The service is ignored if the administrator has configured it for another data directory. A masked
        // unit doesn't reveal its data directory, so it's returned, and `start` reports the mask.
        let service = Self::query()?;
        if !service.uses_packaged_home() && !service.is_masked() {
            return Ok(None);
        }
        Ok(Some(service))
    }

    /// Starts the service with additional options for `strongroom serve`, and with those of this command's
    /// environment variables that the daemon reads. Returns the daemon's PID, or `None` if it has already
    /// exited.
    pub(crate) fn start(&self, options: &[String]) -> Result<Option<u32>, CliError> {
        if self.is_masked() {
            let message = format!(
                "the strongroom service runs the daemon of {PACKAGED_HOME}, but it's masked: run `systemctl \
                 unmask strongroom`, or choose another --home"
            );
            return Err(CliError::new(ErrorCode::Daemon, message));
        }
        if !self.reads_environment_file() {
            // `eprintln!` would panic if standard error is closed.
            let _ = writeln!(
                io::stderr(),
                "the strongroom service's unit was changed, so the daemon may not receive this command's \
                 options and variables: compare `systemctl cat strongroom` with {UNIT_FILE}"
            );
        }

        write_environment_file(options)?;

        // `restart` takes effect at once, whereas `start` would wait for systemd's delay after a crash.
        if let Err(error) = systemctl(&["restart"]) {
            self.cancel_start();
            return Err(error);
        }

        // systemd reports the PID 0 if the service has no process.
        Ok(Self::query()?.property("MainPID").parse().ok().filter(|pid| *pid != 0))
    }

    /// Stops the service, even while it's waiting to restart a crashed daemon, and removes the settings that
    /// [`Self::start`] has written.
    pub(crate) fn stop(&self) -> Result<(), CliError> {
        remove_environment_file()?;
        if self.property("ActiveState") != "inactive" {
            systemctl(&["stop"])?;
            // `reset-failed` fails if systemd has already unloaded the unit, which is harmless.
            let _ = systemctl(&["reset-failed"]);
        }
        Ok(())
    }

    /// Undoes a failed [`Self::start`]. If systemd was already trying to start the service before this
    /// command did, it may keep trying, because the cause of the failure may be temporary.
    pub(crate) fn cancel_start(&self) {
        // Errors are ignored, because the caller reports why the start has failed.
        let _ = remove_environment_file();

        // `self` has the properties from before this command's start, so it shows whether systemd was already
        // starting the service. If not, the service is stopped, based on freshly queried properties.
        if self.property("ActiveState") != "activating" {
            let _ = Self::query().and_then(|service| service.stop());
        }
    }

    /// Returns the journal's entries for the service since the given time.
    pub(crate) fn journal(since: SystemTime) -> String {
        let since = format!("--since=@{}", since.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs());
        // Without `--sync`, the newest entries may not be readable yet. Old versions of journalctl don't have
        // the option, so a failure is ignored.
        let _ = run_as_root("journalctl", &["--sync"]);
        run_as_root("journalctl", &["--unit", UNIT_NAME, "--output=cat", "--quiet", &since])
            .unwrap_or_default()
    }

    fn query() -> Result<Self, CliError> {
        let properties =
            systemctl(&["show", "--property=LoadState,ActiveState,MainPID,ExecStart,EnvironmentFiles"])?;
        Ok(Self { properties })
    }

    /// Returns the values of all properties whose names start with `prefix`, separated by spaces. A prefix is
    /// matched because systemd 219 prints `EnvironmentFile`, and later versions print `EnvironmentFiles`.
    fn property(&self, prefix: &str) -> String {
        let lines = self.properties.lines().filter(|line| line.starts_with(prefix));
        let values = lines.filter_map(|line| line.split_once('=')).map(|(_name, value)| value);
        values.collect::<Vec<_>>().join(" ")
    }

    fn is_masked(&self) -> bool {
        self.property("LoadState") == "masked"
    }

    fn uses_packaged_home(&self) -> bool {
        self.property("ExecStart").split(' ').any(|argument| {
            let path = argument.strip_prefix("--home=").unwrap_or(argument);
            Path::new(path) == Path::new(PACKAGED_HOME)
        })
    }

    /// Returns whether the unit still passes the settings in [`ENVIRONMENT_FILE`] to the daemon.
    fn reads_environment_file(&self) -> bool {
        self.property("ExecStart").contains(OPTIONS_VARIABLE)
            && self.property("EnvironmentFile").contains(ENVIRONMENT_FILE)
    }
}

fn write_environment_file(options: &[String]) -> Result<(), CliError> {
    let content = environment_file_content(options, env::vars_os().filter_map(into_utf8));

    let path = Path::new(ENVIRONMENT_FILE);
    let written =
        as_root(|| files::create(path, PRIVATE, IfExists::Truncate)?.write_all(content.as_bytes()))?;
    written.map_err(|error| write_error(path, &error))
}

fn remove_environment_file() -> Result<(), CliError> {
    match as_root(|| fs::remove_file(ENVIRONMENT_FILE))? {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(CliError::new(ErrorCode::File, format!("{ENVIRONMENT_FILE} can't be deleted: {error}")))
        }
        _ => Ok(()),
    }
}

/// Formats the options and the daemon's environment variables as an `EnvironmentFile` (systemd.exec(5)).
fn environment_file_content(options: &[String], variables: impl Iterator<Item = (String, String)>) -> String {
    let variables = variables.filter(|(name, _)| is_read_by_daemon(name));
    let lines = [(OPTIONS_VARIABLE.to_owned(), options.join(" "))].into_iter().chain(variables);
    lines
        .map(|(name, value)| format!("{name}=\"{}\"\n", value.replace('\\', r"\\").replace('"', "\\\"")))
        .collect()
}

/// Returns whether the daemon reads an environment variable. Other variables aren't passed on, because they
/// can contain secrets that the daemon doesn't need.
fn is_read_by_daemon(name: &str) -> bool {
    // A name with other characters, such as a line feed, could inject another variable into the file.
    let is_valid_name = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    let is_proxy = ["http_proxy", "https_proxy", "all_proxy", "no_proxy"].contains(&&*name.to_lowercase());
    let is_known = ["STRONGROOM_LOG", "STRONGROOM_ALLOW_HSM1", "AWS_", "SSL_CERT_", "RUST_BACKTRACE"]
        .iter()
        .any(|prefix| name.starts_with(prefix));
    is_valid_name && (is_proxy || is_known)
}

fn into_utf8((name, value): (OsString, OsString)) -> Option<(String, String)> {
    Some((name.into_string().ok()?, value.into_string().ok()?))
}

fn systemctl(arguments: &[&str]) -> Result<String, CliError> {
    run_as_root("systemctl", &[arguments, &[UNIT_NAME]].concat())
}

/// Runs one of systemd's programs as root, and returns its standard output.
fn run_as_root(program: &str, arguments: &[&str]) -> Result<String, CliError> {
    let path = Path::new("/bin").join(program);
    let output = as_root(|| Command::new(path).args(arguments).stdin(Stdio::null()).output())?;

    let reason = match output {
        Ok(output) if output.status.success() => {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    let message =
        format!("`{program} {}` failed ({reason}): read `systemctl status strongroom`", arguments.join(" "));
    Err(CliError::new(ErrorCode::Daemon, message))
}

/// Runs `work` as root on a separate thread. The calling thread keeps the privileges of the data directory's
/// owner.
fn as_root<T: Send>(work: impl FnOnce() -> T + Send) -> Result<T, CliError> {
    process::as_root(work).map_err(|_| {
        let message = format!(
            "the strongroom service runs the daemon of {PACKAGED_HOME}, and only root may start it: run \
             this command with sudo"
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
        let written = environment_file_content(&["--background".to_owned(), "--aws".to_owned()], variables);
        assert_eq!(written.lines().collect::<Vec<_>>(), expected);
    }
}
