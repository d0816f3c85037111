//! A daemon starts while etcd has no leader, as it can after a machine's reboot.

use std::env;
use std::thread::sleep;
use std::time::Duration;

use strongroom_testkit::{Background, run, run_with, wait_until};
use strongroom_tests::alone_with_own_network;
use strongroom_tests::installation::{PATIENCE, install, wait_until_all_agree};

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
