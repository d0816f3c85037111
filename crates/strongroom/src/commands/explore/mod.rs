//! `strongroom explore`: converts the command line into options for `crates/explore-runner`, and prints the
//! outcome of the exploration.
//!
//! An exploration runs the user's command many times with different injected faults. The problems that it
//! detects in the command are its *findings*.

mod host;
pub(super) mod own_clusters;
mod saved_options;
mod text;

use std::ffi::OsString;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, io, mem};

use strongroom_explore::{Expect, KnownFindings, Selection};
use strongroom_explore_runner::{Debugger, Options, Outcome, PreviousExploration};
use strongroom_os::process::SIGNAL_EXIT_OFFSET;

use self::host::ClusterHost;
pub(super) use self::host::supervise;
use super::fault::FaultPlanFile;
use crate::args::{self, Explore, NewCluster, ProfileArg};
use crate::commands::run::kms_seed::SeedFile;
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Printer, visible};
use crate::seed::Seed;
use crate::system::{files, libraries};

/// The exit code if the exploration can't be carried out, or its outcome can't be printed.
const EXIT_ERROR: u8 = 1;
/// The default of `--budget`, the time limit of the whole exploration.
const DEFAULT_BUDGET: Duration = Duration::from_secs(600);
/// The default of `--recovery`, the time within which a server must recover from a fault.
const DEFAULT_RECOVERY_TIMEOUT: Duration = Duration::from_secs(10);
/// The default of `--known`, the file of findings that the user has accepted.
const DEFAULT_KNOWN_FILE: &str = "explore-known.toml";

/// Explores the user's command, prints the report or the error, and returns the exit code.
pub(crate) fn run(arguments: Explore, printer: Printer) -> Output {
    let require_complete = arguments.require_complete;
    let (outcome, stop_signal) = match prepare(arguments) {
        Ok((options, host)) => {
            let (outcome, stop_signal) = strongroom_explore_runner::run(options, Box::new(host));
            super::softhsm::homes::remove_abandoned();
            (outcome.map_err(CliError::from), stop_signal)
        }
        Err(error) => (Err(error), None),
    };

    let exit_code = match outcome {
        Ok(outcome) => print_outcome(outcome, require_complete, printer),
        Err(error) => {
            print_error(error, printer);
            EXIT_ERROR
        }
    };

    // If a signal has stopped the exploration, the exit code names the signal, as in a shell.
    match stop_signal {
        Some(signal) => Output::Exit(SIGNAL_EXIT_OFFSET + u8::try_from(signal).unwrap_or_default()),
        None => Output::Exit(exit_code),
    }
}

/// Prints the outcome and returns the exit code. If printing fails, an exit code of 0 becomes [`EXIT_ERROR`].
fn print_outcome(outcome: Outcome, require_complete: bool, printer: Printer) -> u8 {
    let report_for_stderr = match &outcome {
        Outcome::Explored(report) if !printer.is_text() => Some(text::report_for_stderr(report)),
        _ => None,
    };

    let (output, exit_code) = text::render(outcome, require_complete);
    let is_printed = printer.print(Ok(output));

    // People read the log of a CI job from its end, so the text report is printed after the JSON.
    if let Some(report) = report_for_stderr {
        let _ = io::stderr().write_all(report.as_bytes());
    }

    if is_printed { exit_code } else { exit_code.max(EXIT_ERROR) }
}

fn print_error(error: CliError, printer: Printer) {
    // With `--human` in a pipe, the printer would still format the error as JSON. So in that case, the error
    // is printed as a progress line on standard error.
    if printer.is_text() && !printer.has_text_errors() {
        print_progress("error", &error.to_string());
    } else {
        printer.print(Err(error));
    }
}

fn print_progress(heading: &str, message: &str) {
    let _ = io::stderr().write_all(text::progress_line(heading, &visible(message)).as_bytes());
}

/// Reads the files that the arguments name, and returns the runner's options and the host of its clusters.
fn prepare(arguments: Explore) -> Result<(Options, ClusterHost), CliError> {
    let mut invocation = Invocation::new(arguments)?;
    let Invocation { arguments, directory, .. } = &mut invocation;
    if arguments.recovery.is_some() && arguments.server.is_none() {
        let message = "--recovery applies only to a server: add --server with the command that starts it";
        return Err(CliError::new(ErrorCode::Explore, message));
    }

    let faults = take_fault_plan(&mut arguments.new_cluster, directory)?;
    let seed = read_seed(&mut arguments.new_cluster, directory)?;
    let kms_seed =
        arguments.kms_seed.as_ref().map(|file| SeedFile::read(&directory.join(file))).transpose()?;
    arguments.aws |= kms_seed.is_some();

    let client_options = mem::take(&mut arguments.client);
    let Explore { openssl, jce, aws, .. } = *arguments;
    let options = invocation.into_runner_options(faults)?;
    let module = libraries::find_module()?;
    Ok((options, ClusterHost { module, seed, client_options, openssl, jce, aws, kms_seed }))
}

/// The arguments of an exploration, including those that it inherits from the previous exploration.
struct Invocation {
    arguments: Explore,
    /// The unparsed form of `arguments`, which is saved with the results.
    command_line: Vec<OsString>,
    /// The working directory of the explored command. Relative paths of input files are resolved against it.
    directory: PathBuf,
    /// The results of the previous exploration, for `--replay` and `--failed`.
    previous: Option<PreviousExploration>,
}

