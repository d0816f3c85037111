//! Builds the `Cluster` and `Hsm` structures for responses. They combine the stored records with the live
//! state of the nodes, which are the emulated devices behind the HSMs.

use super::ResourceManager;
use super::data_plane::PlacedNode;
use super::records::{ClusterRecord, HsmRecord, tag_list};
use crate::shapes::{
    BackupPolicy, BackupRetentionPolicy, BackupRetentionType, Certificates, Cluster, ClusterState, Hsm,
    HsmState,
};

impl ResourceManager {
    /// Returns the API's view of a cluster. An active cluster with a degraded HSM is reported as `DEGRADED`.
    pub(super) fn cluster_view(&self, record: &ClusterRecord) -> Cluster {
        let nodes = self.plane.nodes(record.id.as_str());
        let hsms: Vec<_> = record.hsms.iter().map(|hsm| hsm_view(record, hsm, nodes.as_deref())).collect();

        let is_degraded = hsms.iter().any(|hsm| hsm.state == HsmState::Degraded);
        let (state, message) = match record.state {
            ClusterState::Active if is_degraded => {
                (ClusterState::Degraded, Some("An HSM of the cluster is degraded."))
            }
            state => (state, record.state_message()),
        };

        Cluster {
            backup_policy: BackupPolicy::Default,
            backup_retention_policy: Some(BackupRetentionPolicy {
                r#type: BackupRetentionType::Days,
                value: record.retention,
            }),
            cluster_id: record.id.clone(),
            create_timestamp: Some(record.created),
            hsms,
            hsm_type: record.kind.hsm,
            hsm_type_rollback_expiration: record.rollback.map(|(_, until)| until),
            pre_co_password: None,
            security_group: Some(record.security_group.clone()),
            source_backup_id: record.source_backup.clone(),
            state,
            state_message: message.map(str::to_owned),
            subnet_mapping: record
                .subnets
                .iter()
                .map(|(zone, subnet)| (zone.as_str().to_owned(), subnet.clone()))
                .collect(),
            vpc_id: Some(record.vpc.clone()),
            network_type: Some(record.network),
            certificates: Some(self.certificates_view(record)),
            tag_list: tag_list(&record.tags),
            mode: Some(record.kind.mode),
        }
    }

    /// Returns the certificates to report: the CSR and the hardware certificates until the cluster is
    /// initialized, and the signed cluster certificate afterward.
    fn certificates_view(&self, record: &ClusterRecord) -> Certificates {
        match record.state {
            ClusterState::Uninitialized | ClusterState::InitializeInProgress if record.has_active_hsm() => {
                let certificates = self.plane.certificates(record.id.as_str()).unwrap_or_default();
                Certificates { cluster_certificate: None, ..certificates }
            }
            ClusterState::Uninitialized => Certificates::default(),
            _ => Certificates { cluster_certificate: record.certificate.clone(), ..Certificates::default() },
        }
    }
}

/// Returns the API's view of an HSM. `nodes` are the cluster's nodes, or `None` if the cluster isn't open on
/// this machine.
pub(super) fn hsm_view(cluster: &ClusterRecord, hsm: &HsmRecord, nodes: Option<&[PlacedNode]>) -> Hsm {
    let node = nodes.into_iter().flatten().find(|node| Some(node.node) == hsm.node);
    let (state, message) = match hsm.state {
        // Another machine has just created the cluster's first node, and this machine hasn't opened the
        // cluster yet. Until it has, it can't return the cluster's certificates, so it doesn't report the HSM
        // as active.
        HsmState::Active if nodes.is_none() && hsm.machine.is_some() => (HsmState::CreateInProgress, None),
        HsmState::Active if !node.is_some_and(|node| node.is_healthy) => (
            HsmState::Degraded,
            Some("The HSM's node is stopped, disconnected, or not up to date.".to_owned()),
        ),
        state => (state, hsm.message.clone()),
    };

    Hsm {
        availability_zone: Some(hsm.zone.clone()),
        cluster_id: Some(cluster.id.clone()),
        subnet_id: Some(hsm.subnet.clone()),
        eni_id: Some(hsm.eni.clone()),
        eni_ip: hsm.address.map(|address| address.to_string()),
        eni_ip_v6: None,
        hsm_id: hsm.id.clone(),
        hsm_type: Some(cluster.kind.hsm),
        state,
        state_message: message,
    }
}
