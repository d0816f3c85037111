//! Tab completion of command lines, for shells and for interactive mode.
//!
//! This module doesn't use the dynamic completion of `clap_complete`, for three reasons. That interface is
//! unstable, inserted values must be quoted for bash, and the candidates for a value depend on other options,
//! such as `--home`.

mod cluster_values;
mod line;
mod values;

use std::path::{Path, PathBuf};

use clap::{Arg, Command};
use strongroom_text::is_hidden;

pub(crate) use self::line::Line;
use crate::args::{ClusterSelector, HomeOption};

/// What can be inserted at the cursor.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Candidates {
    /// Complete words, after which the next word starts.
    Words(Vec<Candidate>),
    /// Partial words that the user goes on typing, such as `attr.label=`.
    Prefixes(Vec<Candidate>),
    /// File names, which the shell or the line editor completes by itself.
    Files,
    /// Directory names, which the shell or the line editor completes by itself.
    Folders,
    /// Program names, which the shell or the line editor completes by itself.
    Programs,
}

/// One possible completion.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Candidate {
    /// The word, without quoting.
    pub(crate) text: String,
    /// A description that the shell can show next to the word, or the empty string.
    pub(crate) description: String,
}

/// The meaning of the words before the cursor. Clap's parser can't provide this, because the line is
/// incomplete.
struct ParseState<'a> {
    /// The innermost subcommand so far.
    command: &'a Command,
    /// The names of the subcommands so far, such as `key` and `list`.
    path: Vec<&'a str>,
    /// The option values so far, each with the ID of its option.
    option_values: Vec<(&'a str, &'a str)>,
    /// The option that takes the next word as its value.
    pending_option: Option<&'a Arg>,
    /// The number of positional arguments so far.
    positional_count: usize,
    /// Whether all further words are positional, as after `--`.
    is_after_options: bool,
    /// The data directory and the cluster that apply unless the line selects others.
    defaults: &'a ClusterSelector,
}

/// Returns the completions for the word `partial`, which follows `words` on a command line.
///
/// `words` doesn't include the program's name. `definition` must have been built with [`Command::build`].
pub(crate) fn complete(
    definition: &Command,
    defaults: &ClusterSelector,
    words: &[String],
    partial: &str,
) -> Candidates {
    let mut state = ParseState::new(definition, defaults);
    for word in words {
        state.advance(word);
    }

    let mut candidates = state.candidates(partial);

    // Candidates with control or invisible characters are dropped, because any user can put those into a key
    // label. A terminal would interpret them, and a line feed would run the command.
    if let Candidates::Words(list) | Candidates::Prefixes(list) = &mut candidates {
        list.retain(|candidate| candidate.text.starts_with(partial) && !candidate.text.contains(is_hidden));
    }
    candidates
}

/// Splits the words of a shell's command line, such as `STRONGROOM_HOME=/a strongroom key`.
///
/// Returns the default selector and the arguments after the program's name. The selector's data directory
/// comes from the leading variable assignments, or from the environment.
pub(crate) fn split_shell_words(words: &[String]) -> (ClusterSelector, &[String]) {
    let assignment_count = words.iter().take_while(|word| word.contains('=')).count();
    let (assignments, command_line) = words.split_at(assignment_count);

    let home = assigned_value(assignments, "STRONGROOM_HOME=")
        .map(PathBuf::from)
        .or_else(|| std::env::var_os("STRONGROOM_HOME").map(PathBuf::from))
        .or_else(|| Some(Path::new(assigned_value(assignments, "STRONGROOM_CONFIG=")?).parent()?.to_owned()));

    let selector = ClusterSelector { home: HomeOption { home }, cluster: None };
    (selector, command_line.get(1..).unwrap_or_default())
}

/// Returns the value of the last assignment that starts with `prefix`.
fn assigned_value<'a>(assignments: &'a [String], prefix: &str) -> Option<&'a str> {
    assignments.iter().rev().find_map(|assignment| assignment.strip_prefix(prefix))
}

