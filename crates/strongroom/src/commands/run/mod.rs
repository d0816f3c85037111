//! `strongroom run`: a temporary cluster for a command, or until standard input ends.

mod aws_client;
pub(super) mod aws_settings;
pub(super) mod kit_clusters;
pub(super) mod kms_seed;
pub(super) mod openssl;
pub(super) mod python_path;
pub(super) mod search_path;
mod summary;
mod variables;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::process::Child;
use std::time::{Duration, Instant};
use std::{env, thread};

use serde_json::{Value, json};
use strongroom_client::Config;
use strongroom_daemon_home::{Home, Setting};
use strongroom_explore::report::count;
use strongroom_model::slot_alias;
use strongroom_os::files::{create_folder, remove_tree};
use strongroom_os::places::TEMPORARY_VARIABLE;
use strongroom_os::process::{Foreground, Process, parent_program};
use strongroom_os::terminal::END_OF_INPUT;
use strongroom_wire::token_gate::RUN_VARIABLE;

use super::fault::FaultPlanFile;
use super::softhsm::run_directory::{Options, RunFolder};
use super::{console, trace, up};
use crate::commands::Tool;
use crate::config::client_toml;
use crate::daemon::StartOptions;
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Printer};
use crate::seed::Seed;
use crate::system::libraries;
use crate::{args, daemon};
use kit_clusters::ClusterOptions;
use kms_seed::SeedFile;
use summary::Summary;
pub(super) use variables::{environment, implicit_login};

/// The exit codes of commands that run another, as of `env` (POSIX.1-2024, "env", EXIT STATUS).
const NO_CLUSTER: u8 = 125;
const NOT_EXECUTABLE: u8 = 126;
const NOT_FOUND: u8 = 127;
/// The exit code with `--fail-on-unfired` if a fault never fired, as for a failed test.
const UNFIRED: u8 = 1;

/// The longest path of a folder for temporary home directories: a socket in one has at most 107 bytes, of which the rest needs 61.
const LONGEST_FOLDER: usize = 46;
/// How long the daemon may take to stop before it's killed.
const END_LIMIT: Duration = Duration::from_secs(10);
/// Only systems without process handles notice the end that late.
const END_POLL_INTERVAL: Duration = Duration::from_millis(2);
const CONSOLE_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Runs the command with a cluster of its own. Failures go to standard error, because standard output is the command's.
pub(crate) fn run(arguments: &args::Run, printer: Printer) -> Output {
    let outcome =
        TemporaryCluster::start(arguments).and_then(|cluster| match arguments.command.split_first() {
            Some((program, rest)) => Ok(cluster.run(program, rest)),
            None => cluster.hold(printer),
        });
    Output::Exit(outcome.unwrap_or_else(|error| match arguments.command.is_empty() {
        true => u8::from(!printer.print(Err(error))),
        false => complain(&error.to_string(), NO_CLUSTER),
    }))
}

fn complain(message: &str, code: u8) -> u8 {
    // The exit code says it, too.
    let _ = writeln!(io::stderr(), "strongroom run: {message}");
    code
}

/// A cluster with a daemon of its own, which ends with this process.
struct TemporaryCluster {
    daemon: Child,
    /// Deleted after the end of the daemon, which may have been killed.
    directory: TemporaryFolder,
    /// Where the daemons of SoftHSM tokens get their options.
    tokens: RunFolder,
    options: ClusterOptions,
    /// What `up` would print.
    described: Value,
    environment: BTreeMap<&'static str, String>,
    fails_on_unfired: bool,
}

