//! Opens KMS and Private CA with their configuration.

use std::sync::Arc;

use strongroom_aws::Clock;
use strongroom_aws::trail::Trail;
use strongroom_aws_cloudhsm::resources::ResourceManager;
use strongroom_aws_kms::{Kms, KmsConfig};
use strongroom_aws_private_ca::{PrivateCa, PrivateCaConfig};
use strongroom_store::Store;

use super::config::{AwsConfig, XksProxy};
use super::error::ApiError;
use super::kms::KmsClusters;
use super::service_clusters::ServiceCluster;
use crate::manager::ClusterManager;

/// Opens KMS on its records. `resources` is `None` while the CloudHSM API is unavailable.
pub(super) fn open_kms(
    store: Arc<dyn Store>,
    manager: &Arc<ClusterManager>,
    resources: Option<&Arc<ResourceManager>>,
    config: &AwsConfig,
    clock: Arc<dyn Clock>,
) -> Result<Kms, ApiError> {
    // The trail is the log of AWS calls, and `open_trail` sets its retention. `Kms::open` gets only the
    // trail's path, and reuses an instance that is already open. Keep this one alive until then, so that the
    // retention applies to KMS.
    let _trail = open_trail(manager, config);

    let config = KmsConfig {
        regions: config.resources.regions.clone(),
        transition_delay_seconds: config.resources.transition_delay_seconds,
        proxies: config.xks_proxies.iter().map(XksProxy::load).collect::<Result<_, _>>()?,
        trail: manager.home().trail(),
        is_for_tests: manager.allows_plans(),
    };

    let clusters = Arc::new(KmsClusters::new(manager, resources));
    Ok(Kms::open(store, clusters, clock, manager.kms_key(), config)?)
}

/// Opens Private CA on its records.
pub(super) fn open_private_ca(
    store: Arc<dyn Store>,
    manager: &Arc<ClusterManager>,
    config: &AwsConfig,
    clock: Arc<dyn Clock>,
) -> Result<PrivateCa, ApiError> {
    let trail = open_trail(manager, config);
    let config = PrivateCaConfig {
        regions: config.resources.regions.clone(),
        transition_delay_seconds: config.resources.transition_delay_seconds,
        revocation_url: config.revocation_url.clone(),
    };

    let hsm = ServiceCluster::PRIVATE_CA.lazy_hsm(manager, manager.private_ca_password());
    Ok(PrivateCa::open(store, hsm, clock, trail, config)?)
}

/// Opens the trail, the CloudTrail-style log of AWS calls that the services share, and sets its retention.
fn open_trail(manager: &ClusterManager, config: &AwsConfig) -> Arc<Trail> {
    let trail = Trail::at(&manager.home().trail());
    trail.set_retention(config.trail);
    trail
}
