//! The copies of twins' files: `twins/CLUSTER/NAME`. They keep their names, which refusals cite.

use std::fs;
use std::path::Path;

use crate::{HOME_MODE, Home, HomeError, files, make_directory};

const FOLDER: &str = "twins";
/// The modules in other users' programs read the files.
const MODE: u32 = files::PUBLIC;

impl Home {
    /// Saves the file of a cluster's twin, and returns its path from the home directory.
    ///
    /// # Errors
    ///
    /// If the file can't be written.
    pub fn write_twin(&self, cluster: &str, name: &str, content: &[u8]) -> Result<String, HomeError> {
        let folder = self.path().join(FOLDER);
        make_directory(&folder, HOME_MODE)?;
        make_directory(&folder.join(cluster), HOME_MODE)?;
        let path = folder.join(cluster).join(name);
        // An empty file counts as damaged.
        let content = if content.is_empty() { b"\n" } else { content };
        files::replace(&path, content, MODE).map_err(|error| HomeError::io("write", &path, error))?;
        Ok(format!("{FOLDER}/{cluster}/{name}"))
    }

    /// Returns the paths of a cluster's files from the home directory. Only a restore or a crash leaves more
    /// than one.
    pub fn twin_files(&self, cluster: &str) -> Vec<String> {
        let entries = fs::read_dir(self.path().join(FOLDER).join(cluster)).into_iter().flatten().flatten();
        entries.map(|entry| format!("{FOLDER}/{cluster}/{}", entry.file_name().display())).collect()
    }

    /// Returns whether the file of any cluster's twin is saved here.
    pub fn has_twin_files(&self) -> bool {
        let mut clusters = fs::read_dir(self.path().join(FOLDER)).into_iter().flatten().flatten();
        clusters.any(|cluster| !self.twin_files(&cluster.file_name().to_string_lossy()).is_empty())
    }

    /// Returns the cluster and the name in a path that [`Self::write_twin`] could have returned.
    pub fn parse_twin_path(path: &str) -> Option<(&str, &str)> {
        let is_name = |part: &str| Path::new(part).file_name().is_some_and(|name| name == part);
        path.strip_prefix(FOLDER)?
            .strip_prefix('/')?
            .split_once('/')
            .filter(|(cluster, name)| is_name(cluster) && is_name(name))
    }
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
