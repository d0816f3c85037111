//! Says what to change if a command can't be explored, or only in part.

use strongroom_explore::report::{count, duration};
use strongroom_explore::{Exit, Limit, ProgramResult, Recording, ServerRun};

use crate::Context;
use crate::error::RunnerError;
use crate::exploration::subject::Subject;
use crate::supervisor::MAX_WRITTEN;
use crate::trial::Observed;

/// How much of its last output a message about a program has, in characters.
const QUOTED: usize = 400;
const ENDPOINT: &str = "An AWS client must use the endpoint in $AWS_ENDPOINT_URL_KMS, which old SDKs and clients with an endpoint of their own ignore";
const SERVER: &str = "If it's a server, start it with --server, and let the command send one request";
/// What programs print when they can't ask a person.
const WANTS_TERMINAL: [&str; 7] =
    ["tty", "terminal", "eoferror", "getpass", "ioctl", "no console", "standard input"];

/// Says what the user should know about a baseline, before it runs hundreds of times.
pub(crate) fn add_notes(context: &Context, subject: &Subject) {
    let run = &subject.first.run;
    for note in &subject.baseline.read().notes() {
        context.note(note);
    }
    note_survivors(context, &run.ended, "The command", "Make it stop the servers that it starts.");
    if subject.first.has_changed_token && context.options.setup.is_none() {
        let holder = if run.recording.changes_aws() { "AWS account" } else { "token" };
        context.note(&format!(
            "The command changes the {holder}, so many findings may be about that. If it only needs some keys, create them with \
             --setup.",
        ));
    }
    let written: u64 = run.state.files.values().map(|file| file.size).sum();
    if written > MAX_WRITTEN / 10 {
        context.note(&format!(
            "Each run writes {} MiB to files. Smaller input makes runs faster.",
            written >> 20
        ));
    }
    if context.options.aws && subject.test.is_none() && run.recording.aws_calls() == 0 {
        context.note(&format!(
            "No call reached KMS, Private CA or the CloudHSM API, so none is tried. {ENDPOINT}."
        ));
    }
    if subject.test.is_none() {
        note_unreached(context, &run.recording);
    }
}

/// Says which calls of the whole command's baseline no plan can reach.
pub(crate) fn note_unreached(context: &Context, recording: &Recording) {
    if recording.foreign_calls() > 0 {
        context.note(&format!(
            "No fault is tried on {}, because the command loads or clears a fault plan itself, or uses another daemon.",
            count(recording.foreign_calls(), "call")
        ));
    }
    if recording.unrecorded_calls > 0 {
        context.note(&format!(
            "No fault is tried on {} that the recording lacks. Let all processes keep the variable STRONGROOM_TRACE, \
             which sudo, env -i and some servers remove.",
            count(recording.unrecorded_calls, "call")
        ));
    }
}

/// Fails if `--setup` has.
pub(crate) fn check_setup(context: &Context, ended: &ProgramResult) -> Result<(), RunnerError> {
    if !ended.is_success() {
        return Err(RunnerError::refused(failed(context, "--setup", ended)));
    }
    note_survivors(
        context,
        ended,
        "--setup",
        "Each run has its own cluster, so start a server with --server.",
    );
    Ok(())
}

fn note_survivors(context: &Context, ended: &ProgramResult, who: &str, advice: &str) {
    // The daemons of the kits end a moment after their tests.
    if let Some(name) = ended.survivors.iter().find(|name| *name != "strongroom") {
        context.note(&format!(
            "{who} leaves processes running, such as {name}. They are killed when it ends. {advice}"
        ));
    }
}

/// Returns why a run without a fault is of no use.
pub(crate) fn problem(context: &Context, observed: &Observed, name: &str) -> Option<String> {
    let run = &observed.run;
    if let Some(server) =
        run.server.as_ref().filter(|server| server.exit.is_some() || !run.ended.is_success())
    {
        return Some(server_problem(server, &run.ended));
    }

    if !run.ended.is_success() {
        let twin = run
            .recording
            .last_twin_rejection()
            .map(|line| format!(". This is what the twin refuses: {line}"));
        let call = run.recording.first_failure().map(|(function, code)| {
            format!(". The first call that failed is {function} ({code}){}", twin.unwrap_or_default())
        });
        let aws = if context.options.aws && run.recording.is_empty() {
            format!(". {ENDPOINT}")
        } else {
            String::new()
        };
        return Some(failed(context, name, &run.ended) + &call.unwrap_or(aws));
    }

    if !run.recording.has_targets() {
        let name = if run.server.is_some() { "the server" } else { name };
        let aws = match context.options.aws {
            true => format!("No AWS call arrived either. {ENDPOINT}"),
            false => "If it uses KMS, Private CA or the CloudHSM API, add --aws".to_owned(),
        };
        return Some(format!(
            "{name} makes no PKCS#11 call that can fail ({} in all, {}). It must load the module in $PKCS11_MODULE and keep the \
             variables STRONGROOM_CONFIG and STRONGROOM_TRACE, which sudo, containers and some servers remove. If it loads \
             SoftHSM, run `strongroom softhsm on`. If a build tool reports cached or up-to-date tests, make it run them, as \
             `gradle test --rerun` does. {aws}",
            count(run.recording.len(), "call"),
            duration(run.ended.seconds),
        ));
    }
    run.check.as_ref().filter(|check| !check.is_success()).map(|check| failed(context, "--check", check))
}

