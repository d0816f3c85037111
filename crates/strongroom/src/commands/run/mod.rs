//! `strongroom run`: runs a command with a temporary cluster.
//!
//! Without a command, `run` prints how to use the cluster, and keeps it until standard input is closed. The
//! test kits (Strongroom's libraries for JUnit, pytest and other frameworks) start their clusters that way.

mod aws_client;
pub(super) mod aws_settings;
pub(super) mod kit_clusters;
pub(super) mod kms_seed;
pub(super) mod openssl;
pub(super) mod python_path;
pub(super) mod search_path;
mod summary;
mod temporary_home;
mod variables;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io::{self, ErrorKind, Write};
use std::process::Child;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use strongroom_client::Config;
use strongroom_daemon_home::{Home, Setting};
use strongroom_model::slot_alias;
use strongroom_os::process::{Foreground, Process, parent_program};
use strongroom_os::terminal::END_OF_INPUT;
use strongroom_text::format::pluralize;
use strongroom_wire::token_gate::RUN_VARIABLE;

use self::kit_clusters::ClusterOptions;
use self::kms_seed::SeedFile;
use self::summary::{Scope, Summary};
use self::temporary_home::TemporaryHome;
pub(super) use self::variables::{cluster_variables, jce_login_variables};
use super::fault::FaultPlanFile;
use super::softhsm::run_directory::{Options, RunDirectory};
use super::{Tool, trace, up};
use crate::config::client_toml;
use crate::daemon::StartOptions;
use crate::error::CliError;
use crate::output::{Output, Printer};
use crate::seed::Seed;
use crate::system::libraries;
use crate::{args, daemon};

/// The exit code if `run` itself fails. This code and the next two are the same as those of `env`
/// (POSIX.1-2024, "env", EXIT STATUS).
const EXIT_RUN_FAILED: u8 = 125;
/// The exit code if the user's command exists but can't be executed.
const EXIT_NOT_EXECUTABLE: u8 = 126;
/// The exit code if the user's command doesn't exist.
const EXIT_NOT_FOUND: u8 = 127;
/// The exit code with `--fail-on-unfired` if an injected fault never fired, that is, never hit a call. It's
/// the same as that of a failed test.
const EXIT_UNFIRED: u8 = 1;
/// The exit code if `run` fails without a user's command, as for any other `strongroom` command.
const EXIT_FAILURE: u8 = 1;

/// How long the daemon may take to exit before it's killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// How often `run` checks whether the daemon has exited. On systems with process handles, the wait ends as
/// soon as the daemon exits.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(2);
/// How often `run` checks whether the daemon of a SoftHSM token has started a console.
const CONSOLE_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Starts a temporary cluster, runs the user's command if there is one, and returns the exit code.
pub(crate) fn run(arguments: &args::Run, printer: Printer) -> Output {
    let result =
        TemporaryCluster::start(arguments).and_then(|cluster| match arguments.command.split_first() {
            Some((program, program_arguments)) => Ok(cluster.run_command(program, program_arguments)),
            None => cluster.hold_until_end_of_input(printer),
        });

    Output::Exit(match result {
        Ok(exit_code) => exit_code,
        Err(error) if arguments.command.is_empty() => {
            printer.print(Err(error));
            EXIT_FAILURE
        }
        Err(error) => fail(&error.to_string(), EXIT_RUN_FAILED),
    })
}

/// A cluster with its own daemon and data directory. Dropping it stops the daemon and deletes the directory.
struct TemporaryCluster {
    /// The daemon exits when its standard input is closed, which also happens if this process is killed.
    daemon: Child,
    directory: TemporaryHome,
    /// The directory through which the daemons of SoftHSM tokens get the options of this run.
    run_directory: RunDirectory,
    /// This run's cluster options, for comparison with those of the clusters that nested commands start.
    options: ClusterOptions,
    /// The JSON that `strongroom up` would print for the cluster.
    description: Value,
    /// The variables that the user's command gets in addition to the inherited ones.
    environment: BTreeMap<&'static str, String>,
    /// Whether `--fail-on-unfired` is set.
    fails_on_unfired: bool,
}

