//! The file `restoring.json`, which exists while a restore is unfinished. It names the [`Part`]s (clusters
//! and API records) that are being restored. These may be incomplete, so the daemon must not rely on them.

use std::path::PathBuf;
use std::{fmt, fs};

use serde::{Deserialize, Serialize};
use strongroom_daemon_control::Part;
use strongroom_daemon_home::{Home, HomeError, files};

/// A restore that has started but not finished. It's also the error for operations that must wait for the
/// restore.
#[derive(Debug, Serialize, Deserialize)]
pub struct RestoreMarker {
    /// The ID of the backup that is being restored.
    pub(crate) id: String,
    pub(crate) parts: Vec<Part>,
    /// The path of the marker file, if the file can't be parsed.
    #[serde(skip)]
    corrupt_file: Option<PathBuf>,
}

impl RestoreMarker {
    pub(crate) const fn new(id: String) -> Self {
        Self { id, parts: Vec::new(), corrupt_file: None }
    }

    /// Reads the marker, or returns `None` if there is none. A corrupt file still counts as a marker, without
    /// parts.
    pub(crate) fn read(home: &Home) -> Option<Self> {
        let text = fs::read(home.restoring()).ok()?;
        match serde_json::from_slice(&text) {
            Ok(marker) => Some(marker),
            Err(_) => Some(Self { corrupt_file: Some(home.restoring()), ..Self::new("a backup".to_owned()) }),
        }
    }

    /// Fails while any restore is unfinished.
    pub(crate) fn check_any(home: &Home) -> Result<(), Self> {
        match Self::read(home) {
            Some(marker) => Err(marker),
            None => Ok(()),
        }
    }

    /// Fails while the restore of `part` is unfinished.
    pub(crate) fn check_part(home: &Home, part: &Part) -> Result<(), Self> {
        match Self::read(home) {
            Some(marker) if marker.parts.contains(part) => Err(marker),
            _ => Ok(()),
        }
    }

    /// Writes the file, or removes it if no part is left.
    pub(crate) fn save(&self, home: &Home) -> Result<(), HomeError> {
        let path = home.restoring();
        let text = serde_json::to_vec(self).expect("it has only texts");

        let saved = if self.parts.is_empty() {
            files::remove(&path)
        } else {
            files::replace(&path, &text, files::PRIVATE)
        };
        saved.map_err(|error| HomeError::io("write", &path, error))
    }
}

impl fmt::Display for RestoreMarker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.corrupt_file {
            None => write!(
                f,
                "the restore of {} was interrupted: run the same `strongroom backup restore` command again \
                 to resume it",
                self.id
            ),
            Some(file) => write!(
                f,
                "the file that marks an unfinished restore is damaged: repeat the last restore or, if that \
                 restore has finished, delete {}",
                file.display()
            ),
        }
    }
}

impl std::error::Error for RestoreMarker {}
