//! The options `--json` and `--human`, which select the output format of every command.

use std::ffi::OsStr;

use clap::error::ErrorKind;
use clap::{ArgMatches, Args};

/// The format in which a command prints its result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum OutputFormat {
    /// Text if standard output is a terminal, and JSON otherwise.
    #[default]
    Auto,
    Json,
    Human,
}

#[derive(Debug, Args)]
pub(crate) struct FormatOptions {
    /// Print JSON (the default in a pipe)
    #[arg(long, global = true)]
    json: bool,
    /// Print text (the default on a terminal)
    #[arg(long, global = true)]
    human: bool,
}

impl OutputFormat {
    /// Returns the format that a parsed command line selects.
    ///
    /// The two options exclude each other. That is checked here, because clap's `conflicts_with` doesn't
    /// apply if the name of a subcommand stands between them.
    pub(super) fn from_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        match (matches.get_flag("json"), matches.get_flag("human")) {
            (false, false) => Ok(Self::Auto),
            (true, false) => Ok(Self::Json),
            (false, true) => Ok(Self::Human),
            (true, true) => Err(clap::Error::raw(
                ErrorKind::ArgumentConflict,
                "the argument '--json' cannot be used with '--human'\n",
            )),
        }
    }

    /// Returns the format that an invalid command line requests, so that its error can be printed in that
    /// format. Arguments after `--` are ignored, because they belong to the user's program.
    pub(crate) fn from_raw_arguments(arguments: impl Iterator<Item = impl AsRef<OsStr>>) -> Self {
        for argument in arguments {
            match argument.as_ref().to_str() {
                Some("--") => break,
                Some("--json") => return Self::Json,
                Some("--human") => return Self::Human,
                _ => {}
            }
        }
        Self::Auto
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::*;
    use crate::args::{self, Command};

    fn read(line: &str) -> (OutputFormat, Result<Command, clap::Error>) {
        args::parse_command_line(
            &["strongroom"].into_iter().chain(line.split(' ')).map(OsString::from).collect::<Vec<_>>(),
        )
    }

    #[test]
    fn the_form_can_stand_before_and_after_each_name_but_only_one() {
        for (line, form, is_valid) in [
            ("key list", OutputFormat::Auto, true),
            ("--json key list", OutputFormat::Json, true),
            ("key --human list", OutputFormat::Human, true),
            ("configure -a 127.0.0.1 --json", OutputFormat::Json, true),
            ("--json configure add-cluster", OutputFormat::Json, true),
            ("key list --json --human", OutputFormat::Json, false),
            ("--human key list --json", OutputFormat::Human, false),
            ("key lsit --json", OutputFormat::Json, false),
            ("run --nodes none -- pytest --json", OutputFormat::Auto, false),
        ] {
            let (found, command) = read(line);
            assert_eq!((found, command.is_ok()), (form, is_valid), "{line}");
        }
    }

    #[test]
    fn the_options_of_the_users_command_stay_its_own() {
        for line in ["run pytest --json", "run -- pytest --json", "explore -- pytest --json"] {
            let words = match read(line) {
                (OutputFormat::Auto, Ok(Command::Run(run))) => run.command,
                (OutputFormat::Auto, Ok(Command::Explore(explore))) => explore.command,
                other => panic!("{line}: {other:?}"),
            };
            assert_eq!(words, ["pytest", "--json"]);
        }
    }
}
