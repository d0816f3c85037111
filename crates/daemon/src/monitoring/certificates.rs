//! Lists the certificates that belong to no cluster, for the expiry warnings and the metrics.

use crate::manager::ClusterManager;
use crate::manager::certificates::expiry::{CertificateKind, Expiry};

/// Returns the validity periods of the certificates for etcd, the external key store (XKS) proxy and Private
/// CA, ordered by expiry.
pub(super) fn daemon_expiries(manager: &ClusterManager) -> Vec<Expiry> {
    let mut expiries = manager.service_expiries();

    for (id, validity) in manager.hosted_services().iter().flat_map(|api| api.certificate_validities()) {
        // Treat a time before 1970 as 1970.
        let start = u64::try_from(*validity.start()).unwrap_or(0);
        let end = u64::try_from(*validity.end()).unwrap_or(0);
        expiries.push(Expiry { kind: CertificateKind::PrivateCa, id, start, end });
    }

    expiries.sort_by_key(|expiry| expiry.end);
    expiries
}
