//! The messages of `strongroom probe`: what the probe is going to do to the token, and what it has done.

use std::io::{self, Write};
use std::path::Path;

use serde_json::json;
use strongroom_probe::{Options, Outcome, ProbeError};
use strongroom_text::format::pluralize;

use super::probe_error;
use crate::error::CliError;
use crate::output::{Output, Text, paragraph, visible, wrap_beside_heading};
use crate::system::files::quoted;

/// The width of the left column in [`print_line`], in characters.
const HEADING_WIDTH: usize = 11;

/// Prints a message on standard error, with `heading` in the left column. Write errors are ignored, because
/// the probe's result doesn't depend on these messages.
pub(super) fn print_line(heading: &str, message: &str) {
    let line = wrap_beside_heading(&io::stderr(), &format!("{heading:HEADING_WIDTH$}"), &visible(message));
    let _ = io::stderr().write_all(line.as_bytes());
}

/// Prints what a read-only probe does. `is_requested` is false if the token has forced that mode, and the
/// message then explains why.
pub(super) fn print_read_only_plan(is_requested: bool) {
    let reason =
        if is_requested { "" } else { ", because the token is write-protected or allows only one session" };
    print_line(
        "reads",
        &format!(
            "only the token's description and its mechanisms{reason}. The probe creates and changes nothing."
        ),
    );
}

/// Prints what a full probe does to the token, so that the user can decide whether to allow it.
pub(super) fn print_plan(options: &Options, label_prefix: &str, saved_answer_count: usize) {
    // These numbers are estimates, taken from recorded probes of a cluster with the `standard` profile.
    let (calls, objects, rsa_keys, slow_duration) = if options.quick {
        ("27,000", "1,300", 80, "15 minutes")
    } else {
        ("45,000", "4,200", 140, "25 minutes; --quick shortens that")
    };

    let kinds = if options.token_objects { "session and token objects" } else { "session objects" };
    let created_objects = format!(
        "about {objects} {kinds}, a few at a time, with labels that begin with {label_prefix}. The probe \
         deletes them afterward."
    );
    print_line("creates", &created_objects);

    let other_objects = if options.allow_non_empty {
        "The probe doesn't use or delete other objects, but a card with fixed key slots may overwrite one."
    } else {
        "If the token has any object, the probe only reads its description and its mechanisms."
    };
    print_line("others", other_objects);

    let load = format!(
        "about {calls}, many of which the device will reject. They may fill its audit log, and a call that \
         crashes a shared device affects all its users. They include C_SeedRandom, and C_Logout after the \
         probe's own login."
    );
    print_line("calls", &load);

    let time = format!(
        "about a minute on a software token. The probe generates about {rsa_keys} RSA key pairs: at 10 s \
         each, that takes {slow_duration}."
    );
    print_line("time", &time);

    if saved_answer_count > 0 {
        let answers = pluralize(saved_answer_count, "result");
        print_line("continues", &format!("an unfinished file with {answers}"));
    }
}

/// Builds the command's result after the answers have been saved to `output`. If the token's objects
/// have limited the probe to reading, this also prints a warning.
///
/// Returns an error if the probe has stopped early, or if the number of objects on the token has changed.
pub(super) fn report_outcome(
    outcome: &Outcome,
    result: Result<(), ProbeError>,
    output: &Path,
    label_prefix: &str,
) -> Result<Output, CliError> {
    let Outcome { answers, unanswered, objects_before, objects_after, is_read_only } = outcome;
    let file = quoted(output);
    let answer_count = pluralize(answers.count(), "result");
    let token_state = describe_token_state(outcome, label_prefix);

    if let Err(error) = result {
        return Err(probe_error(format!(
            "{error}. {token_state}. Run the same command again to clean up and continue {file}, which \
             contains {answer_count}"
        )));
    }
    if !is_read_only && objects_before != objects_after {
        let message = format!("{file} is complete, but the number of objects has changed. {token_state}");
        return Err(probe_error(message));
    }

    // A read-only probe has an object count only if it started as a full probe and found the token non-empty.
    if *is_read_only && let Some(object_count) = *objects_before {
        warn_of_non_empty_token(object_count);
    }

    let mut text = paragraph(format!("Wrote {answer_count} to {}. {token_state}.", output.display()));
    if !unanswered.is_empty() {
        text = text.blank_line().warning("These checks have no result:");
        text = unanswered.iter().fold(text, Text::detail);
    }
    text = text
        .blank_line()
        .paragraph("Next:")
        .copyable(format!("  strongroom probe compare {file}\n  strongroom up --profile {file}"));

    Ok(text.with_json(json!({
        "output": output.to_string_lossy(),
        "answers": answers.count(),
        "unanswered": unanswered,
        "objects_before": objects_before,
        "objects_after": objects_after,
        "read_only": is_read_only,
    })))
}

/// States whether the probe has left the token's objects as it found them.
fn describe_token_state(outcome: &Outcome, label_prefix: &str) -> String {
    if outcome.is_read_only {
        return "Nothing on the token was created or changed".to_owned();
    }

    match outcome.objects_before.zip(outcome.objects_after) {
        Some((before, after)) if before == after => {
            format!("The token has {}, as before", pluralize(after, "object"))
        }
        Some((before, after)) => format!(
            "The token had {} before and has {after} now; unless another application caused the difference, \
             check the token with the device's tools",
            pluralize(before, "object")
        ),
        None => format!("Objects whose labels or IDs begin with {label_prefix} may remain on the token"),
    }
}

/// Explains why the probe has fallen back to read-only mode. The warning goes to standard error, because
/// standard output may be JSON that no person reads.
fn warn_of_non_empty_token(object_count: usize) {
    let warning = format!(
        "The token has {}, so the probe has only read its description and its mechanisms. To run all \
         checks, use an empty partition, or add --allow-non-empty.",
        pluralize(object_count, "object")
    );
    print_line("read-only", &warning);
}