impl Candidates {
    /// Prepends `prefix` to every candidate.
    fn prefixed_with(mut self, prefix: &str) -> Self {
        if let Self::Words(list) | Self::Prefixes(list) = &mut self {
            for candidate in list {
                candidate.text.insert_str(0, prefix);
            }
        }
        self
    }
}

impl Candidate {
    fn new(text: impl Into<String>, description: Option<impl ToString>) -> Self {
        let description = description.map(|description| description.to_string()).unwrap_or_default();
        Self { text: text.into(), description }
    }

    fn plain(text: impl Into<String>) -> Self {
        Self { text: text.into(), description: String::new() }
    }
}

impl<'a> ParseState<'a> {
    fn new(definition: &'a Command, defaults: &'a ClusterSelector) -> Self {
        Self {
            command: definition,
            path: Vec::new(),
            option_values: Vec::new(),
            pending_option: None,
            positional_count: 0,
            is_after_options: false,
            defaults,
        }
    }

    /// Consumes one complete word.
    fn advance(&mut self, word: &'a str) {
        if self.is_after_options {
            self.positional_count += 1;
        } else if word == "--" {
            self.pending_option = None;
            self.is_after_options = true;
        } else if word.starts_with('-') && word != "-" {
            self.consume_option(word);
        } else if let Some(option) = self.pending_option {
            self.consume_value(option, word);
        } else if let Some(subcommand) = self.command.find_subcommand(word) {
            self.path.push(subcommand.get_name());
            self.command = subcommand;
        } else {
            // The word is positional. If it starts the user's program, as in `run pytest`, no later word is
            // one of Strongroom's options.
            self.is_after_options = self.next_positional().is_some_and(Arg::is_trailing_var_arg_set);
            self.positional_count += 1;
        }
    }

    /// Consumes a word of the form `--name` or `--name=value`.
    fn consume_option(&mut self, word: &'a str) {
        let Some((name, value)) = word.split_once('=') else {
            self.pending_option = self.find_value_option(word);
            return;
        };

        self.pending_option = None;
        if let Some(option) = self.find_value_option(name) {
            self.option_values.push((option.get_id().as_str(), value));
        }
    }

    /// Consumes a value of the pending option. An option that takes several values stays pending.
    fn consume_value(&mut self, option: &'a Arg, value: &'a str) {
        self.option_values.push((option.get_id().as_str(), value));
        if option.get_num_args().is_none_or(|range| range.max_values() <= 1) {
            self.pending_option = None;
        }
    }

    /// Returns the candidates for the next word. They aren't filtered by `partial` yet.
    fn candidates(&self, partial: &str) -> Candidates {
        // The words after the user's program, as in `strongroom run pytest`, are that program's arguments.
        // Their meaning is unknown here, so file names are offered.
        if self.is_after_options && self.positional_count > 0 {
            return Candidates::Files;
        }

        if partial.starts_with('-') && !self.is_after_options {
            if let Some((name, partial_value)) = partial.split_once('=')
                && let Some(option) = self.find_value_option(name)
            {
                return values::candidates(self, option, partial_value).prefixed_with(&format!("{name}="));
            }
            return self.option_names();
        }

        match self.pending_option.or_else(|| self.next_positional()) {
            Some(argument) => values::candidates(self, argument, partial),
            None if self.command.has_subcommands() => self.subcommand_names(),
            None => self.option_names(),
        }
    }

    fn subcommand_names(&self) -> Candidates {
        let subcommands = self.command.get_subcommands();
        Candidates::Words(
            subcommands.map(|command| Candidate::new(command.get_name(), command.get_about())).collect(),
        )
    }

    fn option_names(&self) -> Candidates {
        let options = self.command.get_arguments().filter(|option| !option.is_hide_set());
        let names = options.filter_map(|option| {
            Some(Candidate::new(format!("--{}", option.get_long()?), option.get_help()))
        });
        Candidates::Words(names.collect())
    }

