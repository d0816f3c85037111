//! A cluster whose records in etcd are damaged.

use std::fs;
use std::path::Path;
use std::process::Command;

use base64ct::{Base64, Encoding};
use serde_json::{Value, json};
use strongroom_testkit::{run, run_any, wait_until};
use strongroom_tests::alone;
use strongroom_tests::installation::PATIENCE;

use super::place::{Place, refused};

/// Returns the key in etcd of the record that was created last: that of the newest object.
fn newest_record(place: &Place) -> Vec<u8> {
    let all = json!({"key": "AA==", "range_end": "AA==", "keys_only": true, "sort_order": "DESCEND", "sort_target": "CREATE"});
    let found = place.call_etcd("kv/range", &all);
    let keys = found["kvs"].as_array().expect("records").iter();
    let mut keys =
        keys.map(|record| Base64::decode_vec(record["key"].as_str().expect("a key")).expect("Base64"));
    // After these come the cluster's tag of 25 bytes, and the kind of the key.
    let clusters = b"/strongroom/c/";
    keys.find(|key| key.starts_with(clusters) && key[clusters.len() + 25..].starts_with(b"/r"))
        .expect("a record")
}

fn overwrite(place: &Place, key: &[u8]) {
    place.call_etcd(
        "kv/put",
        &json!({"key": Base64::encode_string(key), "value": Base64::encode_string(b"damage")}),
    );
}

fn data(command: &mut Command) -> Value {
    let printed: Value = serde_json::from_str(&run(command).stdout()).expect("JSON");
    printed["data"].clone()
}

/// Returns the command that `strongroom status` advises.
fn advised(place: &Place, home: &str) -> Command {
    let status = data(&mut place.strongroom(home, &["status"]));
    let problem = status["unserved"][0]["problem"].as_str().unwrap_or_else(|| panic!("{status}"));
    let command = problem.split('`').find_map(|part| part.strip_prefix("strongroom ")).expect("a command");
    let command = command.strip_suffix(&format!(" --home {}", place.home(home).display())).expect("the home");
    place.strongroom(home, &command.split(' ').collect::<Vec<_>>())
}

#[test]
fn the_advised_command_restores_it_for_all_machines() {
    alone(|| {
        let place = Place::new(&[]);
        run(&mut place.up("a"));
        let invitation = run(&mut place.strongroom("a", &["invite"])).stdout();
        run(&mut place.strongroom("b", &["join", &invitation]));
        place.create_key("saved");
        run(&mut place.strongroom("a", &["backup", "create"]));
        place.create_key("newest");
        let damaged = newest_record(&place);
        run(&mut place.strongroom("a", &["down"]));
        overwrite(&place, &damaged);
        refused(&mut place.strongroom("a", &["up"]), "cluster default can't be served");

        // The other machine has a later state than the backup.
        refused(&mut advised(&place, "a"), "another machine still serves it");
        run(&mut place.strongroom("b", &["backup", "create"]));
        run(&mut place.strongroom("b", &["down"]));
        refused(&mut place.strongroom("b", &["up"]), "cluster default can't be served");

        let restored = data(&mut advised(&place, "b"));
        let kept = Path::new(restored["set_aside"].as_str().expect("a folder")).join("default.etcd.jsonl");
        let kept = fs::read_to_string(kept).expect("the former records");
        assert!(kept.contains(&Base64::encode_string(&damaged)), "{kept}");
        wait_until("the other machine has the restored cluster", PATIENCE, || {
            run_any(&mut place.strongroom("a", &["node", "add"])).success()
        });
        run(&mut place.strongroom("a", &["up"]));
        run(&mut place.new_key("a", "later"));
        for home in ["a", "b"] {
            run(&mut place.strongroom(home, &["down"]));
            run(&mut place.strongroom(home, &["up"]));
            let keys = place.keys(home);
            assert!(["saved", "newest", "later"].iter().all(|label| keys.contains(label)), "{keys}");
        }
    });
}

#[test]
fn a_record_of_somebody_else_stops_only_its_cluster() {
    alone(|| {
        let place = Place::new(&[]);
        run(&mut place.up("a"));
        place.create_key("saved");
        let foreign = [&newest_record(&place)[..], b"more"].concat();
        run(&mut place.strongroom("a", &["backup", "create"]));
        run(place.up("a").args(["--cluster", "other"]));
        run(&mut place.strongroom("a", &["down"]));
        overwrite(&place, &foreign);
        run(&mut place.strongroom("a", &["up", "--cluster", "other"]));
        run(place.new_key("a", "elsewhere").args(["--cluster", "other"]));
        run(&mut advised(&place, "a"));
        assert!(
            run(&mut place.strongroom("a", &["key", "list", "--cluster", "default"]))
                .stdout()
                .contains("saved")
        );
    });
}
