//! The commands of interactive mode.

use clap::builder::Resettable;
use clap::{CommandFactory, Parser};
use zeroize::Zeroizing;

use crate::args::{self, ClusterSelector, Command, FormatOptions, OutputFormat};

#[derive(Debug, Parser)]
#[command(name = "strongroom>", disable_version_flag = true, after_help = HELP)]
struct CommandLine {
    #[command(flatten)]
    _form: FormatOptions,
    #[command(subcommand)]
    _command: Command,
}

const HELP: &str = "`help COMMAND` shows details, Tab completes a word, `quit` ends.";

/// The definition of all commands.
#[derive(Clone)]
pub(crate) struct Grammar {
    tree: clap::Command,
    /// The same before clap has built it, since it gets its helps before that.
    unbuilt: clap::Command,
    adds_helps: bool,
    selector: ClusterSelector,
}

impl Grammar {
    /// Creates the definition. The options of `interactive` become the defaults of each command, so the environment isn't read
    /// again.
    pub(crate) fn new(selector: &ClusterSelector) -> Self {
        Self { adds_helps: true, ..Self::with_definition(CommandLine::command(), selector) }
    }

    /// Does the same as [`Self::new`] for the commands of another program, which keep their own helps.
    pub(crate) fn with_definition(commands: clap::Command, selector: &ClusterSelector) -> Self {
        // Clap needs `'static` values. There is one definition for each process, so leaking them costs nothing.
        let home =
            selector.home.home.clone().map(|home| &*Box::leak(home.into_os_string().into_boxed_os_str()));
        let cluster = selector.cluster.clone().map(|cluster| &*Box::leak(cluster.into_boxed_str()));
        let unbuilt = at(commands.no_binary_name(true), home, cluster);
        let mut tree = unbuilt.clone();
        tree.build();
        Self { tree, unbuilt, adds_helps: false, selector: selector.clone() }
    }

    /// Parses the words of a command. An error has a form, too.
    pub(crate) fn parse(&self, words: &[Zeroizing<String>]) -> (OutputFormat, Result<Command, clap::Error>) {
        let words = words.iter().map(|word| word.as_str());
        let mut matches = self.tree.clone().try_get_matches_from(words.clone());
        if self.adds_helps {
            matches = matches
                .map_err(|error| args::with_help_or_tip(error, || self.unbuilt.clone(), words.clone()));
        }

        let parsed = matches.and_then(|matches| args::from_matches(&matches));
        parsed.map_or_else(
            |error| (OutputFormat::among(words), Err(error)),
            |(form, command)| (form, Ok(command)),
        )
    }

    /// Returns clap's definition, for completion.
    pub(crate) const fn tree(&self) -> &clap::Command {
        &self.tree
    }

    /// Returns the cluster that commands are about unless they name another one.
    pub(crate) const fn selector(&self) -> &ClusterSelector {
        &self.selector
    }
}

fn at(
    command: clap::Command,
    home: Option<&'static std::ffi::OsStr>,
    cluster: Option<&'static str>,
) -> clap::Command {
    let command = command.mut_args(|arg| match (arg.get_id().as_str(), home, cluster) {
        ("home", Some(home), _) => arg.env(Resettable::Reset).default_value_os(home).hide_default_value(true),
        ("home", None, _) => arg.env(Resettable::Reset),
        ("cluster", _, Some(cluster)) if !arg.is_required_set() => {
            arg.default_value(cluster).hide_default_value(true)
        }
        _ => arg,
    });
    command.mut_subcommands(|inner| at(inner, home, cluster))
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::args::{ClusterCommand, HomeOption};
    use crate::shell::split;

    fn selector(grammar: &Grammar, line: &str) -> (Option<PathBuf>, Option<String>) {
        match grammar.parse(&split(line).unwrap()).1.unwrap() {
            Command::Cluster(ClusterCommand::HsmInfo { selector, .. }) => {
                (selector.home.home, selector.cluster)
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn shell_commands_use_current_cluster() {
        let home = HomeOption { home: Some("there".into()) };
        let grammar = Grammar::new(&ClusterSelector { home, cluster: Some("a".into()) });
        assert_eq!(selector(&grammar, "cluster hsm-info"), (Some("there".into()), Some("a".into())));
        let elsewhere = "cluster hsm-info --home elsewhere --cluster-id b";
        assert_eq!(selector(&grammar, elsewhere), (Some("elsewhere".into()), Some("b".into())));
        assert_eq!(selector(&Grammar::new(&ClusterSelector::default()), "cluster hsm-info"), (None, None));
    }
}
