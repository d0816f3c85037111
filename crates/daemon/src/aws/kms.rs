//! Gives KMS access to its own cluster, and to the customers' clusters behind custom key stores.

use std::sync::Arc;

use strongroom_aws::hsm::LazyHsm;
use strongroom_aws::{AccountId, Caller, Region};
use strongroom_aws_cloudhsm::resources::ResourceManager;
use strongroom_aws_cloudhsm::shapes::{ClusterState, DescribeClustersInput, HsmState};
use strongroom_aws_kms::{Clusters, CustomerCluster};
use strongroom_model::{Blob, Role};

use crate::aws::service_clusters::{ServiceCluster, client_config};
use crate::manager::ClusterManager;

/// Implements KMS's [`Clusters`] with the daemon's clusters and the records of the CloudHSM API.
pub(crate) struct KmsClusters {
    manager: Arc<ClusterManager>,
    /// The CloudHSM API's resources, or `None` while that API is unavailable.
    resources: Option<Arc<ResourceManager>>,
}

impl KmsClusters {
    pub(crate) fn new(manager: &Arc<ClusterManager>, resources: Option<&Arc<ResourceManager>>) -> Self {
        Self { manager: Arc::clone(manager), resources: resources.cloned() }
    }
}

impl Clusters for KmsClusters {
    fn own(&self, password: Blob) -> LazyHsm {
        ServiceCluster::KMS.lazy_hsm(&self.manager, password)
    }

    fn find(&self, account: &AccountId, region: &Region, id: &str) -> Option<CustomerCluster> {
        // This lookup isn't a client's call, so it has no request ID.
        let request_id = "";
        let caller = Caller::new(account.clone(), region.clone(), request_id);
        let input = DescribeClustersInput::one(id.parse().ok()?);
        let clusters = self.resources.as_ref()?.describe_clusters(&caller, input).ok()?.items;
        let cluster = clusters.into_iter().find(|cluster| cluster.state != ClusterState::Deleted)?;

        let active_hsms = cluster.hsms.iter().filter(|hsm| hsm.state == HsmState::Active);
        let zones =
            active_hsms.filter_map(|hsm| Some(hsm.availability_zone.as_ref()?.as_str().to_owned())).collect();

        let service = self.manager.served(id);
        let certificates = service.as_ref().and_then(|service| service.certificates());
        let nodes = service.as_ref().map(|service| service.status().nodes).unwrap_or_default();
        let anchor = certificates.as_ref().and_then(|certificates| certificates.trust_anchor.clone());
        let (has_user, is_user_logged_in) = service
            .as_ref()
            .map(|service| service.cluster().user_state(Role::CryptoUser, &ServiceCluster::KMS.user()))
            .unwrap_or_default();

        // Fall back on the certificate in the API's record, because the daemon doesn't serve a cluster that
        // has no HSMs or is corrupt.
        let certificate = certificates
            .and_then(|certificates| certificates.cluster)
            .or_else(|| cluster.certificates?.cluster_certificate);

        Some(CustomerCluster {
            is_active: matches!(
                cluster.state,
                ClusterState::Active | ClusterState::UpdateInProgress | ClusterState::Degraded
            ),
            zones,
            config: client_config(&self.manager, id, &nodes, anchor.as_deref()),
            anchor,
            certificate,
            has_user,
            is_user_logged_in,
        })
    }
}
