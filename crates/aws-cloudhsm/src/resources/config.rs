//! The settings in the `[aws]` section of the daemon's configuration that apply to CloudHSM clusters.

use serde::Deserialize;
use strongroom_aws::Exception;
use strongroom_model::{QuirkSwitch, limits};

use crate::constraints::REGION;
use crate::errors;
use crate::shapes::Region;

/// The maximum number of HSMs in a cluster. As on AWS, this quota can't be raised (AWS CloudHSM User Guide,
/// "AWS CloudHSM Quotas": <https://github.com/awsdocs/aws-cloudhsm-user-guide>).
pub(super) const MAX_HSMS_PER_CLUSTER: usize = limits::MAX_NODES;

/// The quotas, regions and timing of the CloudHSM API.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ResourceConfig {
    /// The minimum duration of transitional states such as `CREATE_IN_PROGRESS`, in seconds.
    pub transition_delay_seconds: u32,
    /// The maximum number of HSMs that an account can have in one region.
    pub hsms_per_account: u32,
    /// The maximum number of clusters that an account can have in one region.
    pub clusters_per_account: u32,
    /// The exception that an account gets when it has reached one of these quotas.
    pub limit_error: LimitError,
    /// The available regions. An empty list allows every region that matches the API's model.
    pub regions: Vec<Region>,
    /// Whether clusters of the type `hsm1.medium` can be created. AWS has discontinued that type.
    pub allow_hsm1: bool,
    /// The quirks (optional imitations of CloudHSM's peculiarities) to turn on or off in new clusters,
    /// relative to the defaults.
    pub quirks: Vec<QuirkSwitch>,
}

/// The exception for an account that has reached a quota. The choice is configurable because the API's model
/// defines no exception for this case.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LimitError {
    /// `CloudHsmInvalidRequestException`.
    #[default]
    InvalidRequest,
    /// `CloudHsmServiceException`.
    Service,
    /// `CloudHsmResourceLimitExceededException`, which the model uses for tags only.
    ResourceLimitExceeded,
}

impl Default for ResourceConfig {
    /// Returns the quotas of a new AWS account, with transitional states that end at once.
    fn default() -> Self {
        Self {
            transition_delay_seconds: 0,
            hsms_per_account: 6,
            clusters_per_account: 4,
            limit_error: LimitError::default(),
            regions: Vec::new(),
            allow_hsm1: false,
            quirks: Vec::new(),
        }
    }
}

impl ResourceConfig {
    /// Checks that CloudHSM exists in a region, and that the configuration makes the region available.
    pub(super) fn check_region(&self, region: &Region) -> Result<(), Exception> {
        // The API's pattern for regions matches only the regions that can have CloudHSM.
        if let Some(violation) = REGION.violation(region.as_str()) {
            return Err(errors::invalid(format!("there is no CloudHSM in {region}: it {violation}")));
        }
        if region.is_among(&self.regions) {
            return Ok(());
        }

        let known: Vec<_> = self.regions.iter().map(Region::as_str).collect();
        Err(errors::invalid(format!("there is no region {region}: choose {}", known.join(", "))))
    }

    /// Returns the error for an account that has reached its quota of `max` resources. `resources` is a
    /// plural noun, such as "clusters".
    pub(super) fn quota_error(&self, resources: &str, max: u32) -> Exception {
        let message = format!(
            "the account has {max} {resources} in this region, the maximum: delete one, or raise the limit in the section [aws] of the \
             daemon's configuration"
        );

        match self.limit_error {
            LimitError::InvalidRequest => errors::invalid(message),
            LimitError::Service => errors::service(message),
            LimitError::ResourceLimitExceeded => errors::limit(message),
        }
    }
}
