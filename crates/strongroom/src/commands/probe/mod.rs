//! `strongroom probe`: tells the user what will happen, and saves the answers that `crates/probe` collects.

mod compare;
mod pin;

use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{env, fs};

use serde_json::json;
use strongroom_daemon_home::files::PUBLIC;
use strongroom_explore::report::count;
use strongroom_os::process::flag_first_stop_signal;
use strongroom_probe::{Observer, Options, Outcome, ProbeError, Supervisor, label_prefix};
use strongroom_twin::{Answers, FileError};

use self::pin::PinSource;
use crate::args::{Probe, ProbeCommand};
use crate::error::{CliError, ErrorCode};
use crate::input::prompt;
use crate::output::{Output, Text, paragraph, visible, wrap_beside_heading};
use crate::system::files::{self, quoted};

/// The only argument of a child process. It's no part of the command line's grammar.
pub(crate) const CHILD_ARGUMENT: &str = "--probe-child";
/// A smart card can take minutes for an RSA key pair.
const QUESTION_TIMEOUT: Duration = Duration::from_secs(300);
const CALL_TIMEOUT: Duration = Duration::from_secs(30);

struct Progress<'a> {
    program: PathBuf,
    output: &'a Path,
    is_interrupted: Arc<AtomicBool>,
}

pub(crate) fn run(arguments: &Probe) -> Result<Output, CliError> {
    match (&arguments.command, &arguments.module, &arguments.output) {
        (Some(ProbeCommand::Compare { first, second, all }), ..) => compare::run([first, second], *all),
        (None, Some(module), Some(output)) => probe(arguments, module, output),
        _ => unreachable!("without a subcommand, both options are required"),
    }
}

fn probe(arguments: &Probe, module: &Path, output: &Path) -> Result<Output, CliError> {
    let mut options = Options {
        // The loader would look for a bare name only in the system's directories.
        module: if module.exists() { Path::new(".").join(module) } else { module.to_owned() }.into(),
        token: arguments.token.clone(),
        init_args: arguments.init_args.clone(),
        token_objects: arguments.token_objects,
        read_only: arguments.read_only,
        allow_non_empty: arguments.allow_non_empty,
        quick: arguments.quick,
        timeout: arguments.timeout.unwrap_or(QUESTION_TIMEOUT),
        call_timeout: arguments.timeout.unwrap_or(CALL_TIMEOUT),
    };
    let earlier = unfinished(output)?;
    let is_new = earlier.is_none();
    let mut answers = earlier.unwrap_or_default();
    let prefix = label_prefix(
        *answers.unfinished.get_or_insert(u32::from_ne_bytes(strongroom_crypto::random::bytes())),
    );
    let progress =
        Progress { program: env::current_exe().map_err(failure)?, output, is_interrupted: Arc::default() };
    let token = Supervisor::new(&options, answers.clone(), &progress)
        .inspect()
        .map_err(|error| failure(format!("{} can't be probed: {error}", module.display())))?;
    options.read_only |= token.is_read_only;
    if options.read_only && !is_new {
        let message = format!(
            "a read-only probe can't continue or clean up {}: name another --output",
            output.display()
        );
        return Err(CliError::new(ErrorCode::FileExists, message));
    }
    let source = PinSource::choose(&options, &token)?;
    tell("token", &format!("{:?}, {}", token.label, token.model));
    if options.read_only {
        let why = if arguments.read_only {
            ""
        } else {
            ", because the token is write-protected or has one session"
        };
        tell(
            "reads",
            &format!("only the token's description and its mechanisms{why}. It creates and changes nothing."),
        );
    } else {
        announce(&options, &prefix, answers.count());
    }
    tell("PIN", &source.describe());
    if !arguments.yes && !confirm("Continue?") {
        return Err(CliError::new(ErrorCode::Input, "nothing was done: answer yes, or add --yes"));
    }
    let pin = source.read(&token)?;
    // After a crash, only the file knows the labels of what is left.
    save(output, &answers)?;
    // A second signal ends this process at once, and the child cleans up alone.
    flag_first_stop_signal(&progress.is_interrupted).map_err(failure)?;
    let (outcome, result) = Supervisor::new(&options, answers, &progress).run(pin.as_bytes());
    match result {
        Err(error)
            if is_new
                && (outcome.is_read_only
                    || outcome.answers.count() == 0 && outcome.objects_before == outcome.objects_after) =>
        {
            // An empty file that stays is continued like any other.
            let _ = fs::remove_file(output);
            Err(failure(error))
        }
        result => save(output, &outcome.answers).and_then(|()| conclude(&outcome, result, output, &prefix)),
    }
}

/// Reads the file of an interrupted probe. Any other file that exists is somebody's work.
fn unfinished(output: &Path) -> Result<Option<Answers>, CliError> {
    let problem = match Answers::read(output) {
        Err(FileError::Io(error)) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Ok(answers) if answers.unfinished.is_some() => return Ok(Some(answers)),
        Ok(_) if fs::metadata(output).is_ok_and(|file| file.len() == 0) => {
            return Ok(None);
        }
        Ok(_) => "it's finished".to_owned(),
        Err(error) => error.to_string(),
    };
    let message = format!(
        "{} exists and can't be continued ({problem}): delete it, or name another --output",
        output.display()
    );
    Err(CliError::new(ErrorCode::FileExists, message))
}

