//! `strongroom user` and `strongroom key`.

mod common;

use std::time::Duration;

use serde_json::json;
use strongroom_client::{Client, Config, SendOptions};
use strongroom_model::{AttributeType, Attributes, Blob, Mechanism, MechanismType, Role};
use strongroom_testkit::{Cluster, run, run_with};
use strongroom_wire::{Login, Request, Response};

use common::{data, refusal};

const LIMIT: Duration = Duration::from_secs(60);

/// Somebody who makes keys, as an application would.
fn application(cluster: &Cluster) -> Client {
    let config = Config::from_file(cluster.config()).expect("the configuration that `up` wrote");
    let client = Client::new(config.clusters[0].clone());
    let (user, password) = cluster.pin().split_once(':').expect("a PIN");
    let login =
        Login { role: Role::CryptoUser, user: user.parse().ok(), password: Blob::from(password.as_bytes()) };
    client.login(1, login).expect("a login");
    client
}

fn make_aes_key(client: &Client, label: &str) -> u64 {
    let template = Attributes::new()
        .with(AttributeType::TOKEN, true)
        .with(AttributeType::LABEL, label.as_bytes())
        .with(AttributeType::VALUE_LEN, 32);
    let mechanism = Mechanism::plain(MechanismType::AES_KEY_GEN);
    let request = Request::GenerateKey { mechanism, template };
    match client.send(&request, SendOptions { session: 1, ..SendOptions::default() }).expect("a key").response
    {
        Response::Object(key) => key.handle.0,
        other => panic!("{other:?}"),
    }
}

fn make_rsa_pair(client: &Client, label: &str) {
    let side =
        || Attributes::new().with(AttributeType::TOKEN, true).with(AttributeType::LABEL, label.as_bytes());
    let public =
        side().with(AttributeType::MODULUS_BITS, 2048).with(AttributeType::PUBLIC_EXPONENT, &[1, 0, 1][..]);
    let mechanism = Mechanism::plain(MechanismType::RSA_PKCS_KEY_PAIR_GEN);
    let request = Request::GeneratePair { mechanism, public, private: side() };
    client.send(&request, SendOptions { session: 1, ..SendOptions::default() }).expect("a key pair");
}

#[test]
fn users_come_change_and_go() {
    let cluster = Cluster::builder().crypto_user("app", "app-secret").start();
    let bob = ["--username", "bob", "--role", "crypto-user"];
    let created = data(cluster.strongroom(&["user", "create"]).args(bob).args(["--password", "bobs-secret"]));
    assert_eq!(created, json!({"username": "bob", "role": "crypto-user"}));
    let again =
        refusal(cluster.strongroom(&["user", "create"]).args(bob).args(["--password", "bobs-secret"]));
    assert!(again.contains("bob"), "{again}");

    let listed = data(&mut cluster.strongroom(&["user", "list"]));
    let entry = json!({
        "username": "bob", "role": "crypto-user", "locked": "false", "mfa": [], "quorum": [], "cluster-coverage": "full"
    });
    assert!(listed["users"].as_array().unwrap().contains(&entry), "{listed}");
    // The officer, `app`, the appliance user and `bob`.
    assert_eq!(listed["users"].as_array().unwrap().len(), 4);

    let mut change = cluster.strongroom(&["user", "change-password"]);
    run_with(change.args(bob).args(["--password", "-"]), b"second-secret\n", LIMIT).expect_success();
    let as_bob = |pin: &str| {
        let mut command = cluster.strongroom(&["key", "list"]);
        command.env("STRONGROOM_ROLE", "crypto-user").env("STRONGROOM_PIN", pin);
        command
    };
    assert_eq!(data(&mut as_bob("bob:second-secret"))["total_key_count"], 0);
    let wrong = refusal(&mut as_bob("bob:bobs-secret"));
    assert!(wrong.contains("CKR_PIN_INCORRECT"), "{wrong}");

    data(cluster.strongroom(&["user", "delete"]).args(bob));
    refusal(&mut as_bob("bob:second-secret"));
}

/// Notepad and PowerShell put a byte-order mark before a password, and Windows a carriage return after it.
#[test]
fn bom_and_line_end_are_not_part_of_password() {
    let cluster = Cluster::uninitialized();
    let mut activate = cluster.strongroom(&["cluster", "activate", "--password", "-"]);
    run_with(&mut activate, "\u{feff}officers-secret\r\n".as_bytes(), LIMIT).expect_success();
    let by_officer = |words: &[&str]| {
        let mut command = cluster.strongroom(words);
        command.env("STRONGROOM_ROLE", "admin\r").env("STRONGROOM_PIN", "\u{feff}admin:officers-secret\r\n");
        command
    };
    let bob = ["--username", "bob", "--role", "crypto-user", "--password"];
    data(by_officer(&["user", "create"]).args(bob).arg("\u{feff}bobs-secret\r"));
    let logs_in = |password: &str, input: &[u8]| {
        let mut login = cluster.strongroom(&["login"]);
        run_with(login.args(bob).arg(password), input, LIMIT).expect_success();
    };
    logs_in("bobs-secret", b"");
    logs_in("bobs-secret\r", b"");
    logs_in("-", "\u{feff}bobs-secret\r\n".as_bytes());
    let wide: Vec<u8> = "\u{feff}zweites-Geheimnis-ä\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    run_with(by_officer(&["user", "change-password"]).args(bob).arg("-"), &wide, LIMIT).expect_success();
    logs_in("zweites-Geheimnis-ä", b"");
}

