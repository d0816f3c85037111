//! Metrics for Prometheus: they count what applications meet, whoever watches.

use std::collections::BTreeMap;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

use base64ct::{Base64, Encoding};
use cryptoki_sys::CKM_AES_ECB;
use serde_json::{Value, json};
use strongroom_testkit::{Background, Cluster, free_port, run, wait_until};
use strongroom_tests::raw::{Mechanism, Raw};
use strongroom_tests::{alone, openssl};

use super::{cluster_with_key, data, load_example, play};

/// The metrics of a cluster.
struct Metrics(String);

impl Metrics {
    fn serve(cluster: &Cluster) -> Self {
        let printed = data(cluster, &["up", "--metrics=127.0.0.1:0"]);
        Self(printed["metrics"].as_str().expect("an address").to_owned())
    }

    /// Asks as a program does that wants nothing in particular.
    fn text(&self) -> String {
        run(Command::new(strongroom_tests::program("curl", "curl")).args(["-sS", &self.0])).stdout()
    }

    /// The sums of a metric over all nodes, by the values of a label.
    fn sums(&self, (metric, label): (&str, &str)) -> BTreeMap<String, f64> {
        let mut sums = BTreeMap::new();
        let text = self.text();
        for line in text.lines().filter(|line| line.starts_with(&format!("{metric}{{"))) {
            let (labels, value) = line.rsplit_once(' ').expect("a value");
            let name = labels.split(&format!("{label}=\"")).nth(1).and_then(|rest| rest.split('"').next());
            *sums.entry(name.expect("the label").to_owned()).or_default() +=
                value.parse::<f64>().expect("a number");
        }
        sums
    }

    /// How much a metric grows while `act` runs, without the label's values for which it doesn't.
    fn growth(&self, metric: (&str, &str), act: impl FnOnce()) -> BTreeMap<String, f64> {
        let before = self.sums(metric);
        act();
        let grown = self.sums(metric).into_iter().map(|(name, value)| {
            let more = value - before.get(&name).copied().unwrap_or_default();
            (name, more)
        });
        grown.filter(|(_, more)| *more != 0.0).collect()
    }
}

const REQUESTS: (&str, &str) = ("strongroom_request_duration_seconds_count", "operation");
const SECONDS: (&str, &str) = ("strongroom_request_duration_seconds_sum", "operation");
const ERRORS: (&str, &str) = ("strongroom_request_errors_total", "operation");
const CODES: (&str, &str) = ("strongroom_request_errors_by_code_total", "code");
const FAULTS: (&str, &str) = ("strongroom_faults_total", "kind");

#[test]
fn prometheus_finds_what_applications_do() {
    let cluster = cluster_with_key();
    let metrics = Metrics::serve(&cluster);
    let grown = metrics.growth(REQUESTS, || _ = play(&cluster, &["sign", "7"]));
    assert_eq!(grown["sign"], 7.0);
    let text = metrics.text();
    assert!(text.contains("strongroom_node_up{cluster=\"default\",node=\"1\"} 1"), "{text}");
    assert!(text.contains("# TYPE strongroom_request_errors_total counter"), "{text}");

    // The log gets its last records after the application has ended.
    wait_until("the audit logs have the size of their files", Duration::from_secs(20), || {
        let mut all = Command::new("sh");
        let all = run(all.args(["-c", "cat audit/default/*/*"]).current_dir(cluster.home()));
        metrics.sums(("strongroom_audit_log_bytes", "cluster"))["default"] == all.stdout_bytes().len() as f64
    });
}

#[test]
fn failures_of_a_fault_plan_count_by_the_function_that_failed() {
    let cluster = cluster_with_key();
    let metrics = Metrics::serve(&cluster);
    let plan = |plan: &str| cluster.load_plan(plan);
    let sign = || _ = play(&cluster, &["sign", "6"]);

    plan("[[fault]]\nfunction = \"C_Sign\"\nevery = 2\nreturn = \"CKR_DEVICE_ERROR\"\n");
    assert_eq!(metrics.growth(ERRORS, sign), [("sign".to_owned(), 3.0)].into());
    assert_eq!(metrics.growth(CODES, sign), [("CKR_DEVICE_ERROR".to_owned(), 3.0)].into());
    plan("[[fault]]\nfunction = \"C_Sign\"\nevery = 3\nreturn = \"CKR_VENDOR_DEFINED\"\n");
    let faults = metrics.growth(FAULTS, || {
        assert_eq!(metrics.growth(CODES, sign), [("other".to_owned(), 2.0)].into());
        cluster.clear_plan();
    });
    assert_eq!(faults, [("return".to_owned(), 2.0)].into());
    // The module repeats what lost its connection.
    plan(
        "[[fault]]\nfunction = \"C_Sign\"\nnth = 2\ndrop = \"before\"\n[[fault]]\nfunction = \"C_Sign\"\nnth = 4\ndrop = \"after\"\n",
    );
    assert_eq!(metrics.growth(ERRORS, sign), [("sign".to_owned(), 2.0)].into());
    plan("[[fault]]\nfunction = \"C_Login\"\nreturn = \"CKR_PIN_INCORRECT\"\n");
    let log_in = || _ = play(&cluster, &["log_in"]);
    assert_eq!(metrics.growth(ERRORS, log_in), [("login".to_owned(), 4.0)].into());

    plan("[[fault]]\nfunction = \"C_Sign\"\ndelay = \"50ms\"\n");
    assert!(metrics.growth(SECONDS, sign)["sign"] >= 0.3);
    cluster.clear_plan();
    for node in ["0", "1"] {
        data(&cluster, &["fault", "node", "delay", node, "50"]);
    }
    assert!(metrics.growth(SECONDS, sign)["sign"] >= 0.3);
}

