//! Loads a configuration from a file, in the format of `client.toml` or in AWS CloudHSM's format.

use std::path::{Path, PathBuf};

use super::{Config, ConfigError, client_toml, cloudhsm, text_file};

impl Config {
    /// Reads a configuration file. The file's extension selects the format ([`Self::is_cloudhsm_name`]).
    ///
    /// # Errors
    ///
    /// Returns [`ConfigError::Read`] or [`ConfigError::Invalid`].
    pub fn from_file(path: &Path) -> Result<Self, ConfigError> {
        Self::check(path, &text_file::read(path)?)
    }

    /// Reads a file in AWS CloudHSM's format, regardless of its extension. Error messages suggest correcting
    /// the file with the command `tool`.
    ///
    /// # Errors
    ///
    /// Returns [`ConfigError::Read`], or the error of [`Self::check_cloudhsm`].
    pub fn from_cloudhsm_file(path: &Path, tool: &str) -> Result<Self, ConfigError> {
        Self::check_cloudhsm(path, &text_file::read(path)?, tool)
    }

    /// Returns the names of the options that an AWS configuration file enables. A missing or malformed file
    /// enables none.
    pub fn cloudhsm_options(path: &Path) -> Vec<&'static str> {
        cloudhsm::File::read(path, cloudhsm::DEFAULT_TOOL).map(|file| file.option_names()).unwrap_or_default()
    }

    /// Parses `text` as if it were the content of the file at `path`, and loads the certificates that it
    /// names.
    ///
    /// The file needn't exist. Its extension selects the format, and relative paths start at its directory.
    ///
    /// # Errors
    ///
    /// Returns [`ConfigError::Invalid`] for a syntax error or an invalid setting.
    pub fn check(path: &Path, text: &str) -> Result<Self, ConfigError> {
        if Self::is_cloudhsm_name(path) {
            return Self::check_cloudhsm(path, text, cloudhsm::DEFAULT_TOOL);
        }

        let config = client_toml::parse(text, directory_of(path).as_deref())
            .map_err(|error| ConfigError::invalid(Some(path), error))?;
        Ok(config.with_origin(path))
    }

    /// Returns whether a file's extension, `.cfg` or `.json`, indicates AWS CloudHSM's format.
    pub fn is_cloudhsm_name(path: &Path) -> bool {
        path.extension().is_some_and(|extension| {
            ["cfg", "json"].iter().any(|known| extension.eq_ignore_ascii_case(known))
        })
    }

    /// Like [`Self::check`], but always parses AWS CloudHSM's format, regardless of the extension.
    ///
    /// # Errors
    ///
    /// Returns [`ConfigError::Invalid`], whose message suggests correcting the file with the command `tool`.
    pub fn check_cloudhsm(path: &Path, text: &str, tool: &str) -> Result<Self, ConfigError> {
        let config = cloudhsm::parse(text, directory_of(path).as_deref(), tool)
            .map_err(|error| ConfigError::invalid(Some(path), error))?;
        Ok(config.with_origin(path))
    }

    /// Validates the text of a `client.toml` like [`Self::check`], but doesn't read the certificates. The
    /// caller may have no access to those files, if only the applications' OS users may read them.
    ///
    /// # Errors
    ///
    /// Returns [`ConfigError::Invalid`] for a syntax error or an invalid setting.
    pub fn check_settings(path: &Path, text: &str) -> Result<(), ConfigError> {
        client_toml::check_settings(text, directory_of(path).as_deref())
            .map_err(|error| ConfigError::invalid(Some(path), error))
    }

    /// Parses the text of a `client.toml` that isn't in a file. All paths in the text must be absolute.
    ///
    /// # Errors
    ///
    /// Returns [`ConfigError::Invalid`] for a syntax error or an invalid setting.
    pub fn from_toml(text: &str) -> Result<Self, ConfigError> {
        client_toml::parse(text, None).map_err(|error| ConfigError::invalid(None, error))
    }

    /// Stores the path of the configuration file in each cluster, for error messages.
    fn with_origin(mut self, path: &Path) -> Self {
        for cluster in &mut self.clusters {
            cluster.file = Some(path.to_owned());
        }
        self
    }
}

/// Returns the absolute path of the directory that contains a file.
fn directory_of(path: &Path) -> Option<PathBuf> {
    std::path::absolute(path).ok()?.parent().map(Path::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_in_the_encodings_of_editors() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("client.toml");
        let text = "\u{feff}[[cluster]]\r\nname = \"a\"\r\nnodes = [\"unix:/s\"]\r\n";
        let wide: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for content in [text.as_bytes(), &wide] {
            std::fs::write(&file, content).unwrap();
            assert_eq!(Config::from_file(&file).unwrap().clusters[0].name, "a");
        }
        std::fs::write(&file, b"name = \"\xe4\"").unwrap();
        let error = Config::from_file(&file).unwrap_err().to_string();
        assert!(error.contains("save it as UTF-8"), "{error}");
    }

    #[test]
    fn extension_selects_the_format_in_any_case() {
        let error = Config::check(Path::new("X.JSON"), "{}").unwrap_err().to_string();
        assert!(error.contains("missing field `clusters`"), "{error}");
    }

    #[test]
    fn summary_names_the_file_and_the_line() {
        let summary = |name, text| Config::check(Path::new(name), text).unwrap_err().summary();
        assert_eq!(
            summary("/etc/client.toml", "[[cluster]]\nname = 'a'\nnode = 1"),
            "error in client.toml, line 3"
        );
        assert_eq!(summary("a.cfg", "{\n,"), "error in a.cfg, line 2");
        assert!(summary("client.toml", "").starts_with("client.toml: there is no cluster"));
    }
}
