//! Renders a snapshot as OpenMetrics text. This file defines the name, labels and help text of every metric
//! family, which is the set of time series that share a name. `docs/reference/metrics.md` lists them for
//! users.

use std::collections::BTreeMap;
use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::text::encode;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType::{self, Counter, Gauge, Histogram};
use prometheus_client::registry::{Registry, Unit};

use super::snapshot::{
    ClientMetrics, ClusterMetrics, DaemonMetrics, NodeMetrics, OTHER_CODE, OperationMetrics,
};

/// The return codes whose error counters are exported as 0 before the first error. Prometheus computes a rate
/// from two samples, so it would miss the first errors of a counter that didn't exist before them.
const PREDECLARED_CODES: [&str; 10] = [
    "CKR_DEVICE_ERROR",
    "CKR_DEVICE_MEMORY",
    "CKR_DEVICE_REMOVED",
    "CKR_FUNCTION_FAILED",
    "CKR_GENERAL_ERROR",
    "CKR_KEY_HANDLE_INVALID",
    "CKR_PIN_INCORRECT",
    "CKR_PIN_LOCKED",
    "CKR_USER_NOT_LOGGED_IN",
    OTHER_CODE,
];

/// The metric families that have one series for each cluster, as `(type, name, help, getter)`.
const CLUSTER_FAMILIES: [(MetricType, &str, &str, Getter<ClusterMetrics>); 10] = [
    (Counter, "failed_logins", "Failed logins", |cluster| Some(cluster.failed_logins)),
    (Counter, "refused_clients", "Connections that nodes refused", |cluster| Some(cluster.refused_clients)),
    (Counter, "commits", "Changes that were committed", |cluster| Some(cluster.commits)),
    (Gauge, "objects", "Token objects", |cluster| Some(cluster.objects)),
    (Gauge, "locked_users", "Users who are locked after failed logins", |cluster| Some(cluster.locked_users)),
    (Gauge, "backups", "Backups that exist", |cluster| Some(cluster.backups)),
    (Gauge, "last_backup_timestamp_seconds", "When the newest backup was made", |cluster| {
        cluster.last_backup
    }),
    (Gauge, "backup_interval_seconds", "The time between scheduled backups", |cluster| {
        cluster.backup_interval
    }),
    (Gauge, "audit_log_bytes", "The size of the audit logs on this machine", |cluster| {
        Some(cluster.audit_bytes)
    }),
    (Gauge, "active_faults", "Injected faults that are active", |cluster| Some(cluster.active_faults)),
];

/// The gauges about clients, as `(name, help, getter)`. Each has one series for each node on this machine.
const CLIENT_GAUGES: [(&str, &str, Getter<ClientMetrics>); 5] = [
    ("clients", "Connected processes", |clients| Some(clients.processes)),
    ("logins", "Valid logins of connected processes", |clients| Some(clients.logins)),
    ("sessions_with_state", "Sessions with session objects or multi-part operations", |clients| {
        Some(clients.sessions_with_state)
    }),
    ("session_objects", "Session objects", |clients| Some(clients.session_objects)),
    ("multipart_operations", "Active multi-part operations", |clients| Some(clients.operations)),
];

/// A function that extracts the value of a series from a snapshot, or returns `None` to omit the series.
type Getter<T> = fn(&T) -> Option<u64>;

/// The label names and values of one series.
#[derive(Clone, Default)]
struct Labels(Vec<(&'static str, String)>);

/// Renders all metrics in the OpenMetrics text format.
pub(super) fn render(snapshot: DaemonMetrics) -> Result<String, fmt::Error> {
    let mut registry = Registry::with_prefix("strongroom");
    registry.register_collector(Box::new(snapshot));

    let mut text = String::new();
    encode(&mut text, &registry)?;
    Ok(text)
}

impl Collector for DaemonMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let version = Labels::new("version", env!("CARGO_PKG_VERSION"));
        write_family(&mut encoder, Gauge, "build_info", "The version of the daemon", [(version, 1)])?;

        self.write_daemon(&mut encoder)?;
        self.write_clusters(&mut encoder)?;
        self.write_certificates(&mut encoder)?;
        self.write_nodes(&mut encoder)?;
        self.write_errors(&mut encoder)?;
        self.write_durations(&mut encoder)
    }
}

impl DaemonMetrics {
    fn write_daemon(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let problems = self.problems.iter().flat_map(|(cluster, counts)| {
            let labels = Labels::new("cluster", cluster.as_deref().unwrap_or_default());
            [
                (labels.with("severity", "bad"), counts.bad),
                (labels.with("severity", "warning"), counts.warnings),
            ]
        });
        write_family(
            encoder,
            Gauge,
            "troubles",
            "Current problems of a cluster, or of the daemon itself",
            problems,
        )?;

        let free_bytes = self.free_bytes.map(|bytes| (Labels::default(), bytes));
        write_family(encoder, Gauge, "disk_free_bytes", "The free space for the data directory", free_bytes)?;

        let calls = self.aws_calls.iter().map(|calls| {
            let labels = Labels::new("service", calls.service).with("operation", calls.operation);
            (labels.with("error", calls.error.unwrap_or_default()), calls.count)
        });
        write_family(encoder, Counter, "aws_calls", "Calls to the AWS APIs", calls)?;

        let lost = [(Labels::default(), self.lost_trail_records)];
        write_family(encoder, Counter, "trail_lost_records", "Records of AWS calls that were lost", lost)
    }

