//! The alert rules and the dashboard of `packaging/monitoring`, in a real Prometheus that scrapes real daemons.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use strongroom_testkit::{Cluster, free_port, run, run_any, run_with, wait_until};
use strongroom_tests::alone;
use strongroom_tests::clock::at_another_time;
use strongroom_tests::pages::page;
use strongroom_tests::raw::Raw;

use super::data;
use super::metrics::new_certificate;
use super::prometheus::{PATIENCE, Prometheus, RANGE, RULES, program};

const DASHBOARD: &str = "packaging/monitoring/dashboard.json";

/// The alerts that the troubles cause, each with a part of its summary.
const TROUBLES: [(&str, &str); 16] = [
    ("StrongroomDaemonTrouble", "has a problem"),
    ("StrongroomDaemonTrouble", "has a problem"),
    ("StrongroomClusterDown", "No node of cluster stopped is up"),
    ("StrongroomClusterDown", "No node of cluster lost is up"),
    ("StrongroomNodeDown", "Node 1 of cluster default is stopped"),
    ("StrongroomRequestsFail", "% of the requests to cluster default fail with CKR_DEVICE_ERROR"),
    ("StrongroomRequestsSlow", "The p99 of sign in cluster default is "),
    ("StrongroomUserLocked", "user of cluster default is locked"),
    ("StrongroomBackupOverdue", "backup of cluster stopped is missing"),
    // Its image has gone with the folder.
    ("StrongroomBackupOverdue", "backup of cluster default is missing"),
    ("StrongroomBackupOverdue", "backup of cluster old is missing"),
    ("StrongroomCertificateExpires", "The certificate \"cluster\" of cluster old expires in 12 days"),
    ("StrongroomCertificateExpires", "The certificate \"trust_anchor 0x01\" of cluster old has expired"),
    ("StrongroomAuditLogLarge", "The audit logs of cluster default have 11GiB"),
    ("StrongroomFaultsActive", "Cluster default has injected faults"),
    ("StrongroomFaultsActive", "Cluster stopped has injected faults"),
];
const DAEMON_DOWN: (&str, &str) = ("StrongroomDaemonDown", "The daemon at 127.0.0.1:");

/// The tiles at the top of the dashboard, with their values in health and, at least, in those troubles.
const TILES: [(&str, f64, f64); 7] = [
    ("Daemons down", 0.0, 0.0),
    ("Clusters down", 0.0, 2.0),
    ("Nodes down", 0.0, 2.0),
    ("Failed requests", 0.0, 0.1),
    ("Active faults", 0.0, 3.0),
    ("Locked users", 0.0, 1.0),
    ("Backups overdue", 0.0, 2.0),
];

#[test]
fn alerts_fire_only_in_their_trouble() {
    alone(|| {
        let addresses = [(); 2].map(|()| format!("127.0.0.1:{}", free_port()));
        let serving = |at: usize| {
            Cluster::builder().daemon_config(&format!(
                "[metrics]\nlisten = {:?}\n[aws]\nlisten = \"127.0.0.1:0\"\n",
                addresses[at]
            ))
        };
        let cluster =
            serving(0).crypto_user("app", "app-password").crypto_user("other", "other-password").start();
        let mut second = serving(1).name("lost").nodes(1).start();
        let raw = Raw::start(&cluster);
        let session = raw.logged_in(&cluster);
        let key = session.p256(true, "tls").expect("a key").private;
        let prometheus = Prometheus::start(cluster.folder(), &[&addresses[0], &addresses[1]]);
        // An application signs whenever the test waits.
        let wait_for = |what: &str, is_done: &dyn Fn() -> bool| {
            wait_until(what, PATIENCE, || {
                let _ = session.ecdsa(key, &[7; 32]);
                let is_done = is_done();
                if !is_done {
                    // Prometheus has nothing new before its next evaluation.
                    std::thread::sleep(Duration::from_millis(100));
                }
                is_done
            });
        };
        let tile = |title: &str| tile(&prometheus, title);
        let wait_for_alerts = |expected: &[(&str, &str)]| {
            let known = RefCell::default();
            wait_for("exactly the expected alerts fire; the last line above has the difference", &|| {
                let difference = difference(&prometheus, expected);
                if known.replace(difference.clone()) != difference {
                    eprintln!("{difference:?}");
                }
                difference.is_empty()
            });
        };

        wait_for("the tiles show health", &|| {
            TILES.iter().all(|(title, value, _)| tile(title) == Some(*value))
        });
        // Rules that were evaluated before that had no requests to judge.
        let before = prometheus.rules();
        wait_for("no alert is pending", &|| {
            let mut rules = prometheus.rules().into_iter().zip(&before);
            rules.all(|(rule, before)| {
                rule["lastEvaluation"] != before["lastEvaluation"]
                    && rule["health"] == "ok"
                    && rule["state"] == "inactive"
            })
        });

        cause_troubles(&cluster);
        lose_a_cluster_and_create_one_ten_years_ago(&mut second);
        fail_aws_calls(&cluster);
        fail_aws_calls(&second);
        wait_for_alerts(&TROUBLES);
        wait_for("the tiles show the troubles", &|| {
            TILES.iter().all(|(title, _, least)| tile(title) >= Some(*least))
        });
        for query in all_queries() {
            wait_for(&query, &|| prometheus.query(&query).iter().any(|value| value.is_finite()));
        }
        check_names_and_format(&addresses[0]);

        run(&mut second.strongroom(&["down"]));
        let mut left = TROUBLES[1..].to_vec();
        left.retain(|(_, summary)| !summary.contains("cluster old") && !summary.contains("cluster lost"));
        left.push(DAEMON_DOWN);
        wait_for_alerts(&left);
        assert_eq!(tile("Daemons down"), Some(1.0));

        let rules = prometheus.rules();
        let names: BTreeSet<_> = rules.iter().map(|rule| rule["name"].as_str().expect("a name")).collect();
        assert_eq!(
            names,
            TROUBLES.iter().chain([&DAEMON_DOWN]).map(|(name, _)| *name).collect(),
            "each rule needs a trouble"
        );
    });
}

