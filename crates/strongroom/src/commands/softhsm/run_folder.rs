//! The folder through which `run` and `explore` give their options to the tokens of their command.
//!
//! The module finds it in the environment, and names it to each token's daemon. That daemon reads the
//! [`Options`], and leaves a [`Report`].

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use strongroom_crypto::random;
use strongroom_daemon_control::FaultPlanStatus;
use strongroom_daemon_home::files::PUBLIC;
use strongroom_daemon_home::{Home, make_directory};
use strongroom_model::{HsmType, Profile, hex};
use strongroom_os::files::{read_regular, set_mode};
use strongroom_wire::token_gate::NODES;

use super::{file_failure, homes};
use crate::args::NewCluster;
use crate::error::CliError;

const OPTIONS_FILE: &str = "options";
const REPORT_EXTENSION: &str = "token";
/// The largest of these files, in MiB.
const MAX_MIB: u64 = 16;

/// The folder of one run.
#[derive(Clone, Debug)]
pub(crate) struct RunFolder(pub(crate) PathBuf);

/// What a run wants of each token.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Options {
    /// The source and the text of a fault plan.
    pub(crate) plan: Option<(String, String)>,
    pub(crate) capacity: Option<HsmType>,
    pub(crate) console: bool,
    /// The `client.toml` with the twin and the options of `--client`.
    pub(crate) client_config: Option<PathBuf>,
}

/// What a token's daemon tells the run.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) directory: String,
    pub(crate) home: PathBuf,
    /// The address of the console.
    pub(crate) console: Option<String>,
    /// What became of the plan, once the daemon has ended.
    pub(crate) plan: Option<FaultPlanStatus>,
}

impl Options {
    /// Returns the options that follow from those of the run's own cluster, without its plan.
    pub(crate) fn of(new: &NewCluster, home: &Home, has_client_options: bool) -> Self {
        let client_config = (has_client_options || new.twin_file().is_some()).then(|| home.client_config());
        Self { capacity: new.capacity, client_config, ..Self::default() }
    }
}

impl RunFolder {
    /// Creates the folder in a run's home directory. The command's programs may run as any user, so all can
    /// write there, but only those with the variable know its name.
    pub(crate) fn create(home: &Home, options: &Options) -> Result<Self, CliError> {
        let folder = home.path().join(format!("softhsm-{}", hex(&random::bytes::<12>())));
        if strongroom_os::IS_LINUX {
            make_directory(&folder, 0o1733)?;
            write(&folder.join(OPTIONS_FILE), options)?;
        }
        Ok(Self(folder))
    }

    /// Returns the options; `None` after the run's end.
    pub(super) fn options(&self) -> Option<Options> {
        read(&self.0.join(OPTIONS_FILE))
    }

    /// Writes this daemon's report.
    pub(super) fn write(&self, report: &Report) -> Result<(), CliError> {
        write(&self.0.join(format!("{}.{REPORT_EXTENSION}", std::process::id())), report)
    }

    /// Returns a report for each daemon that the command has used.
    pub(crate) fn reports(&self) -> Vec<Report> {
        let paths = fs::read_dir(&self.0).into_iter().flatten().flatten().map(|entry| entry.path());
        let files = paths.filter(|path| path.extension().is_some_and(|end| end == REPORT_EXTENSION));
        // Another user's report must not lead to a daemon with real keys.
        files.filter_map(|path| read::<Report>(&path)).filter(|report| homes::is_home(&report.home)).collect()
    }
}

/// Returns a warning if the run's own cluster has a profile or a size that tokens don't get.
pub(crate) fn ignored_options(profile: Profile, nodes: usize) -> Option<&'static str> {
    (profile != Profile::Standard || nodes != usize::from(NODES)).then_some(
        "--profile and --nodes had no effect on the command's SoftHSM tokens: each has two nodes, and the profile standard or a twin.",
    )
}

fn read<T: DeserializeOwned>(path: &Path) -> Option<T> {
    serde_json::from_slice(&read_regular(path, MAX_MIB).ok()?).ok()
}

fn write(path: &Path, value: &impl Serialize) -> Result<(), CliError> {
    let write = || {
        let mut draft = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path))?;
        draft.write_all(&serde_json::to_vec(value)?)?;
        set_mode(draft.path(), PUBLIC)?;
        Ok(draft.persist(path).map(drop)?)
    };
    write().map_err(file_failure("written", path))
}
