//! `restoring.json`. While it exists, the parts that it names may be incomplete.

use std::path::PathBuf;
use std::{fmt, fs};

use serde::{Deserialize, Serialize};
use strongroom_daemon_control::Part;
use strongroom_daemon_home::{Home, HomeError, files};

/// A restore that has begun and not ended.
#[derive(Debug, Serialize, Deserialize)]
pub struct RestoreMarker {
    pub(crate) id: String,
    pub(crate) parts: Vec<Part>,
    /// The file, if it can't be parsed.
    #[serde(skip)]
    damaged: Option<PathBuf>,
}

impl RestoreMarker {
    pub(crate) const fn new(id: String) -> Self {
        Self { id, parts: Vec::new(), damaged: None }
    }

    pub(crate) fn read(home: &Home) -> Option<Self> {
        let text = fs::read(home.restoring()).ok()?;
        match serde_json::from_slice(&text) {
            Ok(marker) => Some(marker),
            Err(_) => Some(Self { damaged: Some(home.restoring()), ..Self::new("a backup".to_owned()) }),
        }
    }

    /// Fails while a restore is unfinished: any restore, or that of one part.
    pub(crate) fn check(home: &Home, part: Option<&Part>) -> Result<(), Self> {
        let marker = Self::read(home).filter(|marker| part.is_none_or(|part| marker.parts.contains(part)));
        marker.map_or(Ok(()), Err)
    }

    /// Writes the file, or removes it if no part is left.
    pub(crate) fn save(&self, home: &Home) -> Result<(), HomeError> {
        let path = home.restoring();
        let text = serde_json::to_vec(self).expect("it has only texts");
        let saved = match self.parts[..] {
            [] => files::remove(&path),
            _ => files::replace(&path, &text, files::PRIVATE),
        };
        saved.map_err(|error| HomeError::io("write", &path, error))
    }
}

impl fmt::Display for RestoreMarker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.damaged {
            None => write!(
                f,
                "the restore of {} was interrupted: run the same `strongroom backup restore` again, which continues it",
                self.id
            ),
            Some(file) => write!(
                f,
                "the marker of a restore is damaged: repeat the last restore, or if that has ended, delete {}",
                file.display()
            ),
        }
    }
}

impl std::error::Error for RestoreMarker {}
