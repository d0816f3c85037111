//! The arguments of `strongroom trace` and `strongroom console`, which show the PKCS#11 calls of
//! applications.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use strongroom_text::socket_address;

use super::{Choice, ClusterArgs, HomeOption};

pub(super) const HELP: &str = "\
Examples:
  strongroom trace record > calls.jsonl     record a trace until Ctrl-C
  strongroom trace summary calls.jsonl      summarize the trace
  strongroom trace errors                   show why recent calls failed

To trace a single application, set STRONGROOM_TRACE=calls.jsonl in its environment. Traces never contain
passwords, keys or data.";

#[derive(Debug, Subcommand)]
pub(crate) enum TraceCommand {
    /// Print the PKCS#11 calls of all applications, until interrupted
    ///
    /// Each call is one line of JSON. Redirect the output to create a trace file for `trace summary` or
    /// `trace plans`.
    Record {
        #[command(flatten)]
        home: HomeOption,
        /// Cluster to use [default: the first in client.toml]
        #[arg(long, value_name = "NAME")]
        cluster: Option<String>,
    },
    /// Show the most recent failed calls, and why they failed
    ///
    /// You don't need to record a trace first, because the daemon remembers the calls that failed in the last
    /// hour.
    Errors {
        /// Number of calls to show
        #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..=1000))]
        last: u16,
        #[command(flatten)]
        selection: ClusterArgs,
    },
    /// Summarize a trace file, and suggest improvements
    Summary {
        /// Trace file, or - to read standard input
        #[arg(value_name = "FILE")]
        file: PathBuf,
    },
    /// Print a fault plan for each way in which the traced calls can fail
    ///
    /// These are the plans that `strongroom explore` tries. The default failures are error, outage,
    /// lost-reply, logout, throttled and stale.
    ///
    /// Without FILE, the command records a trace itself. It prints one line when it's ready, and prints the
    /// plans when standard input is closed. The test fixtures use this mode.
    Plans {
        /// Trace file, or - to read standard input
        #[arg(value_name = "FILE")]
        file: Option<PathBuf>,
        #[command(flatten)]
        home: HomeOption,
        /// Cluster to use [default: the first in client.toml]
        #[arg(long, value_name = "NAME", conflicts_with = "file")]
        cluster: Option<String>,
        #[command(flatten)]
        choice: Choice,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Console {
    #[command(flatten)]
    pub(crate) home: HomeOption,
    /// Loopback address to listen on; port 0 picks a free port
    #[arg(long, value_name = "ADDRESS", value_parser = socket_address, default_value = "127.0.0.1:0")]
    pub(crate) listen: SocketAddr,
    /// Stop the console, and discard its address and access token
    #[arg(long, conflicts_with = "listen")]
    pub(crate) stop: bool,
}
