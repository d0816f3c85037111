//! The arguments of `strongroom explore`, which runs a program repeatedly with one injected fault each time.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use strongroom_explore::{FailureKind, Selection, function_pattern};

use super::NewCluster;
use super::value_parsers::{parse_duration, parse_setting, parse_shard, parse_test_command};

pub(super) const HELP: &str = "\
Examples:
  strongroom explore -- ./one-task
  strongroom explore --setup ./create-keys --check ./verify-signature -- ./sign contract.pdf
  strongroom explore --server './server --port $STRONGROOM_PORT' -- ./one-request
  strongroom explore --aws -- ./encrypt-with-kms
  strongroom explore --list -- ./one-task       print the fault plans and the estimated time
  strongroom explore --replay F2                reproduce finding F2, and show the command's output
  strongroom explore --replay F2 --under gdb    reproduce finding F2 in a debugger
  strongroom explore --test 'pytest {}' --budget 2m -- pytest

COMMAND runs hundreds of times, so it must not send mail or change shared systems. Each run has its own
cluster, its own copy of the working directory, its own TMPDIR, and a free port in STRONGROOM_PORT. The
other environment variables are the same as with `strongroom run`.

The failures are tried in three rounds (docs/reference/explore.md describes each failure):
  1  error, outage, lost-reply, logout, restart, throttled, stale
     with no failed call: leading-zero, short-page, other-slot,
     parallel
     only with --server: repeated
  2  removed, no-session-keys, no-key, slow, busy, full
     only with --server or if listed in --failures: reinitialize
  3  denied, code, node, broken
     only if listed in --failures: hang

Exit codes:
  0    no new findings
  1    COMMAND can't be explored
  2    new findings
  3    the budget ran out, with --require-complete
  130  interrupted by Ctrl-C";

