//! Warns of certificates that expire.

use strongroom_cluster::Cluster;
use strongroom_daemon_control::{About, Severity, Trouble};
use strongroom_model::SECONDS_PER_DAY;
use strongroom_monitor::Moment;

use super::{MAX_OF_KIND, counted};
use crate::manager::ClusterManager;
use crate::manager::certificates::expiry::{CertificateKind, Expiry};
use crate::monitoring::certificates;

/// Returns the troubles of the certificates that belong to no cluster.
pub(super) fn of_daemon(manager: &ClusterManager) -> Vec<Trouble> {
    let now = manager.shared_state().clock.epoch().time(Moment::now()) as u64 / 1000;
    let ends = certificates::of_daemon(manager);
    let mut all = ends.iter().filter_map(|end| problem(end, None, now));
    let mut problems: Vec<_> = all.by_ref().take(MAX_OF_KIND).collect();
    if let more @ 1.. = all.count() as u64 {
        let text = format!("Renewal is due for {}", counted(more, "more certificate"));
        problems.push(Trouble::of_daemon(Severity::Warning, text, "The metrics list all"));
    }
    problems
}

/// Returns a trouble if a certificate has expired, or will soon. `now` is in seconds since 1970.
pub(super) fn problem(expiry: &Expiry, cluster: Option<&Cluster>, now: u64) -> Option<Trouble> {
    // The longer a certificate lasts, the more depends on it, and the less practice its operator has.
    let notice = (expiry.end.saturating_sub(expiry.start) / SECONDS_PER_DAY / 5).clamp(30, 365);
    let (severity, when) = match expiry.end.checked_sub(now).map(|left| left / SECONDS_PER_DAY) {
        None => (Severity::Bad, "has expired".to_owned()),
        Some(0) => (Severity::Warning, "expires within a day".to_owned()),
        Some(days) if days < notice => (Severity::Warning, format!("expires within {} days", days + 1)),
        Some(_) => return None,
    };
    let mut text = format!("{expiry} {when}");
    text[..1].make_ascii_uppercase();
    Some(Trouble {
        severity,
        text,
        cause: Some(hint(expiry.kind, cluster)),
        since_ms: (severity == Severity::Bad).then_some(expiry.end * 1000),
        about: if cluster.is_some() { About::Cluster } else { About::Daemon },
    })
}

fn hint(kind: CertificateKind, cluster: Option<&Cluster>) -> String {
    match kind {
        CertificateKind::Cluster | CertificateKind::CustomerAuthority => {
            let name = cluster.map(Cluster::name).unwrap_or_default();
            if cluster.is_some_and(Cluster::has_customer_ca) {
                format!(
                    "Sign the request of `strongroom cluster certificates --cluster {name} --save DIR`, and \
                     install the certificate with `strongroom cluster initialize`"
                )
            } else {
                format!("Run `strongroom cluster renew-certificate --cluster {name}`")
            }
        }
        CertificateKind::TrustAnchor => {
            "Register a new trust anchor, renew the clients' certificates, and deregister this one".to_owned()
        }
        CertificateKind::EtcdClient | CertificateKind::XksProxy => {
            "Replace its file, and restart the daemon".to_owned()
        }
        CertificateKind::PrivateCa => "An expired CA has no CRL and no OCSP. Import a new certificate with \
            ImportCertificateAuthorityCertificate, or delete the CA"
            .to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notice_grows_with_the_lifetime_from_a_month_to_a_year() {
        for (life, notice) in [(90, 30), (365, 73), (1825, 365), (7300, 365)] {
            let expiry = Expiry {
                kind: CertificateKind::XksProxy,
                id: String::new(),
                start: 0,
                end: life * SECONDS_PER_DAY,
            };
            let on = |day| problem(&expiry, None, day * SECONDS_PER_DAY).map(|problem| problem.severity);
            let expected = [None, Some(Severity::Warning), Some(Severity::Bad)];
            assert_eq!([life - notice, life - notice + 1, life + 1].map(on), expected, "{life}");
        }
    }
}
