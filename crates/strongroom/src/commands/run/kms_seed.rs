//! Implements the option `--kms-seed` of `up`, `run` and `explore`, which creates the KMS keys and aliases
//! that a file declares.

use std::env;
use std::fmt::Display;
use std::path::{Path, PathBuf};

use strongroom_aws_kms::Seed;
use strongroom_crypto::digest::digest;
use strongroom_daemon_control::{ControlRequest, SeedKms, SeededKms, call};
use strongroom_daemon_home::Home;
use strongroom_model::{Hash, hex};

use super::aws_client::{selected_account, selected_region};
use crate::error::{CliError, ErrorCode};
use crate::output::warn;
use crate::system::files;

/// A validated KMS seed file, with the account and region in which its keys are created.
pub(crate) struct SeedFile {
    path: PathBuf,
    request: SeedKms,
}

impl SeedFile {
    /// Reads and validates a seed file, and prints any warnings about it. This works without a daemon.
    ///
    /// The account and region come from the environment, so that AWS clients in the same environment find the
    /// keys.
    pub(crate) fn read(path: &Path) -> Result<Self, CliError> {
        let content = files::read_small(path)?;
        for warning in Seed::parse(&content).map_err(|error| seed_error(path, error))?.warnings() {
            warn(format!("{}: {warning}", path.display()));
        }

        let account = selected_account(|name| env::var(name).ok());
        let region = selected_region(|name| env::var(name).ok());
        Ok(Self { path: path.to_owned(), request: SeedKms { file: content, account, region } })
    }

    /// Returns the account that owns the keys, or `None` for the daemon's default account.
    pub(crate) fn account(&self) -> Option<&str> {
        self.request.account.as_deref()
    }

    /// Returns the SHA-256 hash of the file's content, in hexadecimal.
    pub(crate) fn fingerprint(&self) -> String {
        hex(&digest(Hash::Sha256, &[&self.request.file]))
    }

    /// Tells the daemon to create the file's keys and aliases, unless they already exist.
    pub(crate) fn load(&self, home: &Home) -> Result<SeededKms, CliError> {
        call(home, ControlRequest::SeedKms(self.request.clone()))
            .map_err(|error| seed_error(&self.path, error))
    }
}

fn seed_error(path: &Path, cause: impl Display) -> CliError {
    CliError::new(ErrorCode::Aws, format!("{}: {cause}", path.display()))
}
