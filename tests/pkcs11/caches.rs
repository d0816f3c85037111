//! How soon the module notices a change that another process has made. Each test checks a row of the table in
//! `docs/reference/replication-and-failover.md`.

use std::thread::sleep;
use std::time::Duration;

use cryptoki_sys::*;
use strongroom_model::ReturnCode;
use strongroom_testkit::Cluster;
use strongroom_tests::alone;
use strongroom_tests::output::data;
use strongroom_tests::raw::{Mechanism, Raw, Rv, Session};

/// The documented bound for the attributes that `Init` functions use.
const KEY_CACHE_BOUND: Duration = Duration::from_millis(1001);

#[test]
fn attribute_read_shows_a_change_at_once() {
    alone(|| {
        for_each_profile(|cluster, session| {
            let key = session.aes(true, "current").unwrap();
            assert_eq!(label_length(session, key), Ok(7));

            command(cluster, "key set-attribute --filter attr.label=current --name label --value old");
            assert_eq!(label_length(session, key), Ok(3));
            assert_eq!(session.attribute(key, CKA_LABEL).unwrap(), b"old");

            assert_eq!(label_length(session, key), Ok(3));
            command(cluster, "key delete --filter attr.label=old");
            assert_eq!(label_length(session, key), Err(ReturnCode::OBJECT_HANDLE_INVALID));
        });
    });
}

#[test]
fn init_function_notices_a_change_within_a_second() {
    alone(|| {
        for_each_profile(|cluster, session| {
            let deleted = session.aes(true, "deleted").unwrap();
            let restricted = session.aes(true, "restricted").unwrap();
            for key in [deleted, restricted] {
                assert_eq!(encrypt(session, key), Ok(()));
            }

            command(cluster, "key delete --filter attr.label=deleted");
            command(cluster, "key set-attribute --filter attr.label=restricted --name encrypt --value false");
            sleep(KEY_CACHE_BOUND);

            let ecb = Mechanism::plain(CKM_AES_ECB);
            assert_eq!(session.encrypt_init(&ecb, deleted), Err(ReturnCode::KEY_HANDLE_INVALID));
            assert_eq!(session.encrypt_init(&ecb, restricted), Err(ReturnCode::KEY_FUNCTION_NOT_PERMITTED));
        });
    });
}

#[test]
fn cache_check_leaves_a_stopped_cluster_to_the_operation() {
    alone(|| {
        let mut cluster = Cluster::start();
        let raw = Raw::start(&cluster);
        let session = raw.logged_in(&cluster);
        let key = session.aes(true, "key").unwrap();

        cluster.stop();
        sleep(KEY_CACHE_BOUND);

        assert_eq!(session.encrypt_init(&Mechanism::plain(CKM_AES_ECB), key), Ok(()));
        assert_eq!(session.encrypt(&[0; 16]), Err(ReturnCode::DEVICE_ERROR));
    });
}

#[test]
fn ended_login_is_reported_by_the_next_call_with_a_key() {
    alone(|| {
        let cluster = Cluster::start();
        let raw = Raw::start(&cluster);
        let session = raw.logged_in(&cluster);
        let key = session.aes(true, "key").unwrap();

        command(&cluster, "user change-password --username app --role crypto-user --password another-secret");
        sleep(KEY_CACHE_BOUND);

        assert_eq!(encrypt(&session, key), Err(ReturnCode::USER_NOT_LOGGED_IN));
        assert_eq!(session.state(), Ok(CKS_RW_PUBLIC_SESSION));
    });
}

#[test]
fn mechanisms_of_a_replaced_cluster_follow_the_next_request() {
    alone(|| {
        let cluster = Cluster::start();
        let raw = Raw::start(&cluster);
        assert!(raw.mechanisms(0).unwrap().contains(&CKM_MD5));

        command(&cluster, "cluster delete --cluster default --yes");
        command(&cluster, "up --profile strict");

        raw.token_info(0).unwrap();
        assert!(!raw.mechanisms(0).unwrap().contains(&CKM_MD5));
    });
}

fn for_each_profile(test: impl Fn(&Cluster, &Session<'_>)) {
    for profile in ["standard", "cloudhsm"] {
        let cluster = Cluster::builder().profile(profile).start();
        let raw = Raw::start(&cluster);
        test(&cluster, &raw.logged_in(&cluster));
        raw.finalize().unwrap();
    }
}

/// Runs `strongroom`, which is the other process.
fn command(cluster: &Cluster, line: &str) {
    data(&mut cluster.strongroom(&line.split(' ').collect::<Vec<_>>()));
}

fn label_length(session: &Session<'_>, key: CK_OBJECT_HANDLE) -> Rv<CK_ULONG> {
    let mut query = CK_ATTRIBUTE { type_: CKA_LABEL, pValue: std::ptr::null_mut(), ulValueLen: 0 };
    session.query(key, &mut query)?;
    Ok(query.ulValueLen)
}

fn encrypt(session: &Session<'_>, key: CK_OBJECT_HANDLE) -> Rv<()> {
    session.encrypt_init(&Mechanism::plain(CKM_AES_ECB), key)?;
    session.encrypt(&[0; 16]).map(drop)
}