fn confirm(question: &str) -> bool {
    prompt::ask(&format!("{question} (yes/no)"))
        .is_ok_and(|answer| ["y", "yes"].contains(&&*answer.to_lowercase()))
}

fn announce(options: &Options, prefix: &str, known: usize) {
    // Counted in recordings of the profile `standard`.
    let (calls, objects, rsa, slow) = if options.quick {
        ("27,000", "1,300", 80, "15 minutes")
    } else {
        ("45,000", "4,200", 140, "25 minutes; --quick shortens that")
    };
    let kinds = if options.token_objects { "session and token objects" } else { "session objects" };
    tell(
        "creates",
        &format!(
            "about {objects} {kinds}, a few at a time, with labels that begin with {prefix}. It deletes them again."
        ),
    );
    tell(
        "others",
        match options.allow_non_empty {
            true => "It uses and deletes no other object, but a card with fixed key slots may overwrite one.",
            false => "If the token has any object, the probe only reads its description and its mechanisms.",
        },
    );
    tell(
        "calls",
        &format!(
            "about {calls}, of which many are refused. They may fill the device's audit log, and one that crashes a shared device hits all its users. They include C_SeedRandom, and C_Logout after its own login."
        ),
    );
    tell(
        "time",
        &format!(
            "about a minute on a software token. It generates about {rsa} RSA key pairs: at 10 s each, that takes {slow}."
        ),
    );
    if known > 0 {
        tell("continues", &format!("an unfinished file with {}", count(known, "answer")));
    }
}

fn conclude(
    outcome: &Outcome,
    result: Result<(), ProbeError>,
    output: &Path,
    prefix: &str,
) -> Result<Output, CliError> {
    let Outcome { answers, unanswered, objects_before, objects_after, is_read_only } = outcome;
    let file = quoted(output);
    let answered = count(answers.count(), "answer");
    let objects = match objects_before.zip(*objects_after) {
        _ if *is_read_only => "Nothing on the token was created or changed".to_owned(),
        Some((before, after)) if before == after => {
            format!("The token has {}, as before", count(after, "object"))
        }
        Some((before, after)) => format!(
            "The token had {} before and has {after} now; unless another application did that, check it with the device's tools",
            count(before, "object")
        ),
        None => format!("Objects whose labels or IDs begin with {prefix} may be left"),
    };
    if let Err(error) = result {
        return Err(failure(format!(
            "{error}. {objects}. The same command cleans up and continues {file}, which has {answered}"
        )));
    }
    if !is_read_only && objects_before != objects_after {
        return Err(failure(format!("{file} is complete, but the number of objects has changed. {objects}")));
    }
    let mut text = paragraph(format!("Wrote {answered} to {}. {objects}.", output.display()));
    if let Some(objects) = objects_before.filter(|_| *is_read_only) {
        let warning = format!(
            "The token has {}, so the probe has only read its description and its mechanisms. For all answers, use an \
             empty partition, or add --allow-non-empty",
            count(objects, "object")
        );
        // Standard output may be JSON that nobody reads.
        tell("read-only", &format!("{warning}."));
    }
    if !unanswered.is_empty() {
        text = unanswered
            .iter()
            .fold(text.blank_line().warning("These questions have no answer:"), Text::detail);
    }
    Ok(text
        .blank_line()
        .paragraph("Next:")
        .copyable(format!("  strongroom probe compare {file}\n  strongroom up --profile {file}"))
        .with_json(json!({
            "output": output.to_string_lossy(),
            "answers": answers.count(),
            "unanswered": unanswered,
            "objects_before": objects_before,
            "objects_after": objects_after,
            "read_only": is_read_only,
        })))
}

impl Observer for Progress<'_> {
    fn child(&self) -> Command {
        let mut command = Command::new(&self.program);
        command.arg(CHILD_ARGUMENT);
        pin::hide_variables(&mut command);
        command
    }

    fn must_stop(&self) -> bool {
        self.is_interrupted.load(Ordering::Relaxed)
    }

    fn progress(&self, number: usize, total: usize, name: &str, answers: &Answers) {
        tell(&format!("{number}/{total}"), name);
        // Answers that can't be saved aren't worth more load on the device. The last attempt reports the
        // error.
        if save(self.output, answers).is_err() {
            self.is_interrupted.store(true, Ordering::Relaxed);
        }
    }
}

fn save(output: &Path, answers: &Answers) -> Result<(), CliError> {
    files::replace(output, PUBLIC, answers.to_string().as_bytes())
}

fn tell(heading: &str, text: &str) {
    // The result doesn't depend on it.
    let _ = io::stderr()
        .write_all(wrap_beside_heading(&io::stderr(), &format!("{heading:11}"), &visible(text)).as_bytes());
}

fn failure(error: impl ToString) -> CliError {
    CliError::new(ErrorCode::Probe, error.to_string())
}
