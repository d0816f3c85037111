//! What the console shows when etcd is slow or doesn't answer.

use std::thread::{self, sleep};
use std::time::Duration;

use rustix::process::Signal;
use serde_json::{Value, json};
use strongroom_testkit::{run, run_any, wait_until};
use strongroom_tests::alone;
use strongroom_tests::console::ConsoleApi;
use strongroom_tests::installation::PATIENCE;

use super::place::Place;

fn up_with_console(place: &Place) -> ConsoleApi {
    let up = run(place.up("a").arg("--console")).stdout();
    let up: Value = serde_json::from_str(&up).expect("JSON");
    ConsoleApi::at(up["data"]["console"].as_str().expect("an address"))
}

#[test]
fn a_commit_that_waits_for_etcd_is_a_mark() {
    alone(|| {
        let place = Place::new(&[]);
        let console = up_with_console(&place);
        // On a busy machine, the command may not get to its commit during a pause.
        wait_until("the timeline has the commit", PATIENCE, || {
            place.etcd.signal(Signal::STOP);
            thread::scope(|scope| {
                scope.spawn(|| run_any(&mut place.new_key("a", "slow")));
                sleep(Duration::from_secs(1));
                place.etcd.signal(Signal::CONT);
            });
            let is_slow =
                |mark: &String| mark.starts_with("commit: A commit waited") && mark.contains("etcd was slow");
            console.marks("default").iter().any(is_slow)
        });
    });
}

#[test]
fn without_etcd_a_machine_does_not_call_the_nodes_of_others_healthy() {
    alone(|| {
        let place = Place::new(&[]);
        let console = up_with_console(&place);
        let invitation = run(&mut place.strongroom("a", &["invite"])).stdout();
        run(&mut place.strongroom("b", &["join", &invitation]));
        let wait_for = |expected: Value| {
            wait_until(&format!("the console shows {expected}"), PATIENCE, || {
                let overview = console.get("/overview");
                let list = |name: &str| overview["clusters"][0][name].as_array().expect("a list").iter();
                let lack_etcd: Value = list("nodes").map(|node| node["lacks_etcd"].clone()).collect();
                // A scheduled backup may fail meanwhile.
                let of_nodes = list("troubles").filter(|trouble| trouble["about"]["node"].is_number());
                let texts: Value = of_nodes.map(|trouble| trouble["text"].clone()).collect();
                json!([lack_etcd, texts]) == expected
            });
        };
        wait_for(json!([[false, false], []]));
        place.etcd.signal(Signal::STOP);
        wait_for(json!([[true, false], ["Node 0 is disconnected", "Node 1 may be down"]]));
        place.etcd.signal(Signal::CONT);
        wait_for(json!([[false, false], []]));
    });
}