impl TemporaryCluster {
    fn start(arguments: &args::Run) -> Result<Self, CliError> {
        let module = libraries::find_module()?;
        let seed = Seed::read(&arguments.new_cluster)?;
        let kms_seed = arguments.kms_seed.as_deref().map(SeedFile::read).transpose()?;

        let directory = TemporaryHome::create()?;
        let home = Home::new(directory.path());
        prepare_home(&home, arguments, kms_seed.as_ref())?;
        let plan = arguments.new_cluster.faults.as_deref().map(FaultPlanFile::read).transpose()?;
        let run_directory = create_run_directory(&home, arguments, plan.as_ref())?;

        let start_options = StartOptions { aws: arguments.aws.map(Some), ..StartOptions::default() };
        let is_temporary = true;
        let (daemon, status) = daemon::launch(&home, start_options, is_temporary)?;

        // Build `Self` as soon as the daemon runs, so that `drop` stops the daemon after any later error.
        let mut cluster = Self {
            daemon,
            directory,
            run_directory,
            options: ClusterOptions::new(seed.first(), &arguments.client),
            description: Value::Null,
            environment: BTreeMap::new(),
            fails_on_unfired: arguments.fail_on_unfired,
        };

        if let Some(kms_seed) = kms_seed {
            kms_seed.load(&home)?;
        }
        cluster.description = up::provision(&home, &module, &seed, plan.as_ref(), &status)
            .map_err(|error| daemon::explain_crash(&home, error))?;
        for name in seed.clusters() {
            set_client_options(&home, name, &arguments.client)?;
        }

        cluster.options.report_to_outer_run(&home);
        summary::reset_usage(&home)?;
        trace::record_aws_calls(&home)?;
        cluster.start_monitoring(&home, arguments)?;
        cluster.environment = cluster.build_environment(&home, arguments)?;
        Ok(cluster)
    }

    /// Starts the console for `--console`, and the metrics server for `--metrics`.
    fn start_monitoring(&mut self, home: &Home, arguments: &args::Run) -> Result<(), CliError> {
        let has_command = !arguments.command.is_empty();
        for (name, url) in up::start_monitoring(home, arguments.console, arguments.metrics)? {
            if has_command && let Some(url) = url.as_str() {
                print_message(&format!("{name} at {url}"));
            }
            self.description[name] = url;
        }

        if arguments.console && has_command {
            // The thread is never joined, and ends with the process.
            let run_directory = self.run_directory.clone();
            thread::spawn(move || print_token_consoles(&run_directory));
        }
        Ok(())
    }

    /// Returns the environment variables for the cluster's clients, and writes the files that they refer to.
    fn build_environment(
        &self,
        home: &Home,
        arguments: &args::Run,
    ) -> Result<BTreeMap<&'static str, String>, CliError> {
        let mut environment = cluster_variables(home, &self.description)?;

        let has_command = !arguments.command.is_empty();
        if has_command && strongroom_os::IS_LINUX {
            environment.insert(RUN_VARIABLE, self.run_directory.path().to_string_lossy().into_owned());
        }
        if has_command && arguments.aws.is_some() {
            let (name, path) = python_path::variable(home.path())?;
            environment.insert(name, path.to_string_lossy().into_owned());
        }