#[test]
fn a_changed_password_is_what_up_tells_from_then_on() {
    let cluster = Cluster::builder().crypto_user("app", "first-secret").start();
    let change = ["--username", "app", "--role", "crypto-user", "--password", "second-secret"];
    data(cluster.strongroom(&["user", "change-password"]).args(change));
    assert_eq!(data(&mut cluster.strongroom(&["up"]))["crypto_users"][0]["pin"], "app:second-secret");
    data(&mut cluster.strongroom(&["key", "list"]));
}

/// A clone's users are the same, but may have other passwords by now.
#[test]
fn clone_login_uses_its_own_saved_passwords() {
    let cluster = Cluster::builder().crypto_user("app", "first-secret").start();
    let backup = data(&mut cluster.strongroom(&["backup", "create"]));
    let id = backup["id"].as_str().unwrap();
    data(&mut cluster.strongroom(&["backup", "restore", "--id", id, "--name", "clone"]));
    let mut change = cluster.strongroom(&["user", "change-password", "--cluster", "clone"]);
    change.args(["--username", "app", "--role", "crypto-user", "--password", "clones-secret"]);
    data(change.env("STRONGROOM_ROLE", "admin").env("STRONGROOM_PIN", cluster.officer_pin()));
    make_aes_key(&application(&cluster), "blue");
    let mut replicate = cluster.strongroom(&["key", "replicate", "--filter", "attr.label=blue"]);
    replicate.args(["--source-cluster-id", "default", "--destination-cluster-id", "clone"]);
    let unknown = refusal(&mut replicate);
    assert!(unknown.starts_with("wrong user or password for crypto-user app"), "{unknown}");

    let note = ["up", "--cluster", "clone", "--crypto-user", "app:clones-secret"];
    data(&mut cluster.strongroom(&note));
    data(&mut replicate);
    for (name, pin) in [("default", "app:first-secret"), ("clone", "app:clones-secret")] {
        let up = data(&mut cluster.strongroom(&["up", "--cluster", name]));
        assert_eq!(up["crypto_users"][0]["pin"], pin, "{name}");
    }
}

#[test]
fn a_crypto_user_does_not_manage_users() {
    let cluster = Cluster::start();
    let mut create = cluster.strongroom(&[
        "user",
        "create",
        "--username",
        "eve",
        "--role",
        "admin",
        "--password",
        "eves-secret",
    ]);
    // The variables that cloudhsm-cli reads count too.
    let sentence = refusal(create.env("CLOUDHSM_ROLE", "crypto-user").env("CLOUDHSM_PIN", cluster.pin()));
    assert!(!sentence.is_empty());
    assert_eq!(data(&mut cluster.strongroom(&["user", "list"]))["users"].as_array().unwrap().len(), 3);
}

#[test]
fn keys_are_listed_as_cloudhsm_cli_lists_them() {
    let cluster = Cluster::start();
    let client = application(&cluster);
    let handle = make_aes_key(&client, "blue");
    make_rsa_pair(&client, "red");

    let listed = data(&mut cluster.strongroom(&["key", "list"]));
    assert_eq!((&listed["total_key_count"], &listed["returned_key_count"]), (&json!(3), &json!(3)));
    let blue = data(&mut cluster.strongroom(&["key", "list", "--verbose", "--filter", "attr.label=blue"]));
    assert_eq!(blue["matched_keys"].as_array().unwrap().len(), 1);
    let key = &blue["matched_keys"][0];
    assert_eq!(key["key-reference"], format!("{handle:#018x}"));
    assert_eq!(key["key-info"]["cluster-coverage"], "full");
    for (name, value) in [
        ("key-type", json!("aes")),
        ("label", json!("blue")),
        ("id", json!("0x")),
        ("class", json!("secret-key")),
        ("token", json!(true)),
        ("sensitive", json!(false)),
        ("local", json!(true)),
        ("key-length-bytes", json!(32)),
    ] {
        assert_eq!(key["attributes"][name], value, "{name}");
    }
    assert!(key["attributes"].get("value").is_none());

    let public = ["key", "list", "--verbose", "--filter", "attr.label=red", "attr.class=public-key"];
    let red = data(&mut cluster.strongroom(&public));
    let attributes = &red["matched_keys"][0]["attributes"];
    assert_eq!(
        (&attributes["public-exponent"], &attributes["key-length-bytes"]),
        (&json!("0x010001"), &json!(256))
    );
}

