//! The arguments of `strongroom trace` and `strongroom console`, which show the PKCS#11 calls of
//! applications.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use strongroom_text::socket_address;

use super::{Choice, ClusterArgs, HomeOption};

pub(super) const HELP: &str = "\
Examples:
  strongroom trace record > calls.jsonl     record until Ctrl-C
  strongroom trace summary calls.jsonl
  strongroom trace errors                   the last calls that failed, and why

To record one application only, name a file in its environment: STRONGROOM_TRACE=calls.jsonl. Recordings have no
passwords, keys or data.";

#[derive(Debug, Subcommand)]
pub(crate) enum TraceCommand {
    /// Print the PKCS#11 calls of all applications, until interrupted
    ///
    /// Each call is a line of JSON.
    Record {
        #[command(flatten)]
        home: HomeOption,
        /// Name of the cluster [default: the first in client.toml]
        #[arg(long, value_name = "NAME")]
        cluster: Option<String>,
    },
    /// Show the last calls that failed, with the reasons
    ///
    /// This needs no recording: the daemon keeps the failed calls of the last hour.
    Errors {
        /// Number of calls to show
        #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..=1000))]
        last: u16,
        #[command(flatten)]
        selection: ClusterArgs,
    },
    /// Summarize an application's calls, and suggest improvements
    Summary {
        /// Recording; - reads standard input
        #[arg(value_name = "FILE")]
        file: PathBuf,
    },
    /// Print a fault plan for each failure of the recorded calls
    ///
    /// These are the plans that `strongroom explore` tries, by default error, outage, lost-reply, logout,
    /// throttled and stale. Without a file, it prints a line when it has begun to record, and the plans when
    /// standard input ends. The test kits use this.
    Plans {
        /// Recording; - reads standard input
        #[arg(value_name = "FILE")]
        file: Option<PathBuf>,
        #[command(flatten)]
        home: HomeOption,
        /// Name of the cluster [default: the first in client.toml]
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
    /// Stop the console, and forget its address and token
    #[arg(long, conflicts_with = "listen")]
    pub(crate) stop: bool,
}
