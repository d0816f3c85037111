//! Explains to the user why a command can't be explored, or only in part, and what to change.
//!
//! The explanations come from the command's *baselines*, its runs without a fault.

use strongroom_explore::{Exit, Limit, Observation, ProgramResult, Recording, ServerRun};
use strongroom_text::format::{human_duration, pluralize};

use super::subject::Subject;
use crate::error::RunnerError;
use crate::supervisor::MAX_WRITTEN_BYTES;
use crate::trial::TrialResult;
use crate::{Context, Options};

/// The maximum number of characters that a message quotes from a program's output.
const MAX_QUOTE_LEN: usize = 400;
const ENDPOINT_ADVICE: &str = "An AWS client must use the endpoint in $AWS_ENDPOINT_URL_KMS. Old SDKs, and \
    clients that set their own endpoint, ignore that variable";
const SERVER_ADVICE: &str = "If it's a server, start it with --server, and let the command send one request";
/// Lowercase fragments of the messages that programs print when they fail to prompt the user.
const PROMPT_ERRORS: [&str; 7] =
    ["tty", "terminal", "eoferror", "getpass", "ioctl", "no console", "standard input"];

/// The output stream of a failed program that most likely explains the failure.
struct ErrorOutput {
    text: String,
    /// The end of `text`, short enough for a message.
    tail: String,
}

/// Adds notes about a baseline that the user should see before the command runs hundreds of times.
pub(super) fn add_baseline_notes(context: &Context, subject: &Subject) {
    let run = &subject.first.run;
    for note in &subject.baseline.read().notes() {
        context.add_note(note);
    }
    add_survivor_note(context, &run.ended, "The command", "Make it stop the servers that it starts.");

    // `has_changed_token` isn't precise enough for this note, because a login also commits a change.
    let has_changed_objects = run.state.objects != run.state.earlier_objects || run.recording.changes_aws();
    if has_changed_objects && context.options.setup.is_none() {
        let holder = if run.recording.changes_aws() { "AWS account" } else { "token" };
        context.add_note(&format!(
            "The command changes the {holder}, so many findings may be about those changes. If the command \
             only needs some keys to exist, create them with --setup.",
        ));
    }

    let written_bytes: u64 = run.state.files.values().map(|file| file.size).sum();
    if written_bytes > MAX_WRITTEN_BYTES / 10 {
        let mebibytes = written_bytes >> 20;
        context
            .add_note(&format!("Each run writes {mebibytes} MiB to files. Smaller input makes runs faster."));
    }

    // These notes are about the whole command, so a single test's baseline can't justify them.
    if subject.test.is_none() {
        if context.options.aws && run.recording.aws_calls() == 0 {
            context.add_note(&format!(
                "No call reached KMS, Private CA or the CloudHSM API, so no AWS failure is tried. \
                 {ENDPOINT_ADVICE}."
            ));
        }
        add_unreached_notes(context, &run.recording);
    }
}

/// Adds notes about the calls in the whole command's baseline that no plan can reach.
pub(super) fn add_unreached_notes(context: &Context, recording: &Recording) {
    if recording.foreign_calls() > 0 {
        context.add_note(&format!(
            "No fault is tried on {}, because the command loads or clears a fault plan itself, or uses another daemon.",
            pluralize(recording.foreign_calls(), "call")
        ));
    }

    if recording.unrecorded_calls > 0 {
        context.add_note(&format!(
            "No fault is tried on {} missing from the trace. Make sure that every process inherits the \
             variable STRONGROOM_TRACE, which sudo, env -i and some servers remove.",
            pluralize(recording.unrecorded_calls, "call")
        ));
    }
}

/// Returns an error if `--setup` failed, and adds a note if it left processes running.
pub(crate) fn check_setup(context: &Context, setup: &ProgramResult) -> Result<(), RunnerError> {
    if !setup.is_success() {
        return Err(RunnerError::rejected(describe_failure(&context.options, "--setup", setup)));
    }

    add_survivor_note(
        context,
        setup,
        "--setup",
        "Each run has its own cluster, so use --server to start a server.",
    );
    Ok(())
}

