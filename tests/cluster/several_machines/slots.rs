//! All machines of an installation give a cluster the same slot, or none.

use std::fs;

use serde_json::Value;
use strongroom_client::Config;
use strongroom_testkit::run;
use strongroom_tests::alone;

use super::place::{Place, refused};

const FAST_HASHES: &str = "--insecure-fast-password-hashes";

fn command(place: &Place, home: &str, line: &str) -> Value {
    let printed = run(&mut place.strongroom(home, &Vec::from_iter(line.split(' ')))).stdout();
    serde_json::from_str::<Value>(&printed).expect("JSON")["data"].take()
}

fn slots(place: &Place, home: &str) -> Vec<String> {
    let config = Config::from_file(&place.home(home).join("client.toml")).expect("a valid file");
    config.clusters.into_iter().map(|cluster| cluster.name).collect()
}

fn join(place: &Place) {
    let invited = command(place, "a", "invite");
    command(place, "b", &format!("join {}", invited["invitation"].as_str().expect("an invitation")));
}

#[test]
fn joined_machine_gets_the_same_slots_and_no_hidden_copy() {
    alone(|| {
        let place = Place::new(&[]);
        for name in ["default", "billing"] {
            run(place.up("a").args(["--cluster", name, FAST_HASHES]));
        }
        place.create_key("payments");
        let backup = command(&place, "a", "backup create");
        let backup = backup["id"].as_str().expect("an ID");
        command(&place, "a", "key delete --filter attr.label=payments");
        command(&place, "a", &format!("backup restore --id {backup} --cluster default --name old --no-slot"));

        join(&place);
        command(&place, "b", "up");
        let replicate = "--source-cluster-id old --destination-cluster-id default";
        command(&place, "a", &format!("key replicate --filter attr.label=payments {replicate}"));
        assert!(place.keys("b").contains("payments"));
        for home in ["a", "b"] {
            assert_eq!(slots(&place, home), ["default", "billing"]);
        }

        // An order that differs stays, as it does in an upgrade, and is reported.
        let file = place.home("b").join("client.toml");
        let text = fs::read_to_string(&file).unwrap();
        let (first, second) = text.split_once("\n\n").expect("two tables");
        fs::write(&file, format!("{second}\n{first}\n")).unwrap();
        command(&place, "b", "up");
        assert_eq!(slots(&place, "b"), ["billing", "default"]);
        let troubles = command(&place, "b", "status")["troubles"].to_string();
        assert!(troubles.contains("default has slot 1 here, but slot 0 on another machine"), "{troubles}");
    });
}

#[test]
fn joined_machine_leaves_the_slot_of_a_deleted_cluster_empty() {
    alone(|| {
        let place = Place::new(&[]);
        for name in ["default", "billing"] {
            run(place.up("a").args(["--cluster", name, FAST_HASHES]));
        }
        command(&place, "a", "cluster delete --cluster default --yes");

        join(&place);
        assert_eq!(slots(&place, "b"), ["unused.0", "billing"]);
        refused(&mut place.strongroom("b", &["key", "list"]), "--cluster");
    });
}
