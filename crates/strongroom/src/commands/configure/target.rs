//! Chooses the file that `configure` edits, and validates the new content before writing it.

use std::path::{Path, PathBuf};
use std::{env, fmt, fs, io};

use strongroom_client::{Caller, Config, ConfigError, Resolver};
use strongroom_daemon_home::files::PUBLIC;

use super::{Document, Tool, absolute};
use crate::error::{CliError, ErrorCode};
use crate::system::files;

/// The configuration file to edit.
#[derive(Debug)]
pub(super) struct Target {
    pub(super) path: PathBuf,
    /// The AWS tool that the file belongs to, if any. A tool's file is in CloudHSM's format, whatever its
    /// extension is.
    tool: Option<Tool>,
}

impl Target {
    /// Selects the file that `--config` names. Without that option, the file is that of the AWS tool whose
    /// name the program runs under, or else the user's own configuration file.
    pub(super) fn new(config_option: Option<&Path>) -> Result<Self, CliError> {
        if let Some(path) = config_option {
            return Ok(Self { path: absolute(path)?, tool: None });
        }

        let tool = Tool::invoked();
        let Some(path) = tool.map(Tool::file).or_else(user_file) else {
            let message = "HOME isn't set: specify the file to write with --config";
            return Err(CliError::new(ErrorCode::Usage, message));
        };
        Ok(Self { path: absolute(&path)?, tool })
    }

    pub(super) fn read(&self) -> Result<Document, CliError> {
        let force_cloudhsm_format = self.tool.is_some();
        Document::read(&self.path, force_cloudhsm_format)
    }

    /// Describes what the user must still do before applications can use `document`. Returns `None` if the
    /// document is complete.
    pub(super) fn describe_missing(&self, document: &Document) -> Option<String> {
        let Some(Tool { name, .. }) = self.tool else {
            let option = document.missing_option()?;
            return Some(format!("the module can't use it until you run:  strongroom configure {option}"));
        };
        if let Some(option) = document.missing_option() {
            return Some(format!("the library can't use it until you run:  {name} {option}"));
        }

        // If the default CA file doesn't exist yet, the document counts as incomplete rather than invalid,
        // because container images are often configured before the certificate is copied into them.
        let ca = Tool::default_ca(&self.path);
        if document.has_ca(&ca) && !ca.exists() {
            return Some(format!(
                "the library needs the CA's certificate. Copy it to {}, or run:  {name} --hsm-ca-cert FILE",
                ca.display()
            ));
        }
        None
    }

    /// Validates `document` as the module would, writes it, and returns the parsed configuration. For an AWS
    /// tool's file, the default CA file and log file are filled in first.
    ///
    /// A document without clusters, or one that later commands must still complete, is written without
    /// validation. The returned configuration is empty in that case.
    pub(super) fn write(&self, document: &mut Document) -> Result<Config, CliError> {
        if let Some(tool) = self.tool {
            document.set_defaults(&Tool::default_ca(&self.path), &tool.default_log());
        }
        self.create_directory().map_err(|error| self.write_error(ErrorCode::File, &error))?;

        let config = if document.is_empty() || self.describe_missing(document).is_some() {
            Config { clusters: Vec::new(), logging: None }
        } else {
            self.validate(&document.text()).map_err(|error| self.write_error(ErrorCode::Config, &error))?
        };

        // The file is public, because the applications that read it can run as other users.
        files::replace(&self.path, PUBLIC, &document.to_bytes())?;
        Ok(config)
    }

    fn create_directory(&self) -> io::Result<()> {
        let directory = self.path.parent().unwrap_or(Path::new("/"));
        match self.tool {
            Some(_) => files::create_public_directories(directory),
            None => fs::create_dir_all(directory),
        }
    }

    fn validate(&self, text: &str) -> Result<Config, ConfigError> {
        match self.tool {
            // The tool's name is passed so that error messages suggest the tool. `strongroom configure` would
            // edit another file.
            Some(tool) => Config::check_cloudhsm(&self.path, text, tool.name),
            None => Config::check(&self.path, text),
        }
    }

    fn write_error(&self, code: ErrorCode, cause: &impl fmt::Display) -> CliError {
        CliError::new(code, format!("{} wasn't changed: {cause}", self.path.display()))
    }
}

/// Returns the configuration file that the module looks for first: the one that `STRONGROOM_CONFIG` or
/// `STRONGROOM_HOME` selects, or else the user's own file. The file doesn't have to exist.
fn user_file() -> Option<PathBuf> {
    let choice = Resolver::new(Caller::Configure, &|name| env::var_os(name)).resolve().ok()?;
    Some(choice.path)
}