        if (arguments.openssl || arguments.jce) && self.description.get("twin").is_some() {
            let _ = writeln!(
                io::stderr(),
                "the providers of --openssl and --jce ignore the twin, and see the standard profile"
            );
        }
        if arguments.openssl {
            environment.extend(openssl::variables(home.path(), &self.description)?);
        }
        if arguments.jce {
            environment.extend(jce_login_variables(&self.description));
        }
        Ok(environment)
    }

    /// Runs the user's command, prints the summary, and returns the exit code for `run`.
    fn run_command(mut self, program: &OsString, arguments: &[OsString]) -> u8 {
        // Faults that can't fire are reported before the command starts, so that the user needn't wait for
        // its end to learn of a mistake in the plan.
        for problem in summary::plan_problems(&self.home(), self.cluster_name()) {
            print_message(&format!("warning: {problem}"));
        }
        print_inherited_options();

        // `spawn` writes the command's PID to the daemon's standard input, so that the daemon can terminate
        // the command if this process is killed. Before this point, a signal needs no handling: it terminates
        // this process, and the daemon then exits too.
        let search_path = search_path::variable(self.directory.path());
        let spawned = Foreground::spawn(program, self.daemon.stdin.as_ref(), |command| {
            command.args(arguments).envs(&self.environment).envs(search_path.clone())
        });
        let child = match spawned {
            Ok(child) => child,
            Err(error) => {
                let is_missing = error.kind() == ErrorKind::NotFound;
                let exit_code = if is_missing { EXIT_NOT_FOUND } else { EXIT_NOT_EXECUTABLE };
                return fail(&format!("{} can't be run: {error}", program.display()), exit_code);
            }
        };

        let wait_result = child.wait();
        let summary = self.print_summary_and_clean_up(Scope {
            expects_use: true,
            has_failed: !matches!(wait_result, Ok(0)),
            includes_inactive_plans: true,
        });

        match wait_result {
            Ok(0) => self.exit_code_after_success(summary),
            Ok(exit_code) => exit_code,
            Err(error) => {
                fail(&format!("waiting for {} failed: {error}", program.display()), EXIT_RUN_FAILED)
            }
        }
    }

    /// Prints how to use the cluster, waits until standard input is closed, and returns the exit code.
    fn hold_until_end_of_input(mut self, printer: Printer) -> Result<u8, CliError> {
        // PINs that came from standard input are redacted in the text, but not in the JSON, because the test
        // kits need all PINs.
        let redacted = up::redact_hidden_pins(&self.home(), self.description.clone())?;
        let text = up::text::describe(&redacted)
            .blank_line()
            .paragraph(format!("{END_OF_INPUT} or Ctrl-C removes the cluster."));
        self.description["environment"] = json!(self.environment);

        // Version 0.3 of the JUnit kit passes `slot` to SunPKCS11, which reads only 32 bits, so a Java parent
        // gets a short alias. The Python kit needs the real slot ID, and the parent process is the only way
        // to distinguish the two kits.
        if parent_program().is_some_and(|program| program.ends_with("java")) {
            self.description["slot"] = json!(self.description["slot"].as_u64().map(slot_alias));
        }

        let is_printed = printer.print(Ok(text.with_json(self.description.clone())));
        if !is_printed {
            return Ok(EXIT_FAILURE);
        }

        // A read error is treated as the end of the input.
        let _ = io::copy(&mut io::stdin().lock(), &mut io::sink());

        // When a test kit clears a fault plan, the kit itself reports the plan's unfired faults. The summary
        // therefore omits cleared plans, unless they affect the exit code.
        let summary = self.print_summary_and_clean_up(Scope {
            expects_use: false,
            has_failed: false,
            includes_inactive_plans: self.fails_on_unfired,
        });
        Ok(self.exit_code_after_success(summary))
    }

    /// Prints and returns the summary, which lists the reasons why a test may have passed without testing
    /// anything. Also deletes the files through which the daemons of SoftHSM tokens find this run.
    ///
    /// Fails if the user's command has stopped the daemon.
    fn print_summary_and_clean_up(&self, scope: Scope) -> Result<Summary, CliError> {
        let summary =
            Summary::collect(&self.home(), self.cluster_name(), &self.run_directory, &self.options, scope);
        for line in summary.iter().flat_map(|summary| &summary.lines) {
            print_message(line);
        }

        self.run_directory.remove_bookmarks();
        summary
    }

    /// Returns the exit code of a run that has succeeded, which is 0 unless `--fail-on-unfired` fails the
    /// run.
    fn exit_code_after_success(&mut self, summary: Result<Summary, CliError>) -> u8 {
        const UNKNOWN: &str = "--fail-on-unfired can't tell whether all faults fired";

        if !self.fails_on_unfired {
            return 0;
        }

        // If the original daemon has exited, the summary can't be trusted. The user's command may have
        // started a new daemon, which doesn't know the earlier fault plans.
        if !self.is_daemon_running() {
            let message =
                format!("{UNKNOWN}, because the daemon has stopped: keep it running, or omit the option");
            return fail(&message, EXIT_RUN_FAILED);
        }

        match summary {
            Ok(Summary { unfired_count: 0, .. }) => 0,
            Ok(Summary { unfired_count, .. }) => {
                let faults = pluralize(unfired_count, "fault");
                let message = format!("--fail-on-unfired fails the run: {faults} didn't fire");
                fail(&message, EXIT_UNFIRED)
            }
            Err(error) => fail(&format!("{UNKNOWN}: {error}"), EXIT_RUN_FAILED),
        }
    }

    fn is_daemon_running(&mut self) -> bool {
        matches!(self.daemon.try_wait(), Ok(None))
    }

    fn home(&self) -> Home {
        Home::new(self.directory.path())
    }

    fn cluster_name(&self) -> &str {
        self.description["cluster"].as_str().unwrap_or_default()
    }
}

