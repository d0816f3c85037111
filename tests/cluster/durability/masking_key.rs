//! `SIGKILL` while the daemon replaces a masking key, and a client creates keys.

use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use strongroom_testkit::{Background, Cluster, run};
use strongroom_tests::alone;
use strongroom_tests::raw::Raw;

#[test]
fn kill_during_masking_key_rotation_loses_no_key_and_no_login() {
    alone(|| {
        let mut cluster = Cluster::start();
        let raw = Raw::start_patient(&cluster);
        let session = raw.logged_in(&cluster);
        // Long labels make the rotation take several commits.
        let mut pairs: Vec<_> = (0..40).map(|_| session.p256(true, &"x".repeat(30_000)).unwrap()).collect();
        let rotation = |cluster: &Cluster| cluster.strongroom(&["cluster", "rotate-masking-key"]);
        let begun = Instant::now();
        run(&mut rotation(&cluster));
        let duration = begun.elapsed();
        for step in 1..=8 {
            let is_over = AtomicBool::new(false);
            thread::scope(|scope| {
                let load = scope.spawn(|| {
                    let session = raw.open().unwrap();
                    // The limit ends the thread if the other one panics.
                    let calls = (0..200).take_while(|_| !is_over.load(Ordering::Relaxed));
                    calls.filter_map(|_| session.p256(true, "meanwhile").ok()).collect::<Vec<_>>()
                });
                let mut command = Background::start(rotation(&cluster).stdout(Stdio::null()));
                thread::sleep(duration * step / 8);
                cluster.kill();
                is_over.store(true, Ordering::Relaxed);
                command.wait(Duration::from_secs(60));
                cluster.start_again();
                pairs.extend(load.join().unwrap());
            });
            session.ecdsa(pairs[0].private, &[5; 32]).unwrap();
        }
        eprintln!("{} rotations were resumed", cluster.log().matches("completed the replacement").count());
        cluster.restart();
        for pair in pairs {
            let signature = session.ecdsa(pair.private, &[5; 32]).unwrap();
            session.check_ecdsa(pair.public, &[5; 32], &signature).unwrap();
        }
    });
}
