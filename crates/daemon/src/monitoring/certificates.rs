//! Lists the certificates that belong to no cluster, for the troubles and the metrics.

use crate::manager::ClusterManager;
use crate::manager::certificates::expiry::{CertificateKind, Expiry};

/// Returns the ends of the certificates that belong to no cluster, the earliest first.
pub(super) fn of_daemon(manager: &ClusterManager) -> Vec<Expiry> {
    let mut all = manager.service_expiries();
    for (id, validity) in manager.hosted_services().iter().flat_map(|api| api.certificate_validities()) {
        let start = u64::try_from(*validity.start()).unwrap_or(0);
        let end = u64::try_from(*validity.end()).unwrap_or(0);
        all.push(Expiry { kind: CertificateKind::PrivateCa, id, start, end });
    }
    all.sort_by_key(|expiry| expiry.end);
    all
}
