//! Nothing is lost: after a lost disk, a damaged file, a crash, a wrong clock, or a change of the root keys.

use strongroom_tests::alone::alone_with_own_mounts;
use strongroom_tests::unittest::{VERY_LONG, pass, pass_within};

#[test]
fn lost_disk_is_restored_from_one_backup() {
    pass("recovery/lost_disk.py");
}

#[test]
fn damage_stays_local_and_advice_repairs_it() {
    pass_within("recovery/damage.py", VERY_LONG);
}

#[test]
fn crashes_lose_no_acknowledged_key() {
    pass_within("recovery/crashes.py", VERY_LONG);
}

#[test]
fn root_keys_rotate_and_come_from_elsewhere() {
    pass("recovery/root_keys.py");
}

#[test]
fn wrong_clock_deletes_nothing() {
    pass("recovery/clocks.py");
}

#[test]
fn full_disk_needs_no_restore() {
    alone_with_own_mounts(|| pass("recovery/full_disk.py"));
}

#[test]
fn etcd_installation_is_backed_up_and_restored() {
    pass("recovery/with_etcd.py");
}
