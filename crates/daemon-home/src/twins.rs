//! Stores the files of twins. A *twin* is a cluster that imitates another PKCS#11 device, and its *twin file*
//! describes that device's behavior.
//!
//! The data directory has a copy of each twin file as `twins/CLUSTER/NAME`. The copy keeps the original's
//! name, because the twin's error messages cite that name.

use std::fs;
use std::path::Path;

use crate::setup::HOME_MODE;
use crate::{Home, HomeError, files, make_directory};

const TWINS_DIRECTORY: &str = "twins";
/// Twin files are readable by all users, because the PKCS#11 module reads them in other users' processes.
const TWIN_FILE_MODE: u32 = files::PUBLIC;

impl Home {
    /// Saves a cluster's twin file, and returns its path relative to the data directory.
    ///
    /// # Errors
    ///
    /// [`HomeError::Io`] if the file or its directory can't be created.
    pub fn write_twin(&self, cluster: &str, name: &str, content: &[u8]) -> Result<String, HomeError> {
        let twins_dir = self.path().join(TWINS_DIRECTORY);
        let cluster_dir = twins_dir.join(cluster);
        make_directory(&twins_dir, HOME_MODE)?;
        make_directory(&cluster_dir, HOME_MODE)?;

        // An empty file would be treated as corrupt, so empty content is stored as a newline.
        let content = if content.is_empty() { b"\n" } else { content };
        let path = cluster_dir.join(name);
        files::replace(&path, content, TWIN_FILE_MODE)
            .map_err(|error| HomeError::io("write", &path, error))?;

        Ok(format!("{TWINS_DIRECTORY}/{cluster}/{name}"))
    }

    /// Returns the paths of a cluster's twin files, relative to the data directory. A cluster has more than
    /// one such file only after a restore or a crash.
    pub fn twin_files(&self, cluster: &str) -> Vec<String> {
        let Ok(entries) = fs::read_dir(self.path().join(TWINS_DIRECTORY).join(cluster)) else {
            return Vec::new();
        };
        entries
            .flatten()
            .map(|entry| format!("{TWINS_DIRECTORY}/{cluster}/{}", entry.file_name().display()))
            .collect()
    }

    /// Returns whether any cluster has a twin file in this data directory.
    pub fn has_twin_files(&self) -> bool {
        let Ok(clusters) = fs::read_dir(self.path().join(TWINS_DIRECTORY)) else { return false };
        clusters.flatten().any(|cluster| !self.twin_files(&cluster.file_name().to_string_lossy()).is_empty())
    }

    /// Splits `twins/CLUSTER/NAME` into the cluster and the file name. Returns `None` for any other path,
    /// including one that would escape from the directory.
    pub fn parse_twin_path(path: &str) -> Option<(&str, &str)> {
        let relative = path.strip_prefix(TWINS_DIRECTORY)?.strip_prefix('/')?;
        relative.split_once('/').filter(|(cluster, name)| is_file_name(cluster) && is_file_name(name))
    }
}

/// Returns whether `text` is a single path component other than `.` and `..`.
fn is_file_name(text: &str) -> bool {
    Path::new(text).file_name().is_some_and(|name| name == text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn twin_path_cannot_leave_its_folder() {
        assert_eq!(Home::parse_twin_path("twins/web/a.toml"), Some(("web", "a.toml")));
        for path in ["twins/../root.key", "twins/web/../../x", "twins//etc", "twins/web/", "client.toml"] {
            assert_eq!(Home::parse_twin_path(path), None, "{path}");
        }
    }
}
