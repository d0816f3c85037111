//! What the console shows when etcd is slow.

use std::thread::{self, sleep};
use std::time::Duration;

use rustix::process::Signal;
use strongroom_testkit::{run, run_any, wait_until};
use strongroom_tests::alone;
use strongroom_tests::console::ConsoleApi;
use strongroom_tests::installation::PATIENCE;

use super::place::Place;

#[test]
fn a_commit_that_waits_for_etcd_is_a_mark() {
    alone(|| {
        let place = Place::new(&[]);
        let up = run(place.up("a").arg("--console")).stdout();
        let up: serde_json::Value = serde_json::from_str(&up).expect("JSON");
        let console = ConsoleApi::at(up["data"]["console"].as_str().expect("an address"));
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