    fn write_clusters(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let served = self.labeled_clusters().map(|(labels, _)| (labels, 1));
        let unavailable = self.unavailable.iter().map(|name| (Labels::new("cluster", name), 0));
        let help = "Whether the daemon could open the cluster";
        write_family(encoder, Gauge, "cluster_served", help, served.chain(unavailable))?;

        for (kind, name, help, get) in CLUSTER_FAMILIES {
            let series =
                self.labeled_clusters().filter_map(|(labels, cluster)| Some((labels, get(cluster)?)));
            write_family(encoder, kind, name, help, series)?;
        }

        let protocols = self.labeled_clusters().flat_map(|(labels, cluster)| {
            let counts = cluster.protocols.iter();
            counts.map(move |(protocol, count)| (labels.with("protocol", &protocol.to_string()), *count))
        });
        let help = "Connected processes, by protocol version";
        write_family(encoder, Gauge, "clients_by_protocol", help, protocols)?;

        let faults = self.labeled_clusters().flat_map(|(labels, cluster)| {
            cluster.faults_happened.iter().map(move |(kind, count)| (labels.with("kind", kind), *count))
        });
        write_family(encoder, Counter, "faults", "Injected faults that have fired", faults)
    }

    fn write_certificates(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let cluster_certificates =
            self.labeled_clusters().map(|(labels, cluster)| (labels, &cluster.certificates));
        let daemon_certificates = (Labels::default(), &self.certificates);

        let mut expiries = Vec::new();
        for (labels, certificates) in cluster_certificates.chain([daemon_certificates]) {
            for certificate in certificates {
                let labels = labels.with("kind", certificate.kind).with("id", &certificate.id);
                expiries.push((labels, certificate.end));
            }
        }

        let help = "When the certificate expires";
        write_family(encoder, Gauge, "certificate_expiry_timestamp_seconds", help, expiries)
    }

    fn write_nodes(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let is_up = self.labeled_nodes().map(|(labels, node)| (labels, node.is_up.into()));
        let help = "Whether the node is running and connected to its cluster";
        write_family(encoder, Gauge, "node_up", help, is_up)?;

        let connections = self.labeled_nodes().map(|(labels, node)| (labels, node.connections));
        let help = "Open connections: one for each client thread that calls concurrently";
        write_family(encoder, Gauge, "connections", help, connections)?;

        for (name, help, get) in CLIENT_GAUGES {
            let series =
                self.labeled_nodes().filter_map(|(labels, node)| Some((labels, get(&node.clients?)?)));
            write_family(encoder, Gauge, name, help, series)?;
        }
        Ok(())
    }

    fn write_errors(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let by_operation = self.labeled_operations().map(|(labels, operation)| (labels, operation.errors));
        write_family(encoder, Counter, "request_errors", "Requests that failed", by_operation)?;

        // The errors by code have no label for the operation, because a cluster of 28 nodes could then have
        // 30,000 series. Nodes on other machines have no `clients`, and are omitted because their errors are
        // unknown here.
        let local_nodes = self.labeled_nodes().filter(|(_, node)| node.clients.is_some());
        let by_code = local_nodes.flat_map(|(labels, node)| {
            errors_by_code(node).into_iter().map(move |(code, count)| (labels.with("code", code), count))
        });
        let help = "Requests that failed, by their return code";
        write_family(encoder, Counter, "request_errors_by_code", help, by_code)
    }

    fn write_durations(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let help = "How long requests took";
        let mut family =
            encoder.encode_descriptor("request_duration", help, Some(&Unit::Seconds), Histogram)?;

        for (labels, OperationMetrics { requests, seconds, buckets, .. }) in self.labeled_operations() {
            // The snapshot isn't atomic, so the buckets may include a request that the total doesn't include
            // yet. Raise the total in that case, so that the `+Inf` bucket isn't negative.
            let in_buckets: u64 = buckets.iter().map(|(_, count)| count).sum();
            let requests = in_buckets.max(*requests);

            let buckets = [buckets.as_slice(), &[(f64::INFINITY, requests - in_buckets)]].concat();
            family
                .encode_family(&labels.0)?
                .encode_histogram::<NoLabelSet>(*seconds, requests, &buckets, None)?;
        }
        Ok(())
    }

    fn labeled_clusters(&self) -> impl Iterator<Item = (Labels, &ClusterMetrics)> {
        self.clusters.iter().map(|cluster| (Labels::new("cluster", &cluster.name), cluster))
    }

