//! The directory through which `strongroom run` and `explore` communicate with the daemons of SoftHSM tokens.
//!
//! In SoftHSM mode, each token has its own daemon. The PKCS#11 module finds this directory's path in its
//! environment, and passes it to those daemons. The directory contains these files:
//!
//! - `options`: the run's [`Options`], which the daemons apply.
//! - `PID.token`: the [`Report`] of one daemon.
//! - `SLOT.counts`: the call counts of the run's fault plan; see [`open_call_counts`].
//! - `HASH.cluster`: the cluster options of a nested `strongroom run` or `up`, which a test has started.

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
use strongroom_wire::token_gate::{NODES, RUN_DIRECTORY_PREFIX};

use super::{bookmark, file_error};
use crate::args::NewCluster;
use crate::commands::explore::own_clusters::next_number;
use crate::error::CliError;

const OPTIONS_FILE: &str = "options";
const REPORT_EXTENSION: &str = "token";
/// The maximum size of a JSON file in the directory, in MiB.
const MAX_FILE_MIB: u64 = 16;
/// The directory's mode. All users can create files in it, but only its owner can list it. The sticky bit
/// keeps users from replacing each other's files.
const DIRECTORY_MODE: u32 = 0o1733;
/// The mode of a file that all users can read and write.
const WORLD_WRITABLE: u32 = 0o666;

/// The directory of one run. It's inside the run's temporary data directory, and is deleted with it.
#[derive(Clone, Debug)]
pub(crate) struct RunDirectory(PathBuf);

/// The options of a run that apply to each SoftHSM token that its command uses.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Options {
    /// The fault plan from `--faults`, as `(file name, content)`.
    pub(crate) plan: Option<(String, String)>,
    /// The HSM type whose limits `--capacity` imposes.
    pub(crate) capacity: Option<HsmType>,
    /// Whether each daemon starts a console (`--console`).
    pub(crate) console: bool,
    /// Whether each daemon saves its metrics in the run's directory (`--metrics`).
    pub(crate) metrics: bool,
    /// Whether `--profile` names a twin, which makes the module imitate another device.
    pub(crate) has_twin: bool,
    /// Whether `explore` has created the directory, rather than `run`.
    #[serde(rename = "is_of_explore")]
    pub(crate) belongs_to_explore: bool,
    /// The `client.toml` with the twin and the values of `--client`, if the run has either.
    pub(crate) client_config: Option<PathBuf>,
}

/// What the daemon of a SoftHSM token reports to the run that is using the token.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Report {
    /// The token's directory.
    pub(crate) directory: String,
    /// The daemon's data directory.
    pub(crate) home: PathBuf,
    /// The URL of the daemon's console, if the run has `--console`.
    pub(crate) console: Option<String>,
    /// The final status of the fault plan, which the daemon adds when it exits.
    pub(crate) plan: Option<FaultPlanStatus>,
}

impl Options {
    /// Derives the options for tokens from those of the run's own cluster. The fault plan isn't included.
    pub(crate) fn for_cluster(cluster: &NewCluster, home: &Home, has_client_options: bool) -> Self {
        let has_twin = cluster.twin_file().is_some();
        let client_config = if has_client_options || has_twin { Some(home.client_config()) } else { None };
        Self { capacity: cluster.capacity, has_twin, client_config, ..Self::default() }
    }

    /// Returns whether any option changes the behavior of a token. `belongs_to_explore` alone doesn't.
    pub(super) fn has_effect(&self) -> bool {
        *self != Self { belongs_to_explore: self.belongs_to_explore, ..Self::default() }
    }
}

impl RunDirectory {
    /// Creates the directory in a run's data directory, and saves the options in it. Nothing is created on
    /// systems other than Linux, which have no SoftHSM mode.
    ///
    /// The command's programs may run as any user, so all users can write to the directory. Its name is
    /// random, and known only to processes that have the run's environment.
    pub(crate) fn create(home: &Home, options: &Options) -> Result<Self, CliError> {
        let path = home.path().join(format!("{RUN_DIRECTORY_PREFIX}{}", hex(&random::bytes::<12>())));
        if strongroom_os::IS_LINUX {
            make_directory(&path, DIRECTORY_MODE)?;
            write_json(&path.join(OPTIONS_FILE), options)?;
        }
        Ok(Self(path))
    }

