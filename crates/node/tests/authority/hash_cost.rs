//! Nodes that meet password hashes of another cost than their own, as after the restore of a backup.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use strongroom_crypto::password::HashCost::{Fast, Secure};
use strongroom_model::{Profile, ReturnCode, Role};
use strongroom_node::state::{Record, RecordKey, User};
use strongroom_wire::Request;

use crate::common::{APP, OTHER};
use crate::people::{change_password, login, name};
use crate::world::{Cluster, cluster, cluster_with_costs};

const SECURE: &str = "$argon2id$v=19$m=19456,t=2,p=1$";
const FAST: &str = "$argon2id$v=19$m=8,t=1,p=1$";

/// Returns two normal nodes whose users have fast hashes.
fn restored(profile: Profile) -> Cluster {
    cluster_with_costs(profile, 2, Fast, Secure)
}

/// Returns the committed record of `app`.
fn stored(cluster: &Cluster) -> User {
    match cluster.fake_cluster.read(|state| state.get(&RecordKey::User(Role::CryptoUser, name("app")))) {
        Some((_, Record::User(user))) => (*user).clone(),
        other => panic!("{other:?}"),
    }
}

fn attempt(cluster: &Cluster, user: &str, password: &str) -> ReturnCode {
    cluster.client(0, 9).code(Request::Login(login(Role::CryptoUser, user, password)))
}

/// Returns the shortest time of some failed logins. A busy machine only makes single ones longer.
fn refusal_time(cluster: &Cluster, user: &str) -> Duration {
    let time = |_| {
        let began = Instant::now();
        assert_eq!(attempt(cluster, user, "wrong-password"), ReturnCode::PIN_INCORRECT);
        began.elapsed()
    };
    (0..5).map(time).min().unwrap()
}

#[test]
fn normal_node_rehashes_fast_hash_once_at_login() {
    for profile in [Profile::Standard, Profile::CloudHsm] {
        let cluster = restored(profile);
        let before = stored(&cluster);
        assert_eq!(attempt(&cluster, "app", "wrong-password"), ReturnCode::PIN_INCORRECT);
        assert_eq!(stored(&cluster).password, before.password);
        cluster.app(1);
        let after = stored(&cluster);
        assert!(after.password.starts_with(SECURE), "{}", after.password);
        assert_eq!(after, User { password: after.password.clone(), ..before });
        cluster.app(2);
        assert_eq!(stored(&cluster), after);
    }
}

#[test]
fn login_survives_failed_rehash_and_the_later_one() {
    let cluster = restored(Profile::Standard);
    cluster.fake_cluster.broken.store(true, Ordering::Relaxed);
    let mut earlier = cluster.app(1);
    assert!(stored(&cluster).password.starts_with(FAST));
    cluster.fake_cluster.broken.store(false, Ordering::Relaxed);
    cluster.app(2);
    assert!(stored(&cluster).password.starts_with(SECURE));
    assert_eq!(earlier.code(Request::Renew), ReturnCode::OK);
}

#[test]
fn rehash_keeps_concurrent_password_change() {
    let cluster = restored(Profile::Standard);
    let mut officer = cluster.officer("admin", 1);
    cluster.meanwhile(move || drop(officer.ask(change_password(Role::CryptoUser, "app", OTHER)).unwrap()));
    assert_eq!(attempt(&cluster, "app", APP), ReturnCode::PIN_INCORRECT);
    assert_eq!(attempt(&cluster, "app", OTHER), ReturnCode::OK);
}

#[test]
fn rehash_waits_for_all_nodes_under_cloudhsm() {
    let cluster = restored(Profile::CloudHsm);
    cluster.disconnect(1);
    cluster.app(1);
    assert!(stored(&cluster).password.starts_with(FAST));
    cluster.reconnect(1);
    cluster.app(2);
    assert!(stored(&cluster).password.starts_with(SECURE));
}

#[test]
fn fast_node_keeps_secure_hash_until_password_changes() {
    let cluster = cluster_with_costs(Profile::Standard, 1, Secure, Fast);
    let before = stored(&cluster);
    let mut app = cluster.app(1);
    assert_eq!(stored(&cluster), before);
    app.ask(change_password(Role::CryptoUser, "app", OTHER)).unwrap();
    assert!(stored(&cluster).password.starts_with(FAST));
}

/// Nothing fills the 19 MiB of a secure hash twice in a millisecond.
#[test]
fn normal_node_refuses_fast_hash_as_slowly_as_unknown_user() {
    let cluster = restored(Profile::Standard);
    for user in ["app", "nobody"] {
        let time = refusal_time(&cluster, user);
        assert!(time > Duration::from_millis(1), "{user}: {time:?}");
    }
}

#[test]
fn fast_node_refuses_unknown_user_without_secure_hash() {
    let fast = refusal_time(&cluster(Profile::Standard, 1), "nobody");
    let secure = refusal_time(&restored(Profile::Standard), "nobody");
    assert!(fast * 4 < secure, "{fast:?} and {secure:?}");
}
