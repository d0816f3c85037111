//! Passwords that the daemon sets without a login.

use strongroom_node::state::Policy;
use strongroom_wire::{QuorumSettings, Request};

use super::client::Client;
use super::*;

fn login(cluster: &Cluster, password: &str) -> Result<(), ReturnCode> {
    Client::new(cluster, 9).login(Role::CryptoUser, "app", password).map(drop).map_err(|error| error.code)
}

fn guess(cluster: &Cluster) {
    for _ in 0..12 {
        assert!(login(cluster, "wrong").is_err());
    }
}

fn reset(cluster: &Cluster, deregister_mfa: bool) -> Result<(), ClusterError> {
    cluster.reset_password(Role::CryptoUser, &"app".parse().unwrap(), b"new-password", deregister_mfa)
}

#[test]
fn reset_unlocks_and_ends_logins_only_where_it_is_allowed() {
    for profile in [Profile::Standard, Profile::CloudHsm, Profile::Strict] {
        for password_reset in [None, Some(true), Some(false)] {
            let fixture = Fixture::new();
            drop(fixture.create(&CreateOptions { profile, password_reset, ..options() }).unwrap());
            let cluster = fixture.open().unwrap();
            let (_, ticket) = Client::app(&cluster, 1);
            guess(&cluster);
            let is_allowed = password_reset.unwrap_or(profile == Profile::Standard);
            assert_eq!(reset(&cluster, false).is_ok(), is_allowed, "{profile} {password_reset:?}");
            assert_eq!(
                login(&cluster, "new-password").err(),
                (!is_allowed).then_some(ReturnCode::PIN_LOCKED)
            );
            assert_eq!(Client::new(&cluster, 1).attach(&ticket), !is_allowed);
        }
    }
}

#[test]
fn reset_is_refused_while_the_cluster_has_a_quorum() {
    let cluster = Fixture::new().create(&CreateOptions { password_reset: Some(true), ..options() }).unwrap();
    let policy = cluster.read(|state| state.policy().cloned()).unwrap();
    for values in [[2, 1, 1], [1, 2, 1], [1, 1, 2], [1, 1, 1]] {
        let quorum =
            QuorumSettings { user: values[0], quorum: values[1], cluster: values[2], ..policy.quorum };
        let record = Record::Policy(Arc::new(Policy { quorum, ..(*policy).clone() }));
        cluster.coordinator.commit(Change::of(RecordKey::Policy, Expect::Anything, Some(record))).unwrap();
        assert_eq!(reset(&cluster, false).is_ok(), values == [1; 3]);
    }
}

#[test]
fn init_token_keeps_resets_forbidden() {
    let cluster = Fixture::new().create(&CreateOptions { password_reset: Some(false), ..empty() }).unwrap();
    let request = Request::InitToken { password: Blob::from(*b"password"), label: "token".to_owned() };
    Client::new(&cluster, 1).ask(request).unwrap();
    assert!(!cluster.read(Replica::allows_password_reset));
}

#[test]
fn reset_removes_a_second_factor_only_on_request() {
    let cluster = Fixture::new().create(&options()).unwrap();
    let plain = User::with_password(b"old", HashCost::Fast).unwrap();
    let record = Record::User(Arc::new(User { mfa: true, public_key: Some(Blob::from([1])), ..plain }));
    cluster.coordinator.commit(Change::of(user_key("app"), Expect::Anything, Some(record))).unwrap();
    for deregister_mfa in [false, true] {
        reset(&cluster, deregister_mfa).unwrap();
        assert_eq!(login(&cluster, "new-password").is_ok(), deregister_mfa);
    }
}

#[test]
fn service_user_never_locks_until_it_gets_another_password() {
    let fixture = Fixture::new();
    let cluster = fixture.create(&options()).unwrap();
    let set = |password: &[u8]| {
        cluster.set_service_password(Role::CryptoUser, &"app".parse().unwrap(), password).unwrap()
    };
    let (_, ticket) = Client::app(&cluster, 1);
    guess(&cluster);
    assert!(!set(b"app-password"));
    assert!(login(&cluster, "app-password").is_ok() && Client::new(&cluster, 1).attach(&ticket));
    assert!(set(b"derived"));

    let cluster = fixture.open().unwrap();
    guess(&cluster);
    assert_eq!(login(&cluster, "derived"), Ok(()));
    reset(&cluster, false).unwrap();
    guess(&cluster);
    assert_eq!(login(&cluster, "new-password"), Err(ReturnCode::PIN_LOCKED));
}
