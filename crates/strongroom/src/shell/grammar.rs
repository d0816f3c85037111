//! Defines and parses the commands of interactive mode.

use std::ffi::OsStr;

use clap::builder::Resettable;
use clap::{CommandFactory, Parser};
use zeroize::Zeroizing;

use crate::args::{self, ClusterSelector, Command, FormatOptions, OutputFormat};

// This type only supplies clap's definition. The values are extracted by `args::from_matches`.
#[derive(Debug, Parser)]
#[command(name = "strongroom>", disable_version_flag = true, after_help = HELP)]
struct CommandLine {
    #[command(flatten)]
    _format: FormatOptions,
    #[command(subcommand)]
    _command: Command,
}

const HELP: &str = "`help COMMAND` shows details, Tab completes a word, and `quit` exits.";

/// The commands that interactive mode accepts.
#[derive(Clone)]
pub(crate) struct Grammar {
    /// Clap's definition, after [`clap::Command::build`].
    definition: clap::Command,
    /// The same definition before it's built, because Strongroom's help texts can only be attached in that
    /// state.
    unbuilt_definition: clap::Command,
    /// Whether Strongroom's help layout and tips replace those of clap.
    has_custom_help: bool,
    selector: ClusterSelector,
}

impl Grammar {
    /// Creates the grammar of `strongroom interactive`. The data directory and the cluster in `selector`
    /// become the defaults of every command, and the environment isn't read again.
    pub(crate) fn new(selector: &ClusterSelector) -> Self {
        Self { has_custom_help: true, ..Self::with_definition(CommandLine::command(), selector) }
    }

    /// Creates a grammar like [`Self::new`] from the commands of another program, such as cloudhsm-cli. Their
    /// help texts are left unchanged.
    pub(crate) fn with_definition(commands: clap::Command, selector: &ClusterSelector) -> Self {
        // The strings are leaked, because clap requires `'static` default values. A process creates only one
        // grammar, so the leak is negligible.
        let home =
            selector.home.home.clone().map(|home| &*Box::leak(home.into_os_string().into_boxed_os_str()));
        let cluster = selector.cluster.clone().map(|cluster| &*Box::leak(cluster.into_boxed_str()));

        let unbuilt_definition = with_defaults(commands.no_binary_name(true), home, cluster);
        let mut definition = unbuilt_definition.clone();
        definition.build();
        Self { definition, unbuilt_definition, has_custom_help: false, selector: selector.clone() }
    }

    /// Parses the words of one line. The output format is returned even for an invalid line, so that the
    /// caller can print the error in that format.
    pub(crate) fn parse(&self, words: &[Zeroizing<String>]) -> (OutputFormat, Result<Command, clap::Error>) {
        let words = words.iter().map(|word| word.as_str());
        let mut matches = self.definition.clone().try_get_matches_from(words.clone());
        if self.has_custom_help {
            matches = matches.map_err(|error| {
                args::with_help_or_tip(error, || self.unbuilt_definition.clone(), words.clone())
            });
        }

        match matches.and_then(|matches| args::from_matches(&matches)) {
            Ok((format, command)) => (format, Ok(command)),
            Err(error) => (OutputFormat::from_raw_arguments(words), Err(error)),
        }
    }

    /// Returns clap's built definition of the commands.
    pub(crate) const fn definition(&self) -> &clap::Command {
        &self.definition
    }

    /// Returns the data directory and the cluster that commands use by default.
    pub(crate) const fn selector(&self) -> &ClusterSelector {
        &self.selector
    }
}

/// Sets the defaults of `--home` and `--cluster` in a command and all of its subcommands, and stops `--home`
/// from reading its environment variable.
fn with_defaults(
    command: clap::Command,
    home: Option<&'static OsStr>,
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
    command.mut_subcommands(|subcommand| with_defaults(subcommand, home, cluster))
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
