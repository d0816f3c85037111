//! Deletes a cluster's files in a crash-safe way. A marker file is written first. If a crash interrupts the
//! deletion, the next start finds the marker, and finishes the deletion before it opens any cluster.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;

use strongroom_daemon_home::{Home, HomeError};
use strongroom_os::files::{flush, flush_directory, remove_tree};

/// The extension of the file that marks a cluster as removed.
const MARKER_EXTENSION: &str = "removing";

/// Durably marks a cluster as removed, so that no later start opens it.
pub(crate) fn mark(home: &Home, name: &str) -> io::Result<()> {
    let marker = marker_path(home, name);
    flush(&File::create(&marker)?, &marker)?;
    flush_directory(&home.clusters())
}

/// Removes a cluster's removal marker.
pub(crate) fn unmark(home: &Home, name: &str) -> io::Result<()> {
    fs::remove_file(marker_path(home, name))?;
    flush_directory(&home.clusters())
}

/// Deletes a cluster's store, and then its removal marker. The audit logs are kept.
pub(crate) fn remove(home: &Home, name: &str) -> io::Result<()> {
    ignore_not_found(fs::remove_file(home.commit_marker(name)))?;
    ignore_not_found(remove_tree(&home.cluster(name)))?;
    flush_directory(&home.clusters())?;
    unmark(home, name)
}

/// Deletes what is left of a removed cluster, before a new cluster with the same name is created. Otherwise
/// the old marker would make the next start delete the new cluster.
pub(crate) fn finish_removal(home: &Home, name: &str) -> io::Result<()> {
    if marker_path(home, name).try_exists()? { remove(home, name) } else { Ok(()) }
}

/// Deletes the files of all clusters that are marked as removed.
pub(crate) fn finish_all(home: &Home) -> Result<(), HomeError> {
    let dir = home.clusters();
    let entries = fs::read_dir(&dir).map_err(|error| HomeError::io("read", &dir, error))?;

    for entry in entries {
        let file_name = entry.map_err(|error| HomeError::io("read", &dir, error))?.file_name();
        let name = file_name.to_str().and_then(|name| name.strip_suffix(MARKER_EXTENSION)?.strip_suffix('.'));
        if let Some(name) = name {
            remove(home, name).map_err(|error| HomeError::io("remove", &home.cluster(name), error))?;
            tracing::info!("deleted the files of the removed cluster {name}");
        }
    }
    Ok(())
}

fn marker_path(home: &Home, name: &str) -> PathBuf {
    home.clusters().join(format!("{name}.{MARKER_EXTENSION}"))
}

fn ignore_not_found(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn startup_removes_only_marked_clusters() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("home"));
        home.prepare().unwrap();
        for name in ["going", "half-gone", "staying"] {
            fs::create_dir(home.cluster(name)).unwrap();
            fs::write(home.cluster(name).join("db"), "content").unwrap();
            fs::write(home.commit_marker(name), "marker").unwrap();
        }
        mark(&home, "going").unwrap();
        mark(&home, "half-gone").unwrap();
        fs::remove_dir_all(home.cluster("half-gone")).unwrap();
        mark(&home, "staying").unwrap();
        unmark(&home, "staying").unwrap();
        finish_all(&home).unwrap();
        let mut left: Vec<_> = fs::read_dir(home.clusters())
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        left.sort();
        assert_eq!(left, ["staying", "staying.witness"]);
    }
}
