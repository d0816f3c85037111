//! Merges the saved options of the previous exploration into the command line of `--replay` or `--failed`.

use std::ffi::OsString;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, FromArgMatches};

use crate::args::{self, Explore};
use crate::error::{CliError, ErrorCode};

/// The clap IDs of the options that apply to one invocation only, and are never taken from the saved options.
const NOT_INHERITED: [&str; 10] =
    ["list", "replay", "failed", "shard", "require_complete", "out", "html", "junit", "json", "human"];

/// Merges two command lines of `strongroom explore`, and returns the result both unparsed and parsed.
///
/// Each option, and the explored command, comes from `given` if the user has passed it there, and otherwise
/// from `saved`.
pub(super) fn merge(saved: &[OsString], given: &[OsString]) -> Result<(Vec<OsString>, Explore), CliError> {
    let saved = parse(saved)?;
    let given = parse(given)?;

    // `--test` runs in place of the explored command. If it's inherited, a new command would have no effect,
    // so that combination is rejected.
    let inherits_test = is_passed(&saved, "test") && !is_passed(&given, "test");
    let changes_command =
        is_passed(&given, "command") && !explored_command(&given).eq(explored_command(&saved));
    if inherits_test && changes_command {
        return Err(merge_error("the last exploration ran the --test command instead of its main command"));
    }

    let source =
        |id: &str| if is_passed(&given, id) || NOT_INHERITED.contains(&id) { &given } else { &saved };
    let definition = args::command();
    let mut line = vec!["strongroom".into(), "explore".into()];
    for option in definition.find_subcommand("explore").into_iter().flat_map(clap::Command::get_arguments) {
        line.extend(option_arguments(option, source(option.get_id().as_str())));
    }
    line.push("--".into());
    line.extend(explored_command(source("command")));

    match Explore::from_arg_matches(&parse(&line)?) {
        Ok(merged) if !merged.command.is_empty() => Ok((line, merged)),
        _ => Err(merge_error("they have no command")),
    }
}

/// Parses a whole command line, and returns the matches of its `explore` subcommand.
fn parse(line: &[OsString]) -> Result<ArgMatches, CliError> {
    let matches = args::command().try_get_matches_from(line).map_err(|error| {
        merge_error(error.to_string().lines().next().unwrap_or_default().trim_start_matches("error: "))
    })?;
    matches.subcommand_matches("explore").cloned().ok_or_else(|| merge_error("they are for another command"))
}

/// Returns whether an argument is on the command line, as opposed to coming from a default or from the
/// environment.
fn is_passed(matches: &ArgMatches, id: &str) -> bool {
    matches.try_contains_id(id).is_ok() && matches.value_source(id) == Some(ValueSource::CommandLine)
}

fn explored_command(matches: &ArgMatches) -> impl Iterator<Item = OsString> {
    matches.get_raw("command").into_iter().flatten().map(OsString::from)
}

/// Converts a parsed option back into arguments: `--name` for a flag, or `--name=value` for each value. The
/// result is empty for a positional argument, and for an option that wasn't passed.
fn option_arguments(option: &Arg, matches: &ArgMatches) -> Vec<OsString> {
    let id = option.get_id().as_str();
    let Some(long_name) = option.get_long() else { return Vec::new() };
    if !is_passed(matches, id) {
        return Vec::new();
    }

    let flag = OsString::from(format!("--{long_name}"));
    match matches.get_raw(id) {
        Some(values) if values.len() > 0 && option.get_action().takes_values() => {
            values.map(|value| [&flag, value].join("=".as_ref())).collect()
        }
        _ => vec![flag],
    }
}

fn merge_error(reason: &str) -> CliError {
    let message = format!("the saved options can't be reused: {reason}; start a new exploration instead");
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
