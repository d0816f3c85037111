//! Imitates AWS's `cloudhsm-cli` when the program is started under that name.
//!
//! In this mode, the program offers only that tool's commands, reads that tool's configuration file, and
//! doesn't use saved passwords.

pub(crate) mod member_order;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, OnceLock};

use clap::{Arg, Args, Command, value_parser};
use strongroom_client::{CLOUDHSM_CLI_FILE, Caller, Config, ConfigError};
use strongroom_os::places;

use crate::args::{self, ClusterSelector, FormatOptions};

pub(crate) const NAME: &str = "cloudhsm-cli";
/// The name of AWS's tool that writes the configuration of cloudhsm-cli.
pub(crate) const CONFIGURE: &str = "configure-cli";
/// The prompt of cloudhsm-cli's interactive mode.
pub(crate) const PROMPT: &str = "aws-cloudhsm > ";
/// The version of AWS's Client SDK that the `cloudhsm` profile imitates.
pub(crate) const VERSION: &str = "5.18.0";
const ABOUT: &str = "Strongroom's stand-in for the CloudHSM CLI";

/// The top-level commands of `strongroom` that cloudhsm-cli has too.
const SHARED_COMMANDS: [&str; 9] =
    ["cluster", "crypto", "interactive", "key", "login", "logout", "quit", "quorum", "user"];
/// The subcommands that only `strongroom` has, as pairs of the parent command and the subcommand.
const EXTENSION_COMMANDS: [(&str, &str); 10] = [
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
/// The options that only `strongroom` has. They are still accepted in this mode, but hidden from the help.
const EXTENSION_OPTIONS: [&str; 6] = ["home", "human", "json", "login-role", "login-username", "pair"];

/// The value of `--config`, once the command line has been parsed.
static CONFIG_OPTION: OnceLock<Option<PathBuf>> = OnceLock::new();

/// Returns whether this program was started under the name `cloudhsm-cli`.
pub(crate) fn is_invoked() -> bool {
    static IS_INVOKED: LazyLock<bool> = LazyLock::new(|| {
        let program = std::env::args_os().next().unwrap_or_default();
        places::program_name(Path::new(&program)).is_some_and(|name| name == NAME)
    });
    *IS_INVOKED
}

/// Parses the command line, and records `--config` for [`config`].
///
/// If clap rejects the command line, this function doesn't return. As in AWS's tool, the process prints
/// clap's message and exits with code 2.
pub(crate) fn parse_command_line(arguments: &[OsString]) -> Result<args::Command, clap::Error> {
    let config_option = Arg::new("config")
        .long("config")
        .global(true)
        .value_parser(value_parser!(PathBuf))
        .value_name("CONFIG")
        .help(format!("Configuration file [default: {CLOUDHSM_CLI_FILE}]"));
    let matches = command().arg(config_option).get_matches_from(arguments);

    CONFIG_OPTION.get_or_init(|| matches.get_one("config").cloned());
    args::from_matches(&matches).map(|(_, command)| command)
}

/// Reads the configuration file that `--config` names, or else cloudhsm-cli's default one.
pub(crate) fn config() -> Result<Config, ConfigError> {
    match CONFIG_OPTION.get() {
        Some(Some(file)) => Config::from_cloudhsm_file(file, CONFIGURE),
        _ => Config::load(Caller::AwsName { file: CLOUDHSM_CLI_FILE, tool: CONFIGURE }),
    }
}

/// Returns clap's definition of cloudhsm-cli, which is a subset of the definition of `strongroom`.
pub(crate) fn command() -> Command {
    let strongroom = args::command();
    let shared = strongroom.get_subcommands().filter(|command| SHARED_COMMANDS.contains(&command.get_name()));

    let root = FormatOptions::augment_args(ClusterSelector::augment_args(Command::new(NAME)))
        .version(VERSION)
        .about(ABOUT)
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommands(shared.map(without_extension_commands));
    with_aws_help(root)
}

/// Returns a copy of a command without the [`EXTENSION_COMMANDS`]. Clap can't remove a subcommand, so an
/// affected parent command is rebuilt from its other subcommands.
fn without_extension_commands(parent: &Command) -> Command {
    let affected = EXTENSION_COMMANDS.into_iter().find(|(name, _)| *name == parent.get_name());
    let Some((parent_name, _)) = affected else {
        return parent.clone().mut_subcommands(|subcommand| without_extension_commands(&subcommand));
    };

    let kept = parent
        .get_subcommands()
        .filter(|subcommand| !EXTENSION_COMMANDS.contains(&(parent_name, subcommand.get_name())));
    Command::new(parent_name)
        .about(parent.get_about().cloned().unwrap_or_default())
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommands(kept.cloned())
}

/// Removes Strongroom's examples and options from the help of a command and its subcommands, and renames
/// `--cluster` to `--cluster-id`.
fn with_aws_help(command: Command) -> Command {
    let command = command.after_help(None).mut_args(|option| match option.get_long() {
        Some(name) if EXTENSION_OPTIONS.contains(&name) => option.hide(true),
        Some("cluster") => option
            .visible_alias(None)
            .long("cluster-id")
            .value_name("CLUSTER_ID")
            .help("Cluster to use, if the configuration file lists several"),
        _ => option,
    });
    command.mut_subcommands(with_aws_help)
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