#[test]
fn sessions_count_while_they_have_objects_or_operations() {
    alone(|| {
        let cluster = Cluster::builder().nodes(1).start();
        let metrics = Metrics::serve(&cluster);
        let counts = || {
            ["clients", "logins", "sessions_with_state", "session_objects", "multipart_operations"]
                .map(|name| metrics.sums((&format!("strongroom_{name}"), "cluster"))["default"] as u8)
        };
        let becomes = |expected: [u8; 5]| {
            wait_until(&format!("the counts are {expected:?}"), Duration::from_secs(20), || {
                counts() == expected
            });
        };
        let raw = Raw::start(&cluster);
        let (owner, streaming) = (raw.logged_in(&cluster), raw.open().expect("a session"));
        becomes([1, 1, 0, 0, 0]);
        let key = owner.aes(false, "one").expect("a key");
        owner.aes(false, "two").expect("a key");
        streaming.encrypt_init(&Mechanism::plain(CKM_AES_ECB), key).expect("an operation");
        streaming.encrypt_update(&[0; 32]).expect("a part");
        assert_eq!(counts(), [1, 1, 2, 2, 1]);
        streaming.close().expect("its end");
        assert_eq!(counts(), [1, 1, 1, 2, 0]);
        owner.logout().expect("a logout");
        assert_eq!(counts()[..2], [1, 0]);
        raw.finalize().expect("C_Finalize");
        becomes([0; 5]);
    });
}

#[test]
fn certificates_of_clusters_and_services_have_their_ends() {
    let (folder, aws) = (tempfile::tempdir().expect("a temporary folder"), free_port());
    let file = |name: &str| folder.path().join(name);
    run(new_certificate("proxy", 40).current_dir(&folder));
    let config = format!(
        "[aws]\nlisten = \"127.0.0.1:{aws}\"\n[xks]\nlisten = \"127.0.0.1:0\"\ncertificate = {:?}\nprivate_key = {:?}\n\
         cluster = \"default\"\nuser = \"app\"\npassword = \"unused\"\n[[xks.credentials]]\naccess_key = {:?}\nsecret_key = {:?}\n",
        file("proxy.crt"),
        file("proxy.key"),
        "A".repeat(20),
        "s".repeat(43),
    );
    let cluster = Cluster::builder().nodes(1).daemon_config(&config).start();
    let metrics = Metrics::serve(&cluster);
    let days = || {
        let now = SystemTime::UNIX_EPOCH.elapsed().expect("a time").as_secs_f64();
        // The authority's key is in a cluster of its own, with the same ends.
        let clusters = metrics.sums(("strongroom_cluster_served", "cluster")).len() as f64;
        let ends = metrics.sums(("strongroom_certificate_expiry_timestamp_seconds", "kind")).into_iter();
        let left = |(kind, sum): (String, f64)| {
            let end = if kind.starts_with('c') { sum / clusters } else { sum };
            format!("{kind} {:.0}", (end - now) / 86400.0)
        };
        ends.map(left).collect::<Vec<_>>()
    };
    let without_authority = ["cluster 3652", "customer_authority 7304", "xks_proxy 40"];
    // The proxy goes on with the certificate that it has read.
    run(new_certificate("proxy", 400).current_dir(&folder));
    assert_eq!(days(), without_authority);

    let authority = create_root_authority(aws, 20);
    assert_eq!(days(), ["cluster 3652", "customer_authority 7304", "private_ca 20", "xks_proxy 40"]);
    assert!(metrics.text().contains(&format!("{{kind=\"private_ca\",id={authority}}}")));
    private_ca(
        aws,
        "UpdateCertificateAuthority",
        json!({ "CertificateAuthorityArn": authority, "Status": "DISABLED" }),
    );
    assert_eq!(days(), without_authority);
}

