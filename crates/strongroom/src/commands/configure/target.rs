//! The file that `configure` changes.

use std::path::{Path, PathBuf};
use std::{env, fs};

use strongroom_client::{Caller, Config, ConfigError, Resolver};
use strongroom_daemon_home::files::PUBLIC;

use super::{Document, Tool, absolute};
use crate::error::{CliError, ErrorCode};
use crate::system::files;

/// Applications of other users must be able to read the file.
const MODE: u32 = PUBLIC;

/// The file to change.
#[derive(Debug)]
pub(super) struct Target {
    pub(super) path: PathBuf,
    /// The tool of AWS whose file it is. That file has CloudHSM's format, whatever its name is.
    tool: Option<Tool>,
}

impl Target {
    /// Returns the file that is named, else that of AWS's tool if the program has its name, else the user's own.
    pub(super) fn new(named: Option<&Path>) -> Result<Self, CliError> {
        let tool = Tool::invoked().filter(|_| named.is_none());
        let path = named.map(Path::to_owned).or_else(|| tool.map(Tool::file)).or_else(user_file);
        let path = path.ok_or_else(|| {
            let message = "the environment has no HOME: name the file to write with --config";
            CliError::new(ErrorCode::Usage, message)
        })?;
        Ok(Self { path: absolute(&path)?, tool })
    }

    pub(super) fn read(&self) -> Result<Document, CliError> {
        Document::read(&self.path, self.tool.is_some())
    }

    /// Returns what the user must still do before applications can use a configuration.
    pub(super) fn missing(&self, document: &Document) -> Option<String> {
        let Some(Tool { name, .. }) = self.tool else {
            let option = document.missing()?;
            return Some(format!("the module needs more to use it:  strongroom configure {option}"));
        };
        if let Some(option) = document.missing() {
            return Some(format!("the library needs more to use it:  {name} {option}"));
        }
        // Images are often configured before they get this certificate.
        let ca = Tool::default_ca(&self.path);
        (document.has_ca(&ca) && !ca.exists()).then(|| {
            format!(
                "the library needs the CA's certificate in {}, or:  {name} --hsm-ca-cert FILE",
                ca.display()
            )
        })
    }

    /// Checks a configuration as the module does, and writes it. A configuration that other commands will complete isn't checked.
    pub(super) fn write(&self, document: &mut Document) -> Result<Config, CliError> {
        let path = &self.path;
        let folder = path.parent().unwrap_or(Path::new("/"));
        let unchanged =
            |code, why: &str| CliError::new(code, format!("{} wasn't changed: {why}", path.display()));
        let made = match self.tool {
            Some(tool) => {
                document.set_defaults(&Tool::default_ca(path), &tool.default_log());
                files::create_public_directories(folder)
            }
            None => fs::create_dir_all(folder),
        };
        made.map_err(|error| unchanged(ErrorCode::File, &error.to_string()))?;

        let text = document.text();
        // The last cluster can be removed.
        let config = match document.is_empty() || self.missing(document).is_some() {
            true => Config { clusters: Vec::new(), logging: None },
            false => self.check(&text).map_err(|error| unchanged(ErrorCode::Config, &error.to_string()))?,
        };
        files::replace(path, MODE, &document.to_bytes())?;
        Ok(config)
    }

    fn check(&self, text: &str) -> Result<Config, ConfigError> {
        match self.tool {
            // `strongroom configure` would change another file.
            Some(tool) => Config::check_cloudhsm(&self.path, text, tool.name),
            None => Config::check(&self.path, text),
        }
    }
}

/// Returns the file that the module reads before any other, whether it exists or not.
fn user_file() -> Option<PathBuf> {
    Some(Resolver::new(Caller::Configure, &|name| env::var_os(name)).resolve().ok()?.path)
}
