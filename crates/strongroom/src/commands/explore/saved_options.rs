//! Gives `--replay` and `--failed` the options of the last exploration.

use std::ffi::OsString;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, FromArgMatches};

use crate::args::{self, Explore};
use crate::error::{CliError, ErrorCode};

/// The options that apply to one invocation only.
const NOT_INHERITED: [&str; 10] =
    ["list", "replay", "failed", "shard", "require_complete", "out", "html", "junit", "json", "human"];

/// Returns a command line with the given options and command, and the saved ones in place of the others.
pub(super) fn merge(saved: &[OsString], given: &[OsString]) -> Result<(Vec<OsString>, Explore), CliError> {
    let saved = parse(saved)?;
    let given = parse(given)?;
    if has(&saved, "test")
        && !has(&given, "test")
        && has(&given, "command")
        && !command(&given).eq(command(&saved))
    {
        return Err(refuse("the last exploration ran the line of --test instead of its command"));
    }
    let source = |id: &str| if has(&given, id) || NOT_INHERITED.contains(&id) { &given } else { &saved };
    let mut line = vec!["strongroom".into(), "explore".into()];
    for option in
        args::command().find_subcommand("explore").into_iter().flat_map(clap::Command::get_arguments)
    {
        line.extend(words(option, source(option.get_id().as_str())));
    }
    line.push("--".into());
    line.extend(command(source("command")));
    let arguments =
        Explore::from_arg_matches(&parse(&line)?).ok().filter(|merged| !merged.command.is_empty());
    Ok((line, arguments.ok_or_else(|| refuse("they have no command"))?))
}

fn parse(line: &[OsString]) -> Result<ArgMatches, CliError> {
    let matches = args::command().try_get_matches_from(line).map_err(|error| {
        refuse(error.to_string().lines().next().unwrap_or_default().trim_start_matches("error: "))
    })?;
    matches.subcommand_matches("explore").cloned().ok_or_else(|| refuse("they are for another command"))
}

fn has(matches: &ArgMatches, id: &str) -> bool {
    matches.try_contains_id(id).is_ok() && matches.value_source(id) == Some(ValueSource::CommandLine)
}

fn command(matches: &ArgMatches) -> impl Iterator<Item = OsString> {
    matches.get_raw("command").into_iter().flatten().map(OsString::from)
}

/// Returns the words that give an option its values.
fn words(option: &Arg, matches: &ArgMatches) -> Vec<OsString> {
    let id = option.get_id().as_str();
    let Some(name) = option.get_long().filter(|_| has(matches, id)) else { return Vec::new() };
    let name = OsString::from(format!("--{name}"));
    match matches.get_raw(id).filter(|values| values.len() > 0 && option.get_action().takes_values()) {
        Some(values) => values.map(|value| [&name, value].join("=".as_ref())).collect(),
        None => vec![name],
    }
}

fn refuse(why: &str) -> CliError {
    let message = format!("the saved options can't be kept: {why}; start a new exploration instead");
    CliError::new(ErrorCode::Explore, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn merged(saved: &str, given: &str) -> Result<Explore, CliError> {
        let line =
            |text| format!("strongroom explore {text}").split(' ').map(OsString::from).collect::<Vec<_>>();
        merge(&line(saved), &line(given)).map(|(_, arguments)| arguments)
    }

    #[test]
    fn new_command_keeps_the_options_that_are_not_given() {
        let saved =
            "--setup a --check b --aws --nodes 3 --remote-faults --calls C_Sign,C_Login --shard 1/2 old";
        let merged = merged(saved, "--failed --check c -- new --list").unwrap();
        assert_eq!((merged.setup.as_deref(), merged.check.as_deref()), (Some("a"), Some("c")));
        assert_eq!(
            (merged.aws, merged.new_cluster.nodes, merged.new_cluster.remote_faults),
            (true, Some(3), Some(None))
        );
        assert_eq!(merged.choice.selection().calls, ["C_Sign", "C_Login"]);
        assert_eq!((merged.shard, merged.failed), (None, true));
        assert_eq!(merged.command, ["new", "--list"]);
    }

    #[test]
    fn options_that_contradict_the_saved_ones_are_refused() {
        assert_eq!(merged("--failed --test {} old", "--replay F1").unwrap().command, ["old"]);
        for given in ["--failed --server s", "--replay F1 -- new"] {
            assert!(merged("--test {} old", given).unwrap_err().message().contains("--test"), "{given}");
        }
    }
}
