//! `--kms-seed` of `up`, `run` and `explore`.

use std::env;
use std::fmt::Display;
use std::path::{Path, PathBuf};

use strongroom_aws_kms::Seed;
use strongroom_crypto::digest::digest;
use strongroom_daemon_control::{ControlRequest, SeedKms, SeededKms, call};
use strongroom_daemon_home::Home;
use strongroom_model::{Hash, hex};

use super::aws_client::{chosen_account, chosen_region};
use crate::error::{CliError, ErrorCode};
use crate::output::warn;
use crate::system::files;

/// A seed file without mistakes, for the account and the region that AWS clients find in the environment.
pub(crate) struct SeedFile {
    path: PathBuf,
    request: SeedKms,
}

impl SeedFile {
    /// Reads and checks a file, before there is a daemon.
    pub(crate) fn read(path: &Path) -> Result<Self, CliError> {
        let file = files::read_small(path)?;
        for warning in Seed::parse(&file).map_err(|error| unusable(path, error))?.warnings() {
            warn(format!("{}: {warning}", path.display()));
        }

        let present = |name: &str| env::var(name).ok();
        let request = SeedKms { file, account: chosen_account(present), region: chosen_region(present) };
        Ok(Self { path: path.to_owned(), request })
    }

    /// Returns the keys' account, unless it's the daemon's default.
    pub(crate) fn account(&self) -> Option<&str> {
        self.request.account.as_deref()
    }

    /// Returns a text that changes with the file's content.
    pub(crate) fn fingerprint(&self) -> String {
        hex(&digest(Hash::Sha256, &[&self.request.file]))
    }

    /// Creates the keys and aliases that the daemon lacks.
    pub(crate) fn load(&self, home: &Home) -> Result<SeededKms, CliError> {
        call(home, ControlRequest::SeedKms(self.request.clone())).map_err(|error| unusable(&self.path, error))
    }
}

fn unusable(path: &Path, error: impl Display) -> CliError {
    CliError::new(ErrorCode::Aws, format!("{}: {error}", path.display()))
}
