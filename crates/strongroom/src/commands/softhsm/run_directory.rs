//! The folder through which `run` and `explore` give their options to the tokens of their command.
//!
//! The module finds it in the environment, and names it to each token's daemon. That daemon reads the
//! [`Options`], and leaves a [`Report`]. The clusters of test kits leave their options in the folder, too.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use strongroom_crypto::random;
use strongroom_daemon_control::FaultPlanStatus;
use strongroom_daemon_home::files::PUBLIC;
use strongroom_daemon_home::{Home, make_directory};
use strongroom_model::{HsmType, Profile, hex};
use strongroom_os::files::{is_at, read_regular, set_mode};
use strongroom_softhsm_files::homes;
use strongroom_wire::token_gate::{NODES, RUN_FOLDER_PREFIX};

use super::{bookmark, file_failure};
use crate::args::NewCluster;
use crate::commands::explore::own_clusters::next_number;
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
#[serde(default)]
pub(crate) struct Options {
    /// The source and the text of a fault plan.
    pub(crate) plan: Option<(String, String)>,
    pub(crate) capacity: Option<HsmType>,
    pub(crate) console: bool,
    pub(crate) metrics: bool,
    pub(crate) has_twin: bool,
    /// Whether programs without an exploration's folder belong to its `--setup`, which the folder outlasts.
    pub(crate) is_of_explore: bool,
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
        let has_twin = new.twin_file().is_some();
        let client_config = (has_client_options || has_twin).then(|| home.client_config());
        Self { capacity: new.capacity, has_twin, client_config, ..Self::default() }
    }

    pub(super) fn has_effect(&self) -> bool {
        *self != Self { is_of_explore: self.is_of_explore, ..Self::default() }
    }
}

impl RunFolder {
    /// Creates the folder in a run's home directory. The command's programs may run as any user, so all can
    /// write there, but only those with the variable know its name.
    pub(crate) fn create(home: &Home, options: &Options) -> Result<Self, CliError> {
        let folder = home.path().join(format!("{RUN_FOLDER_PREFIX}{}", hex(&random::bytes::<12>())));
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
        self.save(&format!("{}.{REPORT_EXTENSION}", std::process::id()), report)
    }

    /// Writes a JSON file that the run can read, whoever its user is.
    pub(crate) fn save(&self, name: &str, value: &impl Serialize) -> Result<(), CliError> {
        write(&self.0.join(name), value)
    }

    /// Returns the content of each valid JSON file with an extension.
    pub(crate) fn files<T: DeserializeOwned>(&self, extension: &str) -> impl Iterator<Item = T> {
        let paths = fs::read_dir(&self.0).into_iter().flatten().flatten().map(|entry| entry.path());
        paths.filter(move |path| path.extension() == Some(extension.as_ref())).filter_map(|path| read(&path))
    }

    /// Keeps later daemons from joining the run.
    pub(crate) fn remove_bookmarks(&self) {
        for report in self.reports() {
            let token = Path::new(&report.directory);
            if bookmark::read(token).is_some_and(|run| run.folder == self.0) {
                bookmark::remove(token);
            }
        }
    }

    /// Returns a report for each daemon that the command has used.
    pub(crate) fn reports(&self) -> Vec<Report> {
        // Another user's report must not lead to a daemon with real keys.
        self.files::<Report>(REPORT_EXTENSION).filter(|report| homes::is_home(&report.home)).collect()
    }
}

/// Opens the file in which the daemons of the tokens with a slot count their calls.
pub(super) fn counts(folder: &Path, slot: u64) -> Result<File, CliError> {
    let path = folder.join(format!("{slot}.counts"));
    let open = || {
        if File::create_new(&path).is_ok() {
            set_mode(&path, 0o666)?;
        }
        let file = File::options().read(true).write(true).open(&path)?;
        let is_own_file = path.symlink_metadata()?.is_file() && is_at(&file, &path);
        if is_own_file { Ok(file) } else { Err(io::Error::other("it isn't a regular file")) }
    };
    open().map_err(file_failure("opened", &path))
}

/// Returns the number under which `explore` knows the tokens with a slot. The first of them takes one.
pub(super) fn number(exploration: &Path, slot: u64) -> Result<u32, CliError> {
    let path = number_file(exploration, slot);
    if let Some(number) = read(&path) {
        return Ok(number);
    }

    let number = next_number(exploration)?;
    write(&path, &number).map(|()| number)
}

pub(super) fn number_file(exploration: &Path, slot: u64) -> PathBuf {
    exploration.join(format!("{slot}.number"))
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
