//! Adds the running command's `--home` and `--cluster` to the commands that messages suggest, so that a
//! copied command acts on the same cluster.

use std::cell::RefCell;
use std::env;
use std::path::PathBuf;

use clap::ArgMatches;
use clap::parser::ValueSource;
use serde_json::Value;
use strongroom_text::CommandTarget;

/// The members of a JSON result that contain messages. All other members contain data, such as labels, which
/// must not be changed.
const MESSAGE_MEMBERS: [&str; 4] = ["cause", "message", "problem", "warnings"];

thread_local! {
    /// The data directory and the cluster of the running command.
    static TARGET: RefCell<CommandTarget> = RefCell::default();
}

/// Records the data directory and the cluster that a command line selects.
pub(crate) fn set_target(matches: &ArgMatches) {
    let creates_cluster = matches!(matches.subcommand_name(), Some("up" | "run" | "explore"));

    // The options are read from the innermost subcommand.
    let mut command = matches;
    while let Some((_, subcommand)) = command.subcommand() {
        command = subcommand;
    }

    let home = command.try_get_one::<PathBuf>("home").ok().flatten().cloned();
    let is_home_in_environment = env::var_os("STRONGROOM_HOME").map(PathBuf::from) == home;

    // In a command that creates a cluster, the default of `--cluster` is just a name for the new cluster, so
    // it's ignored. In other commands, a default is the cluster that was selected for interactive mode.
    let mut cluster = command.try_get_one::<String>("cluster").ok().flatten().cloned();
    if creates_cluster && command.value_source("cluster") == Some(ValueSource::DefaultValue) {
        cluster = None;
    }

    TARGET.set(CommandTarget { home, is_home_in_environment, cluster });
}

/// Returns the full command line for `arguments`, such as `strongroom key list --cluster payments` for
/// `key list`.
pub(crate) fn command(arguments: &str) -> String {
    TARGET.with_borrow(|target| target.command(arguments))
}

/// Adds `--home` and `--cluster`, where needed, to each `` `strongroom …` `` command in a message.
pub(crate) fn complete(message: &str) -> String {
    TARGET.with_borrow(|target| target.complete(message).into_owned())
}

/// Applies [`complete`] to all messages in a JSON result.
pub(crate) fn complete_json(result: &mut Value) {
    let is_message = false;
    complete_recursively(result, is_message);
}

/// `is_message` is whether `value` belongs to one of the [`MESSAGE_MEMBERS`].
fn complete_recursively(value: &mut Value, is_message: bool) {
    match value {
        Value::String(text) if is_message => *text = complete(text),
        Value::Array(items) => {
            for item in items {
                complete_recursively(item, is_message);
            }
        }
        Value::Object(members) => {
            for (name, member) in members {
                complete_recursively(member, MESSAGE_MEMBERS.contains(&name.as_str()));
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
