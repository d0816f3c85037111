//! A cluster moves to etcd and back while applications use it.

use std::env;
use std::time::Duration;

use strongroom_testkit::{Cluster, run};
use strongroom_tests::alone;
use strongroom_tests::etcd::Member;
use strongroom_tests::raw::Raw;

use crate::failover::signers::{Keys, sign_while};

/// How often the cluster goes there and back.
const ROUNDS: usize = 3;

#[test]
fn a_cluster_moves_to_etcd_and_back_and_no_signature_fails() {
    alone(|| {
        let etcd = Member::alone(&env::temp_dir(), &[]);
        let cluster = Cluster::builder().nodes(2).start();
        let raw = Raw::start(&cluster);
        let session = raw.logged_in(&cluster);
        let keys = Keys::make(&session);
        let address = format!("etcd://{}", etcd.address);
        let (report, ()) = sign_while(&raw, keys, 4, || {
            for round in 0..ROUNDS {
                for place in [address.as_str(), "home"] {
                    run(&mut cluster.strongroom(&["store", "move", "--to", place]));
                    session.aes(true, &format!("{round} {place}")).expect("a new key");
                }
            }
        });
        eprintln!("{ROUNDS} times there and back: {report}");
        report.expect_no_failure();
        assert!(report.longest_gap < Duration::from_secs(3), "{report}");
        let listed = run(&mut cluster.strongroom(&["key", "list"])).stdout();
        for round in 0..ROUNDS {
            assert!(
                listed.contains(&format!("{round} home")) && listed.contains(&format!("{round} etcd:")),
                "{listed}"
            );
        }
    });
}
