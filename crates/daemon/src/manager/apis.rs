//! What the manager and the AWS APIs need from each other. The APIs are built on the manager, so it knows
//! them only by a trait.

use std::error::Error;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use strongroom_aws::HostedService;
use strongroom_crypto::seal::SealingKey;
use strongroom_daemon_backups::RecordSource;
use strongroom_daemon_home::AwsApi;
use strongroom_model::{Blob, hex};

use super::clock::HsmClocks;
use super::confirmed_time::ConfirmedTime;
use super::unserved::Unserved;
use super::{ClusterManager, ManagerError};

/// The AWS APIs of a daemon.
pub(crate) trait ApiHost: RecordSource {
    /// Returns the services that run.
    fn services(&self) -> Vec<Arc<dyn HostedService>>;

    /// Returns the address of the APIs, if they are served.
    fn address(&self) -> Option<SocketAddr>;

    /// Returns why an API's records can't be used.
    fn problem(&self, api: AwsApi) -> Option<Arc<Unserved>>;

    /// Stops all APIs, and waits until their stores are closed.
    fn pause(&self) -> Result<(), Box<dyn Error + Send + Sync>>;

    /// Starts the APIs again, at the same address.
    fn resume(&self) -> Result<(), Box<dyn Error + Send + Sync>>;

    /// Serves APIs whose problem has passed.
    fn retry(&self);
}

impl ClusterManager {
    pub(crate) fn host(&self, apis: Weak<dyn ApiHost>) {
        self.backups.include(apis.clone());
        let _ = self.apis.set(apis);
    }

    /// Returns the AWS services that run.
    pub(crate) fn hosted_services(&self) -> Vec<Arc<dyn HostedService>> {
        self.apis().map(|apis| apis.services()).unwrap_or_default()
    }

    pub(crate) const fn clocks(&self) -> &HsmClocks {
        &self.clocks
    }

    pub(crate) const fn confirmed_time(&self) -> &ConfirmedTime {
        &self.confirmed_time
    }

    /// Returns the key that seals the secrets of KMS.
    pub(crate) fn kms_key(&self) -> SealingKey {
        self.keys().first_root().derive("kms")
    }

    /// Returns the password of Private CA in its cluster. It's the same on all machines, and after a restore
    /// of that cluster.
    pub(crate) fn private_ca_password(&self) -> Blob {
        Blob::from(hex(&self.keys().first_root().derive("private-ca").to_bytes()[..16]).into_bytes())
    }

    pub(super) fn apis(&self) -> Option<Arc<dyn ApiHost>> {
        self.apis.get()?.upgrade()
    }

    /// Calls `change` while the APIs are stopped. The caller holds `maintenance`.
    pub(super) fn without_apis<T>(
        &self,
        change: impl FnOnce() -> Result<T, ManagerError>,
    ) -> Result<T, ManagerError> {
        let Some(apis) = self.apis() else { return change() };
        let changed = apis.pause().map_err(ManagerError::Apis).and_then(|()| change());
        let resumed = apis.resume().map_err(ManagerError::Apis);
        changed.and_then(|result| resumed.map(|()| result))
    }

    /// Returns whether an API has records that users have created, or records that can't be read.
    pub(super) fn has_api_data(&self, api: AwsApi) -> bool {
        match self.apis() {
            Some(apis) => apis.records(api).map_or(true, |found| found.is_some_and(|found| found.has_data())),
            None => self.home.records_of(api).exists(),
        }
    }
}
