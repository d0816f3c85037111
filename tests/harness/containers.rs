//! Applications and tests in another container than the daemon's.

use strongroom_tests::alone::alone_with_own_network;
use strongroom_tests::unittest::pass;

#[test]
fn other_containers_fail_over_and_cause_faults() {
    alone_with_own_network(|| pass("harness/containers.py"));
}
