//! Creates the KMS keys that a seed file declares. Tests use such a file to start with known keys and
//! aliases.

use strongroom_aws::{AccountIdError, Caller, TextError};
use strongroom_aws_kms::{Seed, SeedError};
use strongroom_daemon_control::{SeedKms, SeededKms};

use super::Aws;

/// Why the keys of a seed file weren't created. The message is printed after the file's name.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SeedingError {
    #[error(
        "seed files are for tests: to allow them, add `fault_plans = true` to the daemon's configuration \
         and restart the daemon"
    )]
    NotForTests,
    #[error("the daemon doesn't serve KMS: `strongroom status` says why")]
    NotServed,
    #[error("{0}: correct AWS_REGION or AWS_DEFAULT_REGION")]
    Region(TextError),
    #[error("{0}: correct AWS_ACCESS_KEY_ID")]
    Account(AccountIdError),
    #[error(transparent)]
    Seed(#[from] SeedError),
}

impl Aws {
    /// Creates the keys of a seed file in the requested account and region, which default to the API's own.
    pub(crate) fn seed_kms(&self, request: &SeedKms) -> Result<SeededKms, SeedingError> {
        if !self.manager.allows_plans() {
            return Err(SeedingError::NotForTests);
        }

        let kms = self.running.lock().kms.clone().ok_or(SeedingError::NotServed)?;
        let config = self.config.as_ref().ok_or(SeedingError::NotServed)?;

        let account = request.account.clone().unwrap_or_else(|| config.api.account.to_string());
        let region = request.region.clone().unwrap_or_else(|| config.api.region.to_string());
        // Seeding isn't a client's call, so it has no request ID.
        let request_id = "";
        let owner = Caller::new(
            account.parse().map_err(SeedingError::Account)?,
            region.parse().map_err(SeedingError::Region)?,
            request_id,
        );

        let moved_aliases = kms.seed(&owner, &Seed::parse(&request.file)?)?;
        Ok(SeededKms { account, region, moved_aliases })
    }
}
