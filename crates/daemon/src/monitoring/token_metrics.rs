//! The metrics of tokens in SoftHSM mode, for the metrics server of `strongroom run`.
//!
//! Each token has its own daemon, which saves its metrics in the run's directory so that they outlast the
//! daemon. The run's own daemon reads these files, and adds up the ones for the same slot.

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

const EXTENSION: &str = "figures";

/// Saves the metrics of a token's daemon, once a run has requested them.
#[derive(Default)]
pub(crate) struct Exporter {
    file: Mutex<Option<PathBuf>>,
}

/// The content of a metrics file.
#[derive(Serialize, Deserialize)]
struct Saved {
    /// The home directory of the token's daemon, whose name identifies the slot.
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
            let content = serde_json::to_vec(&saved).expect("a token's home directory has an ASCII name");
            // Writing fails if the run has ended and deleted its directory, which is harmless.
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

    // A status request makes a token's daemon save its metrics. The request fails if that daemon has exited,
    // but then it has already saved them.
    for home in read(&directory).map(|(_, saved)| saved.home).collect::<BTreeSet<_>>() {
        let _ = call::<Status>(&Home::new(home), ControlRequest::Status);
    }

    let mut tokens = BTreeMap::new();
    for (slot, Saved { mut metrics, .. }) in read(&directory) {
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

/// Returns the saved metrics with their slots, oldest first.
fn read(directory: &Path) -> impl Iterator<Item = (u64, Saved)> {
    let mut paths = entries(directory).unwrap_or_default();
    paths.retain(|path| path.extension() == Some(EXTENSION.as_ref()));
    paths.sort_by_cached_key(|path| files::stamp(path).ok().map(|stamp| stamp.changed));

    paths.into_iter().filter_map(|path| {
        let saved: Saved = serde_json::from_slice(&files::read_regular(&path, 1).ok()?).ok()?;
        Some((homes::slot_of(&saved.home)?, saved))
    })
}