    /// Returns the option with a name such as `--cluster-id` or `-a`, if that option takes a value.
    fn find_value_option(&self, name: &str) -> Option<&'a Arg> {
        self.command.get_arguments().filter(|option| option.get_action().takes_values()).find(|option| {
            let long_names =
                option.get_long().into_iter().chain(option.get_all_aliases().unwrap_or_default());
            let short_name = option.get_short().map(|short| format!("-{short}"));
            long_names.map(|long| format!("--{long}")).chain(short_name).any(|known| known == name)
        })
    }

    fn next_positional(&self) -> Option<&'a Arg> {
        self.command.get_positionals().nth(self.positional_count)
    }

    /// Returns the value of the option with this clap ID. If the option is repeated, the last value wins.
    fn option_value(&self, id: &str) -> Option<&'a str> {
        self.option_values.iter().rev().find(|(option_id, _)| *option_id == id).map(|(_, value)| *value)
    }

    /// Returns the data directory and the cluster that the line selects. For a replication, that is the
    /// source cluster, which has the keys and users to complete.
    fn selector(&self) -> ClusterSelector {
        let home = self.option_value("home").map(PathBuf::from).or_else(|| self.defaults.home.home.clone());
        let cluster = self
            .option_value("source_cluster_id")
            .or_else(|| self.option_value("cluster"))
            .or(self.defaults.cluster.as_deref());
        ClusterSelector { home: HomeOption { home }, cluster: cluster.map(str::to_owned) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args;

    #[test]
    fn commands_options_values_and_files_are_offered() {
        let tree = args::with_groups(args::command());
        for (typed, expected) in [
            ("quo", "quorum"),
            ("--home key --json quorum token-sign ge", "generate"),
            ("help key wrap rsa-a", "rsa-aes"),
            ("user create --username key --ro", "--role"),
            ("key list --filter attr.label=a --ve", "--verbose"),
            ("run --ho", ""),
            ("up --profile ", "standard cloudhsm strict"),
            ("up --capacity=hsm1", "--capacity=hsm1.medium"),
            ("up --quirk kdf", "kdf-required=..."),
            ("up --quirk kdf-required=", "kdf-required=on kdf-required=off"),
            ("up --officer-password ", ""),
            ("explore --failures slow,lo", "slow,lost-reply slow,logout"),
            ("quorum token-sign delete --scope ", "user all"),
            ("quorum token-sign generate --service re", "registration"),
            ("quorum token-sign set-quorum-value --service ", "user quorum cluster"),
            ("key generate-asymmetric-pair ec --curve ed", "ed25519 ed448"),
            ("key list --filter attr.id=0x01 attr.cl", "attr.class=..."),
            ("key list --filter attr.class=pr", "attr.class=private-key"),
            ("key generate-symmetric aes --attributes sign=", "sign=true sign=false"),
            ("key set-attribute --name trusted --value ", "true false"),
            ("completions z", "zsh"),
            ("fault load ", "Files"),
            ("user create --approval=t", "Files"),
            ("status --home ", "Folders"),
            ("run --nodes 3 ", "Programs"),
            ("explore -- ", "Programs"),
            ("run pytest --pro", "Files"),
        ] {
            let line = Line::parse(typed);
            let shown = |words: Vec<Candidate>, end| {
                words.iter().map(|word| word.text.clone() + end).collect::<Vec<_>>()
            };
            let offered = match complete(&tree, &ClusterSelector::default(), &line.words, &line.partial) {
                Candidates::Words(words) => shown(words, "").join(" "),
                Candidates::Prefixes(words) => shown(words, "...").join(" "),
                other => format!("{other:?}"),
            };
            assert_eq!(offered, expected, "{typed}");
        }
    }

    #[test]
    fn an_assignment_before_the_program_selects_the_home_directory() {
        let line = Line::parse("A=b STRONGROOM_HOME='/a b' strongroom key ");
        let (selector, arguments) = split_shell_words(&line.words);
        assert_eq!((selector.home.home, arguments), (Some("/a b".into()), &["key".to_owned()][..]));
    }
}
