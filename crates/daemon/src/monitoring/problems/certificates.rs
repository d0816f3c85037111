//! Warns of certificates that have expired or will expire soon.

use strongroom_cluster::Cluster;
use strongroom_daemon_control::{About, Problem, Severity};
use strongroom_model::SECONDS_PER_DAY;

use super::{MAX_OF_KIND, counted, unix_seconds};
use crate::manager::ClusterManager;
use crate::manager::certificates::expiry::{CertificateKind, Expiry};
use crate::monitoring::certificates;

/// The limits of the warning period before a certificate expires, in days.
const MIN_NOTICE_DAYS: u64 = 30;
const MAX_NOTICE_DAYS: u64 = 365;

/// Returns the problems of the certificates that belong to no cluster. The first [`MAX_OF_KIND`] are
/// described, and one more problem counts the rest.
pub(super) fn daemon_problems(manager: &ClusterManager) -> Vec<Problem> {
    let now = unix_seconds(manager);
    let expiries = certificates::daemon_expiries(manager);

    let mut expiring = expiries.iter().filter_map(|expiry| problem(expiry, None, now));
    let mut problems: Vec<_> = expiring.by_ref().take(MAX_OF_KIND).collect();

    let remaining_count = expiring.count() as u64;
    if remaining_count > 0 {
        let text = format!("Renewal is due for {}", counted(remaining_count, "more certificate"));
        problems.push(Problem::of_daemon(
            Severity::Warning,
            text,
            "The metrics list the expiry time of every certificate",
        ));
    }
    problems
}

/// Returns a problem if a certificate has expired, or will soon. `cluster` is the cluster that the
/// certificate belongs to, if any. `now` is in seconds since 1970.
pub(super) fn problem(expiry: &Expiry, cluster: Option<&Cluster>, now: u64) -> Option<Problem> {
    // Warn during the last fifth of the lifetime. A long-lived certificate needs more notice, because more
    // depends on it, and its operator has less practice at renewing it.
    let lifetime_days = expiry.end.saturating_sub(expiry.start) / SECONDS_PER_DAY;
    let notice_days = (lifetime_days / 5).clamp(MIN_NOTICE_DAYS, MAX_NOTICE_DAYS);

    let (severity, when) = match expiry.end.checked_sub(now).map(|left| left / SECONDS_PER_DAY) {
        None => (Severity::Bad, "has expired".to_owned()),
        Some(0) => (Severity::Warning, "expires within a day".to_owned()),
        Some(days) if days < notice_days => (Severity::Warning, format!("expires within {} days", days + 1)),
        Some(_) => return None,
    };

    let mut text = format!("{expiry} {when}");
    text[..1].make_ascii_uppercase();
    Some(Problem {
        severity,
        text,
        cause: Some(hint(expiry.kind, cluster)),
        since_ms: if severity == Severity::Bad { Some(expiry.end * 1000) } else { None },
        about: if cluster.is_some() { About::Cluster } else { About::Daemon },
    })
}

/// Explains how to renew a certificate of this kind.
fn hint(kind: CertificateKind, cluster: Option<&Cluster>) -> String {
    match kind {
        CertificateKind::Cluster | CertificateKind::CustomerAuthority => {
            let name = cluster.map(Cluster::name).unwrap_or_default();
            if cluster.is_some_and(Cluster::has_customer_ca) {
                format!(
                    "Save the signing request with `strongroom cluster certificates --cluster {name} --save \
                     DIR`, sign it, and install the certificate with `strongroom cluster initialize`"
                )
            } else {
                format!("Run `strongroom cluster renew-certificate --cluster {name}`")
            }
        }
        CertificateKind::TrustAnchor => {
            "Register a new trust anchor, renew the clients' certificates, and deregister this one".to_owned()
        }
        CertificateKind::EtcdClient | CertificateKind::XksProxy => {
            "Replace the certificate file, and restart the daemon".to_owned()
        }
        CertificateKind::PrivateCa => {
            "An expired CA provides no CRL and no OCSP responses. Import a new certificate with \
             ImportCertificateAuthorityCertificate, or delete the CA"
                .to_owned()
        }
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
