//! The clusters of the daemon, as KMS needs them.

use std::sync::Arc;

use strongroom_aws::hsm::LazyHsm;
use strongroom_aws::{AccountId, Caller, Region};
use strongroom_aws_cloudhsm::resources::ResourceManager;
use strongroom_aws_cloudhsm::shapes::{ClusterState, DescribeClustersInput, HsmState};
use strongroom_aws_kms::{Clusters, CustomerCluster};
use strongroom_model::{Blob, Role};

use crate::aws::service_clusters::{ServiceCluster, client_config};
use crate::cluster::ClusterService;
use crate::manager::ClusterManager;

/// The clusters of a daemon, and the records of the customers' clusters.
pub(crate) struct KmsClusters {
    manager: Arc<ClusterManager>,
    /// `None` while the CloudHSM API isn't served.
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
        let caller = Caller::new(account.clone(), region.clone(), "");
        let input = DescribeClustersInput::one(id.parse().ok()?);
        let clusters = self.resources.as_ref()?.describe_clusters(&caller, input).ok()?.items;
        let cluster = clusters.into_iter().find(|cluster| cluster.state != ClusterState::Deleted)?;
        let active = cluster.hsms.iter().filter(|hsm| hsm.state == HsmState::Active);
        let zones =
            active.filter_map(|hsm| Some(hsm.availability_zone.as_ref()?.as_str().to_owned())).collect();
        let service = self.manager.served(id);
        let certificates = service.as_ref().and_then(|service| service.certificates());
        let nodes = service.as_ref().map(|service| service.status().nodes).unwrap_or_default();
        let anchor = certificates.as_ref().and_then(|known| known.trust_anchor.clone());
        let (has_user, is_user_logged_in) = service.as_deref().map(user).unwrap_or_default();
        Some(CustomerCluster {
            is_active: matches!(
                cluster.state,
                ClusterState::Active | ClusterState::UpdateInProgress | ClusterState::Degraded
            ),
            zones,
            config: client_config(&self.manager, id, &nodes, anchor.as_deref()),
            anchor,
            // Without HSMs, or while it's damaged, only the API's record has it.
            certificate: (certificates.and_then(|known| known.cluster))
                .or_else(|| cluster.certificates?.cluster_certificate),
            has_user,
            is_user_logged_in,
        })
    }
}

/// Returns whether a cluster has KMS's user, and whether somebody is logged in as that.
fn user(service: &ClusterService) -> (bool, bool) {
    service.cluster().user_state(Role::CryptoUser, &ServiceCluster::KMS.user())
}