impl TemporaryCluster {
    fn start(arguments: &args::Run) -> Result<Self, CliError> {
        let module = libraries::find_module()?;
        let seed = Seed::read(&arguments.new_cluster)?;
        let kms_seed = arguments.kms_seed.as_deref().map(SeedFile::read).transpose()?;

        let folder = folder();
        let failed = |error| {
            let message = format!(
                "no directory can be made in {}: {error}; set {TEMPORARY_VARIABLE} to a directory that you can write to",
                folder.display()
            );
            CliError::new(ErrorCode::File, message)
        };
        let directory = TemporaryFolder::create_in(&folder).map_err(failed)?;
        let home = Home::new(directory.path());
        home.prepare_temporary()?;
        if !arguments.secure_password_hashes {
            daemon::configure_fast_password_hashes(&home)?;
        }
        if arguments.aws.is_some() {
            aws_settings::configure(
                &home,
                arguments.aws_https,
                &arguments.new_cluster.quirks,
                kms_seed.as_ref(),
            )?;
        }
        let plan = arguments.new_cluster.faults.as_deref().map(FaultPlanFile::read).transpose()?;
        let for_tokens = Options {
            plan: plan.as_ref().map(|plan| (plan.source.clone(), plan.text())),
            console: arguments.console,
            metrics: arguments.metrics.is_some(),
            ..Options::of(&arguments.new_cluster, &home, !arguments.client.is_empty())
        };
        let tokens = RunFolder::create(&home, &for_tokens)?;
        let options = StartOptions { aws: arguments.aws.map(Some), ..StartOptions::default() };
        let (daemon, status) = daemon::launch(&home, options, true)?;
        let mut cluster = Self {
            daemon,
            directory,
            tokens,
            options: ClusterOptions::of(seed.first(), &arguments.client),
            described: Value::Null,
            environment: BTreeMap::new(),
            fails_on_unfired: arguments.fail_on_unfired,
        };
        if let Some(file) = kms_seed {
            file.load(&home)?;
        }

        cluster.described = up::bring_up(&home, &module, &seed, plan.as_ref(), &status)
            .map_err(|failure| daemon::explain_crash(&home, failure))?;
        for name in seed.clusters() {
            configure(&home, name, &arguments.client)?;
        }
        cluster.options.report(&home);
        summary::forget_use(&home)?;
        trace::record_aws_calls(&home)?;
        cluster.watch(&home, arguments)?;
        cluster.environment = environment(&home, &cluster.described)?;
        if strongroom_os::IS_LINUX && !arguments.command.is_empty() {
            cluster.environment.insert(RUN_VARIABLE, cluster.tokens.0.to_string_lossy().into_owned());
        }
        if arguments.aws.is_some() && !arguments.command.is_empty() {
            let (name, path) = python_path::variable(home.path())?;
            cluster.environment.insert(name, path.to_string_lossy().into_owned());
        }
        if (arguments.openssl || arguments.jce) && cluster.described.get("twin").is_some() {
            // Standard error may be closed.
            let _ = writeln!(
                io::stderr(),
                "the providers of --openssl and --jce ignore the twin, and see the profile standard"
            );
        }
        if arguments.openssl {
            cluster.environment.extend(openssl::environment(home.path(), &cluster.described)?);
        }
        if arguments.jce {
            cluster.environment.extend(implicit_login(&cluster.described));
        }
        Ok(cluster)
    }

    /// Starts the console and the server for metrics, as far as they are wanted.
    fn watch(&mut self, home: &Home, arguments: &args::Run) -> Result<(), CliError> {
        if !arguments.console && arguments.metrics.is_none() {
            return Ok(());
        }
        let status = console::start(home, arguments.console.then_some(console::ANY), arguments.metrics)?;
        for (name, address) in
            [("console", console::url(&status)), ("metrics", console::metrics_url(&status))]
        {
            if let Some(address) = address.as_str().filter(|_| !arguments.command.is_empty()) {
                // Standard output is the command's.
                let _ = writeln!(io::stderr(), "strongroom run: {name} at {address}");
            }
            self.described[name] = address;
        }
        if arguments.console && !arguments.command.is_empty() {
            let tokens = self.tokens.clone();
            thread::spawn(move || print_consoles(&tokens));
        }
        Ok(())
    }

