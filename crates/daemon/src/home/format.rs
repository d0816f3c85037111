//! The format of a home directory as a whole, which `format.json` in it says.

use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use strongroom_formats::{HOME, READABLE_SINCE};

use crate::config::ConfigError;
use crate::home::files;
use crate::{Home, ServeError};

/// The content of `format.json`. Later versions may add members, but keep these.
#[derive(Serialize, Deserialize)]
struct FormatFile {
    /// A number that grows with every change of a stored struct.
    format: u32,
    /// The oldest version of Strongroom that can read this format.
    readable_since: String,
}

impl Home {
    fn format_file(&self) -> PathBuf {
        self.path().join("format.json")
    }

    /// Checks that this version can read the home directory, and writes nothing.
    ///
    /// # Errors
    ///
    /// [`ServeError::LaterFormat`]; [`ServeError::Config`] if the file is damaged; [`ServeError::Io`].
    pub(crate) fn check_format(&self) -> Result<(), ServeError> {
        self.format().map(drop)
    }

    /// Notes that the home directory has the newest format. Call it before anything is written in that format.
    ///
    /// # Errors
    ///
    /// As [`Self::check_format`].
    pub(crate) fn raise_format(&self) -> Result<(), ServeError> {
        if self.format()? == HOME {
            return Ok(());
        }
        let path = self.format_file();
        let newest = FormatFile { format: HOME, readable_since: READABLE_SINCE.to_owned() };
        let text =
            serde_json::to_vec_pretty(&newest).map_err(|error| ServeError::io("encode", &path, error))?;
        files::replace(&path, &text, files::PRIVATE).map_err(|error| ServeError::io("write", &path, error))
    }

    /// The format that it has. Strongroom 0.1, which wrote format 1, had no such file.
    fn format(&self) -> Result<u32, ServeError> {
        let path = self.format_file();
        let text = match fs::read(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(1),
            Err(error) => return Err(ServeError::io("read", &path, error)),
        };
        let found: FormatFile = serde_json::from_slice(&text)
            .map_err(|error| ServeError::Config { file: path, problem: ConfigError::DamagedFormat(error) })?;
        if found.format > HOME {
            let FormatFile { format, readable_since } = found;
            return Err(ServeError::LaterFormat { home: self.path().to_owned(), format, readable_since });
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
            assert!(matches!(refused, ServeError::LaterFormat { .. }), "{refused}");
            // The message names both versions.
            let said = refused.to_string();
            assert!(said.contains("9.8.7") && said.contains(env!("CARGO_PKG_VERSION")), "{said}");
        }
        fs::write(home.format_file(), "{").unwrap();
        assert!(matches!(
            home.check_format(),
            Err(ServeError::Config { file, problem: ConfigError::DamagedFormat(_) }) if file.ends_with("format.json")
        ));
    }
}
