//! Parses the commands that begin and end a test's cluster, without the definitions of all others. Building
//! those takes longer than the rest of a process's start.

use std::ffi::OsString;

use clap::{ArgMatches, Args, Command};

use super::{FormatOptions, HomeOption, Run, Serve, Up};

/// Returns the matches that the whole definition would give. For other commands, errors and helps, it returns
/// `None`.
pub(super) fn matches(words: &[OsString]) -> Option<ArgMatches> {
    let command = match words.get(1)?.to_str()? {
        "run" => Run::augment_args(Command::new("run")),
        "serve" => Serve::augment_args(Command::new("serve")),
        "up" => Up::augment_args(Command::new("up")),
        "down" => HomeOption::augment_args(Command::new("down")),
        _ => return None,
    };
    let top = FormatOptions::augment_args(HomeOption::augment_args(Command::new("strongroom")));
    top.subcommand(command).try_get_matches_from(words).ok()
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