/// Says why a program failed without a fault, and what to change.
fn failed(context: &Context, name: &str, ended: &ProgramResult) -> String {
    let time = duration(ended.seconds);
    let (text, last, printed) = last_output(ended);
    match ended.exit {
        Exit::Stopped(Limit::Time)
            if context.options.timeout.is_some_and(|limit| ended.seconds > limit.as_secs_f64()) =>
        {
            format!("{name} didn't end within {time} without a fault: give a larger --timeout. {SERVER}")
        }
        Exit::Stopped(Limit::Time) => format!(
            "{name} didn't end within {time}, so too few runs fit into the budget of {}: a hundred would take more than {}. \
             Choose a shorter command or a larger --budget. {SERVER}",
            duration(context.options.budget.as_secs_f64()),
            duration(ended.seconds * 100.0),
        ),
        Exit::Stopped(Limit::Calls) => format!(
            "{name} made some 300,000 calls in {time} and was stopped: make it do each operation only a few times"
        ),
        Exit::Stopped(Limit::Output) => format!(
            "{name} printed more than 1 GiB in {time} and was stopped: make it print less, or give it smaller input"
        ),
        Exit::Stopped(Limit::Files) => {
            format!("{name} wrote more than 1 GiB to files in {time} and was stopped: give it smaller input")
        }
        exit => {
            let options = &context.options;
            let advice = [
                (
                    WANTS_TERMINAL.iter().any(|word| last.to_lowercase().contains(word)),
                    ". It has no terminal and no input, so give it the PIN in $PKCS11_PIN instead of a prompt",
                ),
                (
                    !options.jce
                        && text.contains("com.amazonaws.cloudhsm.jce.jni.exception.AuthenticationException"),
                    ". The Java provider has no login, unless you add --jce",
                ),
                (options.setup.is_none(), ". The token is empty, unless --setup creates keys"),
                (
                    !options.in_place,
                    ". It runs in a copy of the working directory, unless you add --in-place",
                ),
            ];
            let advice: String =
                advice.into_iter().filter_map(|(fits, advice)| fits.then_some(advice)).collect();
            format!("{name} fails without a fault: it ended with {exit}{printed}{advice}")
        }
    }
}

fn server_problem(server: &ServerRun, ended: &ProgramResult) -> String {
    let (text, _, mut printed) = last_output(ended);
    // A server goes on logging after the line that matters.
    if let Some(line) = text.lines().find(|line| line.to_lowercase().contains("error")) {
        let line = format!("{:?}", line.trim().chars().take(QUOTED).collect::<String>());
        if !printed.contains(line.trim_matches('"')) {
            printed += &format!(", and earlier {line}");
        }
    }
    let requests = count(server.requests, "request");
    match (server.exit, server.ready_after) {
        (Some(exit), _) => format!(
            "the server ends without a fault: it ended with {exit}{printed}. It must keep running in the foreground"
        ),
        (None, Some(_)) => format!(
            "a request fails without a fault, after another has succeeded: it ended with {}{printed}. The command must work repeatedly",
            ended.exit
        ),
        (None, None) => format!(
            "the server never got ready: {requests} failed in {}, the last with {}{printed}. Both must use the port in \
             $STRONGROOM_PORT, so put the line of --server in single quotes. A slow start needs a larger --timeout",
            duration(ended.seconds),
            ended.exit
        ),
    }
}

/// Returns the output that tells most, its end, and a clause that quotes the end.
fn last_output(ended: &ProgramResult) -> (String, String, String) {
    let text = if ended.stderr.trim().is_empty() { &ended.stdout } else { &ended.stderr };
    // Java prints the message of an exception before a long list of calls.
    let text = text.split_inclusive('\n').filter(|line| !line.starts_with("\tat ")).collect::<String>();
    let last: Vec<char> = text.trim().chars().rev().take(QUOTED).collect();
    let mut last: String = last.into_iter().rev().collect();
    if last.len() < text.trim().len() {
        last.replace_range(..last.find(char::is_whitespace).unwrap_or(0), "...");
    }
    let printed = if last.is_empty() { String::new() } else { format!(" and printed {last:?}") };
    (text, last, printed)
}
