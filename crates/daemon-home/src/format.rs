//! Reads and upgrades `format.json`, which records the storage format of the whole data directory.

use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use strongroom_formats::{HOME as NEWEST_FORMAT, READABLE_SINCE};

use crate::key_ring_file::KeyRingFile;
use crate::{Home, HomeError, files};

/// The format of Strongroom 0.1, which didn't write `format.json`.
const FIRST_FORMAT: u32 = 1;

/// The content of `format.json`. Later versions may add members, but must keep the existing ones.
#[derive(Serialize, Deserialize)]
struct FormatFile {
    /// The format's number, which increases with every change to a stored struct.
    format: u32,
    /// The oldest version of Strongroom that can read this format.
    readable_since: String,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "it doesn't say which format the data directory has ({0}): delete the file, unless a later version of Strongroom has used the directory"
)]
struct CorruptFormatError(serde_json::Error);

impl Home {
    fn format_file(&self) -> PathBuf {
        self.path().join("format.json")
    }

    /// Checks that this version can read the data directory, without writing anything.
    ///
    /// # Errors
    ///
    /// The same as [`Self::raise_format`].
    pub(crate) fn check_format(&self) -> Result<(), HomeError> {
        self.format().map(drop)
    }

    /// Returns whether starting a daemon would upgrade the clusters to the newest format. Earlier versions of
    /// Strongroom can't read upgraded clusters.
    ///
    /// # Errors
    ///
    /// The same as [`Self::raise_format`].
    pub fn needs_upgrade(&self) -> Result<bool, HomeError> {
        Ok((self.has_clusters() || self.store_settings().exists()) && self.format()? < NEWEST_FORMAT)
    }

    pub(crate) fn has_clusters(&self) -> bool {
        files::has_entries(&self.clusters())
    }

    /// Records that the data directory has the newest format. Call this before writing anything in that
    /// format.
    ///
    /// # Errors
    ///
    /// - [`HomeError::LaterFormat`] if a later version wrote the data directory.
    /// - [`HomeError::DamagedSettings`] if `format.json` is corrupt.
    /// - [`HomeError::Io`] if `format.json` can't be accessed.
    pub fn raise_format(&self) -> Result<(), HomeError> {
        if self.format()? == NEWEST_FORMAT {
            return Ok(());
        }

        let path = self.format_file();
        let newest = FormatFile { format: NEWEST_FORMAT, readable_since: READABLE_SINCE.to_owned() };
        let json =
            serde_json::to_vec_pretty(&newest).map_err(|error| HomeError::io("encode", &path, error))?;
        files::replace(&path, &json, files::PRIVATE).map_err(|error| HomeError::io("write", &path, error))
    }

    /// Returns the data directory's format, or an error if this version can't read that format.
    pub(crate) fn format(&self) -> Result<u32, HomeError> {
        let path = self.format_file();
        let json = match fs::read(&path) {
            Ok(json) => json,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(FIRST_FORMAT),
            Err(error) => return Err(HomeError::io("read", &path, error)),
        };

        let FormatFile { format, readable_since } = match serde_json::from_slice(&json) {
            Ok(file) => file,
            // The format file is corrupt, but `keyring.json` also records the format. Continue if this
            // version can read that format. Returning `FIRST_FORMAT` makes the next start rewrite the format
            // file.
            Err(_) if KeyRingFile::read(self).is_some_and(|ring| ring.format <= NEWEST_FORMAT) => {
                return Ok(FIRST_FORMAT);
            }
            Err(error) => return Err(HomeError::damaged(&path, CorruptFormatError(error))),
        };

        if format > NEWEST_FORMAT {
            return Err(HomeError::LaterFormat { home: self.path().to_owned(), format, readable_since });
        }
        Ok(format)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_home_gets_the_newest_format_and_a_later_one_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("home"));
        home.prepare().unwrap();
        assert_eq!(home.format().unwrap(), 1);
        home.raise_format().unwrap();
        home.raise_format().unwrap();
        assert_eq!(home.format().unwrap(), NEWEST_FORMAT);

        let later = format!(r#"{{"format": {}, "readable_since": "9.8.7", "more": [1]}}"#, NEWEST_FORMAT + 1);
        fs::write(home.format_file(), later).unwrap();
        for refused in [home.check_format(), home.raise_format(), home.prepare()] {
            let refused = refused.unwrap_err();
            assert!(matches!(refused, HomeError::LaterFormat { .. }), "{refused}");
            // The message names both versions.
            let said = refused.to_string();
            assert!(said.contains("9.8.7") && said.contains(env!("CARGO_PKG_VERSION")), "{said}");
        }
        fs::write(home.format_file(), "{").unwrap();
        assert!(matches!(
            home.check_format(),
            Err(HomeError::DamagedSettings { file, problem }) if problem.is::<CorruptFormatError>() && file.ends_with("format.json")
        ));
    }
}