#[derive(Debug, Args)]
pub(crate) struct Explore {
    /// Shell command to run once beforehand; every run starts with the keys and files that it creates
    #[arg(long, value_name = "CMD")]
    pub(crate) setup: Option<String>,
    /// Shell command that verifies the result; it must succeed whenever COMMAND has succeeded
    #[arg(long, value_name = "CMD")]
    pub(crate) check: Option<String>,
    /// Shell command that starts a server to test; COMMAND then sends one request to it
    #[arg(long, value_name = "CMD", conflicts_with_all = ["test", "results"])]
    pub(crate) server: Option<String>,
    /// How long the server may take to recover from a failure [default: 10s]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(crate) recovery: Option<Duration>,
    /// What COMMAND must do when a call fails
    #[arg(long, value_name = "RULE", default_value = "clean")]
    pub(crate) expect: Expect,
    /// Only run COMMAND without faults, then print the fault plans to try and the estimated time
    #[arg(long, conflicts_with = "replay")]
    pub(crate) list: bool,
    /// Reproduce one finding from the last exploration, such as F2
    #[arg(long, value_name = "FINDING", conflicts_with = "failed")]
    pub(crate) replay: Option<String>,
    /// With --replay: run in a debugger, such as gdb, and stop at the failing call
    #[arg(long, value_name = "CMD", requires = "replay", conflicts_with_all = ["failed", "list"])]
    pub(crate) under: Option<String>,
    /// With --replay: open a shell with the finding's keys, files and fault
    #[arg(long, requires = "replay", conflicts_with_all = ["under", "failed", "list"])]
    pub(crate) shell: bool,
    /// Rerun only the fault plans that produced findings in the last exploration
    #[arg(long)]
    pub(crate) failed: bool,
    #[command(flatten)]
    pub(crate) choice: Choice,
    // The value is `(K, N)`: shard K of N, numbered from 1.
    /// Split the fault plans into N shards and run only shard K, such as 1/4
    #[arg(long, value_name = "K/N", value_parser = parse_shard)]
    pub(crate) shard: Option<(usize, usize)>,
    /// Total time limit, such as 90s or 2h [default: 10m]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(crate) budget: Option<Duration>,
    /// Stop after the last round, instead of spending the remaining budget on more calls
    #[arg(long, conflicts_with = "thorough")]
    pub(crate) quick: bool,
    /// Exit with 3 if the budget runs out before all fault plans have run
    #[arg(long)]
    pub(crate) require_complete: bool,
    /// Also exit with 2 for a hint (suspicious behavior that may be intended), unless --known lists it
    #[arg(long)]
    pub(crate) fail_on_hints: bool,
    /// Don't collect stack traces or watch processes for crashes
    #[arg(long)]
    pub(crate) no_stacks: bool,
    /// Number of parallel runs [default: one per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    pub(crate) jobs: Option<u16>,
    /// Time limit for each run; the default is 3 times the duration of the run without faults, plus 15s
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(crate) timeout: Option<Duration>,
    /// Run in the working directory instead of a copy, one run at a time
    #[arg(long)]
    pub(crate) in_place: bool,
    /// Shell command that runs a single test, with {} for its name, such as 'pytest {}'. Each run then
    /// executes only the test that made the failing call
    #[arg(long, value_name = "CMD", value_parser = parse_test_command)]
    pub(crate) test: Option<String>,
    /// JUnit XML reports that COMMAND writes, to count the failed tests; * is a wildcard
    #[arg(long, value_name = "FILES")]
    pub(crate) results: Option<String>,
    /// File that lists the findings you have accepted [default: explore-known.toml]
    #[arg(long, value_name = "FILE")]
    pub(crate) known: Option<PathBuf>,
    /// Directory to write the results to
    #[arg(long, value_name = "DIR", default_value = "explore.out")]
    pub(crate) out: PathBuf,
    /// Also write the report as HTML to this file
    #[arg(long, value_name = "FILE")]
    pub(crate) html: Option<PathBuf>,
    /// Also write the report as JUnit XML to this file
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) new_cluster: NewCluster,
    /// Also serve the AWS CloudHSM, KMS and Private CA APIs, and make their calls fail too
    #[arg(long)]
    pub(crate) aws: bool,
    /// Create the KMS keys that a seed file in the format of local-kms lists; implies --aws
    #[arg(long, value_name = "FILE")]
    pub(crate) kms_seed: Option<PathBuf>,
    /// Set up the `cloudhsm` OpenSSL engine and provider, including their PIN
    #[arg(long)]
    pub(crate) openssl: bool,
    /// Log the `CloudHSM` Java provider in as the crypto user
    #[arg(long)]
    pub(crate) jce: bool,
    /// Set a PKCS#11 module option in client.toml, such as retry=off
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_setting)]
    pub(crate) client: Vec<(String, strongroom_daemon_home::Setting)>,
    /// Command to run, with its arguments
    #[arg(value_name = "COMMAND", trailing_var_arg = true, required_unless_present_any = ["replay", "failed"])]
    pub(crate) command: Vec<OsString>,
}

/// The options that select the calls and failures for fault plans. `explore` and `trace plans` share them.
#[derive(Debug, Args)]
pub(crate) struct Choice {
    /// Fail only calls to these functions, such as 'C_Sign*,C_Login,kms:*'
    #[arg(long, value_name = "LIST", value_delimiter = ',', value_parser = function_pattern)]
    calls: Vec<String>,
    /// Try only these failures, such as logout,outage
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    failures: Vec<FailureKind>,
    /// Fail every call, instead of one call from each group of similar calls
    #[arg(long)]
    thorough: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Expect {
    /// It may fail, but must not leave wrong or incomplete results
    Clean,
    /// It must succeed, unless the HSM stays unreachable
    Success,
}

impl Choice {
    /// Returns the selection of calls and failures that the options describe. It assumes that the explored
    /// program runs without `--server`.
    pub(crate) fn selection(&self) -> Selection {
        Selection {
            calls: self.calls.clone(),
            failures: self.failures.clone(),
            thorough: self.thorough,
            has_server: false,
        }
    }
}