impl Invocation {
    /// With `--replay` or `--failed`, merges the saved options of the previous exploration into `arguments`.
    fn new(arguments: Explore) -> Result<Self, CliError> {
        let command_line: Vec<_> = env::args_os().collect();
        let mut directory = env::current_dir().map_err(|error| {
            CliError::new(ErrorCode::File, format!("the working directory can't be read: {error}"))
        })?;
        if arguments.replay.is_none() && !arguments.failed {
            return Ok(Self { arguments, command_line, directory, previous: None });
        }

        // A saved command runs in its saved directory. If the results come from another machine, that
        // directory may not exist, and the command runs in the current directory instead.
        let previous = PreviousExploration::read(&arguments.out, arguments.replay.as_deref())?;
        if arguments.command.is_empty() && previous.directory.is_dir() {
            directory.clone_from(&previous.directory);
        }

        // A saved `--known` is relative to `directory`, so it's resolved here. A new one takes precedence,
        // and remains relative to the current directory.
        let (command_line, mut merged) = saved_options::merge(&previous.command_line, &command_line)?;
        merged.known = arguments.known.or(merged.known.map(|file| directory.join(file)));
        Ok(Self { arguments: merged, command_line, directory, previous: Some(previous) })
    }

    fn into_runner_options(self, faults: Option<FaultPlanFile>) -> Result<Options, CliError> {
        let Self { arguments, command_line, directory, previous } = self;
        let new_cluster = arguments.new_cluster;
        let debugger = match arguments.under {
            Some(command) => Some(Debugger::Under(command)),
            None if arguments.shell => Some(Debugger::Shell(user_shell())),
            None => None,
        };

        Ok(Options {
            selection: Selection { has_server: arguments.server.is_some(), ..arguments.choice.selection() },
            command: arguments.command,
            setup: arguments.setup,
            check: arguments.check,
            server: arguments.server,
            recovery: arguments.recovery.unwrap_or(DEFAULT_RECOVERY_TIMEOUT),
            expect: match arguments.expect {
                args::Expect::Clean => Expect::Clean,
                args::Expect::Success => Expect::Success,
            },
            list: arguments.list,
            shard: arguments.shard,
            budget: arguments.budget.unwrap_or(DEFAULT_BUDGET),
            quick: arguments.quick,
            fail_on_hints: arguments.fail_on_hints,
            no_stacks: arguments.no_stacks,
            // With `--listen`, all copies of the cluster would bind the same TCP addresses, so the runs can't
            // be parallel.
            jobs: if new_cluster.listen { Some(1) } else { arguments.jobs },
            timeout: arguments.timeout,
            in_place: arguments.in_place,
            test: arguments.test,
            results: arguments.results,
            out: arguments.out,
            html: arguments.html,
            junit: arguments.junit,
            cluster: new_cluster.cluster.clone(),
            aws: arguments.aws,
            jce: arguments.jce,
            faults: faults.map(|faults| faults.text() + "\n").unwrap_or_default(),
            known: read_known_findings(arguments.known.as_deref())?,
            known_file: arguments.known.unwrap_or_else(|| DEFAULT_KNOWN_FILE.into()),
            twin: new_cluster.twin_file().map(Path::to_owned),
            directory,
            command_line,
            previous,
            debugger,
            layout: text::progress_line,
        })
    }
}

/// Removes `--faults` from the cluster's options and reads its file. The runner loads that plan for each run,
/// together with the run's own fault.
fn take_fault_plan(options: &mut NewCluster, directory: &Path) -> Result<Option<FaultPlanFile>, CliError> {
    let Some(file) = options.faults.take() else { return Ok(None) };

    let plan = FaultPlanFile::read(&directory.join(file))?;
    for warning in plan.shadowed_fault_warnings() {
        print_progress("warning", &warning);
    }
    Ok(Some(plan))
}

/// Resolves the paths of `--profile` and `--seed` against `directory`, and reads the seed.
fn read_seed(options: &mut NewCluster, directory: &Path) -> Result<Seed, CliError> {
    if let Some(ProfileArg::Twin(file)) = &mut options.profile {
        *file = directory.join(&file);
    }
    if let Some(file) = &mut options.seed {
        *file = directory.join(&file);
    }

    let seed = Seed::read(options)?;
    if seed.tokens.len() > 1 {
        let warning = "faults are injected only into the seed file's first token, so calls to the other \
                       tokens aren't explored";
        print_progress("warning", warning);
    }
    Ok(seed)
}

fn user_shell() -> OsString {
    env::var_os("SHELL").filter(|shell| !shell.is_empty()).unwrap_or_else(|| "sh".into())
}

/// Reads the findings that the user has accepted. The default file is optional, but one that `--known` names
/// must exist.
fn read_known_findings(explicit_path: Option<&Path>) -> Result<KnownFindings, CliError> {
    let path = explicit_path.unwrap_or(Path::new(DEFAULT_KNOWN_FILE));
    if explicit_path.is_none() && !path.exists() {
        return Ok(KnownFindings::default());
    }

    KnownFindings::parse(&files::read_small(path)?).map_err(|error| {
        CliError::new(ErrorCode::FileContent, format!("the known findings in {}: {error}", path.display()))
    })
}
