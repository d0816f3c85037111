//! Keys in several regions.

use crate::kms::play;
use strongroom_tests::aws_service::Service;

#[test]
fn replicas_stay_in_their_partition_and_obey_their_own_policies() {
    play(&Service::configured("transition_delay_seconds = 1\n"), "regions.py", &[]);
}
