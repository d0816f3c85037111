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
  strongroom explore --list -- ./one-task       the plans and the expected time
  strongroom explore --replay F2                one finding again, with the output of the command
  strongroom explore --replay F2 --under gdb    the same in a debugger
  strongroom explore --test 'pytest {}' --budget 2m -- pytest

The command runs hundreds of times, so it must not send mail or change shared systems. Each run has a cluster, a copy of
the working directory, a TMPDIR, and a free port in STRONGROOM_PORT. It gets the variables of `strongroom run`.

Failures, by round:
  1  error, outage, lost-reply, logout, restart, throttled, stale;
     without a failed call: leading-zero, short-page, other-slot, parallel;
     repeated with --server
  2  removed, no-session-keys, no-key, slow, busy, full; reinitialize with --server or if --failures names it
  3  denied, code, node, broken; hang only if --failures names it

The exit code is 0 without new findings, 2 with some, 1 if the command can't be explored, 3 if
--require-complete isn't met, and 130 after Ctrl-C.";

#[derive(Debug, Args)]
pub(crate) struct Explore {
    /// Shell command that runs once; all runs have its keys and files
    #[arg(long, value_name = "CMD")]
    pub(crate) setup: Option<String>,
    /// Shell command that must succeed whenever the command did
    #[arg(long, value_name = "CMD")]
    pub(crate) check: Option<String>,
    /// Shell command that starts a server; COMMAND is then one request
    #[arg(long, value_name = "CMD", conflicts_with_all = ["test", "results"])]
    pub(crate) server: Option<String>,
    /// Time within which the server must recover [default: 10s]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(crate) recovery: Option<Duration>,
    /// What the command must do when a call fails
    #[arg(long, value_name = "RULE", default_value = "clean")]
    pub(crate) expect: Expect,
    /// Print the plans and the expected time; run only the baseline
    #[arg(long, conflicts_with = "replay")]
    pub(crate) list: bool,
    /// Run one finding of the last exploration again, such as F2
    #[arg(long, value_name = "FINDING", conflicts_with = "failed")]
    pub(crate) replay: Option<String>,
    /// Replay in a debugger, such as gdb, and stop at the failing call
    #[arg(long, value_name = "CMD", requires = "replay", conflicts_with_all = ["failed", "list"])]
    pub(crate) under: Option<String>,
    /// Open a shell with the finding's keys, files and fault
    #[arg(long, requires = "replay", conflicts_with_all = ["under", "failed", "list"])]
    pub(crate) shell: bool,
    /// Rerun only the plans that had findings in the last exploration
    #[arg(long)]
    pub(crate) failed: bool,
    #[command(flatten)]
    pub(crate) choice: Choice,
    // The value is `(K, N)`: shard K of N, numbered from 1.
    /// Run only a part of the plans, such as 1/4
    #[arg(long, value_name = "K/N", value_parser = parse_shard)]
    pub(crate) shard: Option<(usize, usize)>,
    /// Total time limit, such as 90s or 2h [default: 10m]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(crate) budget: Option<Duration>,
    /// Don't spend the rest of the budget on more calls of each group
    #[arg(long, conflicts_with = "thorough")]
    pub(crate) quick: bool,
    /// Exit with 3 if the budget ends before all plans have run
    #[arg(long)]
    pub(crate) require_complete: bool,
    /// Exit with 2 also if there is a hint that isn't known
    #[arg(long)]
    pub(crate) fail_on_hints: bool,
    /// Don't collect stacks, and don't watch processes for crashes
    #[arg(long)]
    pub(crate) no_stacks: bool,
    /// Number of parallel runs [default: one for each core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    pub(crate) jobs: Option<u16>,
    /// Timeout of one run [default: 3 times the baseline, plus 15s]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(crate) timeout: Option<Duration>,
    /// Run in the working directory itself, one run at a time
    #[arg(long)]
    pub(crate) in_place: bool,
    /// Shell command for only the test that made the call: 'pytest {}'
    #[arg(long, value_name = "CMD", value_parser = parse_test_command)]
    pub(crate) test: Option<String>,
    /// JUnit XML that the command writes; * stands for any text
    #[arg(long, value_name = "FILES")]
    pub(crate) results: Option<String>,
    /// File of accepted findings [default: explore-known.toml]
    #[arg(long, value_name = "FILE")]
    pub(crate) known: Option<PathBuf>,
    /// Directory for the results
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
    /// Also serve AWS CloudHSM, KMS and Private CA, and fail their calls
    #[arg(long)]
    pub(crate) aws: bool,
    /// Create the KMS keys of a local-kms seed file; implies --aws
    #[arg(long, value_name = "FILE")]
    pub(crate) kms_seed: Option<PathBuf>,
    /// Let OpenSSL find the engine and provider cloudhsm, and their PIN
    #[arg(long)]
    pub(crate) openssl: bool,
    /// Let the Java provider CloudHSM log in as the crypto user
    #[arg(long)]
    pub(crate) jce: bool,
    /// Set an option of the module in client.toml, such as retry=off
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_setting)]
    pub(crate) client: Vec<(String, strongroom_daemon_home::Setting)>,
    /// Command to run, with its arguments
    #[arg(value_name = "COMMAND", trailing_var_arg = true, required_unless_present_any = ["replay", "failed"])]
    pub(crate) command: Vec<OsString>,
}

/// The options that select the calls and failures for fault plans. `explore` and `trace plans` share them.
#[derive(Debug, Args)]
pub(crate) struct Choice {
    /// Only these functions, such as 'C_Sign*,C_Login,kms:*'
    #[arg(long, value_name = "LIST", value_delimiter = ',', value_parser = function_pattern)]
    calls: Vec<String>,
    /// Only these failures, such as logout,outage
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    failures: Vec<FailureKind>,
    /// Fail every call, instead of one of each group of similar calls
    #[arg(long)]
    thorough: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Expect {
    /// It may fail, but must leave nothing wrong or half done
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
