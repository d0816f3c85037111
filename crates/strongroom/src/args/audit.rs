//! The arguments of `strongroom audit`, which shows, verifies and exports the audit logs of nodes.

use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Subcommand, ValueEnum};

use super::value_parsers::parse_sequence_number;
use super::{Command, HomeOption};

pub(super) const HELP: &str = "\
Examples:
  strongroom audit show                              print the log of every node
  strongroom audit show --node 0 --from 0x1c
  strongroom audit show --follow --format json | jq -c 'select(.opcode|startswith(\"CN_LOGIN\"))'
  strongroom audit verify                            check that no cluster's log lacks a record or was changed
  strongroom audit export > audit.jsonl              export the logs of all nodes
  strongroom audit verify --file audit.jsonl         check an export
  strongroom audit verify --since audit.jsonl        check that the logs still have all records of an export

Only the owner of the data directory can read the logs. Each node logs logins, changes of users, keys and quorums, but not
the use of keys. `verify` needs root.key. If it finds a problem, it prints the file and line, and the exit code is 1.
docs/reference/audit-log.md explains the fields and opcodes.";

/// The options that select audit logs.
#[derive(Debug, Args)]
pub(crate) struct Logs {
    #[command(flatten)]
    pub(crate) home: HomeOption,
    /// Name of the cluster [default: the first in client.toml]
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: Option<String>,
    /// Use only the log of this node
    #[arg(long, value_name = "N")]
    pub(crate) node: Option<u16>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum AuditCommand {
    /// Print the records without checking them
    Show {
        #[command(flatten)]
        logs: Logs,
        /// Begin with this sequence number; write hexadecimal with 0x
        #[arg(long, value_name = "SEQ", value_parser = parse_sequence_number, default_value = "0")]
        from: u64,
        /// Format of the records; without it, a terminal gets a table
        #[arg(long, value_name = "FORMAT", default_value = "text")]
        format: Option<Format>,
        /// Print new records as they are written, until interrupted
        #[arg(long)]
        follow: bool,
    },
    /// Check that no record is missing or changed
    #[command(mut_arg("cluster", |cluster| cluster.help("Name of the cluster [default: all clusters of the data directory]")))]
    Verify {
        #[command(flatten)]
        logs: Logs,
        /// First record that must exist, if older files are in an archive
        #[arg(long, value_name = "SEQ", value_parser = parse_sequence_number, default_value = "0")]
        from: u64,
        /// Check an export instead of the logs in the data directory
        #[arg(long, value_name = "FILE")]
        file: Option<PathBuf>,
        /// Also check that the logs continue this export
        #[arg(long, value_name = "FILE", conflicts_with = "file")]
        since: Option<PathBuf>,
    },
    /// Export the logs, to check them later with `audit verify --file`
    Export {
        #[command(flatten)]
        logs: Logs,
        /// Write a file for each node into this directory
        #[arg(long, value_name = "DIR")]
        to: Option<PathBuf>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// CloudHSM's format
    Text,
    /// One JSON object on each line
    Json,
}

/// Clears the `--format` of `audit show` if the user didn't pass it. Clap's default would otherwise override
/// `--json`, `--human`, and the detection of a terminal.
pub(super) fn clear_default_format(command: &mut Command, matches: &ArgMatches) {
    let Command::Audit(AuditCommand::Show { format, .. }) = command else { return };

    let show = matches.subcommand_matches("audit").and_then(|audit| audit.subcommand_matches("show"));
    if show.and_then(|show| show.value_source("format")) == Some(ValueSource::DefaultValue) {
        *format = None;
    }
}