impl Drop for TemporaryCluster {
    fn drop(&mut self) {
        // Closing the daemon's standard input tells it to exit.
        drop(self.daemon.stdin.take());

        let started = Instant::now();
        let process = Process::open(self.daemon.id());
        while self.is_daemon_running() {
            if started.elapsed() > STOP_TIMEOUT {
                // Errors are ignored, because the daemon may have exited in the meantime.
                let _ = self.daemon.kill();
                let _ = self.daemon.wait();
            } else if let Ok(process) = &process {
                process.wait_at_most(EXIT_POLL_INTERVAL);
            } else {
                thread::sleep(EXIT_POLL_INTERVAL);
            }
        }
    }
}

/// Marks a new data directory as temporary, and writes the configuration of its daemon.
fn prepare_home(home: &Home, arguments: &args::Run, kms_seed: Option<&SeedFile>) -> Result<(), CliError> {
    home.prepare_temporary()?;

    if !arguments.secure_password_hashes {
        daemon::configure_fast_password_hashes(home)?;
    }
    if arguments.aws.is_some() {
        aws_settings::configure(home, arguments.aws_https, &arguments.new_cluster.quirks, kms_seed)?;
    }
    Ok(())
}

/// Saves the options of this run for the SoftHSM tokens that the user's command may use.
fn create_run_directory(
    home: &Home,
    arguments: &args::Run,
    plan: Option<&FaultPlanFile>,
) -> Result<RunDirectory, CliError> {
    let has_client_options = !arguments.client.is_empty();
    let options = Options {
        plan: plan.map(|plan| (plan.source.clone(), plan.text())),
        console: arguments.console,
        metrics: arguments.metrics.is_some(),
        ..Options::for_cluster(&arguments.new_cluster, home, has_client_options)
    };
    RunDirectory::create(home, &options)
}

/// Writes the values of `--client` to a cluster's entry in `client.toml`. The file is parsed again after each
/// option, so that an error names the invalid option.
pub(super) fn set_client_options(
    home: &Home,
    cluster: &str,
    options: &[(String, Setting)],
) -> Result<(), CliError> {
    for (name, value) in options {
        client_toml::edit_cluster(home, cluster, |file, slot| file.set(slot, name, value.clone()))
            .and_then(|()| Ok(Config::from_file(&home.client_config())?))
            .map_err(|error| error.after_success(&format!("--client set {name}")))?;
    }
    Ok(())
}

/// Prints the console address of each SoftHSM token that the user's command opens. Never returns.
fn print_token_consoles(run_directory: &RunDirectory) {
    let mut printed = BTreeSet::new();
    loop {
        for report in run_directory.reports() {
            if let Some(address) = report.console
                && printed.insert(address.clone())
            {
                print_message(&format!("console of the token {} at {address}", report.directory));
            }
        }
        thread::sleep(CONSOLE_POLL_INTERVAL);
    }
}

/// Prints the options that are set in the configuration files of the AWS CloudHSM client. The user should
/// know about them, because they also apply to the command, and may be left over from an earlier run.
fn print_inherited_options() {
    let files = BTreeSet::from_iter(Tool::ALL.map(Tool::file));
    for file in files {
        let options = Config::cloudhsm_options(&file);
        if !options.is_empty() {
            print_message(&format!("{} sets {}", file.display(), options.join(", ")));
        }
    }
}

/// Prints a message on standard error, because standard output belongs to the user's command. A closed
/// standard error is ignored.
fn print_message(message: &str) {
    let _ = writeln!(io::stderr(), "strongroom run: {message}");
}

/// Prints an error message, and returns `exit_code`.
fn fail(message: &str, exit_code: u8) -> u8 {
    print_message(message);
    exit_code
}
