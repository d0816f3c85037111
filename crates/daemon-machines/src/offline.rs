//! Changes how a data directory uses etcd, while no daemon runs. The `strongroom` command calls these
//! functions.
//!
//! For each cluster in etcd, a local *commit marker* identifies the last change that this machine has
//! acknowledged. A daemon rejects a cluster whose state in etcd is older than that. To override this check,
//! the command leaves *accepted markers* for the daemon's next start.

use std::fs;
use std::path::{Path, PathBuf};

use strongroom_daemon_control::StoreSettings;
use strongroom_daemon_home::{Home, HomeError, KeyRing, KeySource, files};
use strongroom_store::StoreError;
use strongroom_store::etcd::{AcknowledgedFile, CheckpointMarker};

use super::{MachinesError, SetupError, SharedStores};

/// Sets up a data directory to store new clusters in etcd. No daemon may be running in that directory.
///
/// # Errors
///
/// [`SetupError::Etcd`] if etcd can't be used. The data directory's settings are unchanged in that case.
pub fn use_etcd(home: &Home, source: &KeySource, settings: &StoreSettings) -> Result<(), SetupError> {
    let _lock = home.acquire_lock()?;
    let keys = KeyRing::open(home, source)?;
    SharedStores::set_up(home, keys.first_root(), settings)?;
    Ok(())
}

/// Makes the daemon's next start accept etcd's current state, even if it's older than what this machine has
/// acknowledged. This applies to `clusters`, to the APIs' records, and to the list of backups. No daemon may
/// be running in the data directory.
///
/// # Errors
///
/// Fails if the data directory can't be written, or if this machine has no commit marker for one of
/// `clusters`.
pub fn accept_older(home: &Home, clusters: &[String]) -> Result<(), SetupError> {
    let _lock = home.acquire_lock()?;

    for cluster in clusters {
        let commit_marker = home.shared_commit_marker(cluster);
        if !commit_marker.exists() {
            return Err(MachinesError::NothingAcknowledged { cluster: cluster.clone() }.into());
        }
        create_marker(&accepted_marker(home, cluster))?;

        // Remove the commit marker only if it's corrupt. The next start uses an intact marker to distinguish
        // a lost cluster from a deleted cluster.
        if matches!(AcknowledgedFile::new(&commit_marker).read(), Err(StoreError::Damaged { .. })) {
            fs::remove_file(&commit_marker)
                .map_err(|error| HomeError::io("remove", &commit_marker, error))?;
        }
    }

    create_marker(&accepted_records_marker(home))?;
    Ok(())
}

/// Returns the path of the marker that exists after a user has accepted an older state of a cluster in etcd.
pub fn accepted_marker(home: &Home, name: &str) -> PathBuf {
    home.shared().join(format!("{name}.accepted"))
}

/// Returns the path of the marker that makes the next start accept an older state of the APIs' records and of
/// the list of backups.
pub(super) fn accepted_records_marker(home: &Home) -> PathBuf {
    home.shared().join("accepted")
}

/// Returns the names of the clusters in etcd whose older state the next start will accept.
pub fn accepted_clusters(home: &Home) -> Vec<String> {
    clusters_with_marker(home, ".accepted")
}

/// Returns the names of the clusters in etcd for which this machine has a commit marker.
pub fn acknowledged_clusters(home: &Home) -> Vec<String> {
    clusters_with_marker(home, ".witness")
}

/// Returns the sorted names of the clusters that have a marker file. In the data directory, such a file is
/// `etcd/NAME` followed by `suffix`.
fn clusters_with_marker(home: &Home, suffix: &str) -> Vec<String> {
    let Ok(entries) = fs::read_dir(home.shared()) else { return Vec::new() };

    let mut names: Vec<_> = entries
        .flatten()
        .filter_map(|entry| Some(entry.file_name().to_str()?.strip_suffix(suffix)?.to_owned()))
        .collect();
    names.sort();
    names
}

fn create_marker(path: &Path) -> Result<(), HomeError> {
    files::replace(path, b"", files::PRIVATE).map_err(|error| HomeError::io("write", path, error))
}
