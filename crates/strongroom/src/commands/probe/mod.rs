//! `strongroom probe`: examines another vendor's PKCS#11 token, and saves the results in a *twin file*, from
//! which a cluster can imitate that token.
//!
//! Each experiment on the token is called a *question*, and its result is the *answer*. `crates/probe` runs
//! the experiments in child processes. This module obtains the user's consent and PIN, and saves the answers
//! as they arrive, so that an interrupted probe can be continued.

mod compare;
mod pin;
mod text;

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{env, fs};

use strongroom_crypto::random;
use strongroom_daemon_home::files::PUBLIC;
use strongroom_os::process::flag_first_stop_signal;
use strongroom_probe::{Observer, Options, Outcome, Supervisor, label_prefix};
use strongroom_twin::{Answers, FileError};

use self::pin::PinSource;
use self::text::print_line;
use crate::args::{Probe, ProbeCommand};
use crate::error::{CliError, ErrorCode};
use crate::input::prompt;
use crate::output::Output;
use crate::system::files;

/// The argument that makes this program run as a child process of the probe. `main` checks for it before the
/// command line is parsed, so clap doesn't know it.
pub(crate) const CHILD_ARGUMENT: &str = "--probe-child";
/// The default timeout for one question. It's long because a smart card can take minutes to generate an RSA
/// key pair.
const QUESTION_TIMEOUT: Duration = Duration::from_secs(300);
/// The default timeout for a call that neither generates a key nor waits for a PIN pad.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Probes a token, or runs the subcommand `compare`.
pub(crate) fn run(arguments: &Probe) -> Result<Output, CliError> {
    if let Some(ProbeCommand::Compare { first, second, all }) = &arguments.command {
        return compare::run(first, second, *all);
    }

    let (Some(module), Some(output)) = (&arguments.module, &arguments.output) else {
        unreachable!("without a subcommand, both options are required")
    };
    probe(arguments, module, output)
}

fn probe(arguments: &Probe, module: &Path, output: &Path) -> Result<Output, CliError> {
    let mut options = probe_options(arguments, module);

    let saved_answers = read_unfinished(output)?;
    let is_continued = saved_answers.is_some();
    let mut answers = saved_answers.unwrap_or_default();

    // The labels of all objects that the probe creates start with a random run ID. An unfinished file stores
    // that ID, so a continued probe reuses it.
    let run_id = *answers.unfinished.get_or_insert(u32::from_ne_bytes(random::bytes()));
    let prefix = label_prefix(run_id);

    let observer = ProbeObserver::new(output)?;
    let token = Supervisor::new(&options, answers.clone(), &observer)
        .inspect()
        .map_err(|error| probe_error(format!("{} can't be probed: {error}", module.display())))?;
    options.read_only |= token.is_read_only;
    if options.read_only && is_continued {
        let message = format!(
            "a read-only probe can't continue or clean up {}: choose another --output",
            output.display()
        );
        return Err(CliError::new(ErrorCode::FileExists, message));
    }

    let pin_source = PinSource::choose(&options, &token)?;
    print_line("token", &format!("{:?}, {}", token.label, token.model));
    if options.read_only {
        text::print_read_only_plan(arguments.read_only);
    } else {
        text::print_plan(&options, &prefix, answers.count());
    }
    print_line("PIN", &pin_source.describe());

    if !arguments.yes && !confirm("Continue?") {
        return Err(CliError::new(ErrorCode::Input, "nothing was done: answer yes, or add --yes"));
    }
    let pin = pin_source.read(&token)?;

    // The file is saved before any object is created. After a crash, the next probe needs the label prefix
    // from the file to find the leftover objects.
    save(output, &answers)?;

    // The first signal stops the probe in an orderly way. A second signal terminates this process, and the
    // child then cleans up by itself.
    flag_first_stop_signal(&observer.is_interrupted).map_err(probe_error)?;
    let (outcome, result) = Supervisor::new(&options, answers, &observer).run(pin.as_bytes());

    if let Err(error) = &result
        && !is_continued
        && is_file_useless(&outcome)
    {
        // If the file can't be deleted, the next probe continues it like any other unfinished file.
        let _ = fs::remove_file(output);
        return Err(probe_error(error));
    }

    save(output, &outcome.answers)?;
    text::report_outcome(&outcome, result, output, &prefix)
}