/// Adds a note if a program left processes running. `name` describes the program in the note.
fn add_survivor_note(context: &Context, program: &ProgramResult, name: &str, advice: &str) {
    // Daemons that the test kits start are ignored, because they exit on their own shortly after their tests.
    if let Some(survivor) = program.survivors.iter().find(|survivor| *survivor != "strongroom") {
        context.add_note(&format!(
            "{name} leaves processes running, such as {survivor}. They are killed when it exits. {advice}"
        ));
    }
}

/// Explains why a run without a fault can't serve as a baseline. Returns `None` if the run is usable. `name`
/// describes the command or test in the message.
pub(super) fn baseline_problem(context: &Context, result: &TrialResult, name: &str) -> Option<String> {
    let options = &context.options;
    let run = &result.run;

    if let Some(server) = &run.server
        && (server.exit.is_some() || !run.ended.is_success())
    {
        return Some(describe_server_failure(server, &run.ended));
    }
    if !run.ended.is_success() {
        return Some(describe_failure(options, name, &run.ended) + &likely_cause(options, &run.recording));
    }
    if !run.recording.has_targets() {
        return Some(describe_missing_calls(options, name, run));
    }

    let failed_check = run.check.as_ref().filter(|check| !check.is_success())?;
    Some(describe_failure(options, "--check", failed_check))
}

/// Returns a suffix for the message about a failed command, which names the cause that its calls suggest. The
/// suffix can be empty.
fn likely_cause(options: &Options, recording: &Recording) -> String {
    if let Some((function, code)) = recording.first_failure() {
        let twin = match recording.last_twin_rejection() {
            Some(line) => format!(". The twin rejected a call because of this rule: {line}"),
            None => String::new(),
        };
        return format!(". The first call that failed is {function} ({code}){twin}");
    }

    if options.aws && recording.is_empty() { format!(". {ENDPOINT_ADVICE}") } else { String::new() }
}

fn describe_missing_calls(options: &Options, name: &str, run: &Observation) -> String {
    let name = if run.server.is_some() { "the server" } else { name };
    let aws_advice = if options.aws {
        format!("No AWS call arrived either. {ENDPOINT_ADVICE}")
    } else {
        "If it uses KMS, Private CA or the CloudHSM API, add --aws".to_owned()
    };

    format!(
        "{name} makes no PKCS#11 call that can fail ({} in all, {}). It must load the module in \
         $PKCS11_MODULE and keep the variables STRONGROOM_CONFIG and STRONGROOM_TRACE, which sudo, \
         containers and some servers remove. If it loads SoftHSM, run `strongroom softhsm on`. If a build \
         tool reports cached or up-to-date tests, force it to run them, as `gradle test --rerun` does. \
         {aws_advice}",
        pluralize(run.recording.len(), "call"),
        human_duration(run.ended.seconds),
    )
}

/// Explains how a program failed without a fault, and what the user can change.
fn describe_failure(options: &Options, name: &str, program: &ProgramResult) -> String {
    let time = human_duration(program.seconds);
    let exceeds_timeout_option =
        options.timeout.is_some_and(|timeout| program.seconds > timeout.as_secs_f64());

    match program.exit {
        Exit::Stopped(Limit::Time) if exceeds_timeout_option => {
            format!(
                "{name} didn't finish within {time} without a fault: use a larger --timeout. {SERVER_ADVICE}"
            )
        }
        Exit::Stopped(Limit::Time) => format!(
            "{name} didn't finish within {time}, so too few runs fit into the budget of {}: 100 runs would \
             take more than {}. Choose a shorter command or a larger --budget. {SERVER_ADVICE}",
            human_duration(options.budget.as_secs_f64()),
            human_duration(program.seconds * 100.0),
        ),
        Exit::Stopped(Limit::Calls) => format!(
            "{name} made about 300,000 calls in {time} and was stopped: make it do each operation only a \
             few times"
        ),
        Exit::Stopped(Limit::Output) => format!(
            "{name} printed more than 1 GiB in {time} and was stopped: make it print less, or give it smaller input"
        ),
        Exit::Stopped(Limit::Files) => {
            format!("{name} wrote more than 1 GiB to files in {time} and was stopped: give it smaller input")
        }
        exit @ (Exit::Code(_) | Exit::Signal(_)) => {
            let output = ErrorOutput::new(program);
            let advice = environment_advice(options, &output);
            format!("{name} fails without a fault: it terminated with {exit}{}{advice}", output.quote())
        }
    }
}

