//! The interface between the manager and the AWS APIs. The APIs are in a higher layer than the manager, so
//! the manager reaches them only through the trait [`ApiHost`].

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

/// What the CloudHSM API's record of a cluster says about the cluster's HSMs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClusterRecord {
    /// The cluster has at least one HSM, so the daemon should be serving it.
    WithHsms,
    /// The cluster has no HSMs or was deleted, so its data exists at most in backups.
    WithoutHsms,
}

/// How long a command waits for a service's background work, which a hanging node can block.
const SCHEDULED_WORK_TIMEOUT: Duration = Duration::from_secs(20);

/// The AWS APIs of a daemon.
pub(crate) trait ApiHost: RecordSource {
    /// Returns the service of an API, if the service is running.
    fn service(&self, api: AwsApi) -> Option<Arc<dyn HostedService>>;

    /// Returns the address of the APIs, if they are served.
    fn address(&self) -> Option<SocketAddr>;

    /// Returns why an API is unavailable, if it is.
    fn problem(&self, api: AwsApi) -> Option<Arc<UnavailableError>>;

    /// Stops all APIs, and waits until their stores are closed.
    fn pause(&self) -> Result<(), RestartError>;

    /// Starts the APIs again, at the same address.
    fn resume(&self) -> Result<(), RestartError>;

    /// Restarts the APIs if the records of an unavailable API can be opened again.
    fn retry(&self);
}

/// Why the AWS APIs can't be paused or resumed.
#[derive(Debug, thiserror::Error)]
pub enum RestartError {
    #[error("a call is still running")]
    CallStillRunning,
    /// The APIs don't start. The error is boxed, because its type belongs to a higher layer.
    #[error(transparent)]
    Start(Box<dyn Error + Send + Sync>),
}

impl ClusterManager {
    /// Connects the AWS APIs to the manager, and includes their records in backups. Call this only once.
    pub(crate) fn register_apis(&self, apis: Weak<dyn ApiHost>) {
        self.backups.set_record_source(apis.clone());
        let _ = self.apis.set(apis);
    }

    /// Returns the AWS services that are running.
    pub(crate) fn hosted_services(&self) -> Vec<Arc<dyn HostedService>> {
        AwsApi::ALL.into_iter().filter_map(|api| self.apis()?.service(api)).collect()
    }

    /// Waits until KMS and Private CA have finished, or failed, the background work that is scheduled up to
    /// now.
    pub(crate) fn finish_scheduled_work(&self) {
        // Only KMS and Private CA have a cluster of their own.
        let apis = AwsApi::ALL.into_iter().filter(|api| api.own_cluster().is_some());
        for service in apis.filter_map(|api| self.apis()?.service(api)) {
            if !service.worker().flush(SCHEDULED_WORK_TIMEOUT) {
                tracing::warn!("{} hasn't finished the background work that is due", service.api().name);
            }
        }
    }

    /// If `name` is the cluster of KMS or Private CA and doesn't exist yet, creates it. The services
    /// otherwise create their clusters on first use, but a test may want to stop the nodes before its first
    /// call.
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

    /// Returns the key that seals the secrets of KMS. It's derived from the installation's first root key, so
    /// a rotation of the root keys doesn't change it.
    pub(crate) fn kms_key(&self) -> SealingKey {
        self.keys().first_root().derive("kms")
    }

    /// Returns the password of Private CA's user in its cluster. The password is derived from the first root
    /// key, so it's the same on all machines and after a restore.
    pub(crate) fn private_ca_password(&self) -> Blob {
        const SECRET_LEN: usize = 16;

        let secret = self.keys().first_root().derive("private-ca");
        Blob::from(hex(&secret.to_bytes()[..SECRET_LEN]).into_bytes())
    }

    /// Returns the AWS APIs, or `None` if they haven't started or have been dropped.
    pub(crate) fn apis(&self) -> Option<Arc<dyn ApiHost>> {
        self.apis.get()?.upgrade()
    }

    /// Returns the clusters that the CloudHSM API has records of, by name. Returns `None` while the API's
    /// records can't be read.
    pub(crate) fn api_clusters(&self) -> Option<BTreeMap<String, ClusterRecord>> {
        if let Some(service) = self.apis()?.service(AwsApi::CloudHsm) {
            let records = service.managed_clusters().into_iter().map(|(name, has_hsms)| {
                (name, if has_hsms { ClusterRecord::WithHsms } else { ClusterRecord::WithoutHsms })
            });
            return Some(records.collect());
        }

        // The API isn't running, so it can't list its records. Report that there are none only if it has no
        // store, and no restore can be creating one.
        if self.has_store(AwsApi::CloudHsm) || self.is_in_maintenance() {
            return None;
        }
        Some(BTreeMap::new())
    }

    /// Returns whether an API has a store, or should have one. The inventory and the store's commit marker
    /// (the `.witness` file) both reveal a store that was lost.
    pub(crate) fn has_store(&self, api: AwsApi) -> bool {
        let path = self.home.records_of(api);
        self.inventory().get().apis.contains(&api)
            || self.uses_etcd()
            || path.exists()
            || path.with_extension("witness").exists()
    }

    /// If the daemon was started without the AWS APIs, returns those of KMS and Private CA that have keys.
    /// Otherwise returns an empty list.
    pub(crate) fn inactive_apis(&self) -> Vec<AwsApi> {
        let runs_without_apis = self.apis().is_some_and(|apis| apis.address().is_none());
        if !runs_without_apis {
            return Vec::new();
        }
        AwsApi::ALL.into_iter().filter(|api| self.api_has_keys(*api)).collect()
    }

    fn api_has_keys(&self, api: AwsApi) -> bool {
        let Some(cluster) = api.own_cluster() else { return false };
        if self.served(cluster).is_some_and(|service| service.cluster().info().objects > 0) {
            return true;
        }

        // Some keys have their material outside the API's cluster, so only the records show them. This check
        // comes last, because reading all records is slow.
        self.home.records_of(api).exists() && !self.is_in_maintenance() && self.has_api_data(api)
    }

    /// Returns whether an API has records that users have created, or records that can't be read.
    pub(crate) fn has_api_data(&self, api: AwsApi) -> bool {
        let Some(apis) = self.apis() else { return self.home.records_of(api).exists() };
        match apis.records(api) {
            Ok(records) => records.is_some_and(|records| records.has_data()),
            Err(_) => true,
        }
    }
}
