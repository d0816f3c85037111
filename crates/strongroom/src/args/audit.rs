//! The arguments of `strongroom audit`, which shows, verifies and exports the audit logs of nodes.

use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Subcommand, ValueEnum};

use super::value_parsers::parse_sequence_number;
use super::{Command, HomeOption};

pub(super) const HELP: &str = "\
Examples:
  strongroom audit show                              print every node's log
  strongroom audit show --node 0 --from 0x1c
  strongroom audit show --follow --format json | jq -c 'select(.opcode|startswith(\"CN_LOGIN\"))'
  strongroom audit verify                            verify that no record is missing or altered
  strongroom audit export > audit.jsonl              export the logs of all nodes
  strongroom audit verify --file audit.jsonl         verify an export
  strongroom audit verify --since audit.jsonl        verify that the logs still contain the exported records

Each node logs logins, and changes to users, keys and quorums. It doesn't log operations that only use a
key, such as signing. Only the owner of the data directory can read the logs.

`verify` needs root.key from the data directory. If it finds a problem, it prints the file and line, and
exits with 1. docs/reference/audit-log.md explains the fields and opcodes.";

/// The options that select audit logs.
#[derive(Debug, Args)]
pub(crate) struct Logs {
    #[command(flatten)]
    pub(crate) home: HomeOption,
    /// Cluster to use [default: the first in client.toml]
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: Option<String>,
    /// Use only this node's log
    #[arg(long, value_name = "N")]
    pub(crate) node: Option<u16>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum AuditCommand {
    /// Print the audit records, without verifying them
    Show {
        #[command(flatten)]
        logs: Logs,
        /// Start at this sequence number, such as 28 or 0x1c
        #[arg(long, value_name = "SEQ", value_parser = parse_sequence_number, default_value = "0")]
        from: u64,
        /// Format of the records; without this option, a terminal shows a table
        #[arg(long, value_name = "FORMAT", default_value = "text")]
        format: Option<Format>,
        /// Keep printing new records until interrupted
        #[arg(long)]
        follow: bool,
    },
    /// Verify that no record is missing or altered
    #[command(mut_arg("cluster", |cluster| cluster.help("Cluster to verify [default: all in the data directory]")))]
    Verify {
        #[command(flatten)]
        logs: Logs,
        /// First record that must exist; use this if you have archived older log files
        #[arg(long, value_name = "SEQ", value_parser = parse_sequence_number, default_value = "0")]
        from: u64,
        /// Verify this export instead of the logs in the data directory
        #[arg(long, value_name = "FILE")]
        file: Option<PathBuf>,
        /// Also verify that the logs continue from this earlier export
        #[arg(long, value_name = "FILE", conflicts_with = "file")]
        since: Option<PathBuf>,
    },
    /// Export the logs, to verify them later with `audit verify --file`
    Export {
        #[command(flatten)]
        logs: Logs,
        /// Write one file per node to this directory, instead of printing the logs
        #[arg(long, value_name = "DIR")]
        to: Option<PathBuf>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// CloudHSM's format
    Text,
    /// One JSON object per line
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
