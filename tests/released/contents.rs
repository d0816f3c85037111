//! Everything in a released data directory is there, can be used and changed, and is there again after a
//! restart.

use std::fs;

use serde_json::{Value, json};
use strongroom_testkit::run_any;

use super::home::{Released, all, sample};

/// Lists what is different, by its place in the JSON. Members that are new are no difference.
fn differences(earlier: &Value, now: &Value, place: &str, found: &mut Vec<String>) {
    match (earlier, now) {
        (Value::Object(members), Value::Object(_)) => {
            for (name, member) in members {
                differences(member, &now[name], &format!("{place}/{name}"), found);
            }
        }
        (Value::Array(elements), Value::Array(others)) if elements.len() == others.len() => {
            for (at, (element, other)) in elements.iter().zip(others).enumerate() {
                differences(element, other, &format!("{place}/{at}"), found);
            }
        }
        _ if earlier == now => {}
        _ => found.push(format!("{place}: {earlier} is now {now}")),
    }
}

#[track_caller]
pub(super) fn assert_same(earlier: &Value, now: &Value) {
    let mut found = Vec::new();
    differences(earlier, now, "", &mut found);
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn everything_is_as_the_list_says_and_stays_after_restarts() {
    for (format, source) in all() {
        eprintln!("format {format}");
        let mut home = Released::unpack(&source);
        for _ in 0..2 {
            home.start();
            assert_same(&home.contents, &home.list());
            home.stop();
        }
    }
}

#[test]
fn old_records_can_be_changed_and_old_backups_restored() {
    for (_, source) in sample() {
        let mut home = Released::unpack(&source);
        home.start();
        // The key material stays as it was when the rest of the object is written again.
        home.answer("app", "key set-attribute --cluster default --filter attr.label=RSA attr.class=private-key --name label --value changed");
        home.answer("app", "key delete --cluster default --filter attr.label=POLY1305");
        home.answer(
            "admin",
            "user create --cluster strict --username new --role crypto-user --password new-secret",
        );
        // Three wrong passwords were counted before.
        for _ in 0..7 {
            run_any(
                &mut home.command(
                    "login --cluster default --username careless --role crypto-user --password wrong",
                ),
            );
        }
        let backups = home.contents["backups"].as_array().expect("backups");
        let of_strict = |backup: &&Value| backup["cluster"] == "strict" && backup["state"] == "READY";
        let id = backups.iter().find(of_strict).expect("a backup of strict")["id"].as_str().expect("an id");
        home.answer("admin", &format!("backup restore --id {id} --name again --nodes 2"));

        // The authority that certifies clusters is the same.
        let authority = home.path().join("authorities/customerCA.crt");
        let certificate = fs::read(&authority).expect("a certificate");
        home.answer("admin", "up --cluster another --nodes 1");
        assert_eq!(fs::read(&authority).expect("a certificate"), certificate);

        let changed = home.list();
        let (before, now) = (&home.contents["clusters"], &changed["clusters"]);
        let (old, new) = (&before["default"]["objects"]["12"], &now["default"]["objects"]["12"]);
        assert_eq!(
            (&old["attributes"]["LABEL"], &new["attributes"]["LABEL"]),
            (&json!("RSA"), &json!("changed"))
        );
        assert_same(&old["use"], &new["use"]);
        assert_eq!(now["default"]["objects"]["8"], Value::Null);
        let users = now["default"]["users"]["users"].as_array().expect("users");
        let careless = users.iter().find(|user| user["username"] == "careless").expect("the user");
        assert_eq!(careless["locked"], "true");
        let restored = home.answer("app", "key list --cluster again --verbose");
        assert_eq!(
            restored["total_key_count"],
            before["strict"]["keys"]["app"].as_object().expect("keys").len()
        );
        home.answer("app", "crypto sign ecdsa --cluster again --key-filter attr.label=letters attr.class=private-key --hash-function sha256 --data AA==");

        home.kill();
        home.start();
        let again = home.list();
        for part in ["clusters", "backups", "aws"] {
            assert_same(&changed[part], &again[part]);
        }
        home.stop();
    }
}
