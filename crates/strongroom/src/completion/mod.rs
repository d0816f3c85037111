//! Finds what can follow on a command line, for shells and for interactive mode.
//!
//! `clap_complete` can ask a program, too. But its interface for that is unstable, its script for bash
//! doesn't quote what it inserts, and its functions for values don't learn the other options, such as
//! `--home`.

mod cluster_values;
mod line;
mod values;

use std::path::{Path, PathBuf};

use clap::{Arg, Command};
use strongroom_text::is_hidden;

pub(crate) use self::line::Line;
use crate::args::{ClusterSelector, HomeOption};

/// What can stand where the cursor is.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Candidates {
    /// One of these words.
    Words(Vec<Candidate>),
    /// A word that goes on after one of these, such as `attr.label=`.
    Prefixes(Vec<Candidate>),
    Files,
    Directories,
    Programs,
}

/// A word that is offered, without quotes.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Candidate {
    pub(crate) text: String,
    /// An explanation, or nothing.
    pub(crate) about: String,
}

/// What the words before the cursor mean. Clap's parser can't tell that, since the line isn't complete.
struct Place<'a> {
    command: &'a Command,
    /// The names of the commands, such as `key` and `list`.
    path: Vec<&'a str>,
    /// The options that have values, by their ids.
    given: Vec<(&'a str, &'a str)>,
    /// The option that takes the next word.
    option: Option<&'a Arg>,
    /// The number of words that are neither commands, options nor their values.
    positionals: usize,
    /// Whether no more options can follow.
    is_after_options: bool,
    /// What holds unless the line says something else.
    usual: &'a ClusterSelector,
}

/// Returns what can stand for `begun` after the words `before`, which don't include the program. `tree` must
/// be built.
pub(crate) fn complete(
    tree: &Command,
    usual: &ClusterSelector,
    before: &[String],
    partial: &str,
) -> Candidates {
    let mut place = Place {
        command: tree,
        path: Vec::new(),
        given: Vec::new(),
        option: None,
        positionals: 0,
        is_after_options: false,
        usual,
    };
    before.iter().for_each(|word| place.pass(word));
    // A terminal would obey the hidden characters of a label, and a new line would end the command.
    place.offer(partial).change(|words| {
        words.retain(|word| word.text.starts_with(partial) && !word.text.contains(is_hidden));
    })
}

/// Splits a shell's words into the home directory that assignments before the program select, and the
/// arguments.
pub(crate) fn split_shell_words(words: &[String]) -> (ClusterSelector, &[String]) {
    let (assignments, rest) = words.split_at(words.iter().take_while(|word| word.contains('=')).count());
    let assigned = |name: &str| assignments.iter().rev().find_map(|word| word.strip_prefix(name));
    let home = assigned("STRONGROOM_HOME=")
        .map(PathBuf::from)
        .or_else(|| std::env::var_os("STRONGROOM_HOME").map(PathBuf::from))
        .or_else(|| Some(Path::new(assigned("STRONGROOM_CONFIG=")?).parent()?.to_owned()));
    (ClusterSelector { home: HomeOption { home }, cluster: None }, rest.get(1..).unwrap_or_default())
}

impl Candidates {
    fn change(mut self, change: impl FnOnce(&mut Vec<Candidate>)) -> Self {
        if let Self::Words(words) | Self::Prefixes(words) = &mut self {
            change(words);
        }
        self
    }

    /// Puts a text before each word.
    fn after(self, text: &str) -> Self {
        self.change(|words| words.iter_mut().for_each(|word| word.text.insert_str(0, text)))
    }
}

impl Candidate {
    fn new(text: impl Into<String>, about: Option<impl ToString>) -> Self {
        Self { text: text.into(), about: about.map(|about| about.to_string()).unwrap_or_default() }
    }

    fn plain(text: impl Into<String>) -> Self {
        Self { text: text.into(), about: String::new() }
    }
}

impl<'a> Place<'a> {
    /// Goes on behind a word.
    fn pass(&mut self, word: &'a str) {
        if self.is_after_options {
            self.positionals += 1;
        } else if word == "--" {
            (self.option, self.is_after_options) = (None, true);
        } else if word.starts_with('-') && word != "-" {
            let (name, value) =
                word.split_once('=').map_or((word, None), |(name, value)| (name, Some(value)));
            self.option = self.option_named(name);
            if let (Some(option), Some(value)) = (self.option.take_if(|_| value.is_some()), value) {
                self.given.push((option.get_id().as_str(), value));
            }
        } else if let Some(option) = self.option {
            self.given.push((option.get_id().as_str(), word));
            self.option.take_if(|option| option.get_num_args().is_none_or(|range| range.max_values() <= 1));
        } else if let Some(inner) = self.command.find_subcommand(word) {
            self.path.push(inner.get_name());
            self.command = inner;
        } else {
            self.is_after_options = self.positional().is_some_and(Arg::is_trailing_var_arg_set);
            self.positionals += 1;
        }
    }

    fn offer(&self, partial: &str) -> Candidates {
        if self.is_after_options && self.positionals > 0 {
            return Candidates::Files;
        }
        if partial.starts_with('-') && !self.is_after_options {
            let with_value = partial.split_once('=').and_then(|(name, value)| {
                Some(values::of(self, self.option_named(name)?, value).after(&format!("{name}=")))
            });
            return with_value.unwrap_or_else(|| self.options());
        }
        match self.option.or_else(|| self.positional()) {
            Some(option) => values::of(self, option, partial),
            None if self.command.has_subcommands() => Candidates::Words(
                self.command
                    .get_subcommands()
                    .map(|inner| Candidate::new(inner.get_name(), inner.get_about()))
                    .collect(),
            ),
            None => self.options(),
        }
    }

    fn options(&self) -> Candidates {
        let options = self.command.get_arguments().filter(|option| !option.is_hide_set());
        let words = options.filter_map(|option| {
            Some(Candidate::new(format!("--{}", option.get_long()?), option.get_help()))
        });
        Candidates::Words(words.collect())
    }

    /// Returns the option with a name such as `--cluster-id` or `-a`, if it takes a value.
    fn option_named(&self, name: &str) -> Option<&'a Arg> {
        self.command.get_arguments().filter(|option| option.get_action().takes_values()).find(|option| {
            let long = option.get_long().into_iter().chain(option.get_all_aliases().unwrap_or_default());
            let short = option.get_short().map(|short| format!("-{short}"));
            long.map(|long| format!("--{long}")).chain(short).any(|known| known == name)
        })
    }

    fn positional(&self) -> Option<&'a Arg> {
        self.command.get_positionals().nth(self.positionals)
    }

    /// Returns the value that the line gives an option.
    fn given(&self, id: &str) -> Option<&'a str> {
        self.given.iter().rev().find(|(known, _)| *known == id).map(|(_, value)| *value)
    }

    /// Returns the cluster that the line is about.
    fn selector(&self) -> ClusterSelector {
        let home = self.given("home").map(PathBuf::from).or_else(|| self.usual.home.home.clone());
        let cluster = self.given("source_cluster_id").or_else(|| self.given("cluster")).map(str::to_owned);
        ClusterSelector { home: HomeOption { home }, cluster: cluster.or_else(|| self.usual.cluster.clone()) }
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