    /// Runs a program and returns its exit code.
    fn run(mut self, program: &OsString, arguments: &[OsString]) -> u8 {
        self.print_plan_problems();
        name_inherited_options();
        let path = search_path::variable(self.directory.path());
        // Until now, a signal has ended this process, and the daemon with it.
        // If this process is killed from now on, the daemon ends the command.
        let child = match Foreground::spawn(program, self.daemon.stdin.as_ref(), |command| {
            command.args(arguments).envs(&self.environment).envs(path.clone())
        }) {
            Ok(child) => child,
            Err(error) => {
                let code = if error.kind() == ErrorKind::NotFound { NOT_FOUND } else { NOT_EXECUTABLE };
                return complain(&format!("{} can't be run: {error}", program.display()), code);
            }
        };

        let ended = child.wait();
        let summary = self.print_summary(Some(matches!(ended, Ok(0))));
        match ended {
            Ok(0) => self.code_after_success(summary),
            Ok(code) => code,
            Err(error) => complain(&format!("{} is lost: {error}", program.display()), NO_CLUSTER),
        }
    }

    /// Warns of the faults of `--faults` that can't fire, before the command takes its time.
    fn print_plan_problems(&self) {
        for problem in summary::problems(&self.home(), self.name()) {
            let _ = writeln!(io::stderr(), "strongroom run: warning: {problem}");
        }
    }

    /// Says how to use the cluster, and keeps it until standard input ends.
    fn hold(mut self, printer: Printer) -> Result<u8, CliError> {
        let home = self.home();
        // The test kits hold clusters. They need all PINs in the JSON.
        let shown = up::without_unseen_pins(&home, self.described.clone())?;
        let text = up::text::describe(&shown)
            .blank_line()
            .paragraph(format!("{END_OF_INPUT} or Ctrl-C removes the cluster."));
        self.described["environment"] = json!(self.environment);

        // The JUnit kit of 0.3 gives `slot` to SunPKCS11, which reads only 32 bits. Nothing but the parent
        // process tells that kit from the one for Python, which needs the real ID.
        if parent_program().is_some_and(|program| program.ends_with("java")) {
            self.described["slot"] = json!(self.described["slot"].as_u64().map(slot_alias));
        }

        if !printer.print(Ok(text.with_json(self.described.clone()))) {
            return Ok(1);
        }
        // An error also means that nobody writes there any more.
        let _ = io::copy(&mut io::stdin().lock(), &mut io::sink());
        let summary = self.print_summary(None);
        Ok(self.code_after_success(summary))
    }

    /// Prints what may have made a test pass without testing anything. Fails if the command has stopped the
    /// daemon. `has_succeeded` is `None` without a command.
    fn print_summary(&self, has_succeeded: Option<bool>) -> Result<Summary, CliError> {
        let scope = summary::Scope {
            expects_use: has_succeeded.is_some(),
            has_failed: has_succeeded == Some(false),
            // Without a command, a test kit holds the cluster, and reports the plans that it has ended.
            has_earlier_plans: has_succeeded.is_some() || self.fails_on_unfired,
        };
        let summary = Summary::of(&self.home(), self.name(), &self.tokens, &self.options, scope);
        for line in summary.iter().flat_map(|summary| &summary.lines) {
            let _ = writeln!(io::stderr(), "strongroom run: {line}");
        }

        self.tokens.remove_bookmarks();
        summary
    }

