//! `restoring.json`. While it exists, the parts that it names may be incomplete.

use std::fs;

use serde::{Deserialize, Serialize};
use strongroom_daemon_control::Part;
use strongroom_daemon_home::{Home, HomeError, files};

/// A restore that has begun and not ended.
#[derive(Debug, Serialize, Deserialize, thiserror::Error)]
#[error(
    "the restore of {id} was interrupted: run the same `strongroom backup restore` again, which continues it"
)]
pub struct RestoreMarker {
    pub(crate) id: String,
    pub(crate) parts: Vec<Part>,
}

impl RestoreMarker {
    pub(crate) fn read(home: &Home) -> Option<Self> {
        let text = fs::read(home.restoring()).ok()?;
        let unknown = || Self { id: "a backup".to_owned(), parts: Vec::new() };
        Some(serde_json::from_slice(&text).unwrap_or_else(|_| unknown()))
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
