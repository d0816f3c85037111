//! Starts the daemon: as the packages' service, or as a child of this process.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant, SystemTime};
use std::{env, thread};

use serde_json::Value;
use strongroom_daemon_control::Status;
use strongroom_daemon_home::Home;
use strongroom_os::files::{self, IfExists, PRIVATE};
use strongroom_os::process;

use super::{Service, status, stop_with_service};
use crate::error::{CliError, ErrorCode};
use crate::system::privileges;

/// The time limit for starting: the daemon first loads all clusters of the home directory.
const START_LIMIT: Duration = Duration::from_secs(600);
/// The time after which the command explains why it waits.
const ANSWER_LIMIT: Duration = Duration::from_secs(5);
/// The time limit for a daemon that another command has started. A daemon that has lost its socket never
/// answers, and looks the same.
const OTHER_START_LIMIT: Duration = Duration::from_secs(10);
/// The number of log lines in the message if the daemon left no other explanation.
const SHOWN_LINES: usize = 5;
/// The length of the part of a log that has these lines, in bytes.
const LOG_END: i64 = 4096;
/// The service's log, in messages.
const JOURNAL: &str = "`journalctl --unit strongroom`";

/// The settings that a command gives the daemon, beside those of its configuration.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StartOptions {
    /// Whether the daemon serves the AWS APIs, and where, if not at the configured address.
    pub(crate) aws: Option<Option<SocketAddr>>,
    pub(crate) aws_env_credentials: bool,
    pub(crate) insecure_fast_password_hashes: bool,
}

impl StartOptions {
    /// Returns the options for `strongroom serve`.
    fn arguments(self) -> Vec<String> {
        let mut arguments = vec!["--background".to_owned()];
        arguments.extend(self.aws.map(|_| "--aws".to_owned()));
        arguments.extend(self.aws.flatten().map(|address| address.to_string()));
        if self.aws_env_credentials {
            arguments.push("--aws-env-credentials".to_owned());
        }
        if self.insecure_fast_password_hashes {
            arguments.push("--insecure-fast-password-hashes".to_owned());
        }
        arguments
    }
}

/// How the wait for a daemon has ended.
enum Waited {
    Serves(Status),
    /// It has ended, in the way that the text says.
    Died(String),
    TooLong,
}

/// Starts the daemon and does something with it. If that fails and there is no cluster to serve, the daemon is stopped.
pub(crate) fn start_and_run<T>(
    home: &Home,
    options: StartOptions,
    work: impl FnOnce(Status) -> Result<T, CliError>,
) -> Result<T, CliError> {
    let Some(service) = Service::for_home(home)? else { return launch_and_run(home, options, work) };
    let status = start_service(&service, home, options)?;
    // If root has just created the home directory, systemd has given it to the service's user.
    privileges::enter(home.path())?;
    work(status).or_else(|error| clean_up(home, error))
}

/// Does what [`start_for`] does, but the daemon is always a child of this process.
pub(crate) fn launch_and_run<T>(
    home: &Home,
    options: StartOptions,
    work: impl FnOnce(Status) -> Result<T, CliError>,
) -> Result<T, CliError> {
    work(launch(home, options, false)?.1).or_else(|error| clean_up(home, error))
}

/// Makes the daemons of a new, temporary home directory hash passwords at the lowest cost. Unlike an option, the file outlasts a
/// restart. Unlike a variable, it doesn't reach the daemons of other home directories.
pub(crate) fn configure_fast_password_hashes(home: &Home) -> Result<(), CliError> {
    home.prepare().map_err(CliError::from)?;
    let path = home.config();
    let file = files::create(&path, PRIVATE, IfExists::Fail);
    file.and_then(|mut file| file.write_all(b"insecure_fast_password_hashes = true\n")).map_err(|error| {
        CliError::new(ErrorCode::File, format!("{} can't be written: {error}", path.display()))
    })
}

/// Starts the daemon as a child of this process, and waits until it serves. A temporary one deletes its home directory and ends
/// when this process closes its standard input, or dies.
pub(crate) fn launch(
    home: &Home,
    options: StartOptions,
    is_temporary: bool,
) -> Result<(Child, Status), CliError> {
    home.prepare().map_err(CliError::from)?;
    let path = home.log();
    let failed = |error| {
        CliError::new(ErrorCode::File, format!("the log {} can't be opened: {error}", path.display()))
    };
    let log = files::create(&path, PRIVATE, IfExists::Append).map_err(failed)?;
    // A second file handle, because the daemon's writes move the position of the first.
    let mut new_lines = File::open(&path).map_err(failed)?;
    new_lines.seek(SeekFrom::End(0)).map_err(failed)?;
    let mut child = spawn(home, options, is_temporary, &log)?;

    let started = Instant::now();
    match wait(home, || ended_alone(&mut child, home, started))? {
        Waited::Serves(status) => Ok((child, status)),
        Waited::Died(how) => Err(why_it_died(&rest_of(new_lines), &own_log(home), &how)),
        Waited::TooLong => {
            // Nobody else would stop a daemon that never serves.
            let _ = child.kill();
            let _ = child.wait();
            Err(too_long(home, " and was stopped"))
        }
    }
}

/// Returns how a daemon has ended, unless another daemon may be about to serve its home directory. A killed
/// command can leave such a daemon, which then locks the directory first.
fn ended_alone(child: &mut Child, home: &Home, started: Instant) -> Option<String> {
    let how = child.try_wait().ok()??;
    if home.is_taken() && started.elapsed() < OTHER_START_LIMIT {
        return None;
    }
    Some(how.to_string())
}