#[test]
fn long_lists_come_in_pages() {
    let cluster = Cluster::start();
    let client = application(&cluster);
    let mut expected: Vec<u64> =
        (0..7).map(|number| make_aes_key(&client, &format!("key{number}"))).collect();
    expected.sort_unstable();
    let mut seen = Vec::new();
    let mut token: Option<String> = None;
    for _ in 0..10 {
        let mut list = cluster.strongroom(&["key", "list", "--max-items", "3"]);
        if let Some(token) = &token {
            list.args(["--starting-token", token]);
        }
        let page = data(&mut list);
        assert_eq!(page["total_key_count"], 7);
        let keys = page["matched_keys"].as_array().unwrap();
        seen.extend(keys.iter().map(|key| key["key-reference"].as_str().unwrap().to_string()));
        token = page["next_token"].as_str().map(str::to_string);
        if token.is_none() {
            break;
        }
    }
    let expected: Vec<String> = expected.iter().map(|handle| format!("{handle:#018x}")).collect();
    assert_eq!(seen, expected);
    let table = |words: &[&str]| run(cluster.strongroom(&["key", "list", "--human"]).args(words)).stdout();
    assert_eq!(table(&[]).lines().count(), 1 + 7, "{}", table(&[]));
    let page = table(&["--max-items", "3"]);
    assert!(
        page.ends_with(&format!("3 of 7 keys; for the next page, add --starting-token {}\n", expected[2])),
        "{page}"
    );
}

#[test]
fn one_key_is_deleted_at_a_time() {
    let cluster = Cluster::start();
    let client = application(&cluster);
    make_rsa_pair(&client, "red");
    let handle = make_aes_key(&client, "blue");
    let several = refusal(&mut cluster.strongroom(&["key", "delete", "--filter", "attr.label=red"]));
    assert!(several.contains("2 keys match"), "{several}");
    let none = refusal(&mut cluster.strongroom(&["key", "delete", "--filter", "attr.label=green"]));
    assert!(none.contains("no key matches"), "{none}");
    assert_eq!(data(&mut cluster.strongroom(&["key", "list"]))["total_key_count"], 3);

    let by_reference = format!("key-reference={handle:#x}");
    let deleted = data(&mut cluster.strongroom(&["key", "delete", "--filter", &by_reference]));
    assert_eq!(deleted, json!({"message": "Key deleted successfully"}));
    data(&mut cluster.strongroom(&["key", "delete", "--filter", "attr.label=red", "attr.class=private-key"]));
    assert_eq!(data(&mut cluster.strongroom(&["key", "list"]))["total_key_count"], 1);
}

#[test]
fn without_a_daemon_or_a_home_the_sentence_says_what_to_do() {
    let mut cluster = Cluster::start();
    cluster.stop();
    let sentence = refusal(&mut cluster.strongroom(&["key", "list"]));
    assert!(sentence.contains("strongroom up"), "{sentence}");
    let mut elsewhere = cluster.command(strongroom_testkit::strongroom());
    let sentence = refusal(elsewhere.args(["user", "list", "--home"]).arg(cluster.folder().join("none")));
    assert!(sentence.contains("strongroom up --home"), "{sentence}");
}

/// As AWS's sample does that moves an EC key to KMS.
#[test]
fn key_list_shows_public_half_and_short_rsa_type() {
    let cluster = Cluster::builder().profile("cloudhsm").crypto_user("app", "app-secret").start();
    let key =
        |words: &str| cluster.strongroom(&["key"].into_iter().chain(words.split(' ')).collect::<Vec<_>>());
    let pair = "generate-asymmetric-pair ec --public-label e --private-label e --curve secp256k1 --private-attributes sign=true";
    data(&mut key(pair));
    let rsa = "generate-asymmetric-pair rsa --public-label w --private-label w --modulus-size-bits 4096 --public-exponent 65537";
    data(&mut key(&format!("{rsa} --public-attributes wrap=true --private-attributes unwrap=true")));
    let listed = data(&mut key("list -v"));
    let of = |class: &str, label: &str| {
        let keys = listed["matched_keys"].as_array().unwrap().iter().map(|key| &key["attributes"]);
        keys.into_iter().find(|key| key["class"] == class && key["label"] == label).unwrap().clone()
    };
    let (public, private) = (of("public-key", "e"), of("private-key", "e"));
    assert!(public["ec-point"].is_string());
    assert_eq!(public["ec-point"], private["ec-point"]);
    assert_eq!((&private["token"], &private["modulus-size-bits"]), (&true.into(), &json!(null)));
    assert_eq!(of("private-key", "w")["modulus-size-bits"], 4096);

    let wrap = |label: &str| {
        key(&format!(
            "wrap rsa-oaep --payload-filter attr.label={label} attr.class=private-key --wrapping-filter attr.label=w \
             attr.class=public-key --hash-function sha256"
        ))
    };
    let wrapped = data(&mut wrap("e"));
    let wrapped = wrapped["wrapped_key_data"].as_str().unwrap();
    let unwrap = "unwrap rsa-oaep --filter attr.label=w attr.class=private-key --hash-function sha256";
    let back = data(&mut key(&format!("{unwrap} --key-type-class ec-private --label back --data {wrapped}")));
    assert_eq!(back["key"]["attributes"]["ec-point"], private["ec-point"]);
    let too_long = refusal(&mut wrap("w"));
    assert!(too_long.contains("up to 446 bytes"), "{too_long}");
}