    /// Refers to the directory that a run has created at `path`.
    pub(crate) fn at(path: impl Into<PathBuf>) -> Self {
        Self(path.into())
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    /// Returns the run's options, or `None` if the run has ended.
    pub(super) fn options(&self) -> Option<Options> {
        read_json(&self.0.join(OPTIONS_FILE))
    }

    /// Writes or replaces the report of the daemon that runs in this process.
    pub(super) fn write_report(&self, report: &Report) -> Result<(), CliError> {
        self.save(&format!("{}.{REPORT_EXTENSION}", std::process::id()), report)
    }

    /// Returns the report of each daemon that the run's command has used.
    pub(crate) fn reports(&self) -> Vec<Report> {
        // Accept only reports that name a token's data directory. Other users can write reports, and the run
        // stops the daemons that they name, so a forged report could otherwise stop a daemon with real keys.
        self.read_all::<Report>(REPORT_EXTENSION).filter(|report| homes::is_home(&report.home)).collect()
    }

    /// Writes a JSON file into the directory. The file is world-readable, because the run may belong to a
    /// different user.
    pub(crate) fn save(&self, name: &str, value: &impl Serialize) -> Result<(), CliError> {
        write_json(&self.0.join(name), value)
    }

    /// Parses all JSON files that have the given extension, and skips invalid ones.
    pub(crate) fn read_all<T: DeserializeOwned>(&self, extension: &str) -> impl Iterator<Item = T> {
        let paths = fs::read_dir(&self.0).into_iter().flatten().flatten().map(|entry| entry.path());
        paths
            .filter(move |path| path.extension() == Some(extension.as_ref()))
            .filter_map(|path| read_json(&path))
    }

    /// Deletes the [`bookmark`]s that point at this run, so that daemons that start later don't apply its
    /// options.
    pub(crate) fn remove_bookmarks(&self) {
        for report in self.reports() {
            let token = Path::new(&report.directory);
            if bookmark::read(token).is_some_and(|run| run.directory == self.0) {
                bookmark::remove(token);
            }
        }
    }
}

/// Opens the file with a fault plan's call counts for the slot ID `slot`. The file is shared by all daemons
/// whose tokens have that ID.
pub(super) fn open_call_counts(directory: &Path, slot: u64) -> Result<File, CliError> {
    let path = directory.join(format!("{slot}.counts"));
    open_shared_file(&path).map_err(file_error("opened", &path))
}

/// Opens a file that the daemons of all users can read and write, and creates it if necessary.
fn open_shared_file(path: &Path) -> io::Result<File> {
    // Only the file's creator sets its mode. Any real error recurs when the file is opened below.
    if File::create_new(path).is_ok() {
        set_mode(path, WORLD_WRITABLE)?;
    }
    let file = File::options().read(true).write(true).open(path)?;

    // Accept only a regular file. Another user could have put a symbolic link at the path, to make this
    // daemon write to a different file.
    if !path.symlink_metadata()?.is_file() || !is_at(&file, path) {
        return Err(io::Error::other("it isn't a regular file"));
    }
    Ok(file)
}

/// Returns the number by which `explore` identifies the tokens with the slot ID `slot`. The first call for a
/// slot ID assigns the next free cluster number, and saves it in the directory `exploration`.
pub(super) fn get_or_assign_cluster_number(exploration: &Path, slot: u64) -> Result<u32, CliError> {
    let path = cluster_number_file(exploration, slot);
    if let Some(number) = read_json(&path) {
        return Ok(number);
    }

    let number = next_number(exploration)?;
    write_json(&path, &number)?;
    Ok(number)
}

/// Returns the path at which [`get_or_assign_cluster_number`] saves the number for a slot ID.
pub(super) fn cluster_number_file(exploration: &Path, slot: u64) -> PathBuf {
    exploration.join(format!("{slot}.number"))
}

/// Returns a warning if the run's own cluster has a profile or a node count that SoftHSM tokens can't have.
pub(crate) fn ignored_options_warning(profile: Profile, node_count: usize) -> Option<String> {
    if profile == Profile::Standard && node_count == usize::from(NODES) {
        return None;
    }

    let warning = "--profile and --nodes had no effect on the command's SoftHSM tokens: each token has two \
                   nodes, and uses the standard profile or a twin.";
    Some(warning.to_owned())
}

fn read_json<T: DeserializeOwned>(path: &Path) -> Option<T> {
    serde_json::from_slice(&read_regular(path, MAX_FILE_MIB).ok()?).ok()
}

fn write_json(path: &Path, value: &impl Serialize) -> Result<(), CliError> {
    write_json_atomically(path, value).map_err(file_error("written", path))
}

fn write_json_atomically(path: &Path, value: &impl Serialize) -> io::Result<()> {
    let mut temporary = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path))?;
    temporary.write_all(&serde_json::to_vec(value)?)?;
    set_mode(temporary.path(), PUBLIC)?;
    temporary.persist(path)?;
    Ok(())
}