fn probe_options(arguments: &Probe, module: &Path) -> Options {
    // The dynamic loader looks for a bare file name only in the system's directories, so an existing file
    // gets the prefix `./`.
    let module = if module.exists() { Path::new(".").join(module) } else { module.to_owned() };

    Options {
        module: module.into(),
        token: arguments.token.clone(),
        init_args: arguments.init_args.clone(),
        token_objects: arguments.token_objects,
        read_only: arguments.read_only,
        allow_non_empty: arguments.allow_non_empty,
        quick: arguments.quick,
        timeout: arguments.timeout.unwrap_or(QUESTION_TIMEOUT),
        call_timeout: arguments.timeout.unwrap_or(CALL_TIMEOUT),
    }
}

/// Reads the answers that an interrupted probe has saved. Returns `None` if the file is missing or empty, and
/// fails if it's anything other than an unfinished twin file, so that the probe doesn't overwrite it.
fn read_unfinished(output: &Path) -> Result<Option<Answers>, CliError> {
    let problem = match Answers::read(output) {
        Err(FileError::Io(error)) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Ok(answers) if answers.unfinished.is_some() => return Ok(Some(answers)),
        Ok(_) if fs::metadata(output).is_ok_and(|file| file.len() == 0) => return Ok(None),
        Ok(_) => "it's finished".to_owned(),
        Err(error) => error.to_string(),
    };

    let message = format!(
        "{} exists and can't be continued ({problem}): delete it, or choose another --output",
        output.display()
    );
    Err(CliError::new(ErrorCode::FileExists, message))
}

/// Returns whether the file of a failed probe is useless. A read-only probe can't be continued, and any other
/// probe needs the file only if it has collected answers or may have left objects on the token.
fn is_file_useless(outcome: &Outcome) -> bool {
    outcome.is_read_only || (outcome.answers.count() == 0 && outcome.objects_before == outcome.objects_after)
}

/// Starts the probe's child processes, prints the progress, and saves the answers after each group of
/// questions.
struct ProbeObserver<'a> {
    /// The path of this program, which also serves as the child.
    program: PathBuf,
    output: &'a Path,
    /// Set by a stop signal, or when the answers can't be saved.
    is_interrupted: Arc<AtomicBool>,
}

impl<'a> ProbeObserver<'a> {
    fn new(output: &'a Path) -> Result<Self, CliError> {
        Ok(Self { program: env::current_exe().map_err(probe_error)?, output, is_interrupted: Arc::default() })
    }
}

impl Observer for ProbeObserver<'_> {
    fn child(&self) -> Command {
        let mut command = Command::new(&self.program);
        command.arg(CHILD_ARGUMENT);
        pin::remove_pin_variables(&mut command);
        command
    }

    fn must_stop(&self) -> bool {
        self.is_interrupted.load(Ordering::Relaxed)
    }

    fn progress(&self, number: usize, total: usize, name: &str, answers: &Answers) {
        print_line(&format!("{number}/{total}"), name);

        // If the answers can't be saved, further load on the device is pointless, so stop the probe. The
        // error is dropped here because `probe` saves once more at the end, and reports any failure then.
        if save(self.output, answers).is_err() {
            self.is_interrupted.store(true, Ordering::Relaxed);
        }
    }
}

/// Prompts with a yes-or-no question. If no reply can be read, that counts as "no".
fn confirm(question: &str) -> bool {
    prompt::ask(&format!("{question} (yes/no)"))
        .is_ok_and(|reply| matches!(reply.to_lowercase().as_str(), "y" | "yes"))
}

fn save(output: &Path, answers: &Answers) -> Result<(), CliError> {
    files::replace(output, PUBLIC, answers.to_string().as_bytes())
}

fn probe_error(cause: impl ToString) -> CliError {
    CliError::new(ErrorCode::Probe, cause.to_string())
}