    /// Returns the exit code of a run that would end with 0 without `--fail-on-unfired`.
    fn code_after_success(&mut self, summary: Result<Summary, CliError>) -> u8 {
        const UNKNOWN: &str = "--fail-on-unfired can't tell whether all faults fired";
        if !self.fails_on_unfired {
            return 0;
        }

        // Another daemon that the command has started knows nothing of the earlier plans.
        if !matches!(self.daemon.try_wait(), Ok(None)) {
            let message =
                format!("{UNKNOWN}, because the daemon has ended: keep it running, or omit the option");
            return complain(&message, NO_CLUSTER);
        }

        match summary {
            Ok(Summary { unfired: 0, .. }) => 0,
            Ok(Summary { unfired, .. }) => {
                let message =
                    format!("--fail-on-unfired fails the run: {} didn't fire", count(unfired, "fault"));
                complain(&message, UNFIRED)
            }
            Err(error) => complain(&format!("{UNKNOWN}: {error}"), NO_CLUSTER),
        }
    }

    fn home(&self) -> Home {
        Home::new(self.directory.path())
    }

    fn name(&self) -> &str {
        self.described["cluster"].as_str().unwrap_or_default()
    }
}

impl Drop for TemporaryCluster {
    fn drop(&mut self) {
        drop(self.daemon.stdin.take());
        let (began, process) = (Instant::now(), Process::open(self.daemon.id()));
        while matches!(self.daemon.try_wait(), Ok(None)) {
            if began.elapsed() > END_LIMIT {
                let _ = self.daemon.kill();
                let _ = self.daemon.wait();
            } else if let Ok(process) = &process {
                process.wait_at_most(END_POLL_INTERVAL);
            } else {
                thread::sleep(END_POLL_INTERVAL);
            }
        }
    }
}

/// A home directory with a random name. Dropping this deletes it.
struct TemporaryFolder(PathBuf);

impl TemporaryFolder {
    fn create_in(parent: &Path) -> io::Result<Self> {
        // Programs of other users may pass through to the sockets.
        let create = |path: &Path| create_folder(path, 0o711);
        let made =
            tempfile::Builder::new().prefix("strongroom-").disable_cleanup(true).make_in(parent, create)?;
        Ok(Self(made.path().to_owned()))
    }

    fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for TemporaryFolder {
    fn drop(&mut self) {
        // The daemon has usually deleted it.
        let _ = remove_tree(&self.0);
    }
}

/// Prints the address of each SoftHSM token's console, until the process ends.
fn print_consoles(tokens: &RunFolder) {
    let mut printed = BTreeSet::new();
    loop {
        for report in tokens.reports() {
            if let Some(address) = report.console.filter(|address| printed.insert(address.clone())) {
                let _ = writeln!(
                    io::stderr(),
                    "strongroom run: console of the token {} at {address}",
                    report.directory
                );
            }
        }
        thread::sleep(CONSOLE_POLL_INTERVAL);
    }
}

/// Names the options in AWS's files. They apply to the command, and an earlier run may have left them.
fn name_inherited_options() {
    let files = BTreeSet::from_iter(Tool::ALL.map(Tool::file));
    for file in files {
        let options = Config::cloudhsm_options(&file);
        if !options.is_empty() {
            let _ = writeln!(io::stderr(), "strongroom run: {} sets {}", file.display(), options.join(", "));
        }
    }
}

/// Sets options of the module.
pub(super) fn configure(home: &Home, cluster: &str, options: &[(String, Setting)]) -> Result<(), CliError> {
    for (option, value) in options {
        let changed =
            client_toml::edit_cluster(home, cluster, |file, slot| file.set(slot, option, value.clone()));
        let checked = changed.and_then(|()| Ok(Config::from_file(&home.client_config())?));
        checked.map_err(|error| error.after_success(&format!("--client set {option}")))?;
    }
    Ok(())
}

/// The folder for home directories: that for temporary files, unless sockets below it would have too long paths.
fn folder() -> PathBuf {
    let usual = env::temp_dir();
    let is_too_long =
        strongroom_os::socket::max_path_len().is_some() && usual.as_os_str().len() > LONGEST_FOLDER;
    if is_too_long { PathBuf::from("/tmp") } else { usual }
}

fn not_written(file: &Path, error: &io::Error) -> CliError {
    CliError::new(ErrorCode::File, format!("{} can't be written: {error}", file.display()))
}
