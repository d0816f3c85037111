//! A daemon starts while etcd has no leader, as it can after a machine's reboot.

use std::env;
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use strongroom_testkit::{Background, run, run_with, wait_until};
use strongroom_tests::installation::{PATIENCE, install, wait_until_all_agree};
use strongroom_tests::{alone, alone_with_own_network};

use super::place::{Place, refused};

#[test]
fn starting_daemon_waits_for_a_leader_but_not_forever() {
    alone_with_own_network(|| {
        let mut sites = install(&env::temp_dir(), 2);
        run(&mut sites[0].strongroom(&["down"]));
        sites[1].etcd.kill();
        wait_until("`up` reports that etcd has no leader", PATIENCE, || {
            let failed = run_with(&mut sites[0].strongroom(&["up"]), b"", PATIENCE).expect_failure();
            failed.output().contains("no leader")
        });

        let mut up = Background::start(&mut sites[0].strongroom(&["up"]));
        // A daemon that doesn't wait has failed by then.
        sleep(Duration::from_secs(1));
        sites[1].start_etcd();
        assert!(up.wait(PATIENCE).success());
        wait_until_all_agree(&sites);
    });
}

#[test]
fn starting_daemon_waits_for_a_silent_member_but_not_forever() {
    alone(|| {
        // A restarted member accepts connections, and responds only after its election. These options
        // make the election take 3 to 6 seconds, which is longer than the timeout of one call.
        let mut place = Place::new(&["--election-timeout=3000", "--initial-election-tick-advance=false"]);
        run(&mut place.up("a"));
        place.create_key("one");
        run(&mut place.strongroom("a", &["down"]));

        let restarted = Instant::now();
        place.restart_etcd(|_| {});
        run(&mut place.strongroom("a", &["up"]));
        assert!(restarted.elapsed() > Duration::from_secs(2), "etcd responded before a call could time out");
        assert!(place.keys("a").contains("one"));

        run(&mut place.strongroom("a", &["down"]));
        place.etcd.signal(Signal::STOP);
        refused(&mut place.strongroom("a", &["up"]), "doesn't respond");
    });
}
