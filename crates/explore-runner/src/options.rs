//! What to explore, and how.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use strongroom_explore::report::Layout;
use strongroom_explore::{Expect, Known, Selection};

use crate::{Debugger, Earlier};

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
    /// The fault plan that all runs have beside their own fault. It's empty, or ends with a line feed.
    pub faults: String,
    /// The accepted findings.
    pub known: Known,
    /// Their file, which needn't exist.
    pub known_file: PathBuf,
    /// The file of the cluster's twin.
    pub twin: Option<PathBuf>,
    /// The user's working directory.
    pub directory: PathBuf,
    /// The command line with these options, which is saved for replays.
    pub command_line: Vec<OsString>,
    /// What to repeat, instead of making plans.
    pub earlier: Option<Earlier>,
    /// What the repeated finding is opened in.
    pub debugger: Option<Debugger>,
    /// Formats a line of the progress.
    pub layout: Layout,
}

impl Options {
    /// Reports whether one finding is repeated, which writes no results.
    pub(crate) fn is_replay(&self) -> bool {
        self.earlier.as_ref().is_some_and(|earlier| earlier.finding.is_some())
    }
}