    fn labeled_nodes(&self) -> impl Iterator<Item = (Labels, &NodeMetrics)> {
        self.labeled_clusters().flat_map(|(labels, cluster)| {
            cluster.nodes.iter().map(move |node| (labels.with("node", &node.node.to_string()), node))
        })
    }

    fn labeled_operations(&self) -> impl Iterator<Item = (Labels, &OperationMetrics)> {
        self.labeled_nodes().flat_map(|(labels, node)| {
            node.operations.iter().map(move |(name, operation)| (labels.with("operation", name), operation))
        })
    }
}

impl Labels {
    fn new(name: &'static str, value: &str) -> Self {
        Self::default().with(name, value)
    }

    /// Returns a copy of the labels with one more label. A label with an empty value is omitted.
    fn with(&self, name: &'static str, value: &str) -> Self {
        let mut labels = self.clone();
        if !value.is_empty() {
            labels.0.push((name, value.to_owned()));
        }
        labels
    }
}

/// Sums the errors of all operations on a node by return code. The result includes the [`PREDECLARED_CODES`].
fn errors_by_code(node: &NodeMetrics) -> BTreeMap<&'static str, u64> {
    let mut counts = BTreeMap::from(PREDECLARED_CODES.map(|code| (code, 0)));
    for (code, count) in node.operations.values().flat_map(|operation| &operation.codes) {
        *counts.entry(code).or_default() += count;
    }
    counts
}

/// Writes one family of counters or gauges. A name that ends in `_seconds` or `_bytes` also declares that
/// unit.
fn write_family(
    encoder: &mut DescriptorEncoder<'_>,
    kind: MetricType,
    name: &str,
    help: &str,
    series: impl IntoIterator<Item = (Labels, u64)>,
) -> fmt::Result {
    // The encoder appends the unit to the name, so strip the suffix to avoid doubling it.
    let (name, unit) = match name.rsplit_once('_') {
        Some((name, "seconds")) => (name, Some(Unit::Seconds)),
        Some((name, "bytes")) => (name, Some(Unit::Bytes)),
        _ => (name, None),
    };

    let mut family = encoder.encode_descriptor(name, help, unit.as_ref(), kind)?;
    for (labels, value) in series {
        let mut metric = family.encode_family(&labels.0)?;
        match kind {
            Counter => metric.encode_counter::<NoLabelSet, _, u64>(&value, None)?,
            _ => metric.encode_gauge(&i64::try_from(value).unwrap_or(i64::MAX))?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::CertificateMetrics;

    #[test]
    fn figures_follow_the_conventions() {
        let (buckets, codes) = (vec![(0.001, 2), (0.01, 1)], [("CKR_DATA_INVALID", 1)].into());
        let metrics = OperationMetrics { requests: 4, errors: 1, codes, seconds: 0.5, buckets };
        let operations = [("sign", metrics.clone()), ("verify", metrics)].into();
        let own = NodeMetrics {
            node: 1,
            is_up: true,
            connections: 3,
            clients: Some(Default::default()),
            operations,
        };
        let nodes = vec![own, NodeMetrics { node: 2, ..Default::default() }];
        let cluster = ClusterMetrics { name: "test".to_owned(), commits: 7, nodes, ..Default::default() };
        let certificates = vec![CertificateMetrics { kind: "xks_proxy", id: String::new(), end: 9 }];
        let unavailable = vec!["a\"b\\c\nd".to_owned()];
        let text = render(DaemonMetrics {
            clusters: vec![cluster],
            unavailable,
            certificates,
            ..Default::default()
        })
        .unwrap();
        for line in [
            r#"strongroom_commits_total{cluster="test"} 7"#,
            r#"strongroom_cluster_served{cluster="a\"b\\c\nd"} 0"#,
            r#"strongroom_certificate_expiry_timestamp_seconds{kind="xks_proxy"} 9"#,
            r#"strongroom_node_up{cluster="test",node="1"} 1"#,
            r#"strongroom_request_errors_total{cluster="test",node="1",operation="sign"} 1"#,
            r#"strongroom_request_errors_by_code_total{cluster="test",node="1",code="CKR_DATA_INVALID"} 2"#,
            r#"strongroom_request_errors_by_code_total{cluster="test",node="1",code="CKR_DEVICE_ERROR"} 0"#,
            r#"strongroom_request_duration_seconds_count{cluster="test",node="1",operation="sign"} 4"#,
            r#"strongroom_request_duration_seconds_bucket{le="0.01",cluster="test",node="1",operation="sign"} 3"#,
            r#"strongroom_request_duration_seconds_bucket{le="+Inf",cluster="test",node="1",operation="sign"} 4"#,
            "# UNIT strongroom_last_backup_timestamp_seconds seconds",
            "# EOF",
        ] {
            assert!(text.lines().any(|other| other == line), "{line} isn't in\n{text}");
        }
        // Only the machine that runs a node knows that node's clients and errors.
        let of_other: Vec<_> = text.lines().filter(|line| line.contains(r#"node="2""#)).collect();
        assert_eq!(of_other.len(), 2, "{of_other:?}");
    }
}
