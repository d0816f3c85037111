//! New certificates of a cluster that serves, and the file that its clients need.

use std::fs;

use serde_json::Value;
use strongroom_testkit::{Cluster, run, run_any};
use strongroom_tests::openssl::plain;

use crate::tls::{single, users};

#[track_caller]
fn data(cluster: &Cluster, words: &str) -> Value {
    let printed = run(&mut cluster.strongroom(&words.split(' ').collect::<Vec<_>>())).stdout();
    serde_json::from_str::<Value>(&printed).expect("JSON")["data"].take()
}

/// Checks that a handshake shows the cluster's present certificate, which the printed file certifies.
#[track_caller]
fn check_handshake(cluster: &Cluster, printed: &Value) {
    let ca = printed["hsm_ca_cert"].as_str().expect("a path");
    let arguments = ["s_client", "-connect", cluster.addresses()[0], "-CAfile", ca];
    let shown = run_any(&mut plain(&arguments)).stdout();
    let certificates = data(cluster, "cluster certificates");
    assert!(shown.contains(certificates["cluster_certificate"].as_str().expect("PEM")), "{shown}");
    assert!(shown.contains("Verification: OK"), "{shown}");
}

#[test]
fn next_handshake_has_the_renewed_certificate() {
    let cluster = single();
    check_handshake(&cluster, &data(&cluster, "up --listen"));
    for command in ["cluster renew-certificate", "cluster renew-certificate --new-key"] {
        let before = data(&cluster, "cluster certificates");
        check_handshake(&cluster, &data(&cluster, command));
        assert_ne!(data(&cluster, "cluster certificates"), before);
        users(&cluster, cluster.config()).expect_success();
    }
}

#[test]
fn cluster_keeps_its_trust_anchor_when_the_home_has_another_ca() {
    let mut cluster = single();
    cluster.stop();
    fs::remove_file(cluster.ca().with_extension("key")).expect("the key of the CA");
    fs::remove_file(cluster.ca()).expect("the certificate of the CA");
    cluster.start_again();
    let refused = run_any(&mut cluster.strongroom(&["cluster", "renew-certificate"])).expect_failure();
    assert!(refused.stdout().contains("--new-ca"), "{}", refused.report());
    check_handshake(&cluster, &data(&cluster, "up --listen"));

    let renewed = data(&cluster, "cluster renew-certificate --new-ca");
    assert_eq!(renewed["hsm_ca_cert"].as_str(), cluster.ca().to_str());
    check_handshake(&cluster, &renewed);
}
