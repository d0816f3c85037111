//! Changes the emulated HSM type of a running cluster.

use std::sync::Arc;

use strongroom_model::CloudHsmOptions;
use strongroom_node::state::{Change, Expect, Policy, Record, RecordKey};

use crate::commit::draft::Draft;
use crate::{Cluster, ClusterError};

impl Cluster {
    /// Sets the emulated HSM type, its mode and the quirks. Users and keys stay, even if the new type wouldn't allow
    /// creating them.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Refused`] if the cluster has no policy yet; errors of the store. Then nothing has changed.
    pub fn set_cloudhsm_options(&self, cloudhsm_options: CloudHsmOptions) -> Result<(), ClusterError> {
        let Some((version, Record::Policy(policy))) =
            self.coordinator.read(|state| state.get(&RecordKey::Policy))
        else {
            return Err(ClusterError::Refused(format!("cluster {} has no policy yet", self.name())));
        };
        if policy.cloudhsm_options == cloudhsm_options {
            return Ok(());
        }
        let policy = Record::Policy(Arc::new(Policy { cloudhsm_options, ..(*policy).clone() }));
        // Should another change of the policy come between, this one is refused and may be tried again.
        let change = Change::of(RecordKey::Policy, Expect::Version(version), Some(policy));
        Ok(self.coordinator.write(Draft::of(change)?)?)
    }
}
