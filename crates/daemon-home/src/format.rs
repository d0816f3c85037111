//! The format of a home directory as a whole, which `format.json` in it says.

use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use strongroom_formats::{HOME, READABLE_SINCE};

use crate::key_ring_file::KeyRingFile;
use crate::{Home, HomeError, files};

/// The content of `format.json`. Later versions may add members, but keep these.
#[derive(Serialize, Deserialize)]
struct FormatFile {
    /// A number that grows with every change of a stored struct.
    format: u32,
    /// The oldest version of Strongroom that can read this format.
    readable_since: String,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "it doesn't say which format the home directory has ({0}): delete the file, unless a later version of Strongroom has used the directory"
)]
struct DamagedFormat(serde_json::Error);

impl Home {
    fn format_file(&self) -> PathBuf {
        self.path().join("format.json")
    }

    /// Checks that this version can read the home directory, and writes nothing.
    ///
    /// # Errors
    ///
    /// [`HomeError::LaterFormat`]; [`HomeError::DamagedSettings`] if the file is damaged; [`HomeError::Io`].
    pub(crate) fn check_format(&self) -> Result<(), HomeError> {
        self.format().map(drop)
    }

    /// Returns whether a daemon's start would upgrade clusters, so that earlier versions can't read them.
    ///
    /// # Errors
    ///
    /// As [`Self::raise_format`].
    pub fn needs_upgrade(&self) -> Result<bool, HomeError> {
        Ok((self.has_clusters() || self.store_settings().exists()) && self.format()? < HOME)
    }

    pub(crate) fn has_clusters(&self) -> bool {
        fs::read_dir(self.clusters()).is_ok_and(|mut files| files.next().is_some())
    }

    /// Notes that the home directory has the newest format. Call it before anything is written in that
    /// format.
    ///
    /// # Errors
    ///
    /// [`HomeError::LaterFormat`]; [`HomeError::DamagedSettings`] if the file is damaged; [`HomeError::Io`].
    pub fn raise_format(&self) -> Result<(), HomeError> {
        if self.format()? == HOME {
            return Ok(());
        }
        let path = self.format_file();
        let newest = FormatFile { format: HOME, readable_since: READABLE_SINCE.to_owned() };
        let text =
            serde_json::to_vec_pretty(&newest).map_err(|error| HomeError::io("encode", &path, error))?;
        files::replace(&path, &text, files::PRIVATE).map_err(|error| HomeError::io("write", &path, error))
    }

    /// The format that it has. Strongroom 0.1, which wrote format 1, had no such file.
    pub(crate) fn format(&self) -> Result<u32, HomeError> {
        let path = self.format_file();
        let text = match fs::read(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(1),
            Err(error) => return Err(HomeError::io("read", &path, error)),
        };
        let found: FormatFile = match serde_json::from_slice(&text) {
            Ok(found) => found,
            // The key ring names the format, too. The next start writes this file again.
            Err(_) if KeyRingFile::read(self).is_some_and(|ring| ring.format <= HOME) => return Ok(1),
            Err(error) => return Err(HomeError::damaged(&path, DamagedFormat(error))),
        };
        if found.format > HOME {
            let FormatFile { format, readable_since } = found;
            return Err(HomeError::LaterFormat { home: self.path().to_owned(), format, readable_since });
        }
        Ok(found.format)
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
        assert_eq!(home.format().unwrap(), HOME);

        let later = format!(r#"{{"format": {}, "readable_since": "9.8.7", "more": [1]}}"#, HOME + 1);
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
            Err(HomeError::DamagedSettings { file, problem }) if problem.is::<DamagedFormat>() && file.ends_with("format.json")
        ));
    }
}
