//! Plans by which something happens to the cluster.

use std::fs;

use strongroom_testkit::Cluster;
use strongroom_tests::approver::Approver;
use strongroom_tests::conversation::Conversation;

use super::{cluster_with_key, data, play, refusal};

#[test]
fn users_differ_after_an_outage() {
    let builder = Cluster::builder().profile("cloudhsm").officer_password("admins-secret");
    let cluster = builder.crypto_user("app", "apps-secret").start();
    let folder = cluster.folder().join("w");
    fs::create_dir(&folder).expect("a folder");
    cluster.load_plan("[[fault]]\ndisconnect = 1");
    let mut officer = Conversation::of(&cluster, &folder, "admin", "admin", "admins-secret");
    officer.must("user create --username late --role crypto-user --password lates-secret");
    cluster.clear_plan();
    assert!(officer.must("user list").to_string().contains("inconsistent"));
    officer.must("user replicate --username late --role crypto-user");
    assert!(!officer.must("user list").to_string().contains("inconsistent"));
}

#[test]
fn a_backup_cannot_be_restored() {
    let cluster = cluster_with_key();
    let backup = data(&cluster, &["backup", "create"]);
    let id = backup["id"].as_str().expect("an id");
    data(&cluster, &["backup", "verify", "--id", id]);
    cluster.load_plan("[[fault]]\ndamage = \"backup\"");
    assert!(refusal(&cluster, &["backup", "verify", "--id", id]).contains("it was modified or truncated"));
    refusal(&cluster, &["backup", "restore", "--id", id, "--name", "clone"]);
}

#[test]
fn the_token_is_removed_while_it_signs() {
    let cluster = cluster_with_key();
    cluster.load_plan("[[fault]]\nfunction = \"C_Sign\"\nnth = 2\nremove_token = true\nfor = \"500ms\"");
    assert_eq!(play(&cluster, &["sign_and_return"]), "ok DeviceRemoved SessionHandleInvalid ok");
}

#[test]
fn the_clock_jumps_past_the_expiry_of_a_quorum_token() {
    let cluster = Cluster::builder().officer_password("admins-secret").start();
    let folder = cluster.folder().join("w");
    fs::create_dir(&folder).expect("a folder");
    let mut admin = Conversation::of(&cluster, &folder, "admin", "admin", "admins-secret");
    admin.must("user create --username olga --role admin --password olgas-secret");
    let approvers = ["admin", "olga"].map(|name| Approver::new(&folder, name));
    approvers[0].register(&mut admin);
    approvers[1].register(&mut Conversation::of(&cluster, &folder, "admin", "olga", "olgas-secret"));
    admin.must("quorum token-sign set-quorum-value --service quorum --value 2");
    admin.must("quorum token-sign generate --service quorum --token token.json");
    for approver in &approvers {
        approver.approve(&folder.join("token.json"));
    }
    let lower = "quorum token-sign set-quorum-value --service quorum --value 1 --approval token.json";
    cluster.load_plan("[[fault]]\nclock = \"+1h\"");
    admin.fails(lower);
    cluster.clear_plan();
    admin.must(lower);
}
