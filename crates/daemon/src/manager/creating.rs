//! Turns requests for new clusters into their options.

use std::net::Ipv4Addr;

use strongroom_cluster::{CreateOptions, Issue};
use strongroom_daemon_control::{ClusterStatus, CreateCluster};
use strongroom_model::{CloudHsmOptions, NodeId, Profile};

use super::{ClusterManager, ManagerError};

impl ClusterManager {
    /// Creates a cluster and serves it.
    ///
    /// # Errors
    ///
    /// [`ManagerError`]. Then there is no new cluster.
    pub fn create_cluster(&self, wanted: CreateCluster) -> Result<ClusterStatus, ManagerError> {
        let CreateCluster {
            name,
            nodes,
            profile,
            cloudhsm_options,
            officer_password,
            crypto_users,
            uninitialized,
            own_ca,
        } = wanted;
        if own_ca && !uninitialized {
            return Err(ManagerError::UsersBeforeCertificate);
        }
        self.follow_key_files(true)?;
        let certificates = if own_ca {
            Issue::Awaiting(self.authorities.hardware()?)
        } else {
            Issue::SelfIssued(self.authorities.customer()?)
        };
        let options = CreateOptions {
            name,
            nodes,
            first_node: 0,
            profile,
            cloudhsm_options,
            officer_password,
            crypto_users,
            uninitialized,
            certificates,
        };
        self.create(options)
    }

    /// Creates a cluster with one node as CloudHSM does: without users, and with a key for the customer to
    /// certify.
    pub(crate) fn create_managed(
        &self,
        name: &str,
        cloudhsm_options: CloudHsmOptions,
        address: Option<Ipv4Addr>,
    ) -> Result<NodeId, ManagerError> {
        self.follow_key_files(true)?;
        let hardware = self.authorities.hardware()?;
        let first_node = self.fresh_number(name);
        let options = CreateOptions {
            name: name.to_owned(),
            nodes: 1,
            first_node,
            profile: Profile::CloudHsm,
            cloudhsm_options,
            officer_password: None,
            crypto_users: Vec::new(),
            uninitialized: true,
            certificates: Issue::Awaiting(hardware),
        };
        self.at_address(name, first_node, address, || self.create(options))
    }
}
