//! `strongroom completions`: the scripts for shells, and the answers to them.

use std::io::{self, Read};

use clap_complete::{Shell, generate};

use crate::args::{self, Completions};
use crate::completion::{self, Candidate, Candidates, Line};
use crate::output::Output;

/// The most bytes that a script can send.
const LONGEST_QUESTION: u64 = 1024 * 1024;

/// Returns the script that makes a shell complete the commands, or answers that script.
pub(crate) fn run(shell: Completions) -> Output {
    Output::Text(match shell.shell {
        _ if shell.answer => answer(shell.shell),
        Shell::Bash => include_str!("../completion/strongroom.bash").into(),
        Shell::Zsh => include_str!("../completion/strongroom.zsh").into(),
        Shell::Fish => include_str!("../completion/strongroom.fish").into(),
        other => {
            let mut script = Vec::new();
            generate(other, &mut args::command(), "strongroom", &mut script);
            String::from_utf8_lossy(&script).into_owned()
        }
    })
}

/// Answers a script. Users save the scripts, so this exchange must keep working.
///
/// The script sends the line up to the cursor, a zero byte, and in bash the end of the line that bash will replace. It uses standard
/// input, because the line can have a password, and other users can see arguments. The answer is a line with the kind of the offer, and
/// then a line for each word.
fn answer(shell: Shell) -> String {
    let mut question = Vec::new();
    // Without a question, the answer is about an empty line.
    let _ = io::stdin().take(LONGEST_QUESTION).read_to_end(&mut question);
    let question = String::from_utf8_lossy(&question);
    let (typed, replaced) = question.split_once('\0').unwrap_or((&question, ""));
    let line = Line::parse(typed).expanded();
    let kept = Line::parse(typed.strip_suffix(replaced).unwrap_or(typed));
    let (selector, before) = completion::split_shell_words(&line.words);
    let (kind, words) =
        match completion::complete(&args::with_groups(args::command()), &selector, before, &line.partial) {
            Candidates::Words(words) => ("words", words),
            Candidates::Prefixes(words) => ("beginnings", words),
            Candidates::Files => ("files", Vec::new()),
            Candidates::Folders => ("folders", Vec::new()),
            Candidates::Programs => ("programs", Vec::new()),
        };
    // Zsh and fish quote what they insert. Bash inserts it as it is.
    let shown = |Candidate { text, description: about }: Candidate| match shell {
        Shell::Bash => kept.quoted(text.strip_prefix(&kept.partial)?),
        Shell::Zsh => {
            let text = text.replace('\\', "\\\\").replace(':', "\\:");
            Some(if about.is_empty() { text } else { format!("{text}:{}", about.replace('\\', "\\\\")) })
        }
        _ => Some(format!("{text}\t{about}")),
    };
    words.into_iter().filter_map(shown).fold(format!("{kind}\n"), |answer, word| answer + &word + "\n")
}
