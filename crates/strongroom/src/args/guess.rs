//! Tips for commands that don't exist. Clap only compares letters, and so offers `ksp` for `stop`.

use clap::Command;
use clap::error::{ContextKind, ContextValue};

/// Commands that people expect, and those that do the job.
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

/// Verbs that mean the same.
const SYNONYMS: [&[&str]; 3] = [
    &["create", "add", "new"],
    &["delete", "remove", "rm", "del", "destroy"],
    &["list", "ls", "show", "get"],
];

/// The most commands in a tip.
const MAX_TIPS: usize = 4;

/// Decides by a command's group and name whether it may be meant.
type Rule<'a> = &'a dyn Fn(&str, &str) -> bool;

/// Replaces clap's tip in an error about an unknown command. `group` has the commands before that word.
pub(super) fn with_tip(mut error: clap::Error, top: &Command, group: &str) -> clap::Error {
    let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand) else { return error };
    let program = if top.is_no_binary_name_set() { "" } else { "strongroom " };
    let tips: Vec<_> = tips(top, group, word).iter().map(|command| format!("`{program}{command}`")).collect();

    error.remove(ContextKind::SuggestedSubcommand);
    if !tips.is_empty() {
        let tip = format!("try {}", tips.join(" or "));
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

/// Returns the commands that somebody may mean by a word.
fn tips(top: &Command, group: &str, word: &str) -> Vec<String> {
    let word = word.to_ascii_lowercase();
    let verbs = SYNONYMS.into_iter().find(|verbs| verbs.contains(&word.as_str()));
    let verbs = verbs.map_or_else(|| vec![word.as_str()], <[_]>::to_vec);

    for verb in &verbs {
        let line = format!("{group} {verb}");
        if let Some((_, commands)) = GUESSES.iter().find(|(guesses, _)| guesses.contains(&line.trim_start()))
        {
            return commands.iter().map(ToString::to_string).collect();
        }
    }

    // The first of these that finds something wins: a synonym in the group, a command below another group, a
    // typo.
    let all = paths(top);
    let rules: [Rule<'_>; 3] = [
        &|parent, name| parent == group && verbs.contains(&name),
        &|parent, name| {
            name == word && group.split_whitespace().all(|part| parent.split(' ').any(|own| own == part))
        },
        &|parent, name| parent == group && is_typo(&word, name),
    ];
    for rule in rules {
        let found = all.iter().filter(|(parent, name)| rule(parent, name)).take(MAX_TIPS);
        let found: Vec<_> =
            found.map(|(parent, name)| format!("{parent} {name}").trim_start().to_owned()).collect();
        if !found.is_empty() {
            return found;
        }
    }
    Vec::new()
}

fn is_typo(word: &str, name: &str) -> bool {
    let allowed = if word.len() > 5 { 2 } else { 1 };
    word.len() > 1 && name.starts_with(word) || strsim::damerau_levenshtein(word, name) <= allowed
}

/// Returns the group and the name of each command.
fn paths(top: &Command) -> Vec<(String, &str)> {
    let mut all = Vec::new();
    for command in top.get_subcommands().filter(|command| command.get_name() != "help") {
        let name = command.get_name();
        all.push((String::new(), name));
        all.extend(
            paths(command)
                .into_iter()
                .map(|(group, inner)| (format!("{name} {group}").trim_end().to_owned(), inner)),
        );
    }
    all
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
