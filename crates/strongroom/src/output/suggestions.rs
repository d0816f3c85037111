//! Gives the commands that messages suggest the `--home` and `--cluster` of the running command.

use std::cell::RefCell;
use std::env;
use std::path::PathBuf;

use clap::ArgMatches;
use clap::parser::ValueSource;
use serde_json::Value;
use strongroom_text::CommandTarget;

/// The members of results that have sentences. All others have data, such as labels.
const SENTENCES: [&str; 4] = ["cause", "message", "problem", "warnings"];

thread_local! {
    static TARGET: RefCell<CommandTarget> = RefCell::default();
}

/// Remembers what a command line has selected.
pub(crate) fn select(matches: &ArgMatches) {
    let creates_cluster = matches!(matches.subcommand_name(), Some("up" | "run" | "explore"));
    let mut command = matches;
    while let Some((_, subcommand)) = command.subcommand() {
        command = subcommand;
    }

    let home = command.try_get_one::<PathBuf>("home").ok().flatten().cloned();
    let is_home_in_environment = env::var_os("STRONGROOM_HOME").map(PathBuf::from) == home;

    // In interactive mode, the default is the cluster that the user has selected for the session.
    let mut cluster = command.try_get_one::<String>("cluster").ok().flatten().cloned();
    if creates_cluster && command.value_source("cluster") == Some(ValueSource::DefaultValue) {
        cluster = None;
    }

    TARGET.set(CommandTarget { home, is_home_in_environment, cluster });
}

/// Returns the command line for `words`, such as `key list`.
pub(crate) fn command(words: &str) -> String {
    TARGET.with_borrow(|target| target.command(words))
}

/// Completes the commands in a message.
pub(crate) fn complete(message: &str) -> String {
    TARGET.with_borrow(|target| target.complete(message).into_owned())
}

/// Completes the commands in the sentences of a result.
pub(crate) fn complete_json(result: &mut Value) {
    complete_within(result, false);
}

fn complete_within(value: &mut Value, is_sentence: bool) {
    match value {
        Value::String(text) if is_sentence => *text = complete(text),
        Value::Array(items) => {
            for item in items {
                complete_within(item, is_sentence);
            }
        }
        Value::Object(members) => {
            for (name, member) in members {
                complete_within(member, SENTENCES.contains(&name.as_str()));
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::args;

    /// Returns the words of each command that has no subcommands, and whether it has `--cluster`.
    fn leaves(command: &clap::Command, words: &str) -> Vec<(String, bool)> {
        if !command.has_subcommands() {
            let has_cluster = command.get_arguments().any(|argument| argument.get_long() == Some("cluster"));
            return vec![(words.trim().to_owned(), has_cluster)];
        }

        let subcommands = command.get_subcommands().filter(|subcommand| subcommand.get_name() != "help");
        subcommands
            .flat_map(|subcommand| leaves(subcommand, &format!("{words} {}", subcommand.get_name())))
            .collect()
    }

    #[test]
    fn added_options_exist_and_no_command_with_a_cluster_is_forgotten() {
        // `--cluster` has another meaning for these, or they work only in interactive mode.
        let exceptions =
            ["up", "run", "explore", "backup", "store", "import", "login", "logout", "configure", "cloudhsm"];
        let target =
            CommandTarget { cluster: Some("pay".to_owned()), ..CommandTarget::of_home(Path::new("h")) };
        let mut tree = args::command();
        tree.build();

        let mut wrong = Vec::new();
        for (words, has_cluster) in leaves(&tree, "") {
            let is_exception = exceptions.contains(&words.split(' ').next().unwrap());
            if target.command(&words).ends_with("--home h --cluster pay") != (has_cluster && !is_exception) {
                wrong.push(words);
            }
        }
        assert_eq!(wrong, [""; 0]);
    }
}