/// Starts the service, and waits until its daemon serves.
fn start_service(service: &Service, home: &Home, options: StartOptions) -> Result<Status, CliError> {
    // A daemon that doesn't answer is starting, as after a reboot, or stopping.
    match wait(home, || (!home.is_taken()).then(String::new))? {
        Waited::Serves(status) => return Ok(status),
        Waited::TooLong => return Err(too_long(home, "")),
        Waited::Died(_) => {}
    }
    let since = SystemTime::now();
    let pid = service.start(&options.arguments())?;
    // Not `is_taken`, whose short lock could keep the daemon from taking the home directory.
    let has_died = || pid.is_none_or(|pid| !process::exists(pid));
    let error = match wait(home, || has_died().then(String::new))? {
        Waited::Serves(status) => return Ok(status),
        Waited::Died(_) => why_it_died(&Service::journal(since), JOURNAL, "in the service strongroom"),
        Waited::TooLong => too_long(home, ""),
    };
    service.give_up();
    Err(error)
}

/// Waits until a daemon serves. `died` says how it has ended, if it has.
fn wait(home: &Home, mut died: impl FnMut() -> Option<String>) -> Result<Waited, CliError> {
    let started = Instant::now();
    let mut is_told = false;
    let mut pause = Duration::from_micros(300);
    while started.elapsed() < START_LIMIT {
        // Checked before the request: a daemon that dies later can't have answered.
        let died = died();
        if let Some(status) = status(home)? {
            return Ok(Waited::Serves(status));
        }
        if let Some(how) = died {
            return Ok(Waited::Died(how));
        }
        if !is_told && started.elapsed() > ANSWER_LIMIT {
            is_told = true;
            // Standard error may be closed.
            let _ = writeln!(io::stderr(), "the daemon still loads what is in {}", home.path().display());
        }
        thread::sleep(pause);
        // `explore` starts a daemon for each run, so the pause stays a small part of the time so far.
        pause = (started.elapsed() / 40).clamp(pause, Duration::from_millis(50));
    }
    Ok(Waited::TooLong)
}

/// Stops a daemon that has nothing to serve after a failure, and returns the failure.
fn clean_up<T>(home: &Home, error: CliError) -> Result<T, CliError> {
    let error = explain_crash(home, error);
    // A damaged cluster can be restored while the daemon runs.
    if status(home)?.is_some_and(|status| status.clusters.is_empty() && status.unserved.is_empty()) {
        stop_with_service(home)?;
    }
    Err(error)
}

fn spawn(home: &Home, options: StartOptions, is_temporary: bool, log: &File) -> Result<Child, CliError> {
    let outputs = log.try_clone().and_then(|out| Ok((out, log.try_clone()?)));
    let program = env::current_exe();
    let spawned = outputs.and_then(|(out, err)| {
        let mut command = Command::new(program?);
        command
            .args(["serve", "--home"])
            .arg(home.path())
            .args(options.arguments())
            .args(is_temporary.then_some("--temporary"))
            .env_remove("STRONGROOM_HOME")
            .current_dir("/")
            .stdin(if is_temporary { Stdio::piped() } else { Stdio::null() })
            .stdout(out)
            .stderr(err);
        process::spawn_daemon(&mut command)
    });
    spawned.map_err(|error| CliError::new(ErrorCode::Daemon, format!("the daemon can't be started: {error}")))
}

/// Returns the reason of a failure: the end of the daemon, if it has died since this command started it.
pub(crate) fn explain_crash(home: &Home, error: CliError) -> CliError {
    if home.is_taken() || !error.has_code(ErrorCode::Daemon) {
        return error;
    }
    let Ok(mut log) = File::open(home.log()) else { return error };
    // A longer log begins earlier than this command. The position stays at the start of a shorter one.
    let _ = log.seek(SeekFrom::End(-LOG_END));
    why_it_died(&rest_of(log), &own_log(home), "its last lines say why")
}

/// Returns the failure that the daemon printed to its log, or else the last lines of the log.
fn why_it_died(text: &str, log: &str, how: &str) -> CliError {
    let sentence = text.lines().rev().find_map(|line| {
        let printed: Value = serde_json::from_str(line).ok()?;
        printed.get("data")?.as_str().map(str::to_string)
    });
    if let Some(sentence) = sentence {
        return CliError::forwarded(sentence);
    }
    let lines: Vec<&str> = text.lines().collect();
    let end = lines[lines.len().saturating_sub(SHOWN_LINES)..].join("\n");
    CliError::new(ErrorCode::Daemon, format!("the daemon stopped ({how}). The end of {log}:\n{end}"))
}

fn too_long(home: &Home, consequence: &str) -> CliError {
    let (limit, log) = (START_LIMIT.as_secs(), own_log(home));
    CliError::new(
        ErrorCode::Daemon,
        format!("the daemon wasn't ready after {limit} seconds{consequence}: read {log}"),
    )
}

fn own_log(home: &Home) -> String {
    format!("its log {}", home.log().display())
}

fn rest_of(mut log: File) -> String {
    let mut text = Vec::new();
    // Without its log, the message has only the exit status.
    let _ = log.read_to_end(&mut text);
    String::from_utf8_lossy(&text).into_owned()
}
