//! The options of an exploration, which the `strongroom` command fills in from its command line.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use strongroom_explore::report::Layout;
use strongroom_explore::{Expect, KnownFindings, Selection};

use crate::{Debugger, PreviousExploration};

/// The options of an exploration.
#[derive(Debug)]
#[expect(missing_docs, reason = "`strongroom explore --help` describes the options with these names")]
pub struct Options {
    pub command: Vec<OsString>,
    pub setup: Option<String>,
    pub check: Option<String>,
    pub server: Option<String>,
    pub recovery: Duration,
    pub expect: Expect,
    pub list: bool,
    pub selection: Selection,
    /// This exploration's number, from 1, and the total number of shards.
    pub shard: Option<(usize, usize)>,
    pub budget: Duration,
    pub quick: bool,
    pub fail_on_hints: bool,
    pub no_stacks: bool,
    pub jobs: Option<u16>,
    pub timeout: Option<Duration>,
    pub in_place: bool,
    pub test: Option<String>,
    pub results: Option<String>,
    pub out: PathBuf,
    pub html: Option<PathBuf>,
    pub junit: Option<PathBuf>,
    pub cluster: String,
    pub aws: bool,
    pub jce: bool,
    /// The content of the `--faults` file, which every run loads before its own fault. It's either empty or
    /// ends with a line feed.
    pub faults: String,
    /// The findings that the user has accepted.
    pub known: KnownFindings,
    /// The path of the file of known findings, for messages. The file may not exist.
    pub known_file: PathBuf,
    /// The twin file that `--profile` names, which describes a device for the cluster to imitate.
    pub twin: Option<PathBuf>,
    /// The user's working directory.
    pub directory: PathBuf,
    /// The command line that these options came from. It's saved so that a replay can use the same options.
    pub command_line: Vec<OsString>,
    /// With `--replay` or `--failed`, the previous exploration, whose plans run instead of new plans.
    pub previous: Option<PreviousExploration>,
    /// The debugger or shell in which a finding is replayed.
    pub debugger: Option<Debugger>,
    /// The function that formats progress messages.
    pub layout: Layout,
}

impl Options {
    /// Reports whether a single finding is replayed. A replay doesn't write to the output directory.
    pub(crate) fn is_replay(&self) -> bool {
        self.previous.as_ref().is_some_and(|previous| previous.finding.is_some())
    }
}