#[test]
fn with_their_real_times_the_rules_ignore_short_troubles() {
    let cases = Path::new(env!("CARGO_MANIFEST_DIR")).join("harness/alerts_in_time.yml");
    run(program("promtool").args(["test", "rules"]).arg(cases));
}

/// Locks a user, prevents backups, adds a large old file to an audit log, stops nodes, and makes a cluster slow and unreliable.
fn cause_troubles(cluster: &Cluster) {
    for _ in 0..10 {
        let mut list = cluster.strongroom(&["key", "list"]);
        list.env("STRONGROOM_PIN", "other:a wrong password").env("STRONGROOM_ROLE", "crypto-user");
        run_any(&mut list).expect_failure();
    }
    // Its first backup is due when it gets an officer.
    data(cluster, &["up", "--cluster", "stopped", "--nodes", "1", "--uninitialized"]);
    let (backups, audit) = (cluster.home().join("backups"), cluster.home().join("audit/default/0"));
    fs::rename(&backups, cluster.folder().join("backups")).expect("the folder of backups");
    fs::write(backups, "").expect("a file in its place");
    data(cluster, &["cluster", "activate", "--cluster", "stopped", "--password", "officers-secret"]);
    // The file has no blocks on the disk.
    File::create(audit.join("old.log")).and_then(|file| file.set_len(11 << 30)).expect("a large file");
    data(cluster, &["fault", "node", "stop", "0", "--cluster", "stopped"]);
    data(cluster, &["fault", "node", "stop", "1", "--cluster", "default"]);
    cluster.load_plan(
        "[[fault]]\nfunction = \"C_Sign\"\nevery = 2\nreturn = \"CKR_DEVICE_ERROR\"\n\
         [[fault]]\nfunction = \"C_Sign\"\ndelay = \"150ms\"\n",
    );
}

/// Starts the daemon again without the files of its cluster, and with a clock that is ten years behind. The certificate of a new
/// cluster then lasts for 12 more days, and its backup is old.
fn lose_a_cluster_and_create_one_ten_years_ago(second: &mut Cluster) {
    second.stop();
    fs::remove_dir_all(second.home().join("clusters/lost")).expect("the cluster's folder");
    let then = |command: &mut Command| run(at_another_time(command, "-3640d").current_dir(second.folder()));
    let mut up = second.strongroom(&["up", "--cluster", "old", "--nodes", "1"]);
    then(up.args(["--officer-password", "officers-secret"]));
    then(&mut new_certificate("clients", 365));
    let mut register = second.strongroom(&["cluster", "mtls", "register-trust-anchor"]);
    register.args(["--path", "clients.crt", "--cluster", "old"]);
    then(register.env("STRONGROOM_PIN", "admin:officers-secret").env("STRONGROOM_ROLE", "admin"));
}