/// Lists the ways in which a run's environment differs from the user's shell and could explain a failure.
fn environment_advice(options: &Options, output: &ErrorOutput) -> String {
    let mut advice = String::new();

    let tail = output.tail.to_lowercase();
    if PROMPT_ERRORS.iter().any(|fragment| tail.contains(fragment)) {
        advice += ". The command has no terminal and no input, so make it read the PIN from $PKCS11_PIN \
            instead of prompting";
    }
    if !options.jce
        && output.text.contains("com.amazonaws.cloudhsm.jce.jni.exception.AuthenticationException")
    {
        advice += ". The Java provider isn't logged in unless you add --jce";
    }

    if options.setup.is_none() {
        advice += ". The token is empty unless --setup creates keys";
    }
    if !options.in_place {
        advice += ". The command runs in a copy of the working directory unless you add --in-place";
    }
    advice
}

fn describe_server_failure(server: &ServerRun, program: &ProgramResult) -> String {
    let output = ErrorOutput::new(program);
    let mut printed = output.quote();

    // A server keeps logging after an error, so the end of its output may not show the cause. Also quote the
    // first line that mentions an error.
    if let Some(line) = output.text.lines().find(|line| line.to_lowercase().contains("error")) {
        let line = format!("{:?}", line.trim().chars().take(MAX_QUOTE_LEN).collect::<String>());
        if !printed.contains(line.trim_matches('"')) {
            printed += &format!(", and earlier {line}");
        }
    }

    if let Some(exit) = server.exit {
        return format!(
            "the server stops even without a fault: it terminated with {exit}{printed}. It must keep running in \
             the foreground"
        );
    }
    if server.ready_after.is_some() {
        return format!(
            "a request fails without a fault, after another has succeeded: it terminated with {}{printed}. The \
             command must succeed every time it runs",
            program.exit
        );
    }
    format!(
        "the server never became ready: {} failed in {}, the last with {}{printed}. The server and the \
         request must both use the port in $STRONGROOM_PORT, so put the value of --server in single quotes. \
         If the server starts slowly, use a larger --timeout",
        pluralize(server.request_count, "request"),
        human_duration(program.seconds),
        program.exit
    )
}

impl ErrorOutput {
    /// Selects standard error, or standard output if standard error is blank.
    fn new(program: &ProgramResult) -> Self {
        let stream = if program.stderr.trim().is_empty() { &program.stdout } else { &program.stderr };
        // Java stack frames are removed, because they would push the exception's message out of the tail.
        let text: String = stream.split_inclusive('\n').filter(|line| !line.starts_with("\tat ")).collect();

        let trimmed = text.trim();
        let omitted = trimmed.chars().count().saturating_sub(MAX_QUOTE_LEN);
        let mut tail: String = trimmed.chars().skip(omitted).collect();
        if omitted > 0 {
            // The first word is replaced, because it may have been cut in half.
            tail.replace_range(..tail.find(char::is_whitespace).unwrap_or(0), "...");
        }

        Self { text, tail }
    }

    /// Returns the clause ` and printed "…"`, or the empty string if the program printed nothing.
    fn quote(&self) -> String {
        if self.tail.is_empty() { String::new() } else { format!(" and printed {:?}", self.tail) }
    }
}
