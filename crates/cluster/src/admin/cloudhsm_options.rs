//! Changes which type of AWS CloudHSM a running cluster emulates, and which *quirks* (optional behaviors of
//! CloudHSM) are on. These options are stored in the cluster's policy record.

use std::sync::Arc;

use strongroom_model::CloudHsmOptions;
use strongroom_node::state::{Change, Expect, Policy, Record, RecordKey};

use crate::commit::draft::Draft;
use crate::{Cluster, ClusterError};

impl Cluster {
    /// Sets the emulated HSM type, its mode and the quirks. Existing users and keys are kept, even if the new
    /// type wouldn't allow creating them.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Rejected`] if the cluster has no policy yet, or the store's error. Nothing has changed
    /// then.
    pub fn set_cloudhsm_options(&self, cloudhsm_options: CloudHsmOptions) -> Result<(), ClusterError> {
        let Some((version, Record::Policy(policy))) =
            self.coordinator.read(|state| state.get(&RecordKey::Policy))
        else {
            return Err(ClusterError::Rejected(format!("cluster {} has no policy yet", self.name())));
        };
        if policy.cloudhsm_options == cloudhsm_options {
            return Ok(());
        }

        // If the policy changes concurrently, the version check fails this commit, and the caller can retry.
        let policy = Record::Policy(Arc::new(Policy { cloudhsm_options, ..(*policy).clone() }));
        let change = Change::of(RecordKey::Policy, Expect::Version(version), Some(policy));
        Ok(self.coordinator.commit_draft(Draft::from_change(change)?)?)
    }
}
