//! What the command changes in a home directory while no daemon runs.

use std::fs;
use std::path::PathBuf;

use strongroom_daemon_control::StoreSettings;
use strongroom_daemon_home::{Home, HomeError, KeyRing, KeySource, files};
use strongroom_store::StoreError;
use strongroom_store::etcd::{AcknowledgedFile, Memo};

use super::{MachinesError, SetupError, SharedStores};

/// Puts new clusters of a home directory into etcd. The daemon must not run.
///
/// # Errors
///
/// [`SetupError`], if etcd can't be used. Then nothing has changed.
pub fn use_etcd(home: &Home, source: &KeySource, settings: &StoreSettings) -> Result<(), SetupError> {
    let _lock = home.take()?;
    let keys = KeyRing::open(home, source)?;
    SharedStores::begin(home, keys.first_root(), settings).map(drop).map_err(SetupError::Etcd)
}

/// Returns the file that exists after somebody has accepted an older state of a cluster in etcd.
pub fn accepted_marker(home: &Home, name: &str) -> PathBuf {
    home.shared().join(format!("{name}.accepted"))
}

/// Returns the file that makes the next start accept an older state of the backup list and the APIs' records.
pub(super) fn accepted_records_marker(home: &Home) -> PathBuf {
    home.shared().join("accepted")
}

/// Returns the clusters in etcd whose older state the next start accepts.
pub fn accepted_clusters(home: &Home) -> Vec<String> {
    names_with(home, ".accepted")
}

/// Returns the clusters in etcd of which this machine has acknowledged changes.
pub fn acknowledged_clusters(home: &Home) -> Vec<String> {
    names_with(home, ".witness")
}

fn names_with(home: &Home, extension: &str) -> Vec<String> {
    let files = fs::read_dir(home.shared()).into_iter().flatten().flatten();
    let mut names: Vec<_> = files
        .filter_map(|file| Some(file.file_name().to_str()?.strip_suffix(extension)?.to_owned()))
        .collect();
    names.sort();
    names
}

/// Makes the next start accept the state that etcd has of these clusters and of all other records, even if
/// it's older than what this machine has acknowledged. The daemon must not run.
///
/// # Errors
///
/// [`SetupError`], also if this machine has acknowledged nothing of such a cluster.
pub fn accept_older(home: &Home, clusters: &[String]) -> Result<(), SetupError> {
    let _lock = home.take()?;
    let mark = |path: PathBuf| {
        files::replace(&path, b"", files::PRIVATE).map_err(|error| HomeError::io("write", &path, error))
    };

    for cluster in clusters {
        let memo = home.shared_commit_marker(cluster);
        if !memo.exists() {
            return Err(MachinesError::NothingAcknowledged { cluster: cluster.clone() }.into());
        }
        mark(accepted_marker(home, cluster))?;

        // An intact memo stays, so that the start can tell a lost cluster from a deleted one.
        if matches!(AcknowledgedFile::new(&memo).read(), Err(StoreError::Damaged { .. })) {
            fs::remove_file(&memo).map_err(|error| HomeError::io("remove", &memo, error))?;
        }
    }
    Ok(mark(accepted_records_marker(home))?)
}