/// Makes so many wrong calls of KMS that they are a trouble.
fn fail_aws_calls(cluster: &Cluster) {
    for _ in 0..50 {
        let call = ureq::post(cluster.aws_endpoint().expect("an address"));
        call.header("x-amz-target", "TrentService.Encrypt").send("{}").expect_err("no key");
    }
}

/// Returns the expected alerts that don't fire, and others that do.
fn difference(prometheus: &Prometheus, expected: &[(&str, &str)]) -> Vec<String> {
    let rules = prometheus.rules();
    let alerts: Vec<_> = rules.iter().flat_map(|rule| rule["alerts"].as_array().expect("alerts")).collect();
    let text = |value: &Value| value.as_str().expect("each alert has this").to_owned();
    let mut firing = Vec::new();
    for alert in alerts.iter().filter(|alert| alert["state"] == "firing") {
        assert!(["critical", "warning", "info"].contains(&&*text(&alert["labels"]["severity"])), "{alert}");
        assert!(text(&alert["annotations"]["description"]).contains("`strongroom "), "{alert}");
        firing.push((text(&alert["labels"]["alertname"]), text(&alert["annotations"]["summary"])));
    }
    let mut missing = Vec::new();
    for (name, part) in expected {
        match firing.iter().position(|(other, summary)| other == name && summary.contains(part)) {
            Some(at) => _ = firing.remove(at),
            None => missing.push(format!("silent: {part}")),
        }
    }
    missing.into_iter().chain(firing.iter().map(|(_, summary)| format!("unexpected: {summary}"))).collect()
}

/// Returns the value of a tile of the dashboard.
fn tile(prometheus: &Prometheus, title: &str) -> Option<f64> {
    let dashboard: Value = serde_json::from_str(&page(DASHBOARD)).expect("JSON");
    let panel = dashboard["panels"].as_array().expect("panels").iter().find(|panel| panel["title"] == title);
    let query = panel.and_then(|panel| panel["targets"][0]["expr"].as_str()).expect("a tile with this title");
    prometheus.query(&for_all(query)).first().copied()
}

/// Returns the queries of all panels, and those that find the values of variables.
fn all_queries() -> Vec<String> {
    let dashboard: Value = serde_json::from_str(&page(DASHBOARD)).expect("JSON");
    let panels = dashboard["panels"].as_array().expect("panels").iter();
    let targets = panels.filter_map(|panel| panel["targets"].as_array()).flatten();
    let variables = dashboard["templating"]["list"].as_array().expect("variables").iter();
    let variables = variables.filter(|variable| variable["type"] == "query").map(|variable| {
        let query = variable["query"]
            .as_str()
            .and_then(|query| query.strip_prefix("label_values(")?.strip_suffix(')'));
        let (series, label) =
            query.and_then(|query| query.rsplit_once(", ")).expect("label_values(series, label)");
        // The series that have the label.
        for_all(&format!("{series} unless on ({label}) vector(0)"))
    });
    variables.chain(targets.map(|target| for_all(target["expr"].as_str().expect("a query")))).collect()
}

/// Replaces the variables as Grafana does for all daemons and clusters.
fn for_all(query: &str) -> String {
    query
        .replace("$instance", ".+")
        .replace("$cluster", ".+")
        .replace("[$__rate_interval]", RANGE)
        .replace("[5m]", RANGE)
}

/// Checks the metrics with `promtool`, and that rules, dashboard and manual name metrics that exist.
fn check_names_and_format(address: &str) {
    let mut answer = ureq::get(format!("http://{address}/metrics")).call().expect("metrics");
    let text = answer.body_mut().read_to_string().expect("a text");
    run_with(program("promtool").args(["check", "metrics"]), text.as_bytes(), PATIENCE).expect_success();
    let names = |text: &str| -> BTreeSet<String> {
        let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
        let family = |name: &str| {
            ["_bucket", "_count", "_sum"].iter().fold(name, |name, end| name.trim_end_matches(end)).to_owned()
        };
        words.filter(|word| word.starts_with("strongroom_")).map(family).collect()
    };
    assert_eq!(names(&page("docs/reference/metrics.md")), names(&text));
    for file in [RULES, DASHBOARD, "docs/guides/metrics.md"] {
        assert_eq!(names(&page(file)).difference(&names(&text)).next(), None, "{file}");
    }
}
