//! Replacing the masking key.

use strongroom_model::{AttributeType as A, Attributes};
use strongroom_store::Fault;
use strongroom_wire::Request;

use super::client::Client;
use super::*;
use crate::records::keys::META;
use crate::records::meta::Meta;
use crate::{Authority, AuthorityKind};

fn meta(fixture: &Fixture) -> Meta {
    Meta::open(&fixture.root, &fixture.store.value(META)).unwrap().1
}

/// Checks that the store neither has nor needs the masking key of an earlier first record.
fn check_replaced(fixture: &Fixture, old: &Meta) {
    let new = meta(fixture);
    let sealer = old.sealer().unwrap();
    assert!(new.masking != old.masking && new.previous.masking.is_empty());
    assert!(
        fixture.store.load().unwrap().records.iter().all(|(key, value)| sealer.open(key, value).is_err())
    );
}

#[test]
fn new_masking_key_keeps_token_keys_session_keys_and_tls_key() {
    let fixture = Fixture::new();
    let certificates =
        CertificateSource::SelfIssued(Arc::new(Authority::generate(AuthorityKind::Customer, 0).unwrap()));
    let cluster = fixture.create(&CreateOptions { certificates, ..options() }).unwrap();
    let (mut client, _) = Client::app(&cluster, 1);
    let [untouched, renamed, session] = [true, true, false].map(|token| client.create(token, b"key"));
    let tls_key = cluster.tls_identity().unwrap().key;
    for _ in 0..2 {
        let old = meta(&fixture);
        cluster.replace_masking_key(&fixture.root, || ()).unwrap();
        check_replaced(&fixture, &old);
    }
    client.check(session);
    assert_eq!(cluster.tls_identity().unwrap().key, tls_key);
    // The node still has this key as the first masking key has sealed it.
    let template = Attributes::new().with(A::LABEL, &b"renamed"[..]);
    client.ask(Request::SetAttributes { handle: renamed, template }).unwrap();
    let later = client.create(true, b"later");
    assert!(all_equal(&cluster));

    let cluster = fixture.open().unwrap();
    let (mut client, _) = Client::app(&cluster, 1);
    for key in [untouched, renamed, later] {
        client.check(key);
    }
    assert_eq!(cluster.tls_identity().unwrap().key, tls_key);
}

#[test]
fn former_tickets_hold_only_for_logins_that_were_connected() {
    let fixture = Fixture::new();
    let cluster = fixture.create(&options()).unwrap();
    let (_, absent) = Client::app(&cluster, 2);
    let officer = Client::new(&cluster, 1).login(Role::Admin, "admin", "officer-password").unwrap();
    let (_client, present) = Client::app(&cluster, 1);
    assert!(Client::new(&cluster, 2).attach(&absent) && Client::new(&cluster, 1).attach(&officer));
    cluster.replace_masking_key(&fixture.root, || ()).unwrap();
    cluster.replace_masking_key(&fixture.root, || ()).unwrap();
    for cluster in [cluster, fixture.open().unwrap()] {
        assert!(Client::new(&cluster, 1).attach(&present));
        assert!(!Client::new(&cluster, 2).attach(&absent) && !Client::new(&cluster, 1).attach(&officer));
    }
}

#[test]
fn masking_key_replacement_survives_a_fault_at_each_commit() {
    let origin = Fixture::new();
    let (mut client, ticket) = Client::app(&origin.create(&options()).unwrap(), 1);
    // More than one commit takes.
    let keys: Vec<_> = (0..20).map(|_| client.create(true, &[b'x'; 30_000])).collect();
    for fault in [Fault::Full, Fault::Lost, Fault::Unacknowledged] {
        for after in 0.. {
            let memory = MemoryStore::from_snapshot(origin.store.load().unwrap());
            let fixture =
                Fixture { store: Arc::new(TestStore { memory, ..Default::default() }), ..Fixture::new() };
            let cluster = fixture.open().unwrap();
            let mut client = Client::new(&cluster, 1);
            let mut keys = keys.clone();
            assert!(client.attach(&ticket));
            fixture.store.memory.fail(after, fault);
            let Err(error) = cluster.replace_masking_key(&fixture.root, || ()) else {
                // The keys take three commits of 256 KiB, and the first record takes two.
                assert_eq!(after, 5);
                break;
            };
            assert_eq!(matches!(error, ClusterError::MaskingIncomplete { .. }), after > 0, "{error}");
            if fault == Fault::Full {
                keys.push(client.create(true, b"meanwhile"));
                cluster.replace_masking_key(&fixture.root, || ()).unwrap();
            }
            fixture.store.memory.restart();
            drop(fixture.open().unwrap());
            if (fault, after) != (Fault::Lost, 0) {
                check_replaced(&fixture, &meta(&origin));
            }
            // This start knows only the new key.
            let mut client = Client::new(&fixture.open().unwrap(), 1);
            assert!(client.attach(&ticket), "{fault:?} after {after} commits");
            for key in keys {
                client.check(key);
            }
        }
    }
}

#[test]
fn new_masking_key_keeps_stale_records_and_the_root_key() {
    let fixture = Fixture::new();
    let new = SealingKey::generate();
    let cluster = fixture.create(&CreateOptions { profile: Profile::CloudHsm, ..empty() }).unwrap();
    write(&cluster, "a", 1);
    cluster.cut(ONE).unwrap();
    write(&cluster, "a", 2);
    cluster.reseal(&new).unwrap();
    cluster.replace_masking_key(&fixture.root, || ()).unwrap();
    let cluster = fixture.open_under(&new).unwrap();
    assert_eq!([ZERO, ONE].map(|node| epoch(&cluster, node, "a")), [Some(2), Some(1)]);
}
