//! Suggests commands when the user types one that doesn't exist.
//!
//! Clap's own tips are based on spelling alone. The tips here also consider the meaning, so that `down` is
//! suggested for `stop`.

use clap::Command;
use clap::error::{ContextKind, ContextValue};

/// Pairs of commands that users may guess, and the real commands for the same task.
const GUESSES: &[(&[&str], &[&str])] = &[
    (&["start", "init", "create", "cluster create", "cluster start", "cluster init"], &["up"]),
    (&["stop", "shutdown", "cluster stop"], &["down"]),
    (&["restart"], &["down", "up"]),
    (&["list", "ps", "info", "cluster list", "cluster status"], &["status"]),
    (&["log", "logs"], &["trace errors", "audit show"]),
    (&["version"], &["--version"]),
    (&["module"], &["module-path"]),
    (&["sign"], &["crypto sign"]),
    (&["key create", "key generate", "keygen"], &["key generate-asymmetric-pair", "key generate-symmetric"]),
    (&["key export"], &["key generate-file", "key wrap"]),
    (&["key sign"], &["crypto sign"]),
    (&["key verify"], &["crypto verify"]),
    (&["node status"], &["node list"]),
    (&["user passwd", "user change-pin", "user unlock"], &["user change-password"]),
];

/// Groups of verbs that users treat as interchangeable.
const SYNONYMS: [&[&str]; 3] = [
    &["create", "add", "new"],
    &["delete", "remove", "rm", "del", "destroy"],
    &["list", "ls", "show", "get"],
];

/// The maximum number of commands that a tip lists.
const MAX_TIPS: usize = 4;

/// A command that exists: `fault node stop` has the parent `fault node` and the name `stop`.
struct KnownCommand<'a> {
    parent: String,
    name: &'a str,
}

/// Replaces clap's tip in an error about an unknown subcommand. `parent` has the subcommands before the
/// unknown one, separated by spaces.
pub(super) fn with_tip(mut error: clap::Error, root: &Command, parent: &str) -> clap::Error {
    let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand) else { return error };

    // The lines of interactive mode don't start with the program's name.
    let program = if root.is_no_binary_name_set() { "" } else { "strongroom " };
    let tips: Vec<_> =
        tips(root, parent, word).iter().map(|command| format!("`{program}{command}`")).collect();

    error.remove(ContextKind::SuggestedSubcommand);
    if !tips.is_empty() {
        let tip = format!("try {}", tips.join(" or "));
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

/// Returns the commands that the user may have meant by the unknown subcommand `word` of `parent`.
fn tips(root: &Command, parent: &str, word: &str) -> Vec<String> {
    let word = word.to_ascii_lowercase();
    let verbs = match SYNONYMS.into_iter().find(|verbs| verbs.contains(&word.as_str())) {
        Some(synonyms) => synonyms.to_vec(),
        None => vec![word.as_str()],
    };

    for verb in &verbs {
        let line = format!("{parent} {verb}");
        if let Some((_, commands)) = GUESSES.iter().find(|(guesses, _)| guesses.contains(&line.trim_start()))
        {
            return commands.iter().map(ToString::to_string).collect();
        }
    }

    let known = known_commands(root);
    let synonyms = select(&known, |command| command.parent == parent && verbs.contains(&command.name));
    if !synonyms.is_empty() {
        return synonyms;
    }

    // The user may have left out a level, as in `node stop` for `fault node stop`.
    let nested = select(&known, |command| command.name == word && has_all_words(&command.parent, parent));
    if !nested.is_empty() {
        return nested;
    }

    select(&known, |command| command.parent == parent && is_abbreviation_or_typo(&word, command.name))
}

/// Returns the full names of the first [`MAX_TIPS`] commands that satisfy `predicate`.
fn select(commands: &[KnownCommand<'_>], predicate: impl Fn(&KnownCommand<'_>) -> bool) -> Vec<String> {
    let selected = commands.iter().filter(|command| predicate(command)).take(MAX_TIPS);
    selected.map(|command| format!("{} {}", command.parent, command.name).trim_start().to_owned()).collect()
}

/// Returns whether every word of `typed` occurs in `path`.
fn has_all_words(path: &str, typed: &str) -> bool {
    typed.split_whitespace().all(|word| path.split(' ').any(|name| name == word))
}

/// Returns whether `word` is an abbreviation or a misspelling of `name`.
fn is_abbreviation_or_typo(word: &str, name: &str) -> bool {
    let is_abbreviation = word.len() > 1 && name.starts_with(word);
    let max_edits = if word.len() > 5 { 2 } else { 1 };
    is_abbreviation || strsim::damerau_levenshtein(word, name) <= max_edits
}

/// Returns all commands below `root`, at any depth.
fn known_commands(root: &Command) -> Vec<KnownCommand<'_>> {
    let mut commands = Vec::new();
    for subcommand in root.get_subcommands().filter(|subcommand| subcommand.get_name() != "help") {
        let name = subcommand.get_name();
        commands.push(KnownCommand { parent: String::new(), name });

        for nested in known_commands(subcommand) {
            let parent = format!("{name} {}", nested.parent).trim_end().to_owned();
            commands.push(KnownCommand { parent, name: nested.name });
        }
    }
    commands
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args;

    #[test]
    fn natural_guess_gets_the_right_tip() {
        let top = args::command();
        for (line, tip) in [
            ("stop", "down"),
            ("ls", "status"),
            ("cluster list", "status"),
            ("key new", "key generate-asymmetric-pair, key generate-symmetric"),
            ("key rm", "key delete"),
            ("node delete", "node remove"),
            ("user add", "user create"),
            ("node stop", "fault node stop"),
            ("fault stop", "fault node stop"),
            ("restore", "backup restore"),
            ("approve", "quorum approve"),
            ("quorum list", "quorum token-sign list"),
            ("keys", "key"),
            ("statsu", "status"),
            ("user change-pass", "user change-password"),
            ("frobnicate", ""),
        ] {
            let (group, word) = line.rsplit_once(' ').unwrap_or(("", line));
            assert_eq!(tips(&top, group, word).join(", "), tip, "{line}");
        }
    }

    #[test]
    fn guesses_lead_from_unknown_commands_to_known_ones() {
        let top = args::command();
        let exists = |line: &str| args::subcommand_path(&top, line.split(' ')) == line;
        for (guesses, commands) in GUESSES {
            assert!(!guesses.iter().any(|guess| exists(guess)), "{guesses:?}");
            assert!(
                commands.iter().all(|command| exists(command) || *command == "--version"),
                "{commands:?}"
            );
        }
    }
}
