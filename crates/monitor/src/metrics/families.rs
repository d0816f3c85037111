//! The names, labels and helps of all metrics. `docs/reference/metrics.md` lists them for users.

use std::collections::BTreeMap;
use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::text::encode;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType::{self, Counter, Gauge, Histogram};
use prometheus_client::registry::{Registry, Unit};

use crate::{
    CertificateFigures, ClientFigures, ClusterFigures, Figures, NodeFigures, OTHER_CODE, OperationFigures,
};

/// The codes whose counters exist from the start. Prometheus computes no rate for the errors with which a counter appears.
const USUAL_CODES: [&str; 10] = [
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

/// The metrics with one value for each cluster.
const OF_CLUSTERS: [(MetricType, &str, &str, Value<ClusterFigures>); 10] = [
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

/// The gauges of the clients of each node on this machine.
const OF_CLIENTS: [(&str, &str, Value<ClientFigures>); 5] = [
    ("clients", "Connected processes", |clients| Some(clients.processes)),
    ("logins", "Valid logins of connected processes", |clients| Some(clients.logins)),
    ("sessions_with_state", "Sessions with session objects or multi-part operations", |clients| {
        Some(clients.sessions_with_state)
    }),
    ("session_objects", "Session objects", |clients| Some(clients.session_objects)),
    ("multipart_operations", "Active multi-part operations", |clients| Some(clients.operations)),
];

/// Returns the value of a series, or `None` if the series doesn't exist.
type Value<T> = fn(&T) -> Option<u64>;

/// The labels of a series, with escaped values.
#[derive(Clone, Default)]
struct Labels(Vec<(&'static str, String)>);

/// Writes the metrics in OpenMetrics' format.
pub(super) fn text(figures: Figures) -> Result<String, fmt::Error> {
    let mut registry = Registry::with_prefix("strongroom");
    registry.register_collector(Box::new(figures));
    let mut text = String::new();
    encode(&mut text, &registry)?;
    Ok(text)
}

impl Collector for Figures {
    fn encode(&self, mut to: DescriptorEncoder<'_>) -> fmt::Result {
        let version = Labels::default().and("version", env!("CARGO_PKG_VERSION"));
        family(&mut to, Gauge, "build_info", "The version of the daemon", [(version, 1)])?;
        self.write_daemon(&mut to)?;
        self.write_clusters(&mut to)?;
        self.write_certificates(&mut to)?;
        self.write_nodes(&mut to)?;
        self.write_errors(&mut to)?;
        self.write_durations(&mut to)
    }
}

impl Figures {
    fn write_daemon(&self, to: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let none = Labels::default;
        let troubles = self.troubles.iter().flat_map(|(cluster, counts)| {
            let labels = none().and("cluster", cluster.as_deref().unwrap_or_default());
            [
                (labels.and("severity", "bad"), counts.bad),
                (labels.and("severity", "warning"), counts.warnings),
            ]
        });
        family(to, Gauge, "troubles", "Troubles of a cluster, or of the daemon itself", troubles)?;
        let free = self.free_bytes.map(|free| (none(), free));
        family(to, Gauge, "disk_free_bytes", "The free space for the home directory", free)?;
        let calls = self.aws_calls.iter().map(|calls| {
            let labels = none().and("service", calls.service).and("operation", calls.operation);
            (labels.and("error", calls.error.unwrap_or_default()), calls.count)
        });
        family(to, Counter, "aws_calls", "Calls of the AWS APIs", calls)?;
        let lost = [(none(), self.lost_trail_records)];
        family(to, Counter, "trail_lost_records", "Records of AWS calls that are lost", lost)
    }

    fn write_clusters(&self, to: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let served = self.clusters().map(|(labels, _)| (labels, 1));
        let unserved = self.unserved.iter().map(|name| (Labels::default().and("cluster", name), 0));
        family(
            to,
            Gauge,
            "cluster_served",
            "Whether the daemon could open the cluster",
            served.chain(unserved),
        )?;
        for (kind, name, help, value) in OF_CLUSTERS {
            let series = self.clusters().filter_map(|(labels, cluster)| Some((labels, value(cluster)?)));
            family(to, kind, name, help, series)?;
        }
        let protocols = self.clusters().flat_map(|(labels, cluster)| {
            cluster
                .protocols
                .iter()
                .map(move |(protocol, count)| (labels.and("protocol", &protocol.to_string()), *count))
        });
        family(to, Gauge, "clients_by_protocol", "Connected processes, by their protocol", protocols)?;
        let faults = self.clusters().flat_map(|(labels, cluster)| {
            cluster.faults_happened.iter().map(move |(kind, count)| (labels.and("kind", kind), *count))
        });
        family(to, Counter, "faults", "Injected faults that have happened", faults)
    }

    fn write_certificates(&self, to: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let of_clusters = self.clusters().map(|(labels, cluster)| (labels, &cluster.certificates));
        let all = of_clusters.chain([(Labels::default(), &self.certificates)]);
        let ends = all.flat_map(|(labels, certificates)| {
            let end = move |CertificateFigures { kind, id, end }: &_| {
                (labels.and("kind", kind).and("id", id), *end)
            };
            certificates.iter().map(end)
        });
        family(to, Gauge, "certificate_expiry_timestamp_seconds", "When the certificate expires", ends)
    }

    fn write_nodes(&self, to: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let help = "Whether the node serves and is connected to its cluster";
        family(to, Gauge, "node_up", help, self.nodes().map(|(labels, node)| (labels, node.is_up.into())))?;
        let help = "Open connections: one for each thread that calls at the same time";
        family(
            to,
            Gauge,
            "connections",
            help,
            self.nodes().map(|(labels, node)| (labels, node.connections)),
        )?;
        for (name, help, value) in OF_CLIENTS {
            let series = self.nodes().filter_map(|(labels, node)| Some((labels, value(&node.clients?)?)));
            family(to, Gauge, name, help, series)?;
        }
        Ok(())
    }

    fn write_errors(&self, to: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let by_operation = self.operations().map(|(labels, figures)| (labels, figures.errors));
        family(to, Counter, "request_errors", "Requests that failed", by_operation)?;
        // With the operation as well, 28 nodes could have 30,000 series.
        let by_code = self.nodes().filter(|(_, node)| node.clients.is_some()).flat_map(|(labels, node)| {
            let mut codes = BTreeMap::from(USUAL_CODES.map(|code| (code, 0)));
            for (code, count) in node.operations.values().flat_map(|figures| &figures.codes) {
                *codes.entry(code).or_default() += count;
            }
            codes.into_iter().map(move |(code, count)| (labels.and("code", code), count))
        });
        family(to, Counter, "request_errors_by_code", "Requests that failed, by their return code", by_code)
    }

    fn write_durations(&self, to: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let mut family = to.encode_descriptor(
            "request_duration",
            "How long requests took",
            Some(&Unit::Seconds),
            Histogram,
        )?;
        for (labels, OperationFigures { requests, seconds, buckets, .. }) in self.operations() {
            let counted: u64 = buckets.iter().map(|(_, count)| count).sum();
            // A request may have been counted in its bucket after the total was read.
            let requests = counted.max(*requests);
            let buckets = [buckets.as_slice(), &[(f64::INFINITY, requests - counted)]].concat();
            family
                .encode_family(&labels.0)?
                .encode_histogram::<NoLabelSet>(*seconds, requests, &buckets, None)?;
        }
        Ok(())
    }

    fn clusters(&self) -> impl Iterator<Item = (Labels, &ClusterFigures)> {
        self.clusters.iter().map(|cluster| (Labels::default().and("cluster", &cluster.name), cluster))
    }

    fn nodes(&self) -> impl Iterator<Item = (Labels, &NodeFigures)> {
        self.clusters().flat_map(|(labels, cluster)| {
            cluster.nodes.iter().map(move |node| (labels.and("node", &node.node.to_string()), node))
        })
    }

    fn operations(&self) -> impl Iterator<Item = (Labels, &OperationFigures)> {
        self.nodes().flat_map(|(labels, node)| {
            node.operations.iter().map(move |(name, figures)| (labels.and("operation", name), figures))
        })
    }
}

impl Labels {
    /// Returns these labels and one more, unless its value is empty.
    fn and(&self, name: &'static str, value: &str) -> Self {
        let mut labels = self.clone();
        if !value.is_empty() {
            labels.0.push((name, value.to_owned()));
        }
        labels
    }
}

/// Writes a family of counters or gauges. The end of its name says its unit.
fn family(
    to: &mut DescriptorEncoder<'_>,
    kind: MetricType,
    name: &str,
    help: &str,
    series: impl IntoIterator<Item = (Labels, u64)>,
) -> fmt::Result {
    let (name, unit) = match name.rsplit_once('_') {
        Some((name, "seconds")) => (name, Some(Unit::Seconds)),
        Some((name, "bytes")) => (name, Some(Unit::Bytes)),
        _ => (name, None),
    };
    let mut family = to.encode_descriptor(name, help, unit.as_ref(), kind)?;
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

    #[test]
    fn figures_follow_the_conventions() {
        let (buckets, codes) = (vec![(0.001, 2), (0.01, 1)], [("CKR_DATA_INVALID", 1)].into());
        let figures = OperationFigures { requests: 4, errors: 1, codes, seconds: 0.5, buckets };
        let operations = [("sign", figures.clone()), ("verify", figures)].into();
        let own = NodeFigures {
            node: 1,
            is_up: true,
            connections: 3,
            clients: Some(Default::default()),
            operations,
        };
        let nodes = vec![own, NodeFigures { node: 2, ..Default::default() }];
        let cluster = ClusterFigures { name: "test".to_owned(), commits: 7, nodes, ..Default::default() };
        let certificates = vec![CertificateFigures { kind: "xks_proxy", id: String::new(), end: 9 }];
        let unserved = vec!["a\"b\\c\nd".to_owned()];
        let text =
            text(Figures { clusters: vec![cluster], unserved, certificates, ..Default::default() }).unwrap();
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
        // Only its own machine knows the clients and the errors of a node.
        let of_other: Vec<_> = text.lines().filter(|line| line.contains(r#"node="2""#)).collect();
        assert_eq!(of_other.len(), 2, "{of_other:?}");
    }
}
