//! The figures of tokens in SoftHSM's place, for the metrics of `strongroom run`.
//!
//! Each daemon of a token keeps its figures in the run's folder, where they outlast it. The run's own daemon
//! adds up those with the same slot.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use strongroom_daemon_control::{ControlRequest, Status, call};
use strongroom_daemon_home::Home;
use strongroom_daemon_home::files::PUBLIC;
use strongroom_monitor::ClusterFigures;
use strongroom_os::files;
use strongroom_softhsm_files::files::entries;
use strongroom_softhsm_files::homes;
use strongroom_wire::token_gate::{CLUSTER, RUN_FOLDER_PREFIX};

use super::metrics::of_cluster;
use crate::manager::ClusterManager;

const EXTENSION: &str = "figures";

/// Writes the figures of a token's daemon, once a run wants them.
#[derive(Default)]
pub(crate) struct Exporter(Mutex<Option<PathBuf>>);

#[derive(Serialize, Deserialize)]
struct Saved {
    home: PathBuf,
    figures: ClusterFigures,
}

impl Exporter {
    pub(crate) fn start(&self, manager: &ClusterManager, directory: &Path) {
        manager.shared_state().set_measured(true);
        *self.0.lock() = Some(directory.join(format!("{}.{EXTENSION}", std::process::id())));
        self.save(manager);
    }

    pub(crate) fn save(&self, manager: &ClusterManager) {
        if let Some(file) = &*self.0.lock()
            && let Ok(service) = manager.service(CLUSTER)
        {
            let saved =
                Saved { home: manager.home().path().to_owned(), figures: of_cluster(manager, &service) };
            let content = serde_json::to_vec(&saved).expect("a token's home directory has an ASCII name");
            // The run may have ended.
            let _ = files::replace(file, &file.with_extension("new"), &content, PUBLIC);
        }
    }
}

/// Returns the figures of each token that the command of a run has used.
pub(super) fn collect(home: &Home) -> Vec<ClusterFigures> {
    let is_run_folder = |path: &PathBuf| {
        path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(RUN_FOLDER_PREFIX))
    };
    let Some(directory) = entries(home.path()).into_iter().flatten().find(is_run_folder) else {
        return Vec::new();
    };

    for home in read(&directory).map(|(_, saved)| saved.home).collect::<BTreeSet<_>>() {
        // A daemon that has ended has saved its figures already.
        let _ = call::<Status>(&Home::new(home), ControlRequest::Status);
    }

    let mut tokens = BTreeMap::new();
    for (slot, Saved { mut figures, .. }) in read(&directory) {
        figures.name = format!("softhsm-{slot}");
        if let Some(earlier) = tokens.remove(&slot) {
            figures.add_counters(earlier);
        }
        tokens.insert(slot, figures);
    }
    tokens.into_values().collect()
}

/// Returns the saved figures with their slots, the oldest first.
fn read(directory: &Path) -> impl Iterator<Item = (u64, Saved)> {
    let mut paths = entries(directory).unwrap_or_default();
    paths.retain(|path| path.extension() == Some(EXTENSION.as_ref()));
    paths.sort_by_cached_key(|path| files::stamp(path).ok().map(|stamp| stamp.changed));

    paths.into_iter().filter_map(|path| {
        let saved: Saved = serde_json::from_slice(&files::read_regular(&path, 1).ok()?).ok()?;
        Some((homes::slot_of(&saved.home)?, saved))
    })
}
