//! What the manager and the AWS APIs need from each other. The APIs are built on the manager, so it knows
//! them only by a trait.

use std::collections::BTreeMap;
use std::error::Error;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use strongroom_aws::HostedService;
use strongroom_crypto::seal::SealingKey;
use strongroom_daemon_backups::RecordSource;
use strongroom_daemon_home::AwsApi;
use strongroom_model::{Blob, hex};

use crate::manager::ClusterManager;
use crate::manager::confirmed_time::ConfirmedTime;
use crate::manager::faults::clock::HsmClocks;
use crate::manager::unavailable::UnavailableError;

/// How long a command waits for a service's background work, which a hanging node can block.
const DUE_WORK_TIMEOUT: Duration = Duration::from_secs(20);

/// The AWS APIs of a daemon.
pub(crate) trait ApiHost: RecordSource {
    /// Returns the service of an API, if it runs.
    fn service(&self, api: AwsApi) -> Option<Arc<dyn HostedService>>;

    /// Returns the address of the APIs, if they are served.
    fn address(&self) -> Option<SocketAddr>;

    /// Returns why an API's records can't be used.
    fn problem(&self, api: AwsApi) -> Option<Arc<UnavailableError>>;

    /// Stops all APIs, and waits until their stores are closed.
    fn pause(&self) -> Result<(), Box<dyn Error + Send + Sync>>;

    /// Starts the APIs again, at the same address.
    fn resume(&self) -> Result<(), Box<dyn Error + Send + Sync>>;

    /// Serves APIs whose problem has passed.
    fn retry(&self);
}

impl ClusterManager {
    pub(crate) fn register_apis(&self, apis: Weak<dyn ApiHost>) {
        self.backups.include(apis.clone());
        let _ = self.apis.set(apis);
    }

    /// Returns the AWS services that run.
    pub(crate) fn hosted_services(&self) -> Vec<Arc<dyn HostedService>> {
        AwsApi::ALL.into_iter().filter_map(|api| self.apis()?.service(api)).collect()
    }

    /// Waits until KMS and Private CA have done the background work that is due, or it has failed.
    pub(crate) fn finish_scheduled_work(&self) {
        let apis = AwsApi::ALL.into_iter().filter(|api| api.own_cluster().is_some());
        for service in apis.filter_map(|api| self.apis()?.service(api)) {
            if !service.worker().flush(DUE_WORK_TIMEOUT) {
                tracing::warn!("{} hasn't finished the background work that is due", service.api().name);
            }
        }
    }

    /// Creates the cluster of KMS or Private CA if it has this name and no key has needed it yet, so that a
    /// test can stop its nodes before the first call.
    pub(crate) fn create_service_cluster(&self, name: &str) {
        if self.served(name).is_some() {
            return;
        }
        for service in self.hosted_services() {
            if service.unused_cluster() == Some(name)
                && let Err(error) = service.create_cluster()
            {
                tracing::warn!("cluster {name} can't be created: {error}");
            }
        }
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

    pub(crate) fn apis(&self) -> Option<Arc<dyn ApiHost>> {
        self.apis.get()?.upgrade()
    }

    /// Returns the clusters that the CloudHSM API knows, and whether each has HSMs. Returns `None` while its
    /// records can't be read.
    pub(crate) fn api_clusters(&self) -> Option<BTreeMap<String, bool>> {
        if let Some(service) = self.apis()?.service(AwsApi::CloudHsm) {
            return Some(service.managed_clusters().into_iter().collect());
        }
        (!self.has_store(AwsApi::CloudHsm) && !self.is_in_maintenance()).then(BTreeMap::new)
    }

    /// Returns whether an API has a store, or has had one.
    pub(crate) fn has_store(&self, api: AwsApi) -> bool {
        let path = self.home.records_of(api);
        self.inventory().get().apis.contains(&api)
            || self.stores().is_some()
            || path.exists()
            || path.with_extension("witness").exists()
    }

    /// Returns which of KMS and Private CA have keys, if the daemon was started without the AWS APIs.
    pub(crate) fn inactive_apis(&self) -> Vec<AwsApi> {
        if self.apis().is_none_or(|apis| apis.address().is_some()) {
            return Vec::new();
        }

        // Reading all records is slow, and only needed for keys whose material is elsewhere.
        let has_keys = |api: &AwsApi| {
            let Some(name) = api.own_cluster() else { return false };
            self.served(name).is_some_and(|service| service.cluster().info().objects > 0)
                || (self.home.records_of(*api).exists()
                    && !self.is_in_maintenance()
                    && self.has_api_data(*api))
        };
        AwsApi::ALL.into_iter().filter(has_keys).collect()
    }

    /// Returns whether an API has records that users have created, or records that can't be read.
    pub(crate) fn has_api_data(&self, api: AwsApi) -> bool {
        match self.apis() {
            Some(apis) => apis.records(api).map_or(true, |found| found.is_some_and(|found| found.has_data())),
            None => self.home.records_of(api).exists(),
        }
    }
}
