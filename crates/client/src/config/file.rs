//! Reads a configuration file in either format.

use std::ops::Deref;
use std::path::Path;

use super::{Config, ConfigError, client_toml, cloudhsm};

impl Config {
    /// Reads a file.
    ///
    /// # Errors
    ///
    /// [`ConfigError::Read`] and [`ConfigError::Invalid`].
    pub fn from_file(path: &Path) -> Result<Self, ConfigError> {
        Self::check(path, &read_text(path)?)
    }

    /// Reads a file in AWS CloudHSM's format, whatever its name is.
    ///
    /// # Errors
    ///
    /// [`ConfigError::Read`], and those of [`Self::check_cloudhsm`].
    pub fn from_cloudhsm_file(path: &Path, tool: &str) -> Result<Self, ConfigError> {
        Self::check_cloudhsm(path, &read_text(path)?, tool)
    }

    /// Returns the options that one of AWS's files turns on. A missing or damaged file has none.
    pub fn cloudhsm_options(path: &Path) -> Vec<&'static str> {
        read_aws_file(path, cloudhsm::CONFIGURE).map(|file| file.option_names()).unwrap_or_default()
    }

    /// Reads the content of a file that needn't exist. `path` decides the format and where relative paths
    /// begin.
    ///
    /// # Errors
    ///
    /// [`ConfigError::Invalid`].
    pub fn check(path: &Path, text: &str) -> Result<Self, ConfigError> {
        if Self::is_cloudhsm_name(path) {
            return Self::check_cloudhsm(path, text, cloudhsm::CONFIGURE);
        }
        Ok(parse_at(path, |folder| client_toml::parse(text, folder))?.found_in(path))
    }

    /// Reports whether a file's name says that it has AWS CloudHSM's format.
    pub fn is_cloudhsm_name(path: &Path) -> bool {
        path.extension().is_some_and(|extension| {
            ["cfg", "json"].iter().any(|known| extension.eq_ignore_ascii_case(known))
        })
    }

    /// Does what [`Self::check`] does for a file in AWS CloudHSM's format, whatever its name is.
    ///
    /// # Errors
    ///
    /// [`ConfigError::Invalid`], which advises to correct the file with the command `tool`.
    pub fn check_cloudhsm(path: &Path, text: &str, tool: &str) -> Result<Self, ConfigError> {
        Ok(parse_at(path, |folder| cloudhsm::parse(text, folder, tool))?.found_in(path))
    }

    /// Checks the text of a `client.toml` as [`Self::check`] does, but reads no certificates: only the
    /// applications' users may have access to those.
    ///
    /// # Errors
    ///
    /// [`ConfigError::Invalid`].
    pub fn check_settings(path: &Path, text: &str) -> Result<(), ConfigError> {
        parse_at(path, |folder| client_toml::check_settings(text, folder))
    }

    /// Reads the text of a `client.toml`.
    ///
    /// # Errors
    ///
    /// [`ConfigError::Invalid`].
    pub fn from_toml(text: &str) -> Result<Self, ConfigError> {
        client_toml::parse(text, None).map_err(|message| ConfigError::Invalid { path: None, message })
    }

    fn found_in(mut self, path: &Path) -> Self {
        for cluster in &mut self.clusters {
            cluster.file = Some(path.to_owned());
        }
        self
    }
}

fn read_text(path: &Path) -> Result<impl Deref<Target = String>, ConfigError> {
    let file = strongroom_os::files::read_at_most(path, super::MAX_CONFIG_MIB)
        .map_err(|source| ConfigError::Read { path: path.to_owned(), source })?;
    strongroom_text::decode(&file)
        .map_err(|why| ConfigError::Invalid { path: Some(path.to_owned()), message: format!("it {why}") })
}

/// Parses one of AWS's files, without checking its clusters.
pub(super) fn read_aws_file(path: &Path, tool: &str) -> Result<cloudhsm::File, ConfigError> {
    let text = read_text(path)?;
    parse_at(path, |_| cloudhsm::File::parse(&text, tool))
}

/// Calls `parse` with the folder of a file, and names the file in its error.
fn parse_at<T>(
    path: &Path,
    parse: impl FnOnce(Option<&Path>) -> Result<T, String>,
) -> Result<T, ConfigError> {
    let folder = std::path::absolute(path).ok().and_then(|path| path.parent().map(Path::to_owned));
    parse(folder.as_deref()).map_err(|message| ConfigError::Invalid { path: Some(path.to_owned()), message })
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
