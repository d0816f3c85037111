//! `strongroom completions`, which prints the completion script for a shell, and responds to the queries that
//! the script sends when the user presses Tab.

use std::io::{self, Read};

use clap_complete::{Shell, generate};

use crate::args::{self, Completions};
use crate::completion::{self, Candidate, Candidates, Line};
use crate::output::Output;

/// The maximum length of a query from a completion script, in bytes.
const MAX_QUERY_LEN: u64 = 1024 * 1024;

/// Prints a completion script or, with `--answer`, the response to a script's query.
pub(crate) fn run(arguments: Completions) -> Output {
    if arguments.answer {
        return Output::Text(respond(arguments.shell, &read_query()));
    }
    Output::Text(script(arguments.shell))
}

fn script(shell: Shell) -> String {
    match shell {
        Shell::Bash => include_str!("../completion/strongroom.bash").into(),
        Shell::Zsh => include_str!("../completion/strongroom.zsh").into(),
        Shell::Fish => include_str!("../completion/strongroom.fish").into(),
        // Other shells get a static script from clap. Unlike the scripts above, it doesn't ask this program
        // for completions.
        _ => {
            let mut script = Vec::new();
            generate(shell, &mut args::command(), "strongroom", &mut script);
            String::from_utf8_lossy(&script).into_owned()
        }
    }
}

/// Reads a script's query from standard input. The query isn't an argument, because the command line being
/// completed can contain a password, and other users can see the arguments of a process.
fn read_query() -> String {
    // A read error is ignored, and the bytes read so far serve as the query.
    let mut query = Vec::new();
    let _ = io::stdin().take(MAX_QUERY_LEN).read_to_end(&mut query);
    String::from_utf8_lossy(&query).into_owned()
}

/// Returns the response to a query. Users keep saved copies of the scripts, so the format must stay
/// compatible.
///
/// A query starts with the command line up to the cursor. A NUL byte follows and, for bash, the suffix of
/// that line that bash will replace with the completion. The response has a line with the kind of completion,
/// followed by a line for each candidate.
fn respond(shell: Shell, query: &str) -> String {
    let (typed, replaced) = query.split_once('\0').unwrap_or((query, ""));
    let line = Line::parse(typed).expanded();
    let kept = Line::parse(typed.strip_suffix(replaced).unwrap_or(typed));

    let definition = args::with_groups(args::command());
    let (selector, words) = completion::split_shell_words(&line.words);
    let (kind, candidates) = match completion::complete(&definition, &selector, words, &line.partial) {
        Candidates::Words(candidates) => ("words", candidates),
        Candidates::Prefixes(candidates) => ("beginnings", candidates),
        Candidates::Files => ("files", Vec::new()),
        Candidates::Folders => ("folders", Vec::new()),
        Candidates::Programs => ("programs", Vec::new()),
    };

    let mut response = format!("{kind}\n");
    for candidate in candidates {
        if let Some(formatted) = format_candidate(shell, candidate, &kept) {
            response.push_str(&formatted);
            response.push('\n');
        }
    }
    response
}

/// Formats a candidate as the shell's script expects it, or returns `None` if bash can't insert it. `kept` is
/// the part of the command line that bash doesn't replace.
fn format_candidate(shell: Shell, candidate: Candidate, kept: &Line) -> Option<String> {
    let Candidate { text, description } = candidate;

    match shell {
        // Unlike zsh and fish, bash inserts a completion verbatim, so the text is quoted here. `kept.partial`
        // is the start of the word, which stays on the command line and so isn't inserted again.
        Shell::Bash => kept.quoted(text.strip_prefix(&kept.partial)?),
        // zsh separates a candidate from its description with a colon, so colons in the text are escaped.
        Shell::Zsh => {
            let text = text.replace('\\', "\\\\").replace(':', "\\:");
            let description = description.replace('\\', "\\\\");
            Some(if description.is_empty() { text } else { format!("{text}:{description}") })
        }
        _ => Some(format!("{text}\t{description}")),
    }
}
