//! This program under the name of AWS's `cloudhsm-cli`. It has only that tool's commands, reads that tool's
//! file, and knows no saved password.

pub(crate) mod member_order;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, OnceLock};

use clap::{Arg, Args, Command, value_parser};
use strongroom_client::{CLOUDHSM_CLI_FILE, Caller, Config, ConfigError};
use strongroom_os::places;

use crate::args::{self, ClusterSelector, FormatOptions};

pub(crate) const NAME: &str = "cloudhsm-cli";
pub(crate) const CONFIGURE: &str = "configure-cli";
pub(crate) const PROMPT: &str = "aws-cloudhsm > ";
/// The version of the Client SDK that the profile follows.
pub(crate) const VERSION: &str = "5.18.0";
const ABOUT: &str = "Strongroom's stand-in for the CloudHSM CLI";

const COMMANDS: [&str; 9] =
    ["cluster", "crypto", "interactive", "key", "login", "logout", "quit", "quorum", "user"];
/// The commands in those groups that AWS's tool lacks.
const OWN_COMMANDS: [(&str, &str); 10] = [
    ("cluster", "certificates"),
    ("cluster", "delete"),
    ("cluster", "initialize"),
    ("cluster", "renew-certificate"),
    ("cluster", "rotate-masking-key"),
    ("import", "file"),
    ("quorum", "approve"),
    ("quorum", "register"),
    ("quorum", "request"),
    ("user", "reset-password"),
];
const OWN_OPTIONS: [&str; 5] = ["home", "human", "json", "login-role", "login-username"];

/// The file that `--config` names.
static NAMED_CONFIG: OnceLock<Option<PathBuf>> = OnceLock::new();

/// Returns whether this program was started under that name.
pub(crate) fn is_invoked() -> bool {
    static IS_INVOKED: LazyLock<bool> = LazyLock::new(|| {
        let program = std::env::args_os().next().unwrap_or_default();
        places::program_name(Path::new(&program)).is_some_and(|name| name == NAME)
    });
    *IS_INVOKED
}

/// Parses the command line. As in AWS's tool, a wrong one ends the process with clap's text and the code 2.
pub(crate) fn parse_command_line(words: &[OsString]) -> Result<args::Command, clap::Error> {
    let config = Arg::new("config").long("config").global(true).value_parser(value_parser!(PathBuf));
    let config =
        config.value_name("CONFIG").help(format!("Configuration file [default: {CLOUDHSM_CLI_FILE}]"));
    let matches = command().arg(config).get_matches_from(words);

    NAMED_CONFIG.get_or_init(|| matches.get_one("config").cloned());
    args::from_matches(&matches).map(|(_, command)| command)
}

/// Reads its configuration.
pub(crate) fn config() -> Result<Config, ConfigError> {
    match NAMED_CONFIG.get() {
        Some(Some(file)) => Config::from_cloudhsm_file(file, CONFIGURE),
        _ => Config::load(Caller::AwsName { file: CLOUDHSM_CLI_FILE, tool: CONFIGURE }),
    }
}

/// Returns the definition of its commands.
pub(crate) fn command() -> Command {
    let all = args::command();
    let commands = all.get_subcommands().filter(|command| COMMANDS.contains(&command.get_name()));

    let top = FormatOptions::augment_args(ClusterSelector::augment_args(Command::new(NAME)));
    let top = top.version(VERSION).about(ABOUT).subcommand_required(true).arg_required_else_help(true);
    without_own_help(top.subcommands(commands.map(without_own_commands)))
}

/// Clap can't remove a command, so this builds its group anew.
fn without_own_commands(group: &Command) -> Command {
    let Some((name, _)) = OWN_COMMANDS.into_iter().find(|(name, _)| *name == group.get_name()) else {
        return group.clone().mut_subcommands(|inner| without_own_commands(&inner));
    };

    let kept = group.get_subcommands().filter(|inner| !OWN_COMMANDS.contains(&(name, inner.get_name())));
    Command::new(name)
        .about(group.get_about().cloned().unwrap_or_default())
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommands(kept.cloned())
}

fn without_own_help(command: Command) -> Command {
    let command = command.after_help(None).mut_args(|option| match option.get_long() {
        Some(name) if OWN_OPTIONS.contains(&name) => option.hide(true),
        Some("cluster") => option
            .visible_alias(None)
            .long("cluster-id")
            .value_name("CLUSTER_ID")
            .help("Cluster of the configuration file, if that has several"),
        _ => option,
    });
    command.mut_subcommands(without_own_help)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_commands_of_aws_are_accepted() {
        command().debug_assert();

        for (line, is_valid) in [
            ("user list --cluster-id a", true),
            ("--cluster-id a cluster hsm-info", true),
            ("user delete --username a --role admin", true),
            ("cluster delete --cluster-id a --yes", false),
            ("key import pem --path a --label a", true),
            ("key import file --path a --label a", false),
            ("down", false),
        ] {
            let matches = command().no_binary_name(true).try_get_matches_from(line.split(' '));
            assert_eq!(matches.and_then(|matches| args::from_matches(&matches)).is_ok(), is_valid, "{line}");
        }
    }
}
