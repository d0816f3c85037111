//! Parses `run`, `serve`, `up` and `down` with a reduced clap definition that has only the invoked command.
//!
//! Tests use these commands to start and stop their clusters, so startup time matters. Building the full
//! definition takes longer than the rest of the process's startup.

use std::ffi::OsString;

use clap::{ArgMatches, Args, Command};

use super::{FormatOptions, HomeOption, Run, Serve, Up};

/// Returns the same matches as the full definition would. Returns `None` for any other command, for an
/// invalid command line, and for a request for help, all of which need the full definition.
pub(super) fn matches(arguments: &[OsString]) -> Option<ArgMatches> {
    let command = match arguments.get(1)?.to_str()? {
        "run" => Run::augment_args(Command::new("run")),
        "serve" => Serve::augment_args(Command::new("serve")),
        "up" => Up::augment_args(Command::new("up")),
        "down" => HomeOption::augment_args(Command::new("down")),
        _ => return None,
    };

    let root = FormatOptions::augment_args(HomeOption::augment_args(Command::new("strongroom")));
    root.subcommand(command).try_get_matches_from(arguments).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{command, from_matches};

    #[test]
    fn fast_path_agrees_with_the_whole_definition() {
        for line in [
            "run --nodes 3 --json pytest --human -x",
            "run -- true",
            "run --help",
            "serve --home /h --background --temporary",
            "up --profile cloudhsm --home /h --human",
            "up --nodse 3",
            "down --home /h",
        ] {
            let words: Vec<_> =
                ["strongroom"].into_iter().chain(line.split(' ')).map(OsString::from).collect();
            let [fast, whole] = [matches(&words), command().try_get_matches_from(&words).ok()]
                .map(|matches| format!("{:?}", matches.as_ref().map(from_matches)));
            assert_eq!(fast, whole, "{line}");
        }
    }
}