#[test]
fn a_recording_changes_neither_figures_nor_faults() {
    let cluster = cluster_with_key();
    let metrics = Metrics::serve(&cluster);
    let requests = || {
        let listed = data(&cluster, &["node", "list"]);
        let nodes = listed["nodes"].as_array().expect("nodes").clone();
        nodes.iter().map(|node| node["requests"].as_u64().expect("a number")).sum::<u64>()
    };
    let sign = || {
        let before = requests();
        let by_operation = metrics.growth(REQUESTS, || _ = play(&cluster, &["sign", "6"]));
        (by_operation, requests() - before)
    };
    let unobserved = sign();
    let _recording = record(&cluster);
    assert_eq!(sign(), unobserved);

    // Calls go to the nodes in turn, as without a recording.
    load_example(&cluster, "A key is on one node only");
    let said = play(&cluster, &["sign", "6"]);
    assert_eq!(said.matches("ok").count(), 3, "{said}");
}

#[test]
fn a_node_that_delays_its_answers_delays_a_recorded_call_once() {
    alone(|| {
        let cluster = cluster_with_key();
        let raw = Raw::load(&cluster);
        raw.initialize().expect("C_Initialize");
        let session = raw.logged_in(&cluster);
        let key = session.p256(false, "own").expect("a key").private;
        let _recording = record(&cluster);
        // Plans announce calls, too.
        cluster.load_plan("[[fault]]\nfunction = \"C_Verify\"\nhang = \"1s\"\n");
        // Opens the connections.
        for _ in 0..2 {
            session.ecdsa(key, &[7; 32]).expect("a signature");
        }
        for node in ["0", "1"] {
            data(&cluster, &["fault", "node", "delay", node, "600"]);
        }
        let begun = Instant::now();
        session.ecdsa(key, &[7; 32]).expect("a signature");
        let took = begun.elapsed().as_millis();
        assert!((600..1200).contains(&took), "{took} ms");
    });
}

/// Begins to record all calls.
fn record(cluster: &Cluster) -> Background {
    let recording = Background::start(cluster.strongroom(&["trace", "record"]).stdout(Stdio::null()));
    wait_until("calls are recorded", Duration::from_secs(20), || super::is_recorded(cluster));
    recording
}

/// Returns the command that writes a self-signed certificate and its key to `NAME.crt` and `NAME.key`.
pub(super) fn new_certificate(name: &str, days: u32) -> Command {
    let words = format!(
        "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name} -days {days} -keyout {name}.key -out {name}.crt"
    );
    openssl::plain(&words.split(' ').collect::<Vec<_>>())
}

/// Creates an active authority in Private CA, and returns its ARN.
fn create_root_authority(port: u16, days: u32) -> Value {
    let call = |operation: &str, input: Value| private_ca(port, operation, input);
    let blob = |text: &Value| Base64::encode_string(text.as_str().expect("PEM").as_bytes());
    let algorithm = "SHA256WITHECDSA";
    let configuration = json!({ "KeyAlgorithm": "EC_prime256v1", "SigningAlgorithm": algorithm, "Subject": { "CommonName": "Root" } });
    let root =
        json!({ "CertificateAuthorityType": "ROOT", "CertificateAuthorityConfiguration": configuration });
    let named = call("CreateCertificateAuthority", root);
    let arn = named["CertificateAuthorityArn"].clone();
    let order = json!({
        "CertificateAuthorityArn": arn,
        "Csr": blob(&call("GetCertificateAuthorityCsr", named)["Csr"]),
        "SigningAlgorithm": algorithm,
        "TemplateArn": "arn:aws:acm-pca:::template/RootCACertificate/V1",
        "Validity": { "Type": "DAYS", "Value": days },
    });
    let mut issued = call("IssueCertificate", order);
    issued["CertificateAuthorityArn"] = arn.clone();
    let certificate = blob(&call("GetCertificate", issued)["Certificate"]);
    call(
        "ImportCertificateAuthorityCertificate",
        json!({ "CertificateAuthorityArn": arn, "Certificate": certificate }),
    );
    arn
}

/// Calls Private CA without a signature.
#[track_caller]
fn private_ca(port: u16, operation: &str, input: Value) -> Value {
    let request = ureq::post(format!("http://127.0.0.1:{port}/")).content_type("application/x-amz-json-1.1");
    let answer = request.header("x-amz-target", format!("ACMPrivateCA.{operation}")).send(input.to_string());
    let text = answer.expect(operation).body_mut().read_to_string().expect("an answer");
    serde_json::from_str(&text).unwrap_or_default()
}
