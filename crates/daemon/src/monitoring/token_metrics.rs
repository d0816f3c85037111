//! The metrics of tokens in SoftHSM mode (in which Strongroom replaces SoftHSM), for the metrics server of
//! `strongroom run`.
//!
//! Each token has its own daemon, which may exit and be started again during a run. Such a daemon therefore
//! saves its metrics in a file in the run's directory. The run's own daemon reads these files, and adds up
//! those that belong to the same slot.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use strongroom_daemon_control::{ControlRequest, Status, call};
use strongroom_daemon_home::Home;
use strongroom_daemon_home::files::PUBLIC;
use strongroom_monitor::ClusterMetrics;
use strongroom_os::files;
use strongroom_softhsm_files::files::entries;
use strongroom_softhsm_files::homes;
use strongroom_wire::token_gate::{CLUSTER, RUN_DIRECTORY_PREFIX};

use super::metrics::cluster_metrics;
use crate::manager::ClusterManager;

/// The extension of a metrics file, whose stem is the ID of the daemon's process.
const EXTENSION: &str = "figures";
const MAX_FILE_MIB: u64 = 1;

/// Saves the metrics of a token's daemon, once a run has requested them.
#[derive(Default)]
pub(crate) struct Exporter {
    file: Mutex<Option<PathBuf>>,
}

/// The content of a metrics file.
#[derive(Serialize, Deserialize)]
struct Saved {
    /// The data directory of the token's daemon, whose name identifies the slot.
    home: PathBuf,
    #[serde(rename = "figures")]
    metrics: ClusterMetrics,
}

impl Exporter {
    /// Starts measuring calls, and saves the metrics in `directory` from now on.
    pub(crate) fn start(&self, manager: &ClusterManager, directory: &Path) {
        manager.shared_state().set_measured(true);
        *self.file.lock() = Some(directory.join(format!("{}.{EXTENSION}", std::process::id())));
        self.save(manager);
    }

    /// Saves the current metrics. Does nothing before [`Self::start`].
    pub(crate) fn save(&self, manager: &ClusterManager) {
        if let Some(file) = &*self.file.lock()
            && let Ok(service) = manager.service(CLUSTER)
        {
            let saved =
                Saved { home: manager.home().path().to_owned(), metrics: cluster_metrics(manager, &service) };
            let content = serde_json::to_vec(&saved).expect("a token's data directory has an ASCII name");
            // Ignore an error. Writing fails once the run has ended and deleted its directory.
            let _ = files::replace(file, &file.with_extension("new"), &content, PUBLIC);
        }
    }
}

/// Returns the metrics of each token that the run's command has used.
pub(super) fn collect(home: &Home) -> Vec<ClusterMetrics> {
    let Some(directory) = entries(home.path()).into_iter().flatten().find(|path| is_run_directory(path))
    else {
        return Vec::new();
    };

    // Request the status from each token's daemon, because that makes the daemon save its current metrics.
    // The request fails if the daemon has exited, but then it has already saved its final metrics.
    for home in read_saved(&directory).map(|(_, saved)| saved.home).collect::<BTreeSet<_>>() {
        let _ = call::<Status>(&Home::new(home), ControlRequest::Status);
    }

    let mut tokens = BTreeMap::new();
    for (slot, Saved { mut metrics, .. }) in read_saved(&directory) {
        metrics.name = format!("softhsm-{slot}");
        if let Some(earlier) = tokens.remove(&slot) {
            metrics.add_counters(earlier);
        }
        tokens.insert(slot, metrics);
    }
    tokens.into_values().collect()
}

fn is_run_directory(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(RUN_DIRECTORY_PREFIX))
}

/// Returns the saved metrics with their slots, oldest first. Files that can't be read are skipped.
fn read_saved(directory: &Path) -> impl Iterator<Item = (u64, Saved)> {
    let mut paths = entries(directory).unwrap_or_default();
    paths.retain(|path| path.extension() == Some(EXTENSION.as_ref()));
    paths.sort_by_cached_key(|path| files::stamp(path).ok().map(|stamp| stamp.changed));

    paths.into_iter().filter_map(|path| {
        let saved: Saved = serde_json::from_slice(&files::read_regular(&path, MAX_FILE_MIB).ok()?).ok()?;
        Some((homes::slot_of(&saved.home)?, saved))
    })
}
