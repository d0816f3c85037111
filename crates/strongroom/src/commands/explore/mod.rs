//! `strongroom explore`: turns the command line into options for `crates/explore-runner`, and prints the
//! outcome.

mod host;
pub(super) mod own_clusters;
mod saved_options;
mod text;

use std::io::Write;
use std::path::Path;
use std::time::Duration;
use std::{env, io};

use strongroom_explore::{Expect, Known, Selection};
use strongroom_explore_runner::{Debugger, Earlier, Options, Outcome};
use strongroom_os::process::BY_SIGNAL;

use self::host::Clusters;
pub(super) use self::host::supervise;
use super::fault::FaultPlanFile;
use crate::args::{self, Explore, ProfileArg};
use crate::commands::run::kms_seed::SeedFile;
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Printer, visible};
use crate::seed::Seed;
use crate::system::{files, libraries};

const DEFAULT_BUDGET: Duration = Duration::from_secs(600);
const DEFAULT_RECOVERY: Duration = Duration::from_secs(10);
const DEFAULT_KNOWN: &str = "explore-known.toml";

/// Explores a command, and prints the report.
pub(crate) fn run(arguments: Explore, printer: Printer) -> Output {
    let require_complete = arguments.require_complete;
    let mut log = None;
    let (outcome, signal) = match prepare(arguments) {
        Ok((options, clusters)) => {
            let (outcome, signal) = strongroom_explore_runner::run(options, Box::new(clusters));
            super::softhsm::homes::remove_abandoned();
            if let Ok(Outcome::Explored(report)) = &outcome
                && !printer.is_text()
            {
                log = Some(text::for_log(report));
            }
            (outcome.map(|outcome| text::of(outcome, require_complete)).map_err(CliError::from), signal)
        }
        Err(failure) => (Err(failure), None),
    };
    let code = match (&outcome, signal) {
        (_, Some(signal)) => BY_SIGNAL + u8::try_from(signal).unwrap_or_default(),
        (Ok((_, code)), _) => *code,
        (Err(_), _) => 1,
    };
    let is_printed = match outcome {
        // With `--human` in a pipe, the failure is the last line of the progress.
        Err(failure) if printer.is_text() && !printer.has_text_errors() => {
            io::stderr().write_all(text::progress("error", &visible(&failure.to_string())).as_bytes()).is_ok()
        }
        outcome => printer.print(outcome.map(|(output, _)| output)),
    };

    // People read the log of a CI job from its end, so the text follows the JSON.
    if let Some(log) = log {
        let _ = io::stderr().write_all(log.as_bytes());
    }
    Output::Exit(if is_printed { code } else { code.max(1) })
}

/// Reads the files that the arguments name, and for a repetition adds the saved options.
fn prepare(mut arguments: Explore) -> Result<(Options, Clusters), CliError> {
    let mut command_line: Vec<_> = env::args_os().collect();
    let mut directory = env::current_dir().map_err(|error| {
        CliError::new(ErrorCode::File, format!("the working directory can't be read: {error}"))
    })?;
    let repeats = arguments.replay.is_some() || arguments.failed;
    let earlier = repeats.then(|| Earlier::read(&arguments.out, arguments.replay.as_deref())).transpose()?;
    if let Some(earlier) = &earlier {
        // Results from another machine are replayed in the present directory.
        if arguments.command.is_empty() && earlier.directory.is_dir() {
            directory.clone_from(&earlier.directory);
        }
        let known = arguments.known;
        (command_line, arguments) = saved_options::merge(&earlier.command_line, &command_line)?;
        arguments.known = known.or(arguments.known.map(|file| directory.join(file)));
    }
    if arguments.recovery.is_some() && arguments.server.is_none() {
        return Err(CliError::new(
            ErrorCode::Explore,
            "--recovery is for a server: start that with --server",
        ));
    }
    let Explore { new_cluster: mut new, client, openssl, jce, .. } = arguments;
    let faults = new.faults.take().map(|file| FaultPlanFile::read(&directory.join(file))).transpose()?;
    for warning in faults.iter().flat_map(FaultPlanFile::hidden_fault_warnings) {
        let _ = io::stderr().write_all(text::progress("warning", &visible(&warning)).as_bytes());
    }

    if let Some(ProfileArg::Twin(file)) = &mut new.profile {
        *file = directory.join(&file);
    }
    new.seed = new.seed.map(|file| directory.join(file));
    let seed = Seed::read(&new)?;
    if seed.tokens.len() > 1 {
        let warning = "only the first token of the seed gets faults, so calls to the others aren't explored";
        let _ = io::stderr().write_all(text::progress("warning", warning).as_bytes());
    }

    let kms_seed = arguments.kms_seed.map(|file| SeedFile::read(&directory.join(file))).transpose()?;
    let aws = arguments.aws || kms_seed.is_some();

    let options = Options {
        selection: Selection { has_server: arguments.server.is_some(), ..arguments.choice.selection() },
        command: arguments.command,
        setup: arguments.setup,
        check: arguments.check,
        server: arguments.server,
        recovery: arguments.recovery.unwrap_or(DEFAULT_RECOVERY),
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
        // Copies of a cluster that listens have the same addresses.
        jobs: if new.listen { Some(1) } else { arguments.jobs },
        timeout: arguments.timeout,
        in_place: arguments.in_place,
        test: arguments.test,
        results: arguments.results,
        out: arguments.out,
        html: arguments.html,
        junit: arguments.junit,
        cluster: new.cluster.clone(),
        aws,
        jce,
        faults: faults.map(|faults| faults.text() + "\n").unwrap_or_default(),
        known: read_known(arguments.known.as_deref())?,
        known_file: arguments.known.unwrap_or_else(|| DEFAULT_KNOWN.into()),
        twin: new.twin_file().map(Path::to_owned),
        directory,
        command_line,
        earlier,
        debugger: arguments.under.map(Debugger::Under).or(arguments.shell.then(shell)),
        layout: text::progress,
    };
    Ok((options, Clusters { module: libraries::find_module()?, seed, client, openssl, jce, aws, kms_seed }))
}

fn shell() -> Debugger {
    Debugger::Shell(env::var_os("SHELL").filter(|shell| !shell.is_empty()).unwrap_or_else(|| "sh".into()))
}

fn read_known(named: Option<&Path>) -> Result<Known, CliError> {
    let path = named.unwrap_or(Path::new(DEFAULT_KNOWN));
    if named.is_none() && !path.exists() {
        return Ok(Known::default());
    }
    Known::parse(&files::read_small(path)?).map_err(|error| {
        CliError::new(ErrorCode::FileContent, format!("the known findings in {}: {error}", path.display()))
    })
}
