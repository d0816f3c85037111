//! Lifetimes of quorum tokens and logouts.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use sha2::{Digest, Sha256};
use strongroom_model::{Blob, Handle, Profile, ReturnCode, Role, Service, limits};
use strongroom_node::state::{Change, Expect, QuorumToken, Record, RecordKey};
use strongroom_wire::Request;

use crate::common::{Client, OFFICER};
use crate::people::{approved, change_password, create, name};
use crate::world::cluster;

const REPLAYED: &str = "Invalid username-signature pair for quorum authorization";

/// A token ends with the login, the connection, the process, and its lifetime.
#[test]
fn a_token_dies_with_the_login_the_program_and_the_time() {
    let cluster = cluster(Profile::CloudHsm, 2);
    cluster.govern(2, 2);
    let approvers = ["admin", "olga"];

    let mut officer = cluster.officer("admin", 1);
    let data = officer.token(Service::User);
    officer.ask(Request::Logout).unwrap();
    officer.login(Role::Admin, Some("admin"), OFFICER).unwrap();
    let refused = officer.with(vec![approved(&data, &approvers)], create("late")).unwrap_err();
    assert_eq!(refused.message, REPLAYED, "logged out meanwhile");

    let data = officer.token(Service::User);
    let mut elsewhere = cluster.officer("admin", 2);
    let refused = elsewhere.with(vec![approved(&data, &approvers)], create("late")).unwrap_err();
    assert_eq!(refused.message, REPLAYED, "another program");
    let mut other = cluster.officer("olga", 3);
    let refused = other.with(vec![approved(&data, &approvers)], create("late")).unwrap_err();
    assert_eq!(refused.message, REPLAYED, "another officer");
    drop((elsewhere, other));
    assert_eq!(officer.tokens().len(), 1);

    drop(officer);
    let mut officer = cluster.officer("admin", 1);
    assert!(officer.tokens().is_empty(), "let go of by its program");
    let refused = officer.with(vec![approved(&data, &approvers)], create("late")).unwrap_err();
    assert_eq!(refused.message, REPLAYED);

    let data = officer.token(Service::User);
    cluster.pass(599);
    assert_eq!(officer.tokens()[0].seconds_left, 1);
    cluster.pass(1);
    assert!(officer.tokens().is_empty());
    let refused = officer.with(vec![approved(&data, &approvers)], create("late")).unwrap_err();
    assert_eq!(refused.code, ReturnCode::FUNCTION_REJECTED);
    assert!(refused.message.contains("expired"), "{refused}");
    assert!(officer.users().iter().all(|user| user.name != name("late")));
}

/// If the approved operation fails, the token can be used for 600 seconds more.
#[test]
fn an_approved_token_lives_on_when_what_it_approved_fails() {
    let cluster = cluster(Profile::CloudHsm, 1);
    cluster.govern(2, 2);
    let mut officer = cluster.officer("admin", 1);
    let data = officer.token(Service::User);
    let approval = || vec![approved(&data, &["admin", "olga"])];
    cluster.pass(500);
    let failed = officer.with(approval(), create("app")).unwrap_err();
    assert_eq!(failed.code, ReturnCode::ARGUMENTS_BAD, "there is one already");
    let listed = officer.tokens().remove(0);
    assert_eq!((listed.required, listed.approvals, listed.seconds_left), (2, 2, 600));
    cluster.pass(599);
    assert_eq!(officer.with(approval(), create("app")).unwrap_err().code, ReturnCode::ARGUMENTS_BAD);
    assert_eq!(officer.tokens()[0].seconds_left, 1, "failing again gains nothing");
    officer.with(approval(), create("late")).unwrap();
    assert_eq!(officer.with(approval(), create("later")).unwrap_err().message, REPLAYED);

    let data = officer.token(Service::User);
    let approval = || vec![approved(&data, &["admin", "olga"])];
    officer.with(approval(), create("app")).unwrap_err();
    cluster.pass(600);
    assert!(officer.with(approval(), create("too-late")).unwrap_err().code == ReturnCode::FUNCTION_REJECTED);
    assert!(officer.tokens().is_empty());
}

/// An operation that was refused for too few signatures doesn't extend the token's lifetime.
#[test]
fn refused_approvals_dont_prolong_a_token() {
    let cluster = cluster(Profile::CloudHsm, 1);
    cluster.govern(3, 2);
    let mut officer = cluster.officer("admin", 1);
    let data = officer.token(Service::User);
    cluster.pass(599);
    officer.with(vec![approved(&data, &["admin", "olga"])], create("late")).unwrap_err();
    assert_eq!(officer.tokens()[0].seconds_left, 1);
}

/// A token that isn't needed is never approved, so its second lifetime doesn't start.
#[test]
fn a_signed_token_for_a_service_without_a_quorum_isnt_prolonged() {
    let cluster = cluster(Profile::CloudHsm, 1);
    cluster.register(&["olga"]);
    let mut officer = cluster.officer("admin", 1);
    let data = officer.token(Service::User);
    cluster.pass(500);
    officer.with(vec![approved(&data, &["olga"])], create("app")).unwrap_err();
    let listed = officer.tokens().remove(0);
    assert_eq!((listed.required, listed.approvals, listed.seconds_left), (1, 0, 100));
}

/// Another change deletes one of olga's tokens, while the node deletes all of them.
#[test]
fn all_tokens_of_a_program_end_with_it_even_if_one_is_deleted_meanwhile() {
    let cluster = Arc::new(cluster(Profile::Standard, 1));
    let (mut admin, mut olga) = (cluster.officer("admin", 1), cluster.officer("olga", 2));
    let first = RecordKey::Token(Sha256::digest(&*olga.token(Service::User)).into());
    olga.token(Service::Quorum);
    let mut otto = cluster.officer("otto", 3);
    otto.token(Service::User);

    let same = Arc::clone(&cluster);
    cluster.meanwhile(move || {
        let version = same.fake_cluster.read(|state| state.version(&first)).unwrap();
        same.commit(Change::default().and(first, Expect::Version(version), None));
    });
    drop(olga);

    let left: Vec<_> = admin.tokens().into_iter().map(|token| token.user).collect();
    assert_eq!(left, [name("otto")]);
}

#[test]
fn expired_token_stays_expired_after_a_new_timeout_and_a_new_token() {
    let cluster = cluster(Profile::Standard, 1);
    cluster.govern(2, 2);
    let mut officer = cluster.officer("admin", 1);
    let old = officer.token(Service::User);
    cluster.pass(600);

    officer.ask(Request::SetQuorumTimeouts { generated: Some(86_400), approved: Some(86_400) }).unwrap();
    let new = officer.token(Service::User);
    cluster.pass(600);

    let refused = officer.with(vec![approved(&old, &["admin", "olga"])], create("late")).unwrap_err();
    assert!(refused.message.contains("has expired"), "{refused}");
    officer.with(vec![approved(&new, &["admin", "olga"])], create("late")).unwrap();
}

#[test]
fn each_cause_of_a_refused_token_has_its_own_message() {
    let cluster = cluster(Profile::Standard, 1);
    cluster.govern(2, 2);
    let mut officer = cluster.officer("admin", 1);
    let data = officer.token(Service::User);
    let check = |client: &mut Client, data: &Blob, cause: &str| {
        let refused = client.with(vec![approved(data, &["admin", "olga"])], create("late")).unwrap_err();
        assert!(refused.message.contains(cause), "{refused}");
    };

    check(&mut cluster.officer("olga", 2), &data, "another requester: log in as admin admin");
    check(&mut cluster.officer("admin", 3), &data, "only the program that generated");
    check(&mut officer, &Blob::from([7; 80]), "another cluster");
    officer.with(vec![approved(&data, &["admin", "olga"])], create("early")).unwrap();
    check(&mut officer, &data, "already used");
}

#[test]
fn a_password_change_and_a_deletion_end_the_users_tokens() {
    let cluster = cluster(Profile::Standard, 1);
    let mut admin = cluster.officer("admin", 1);
    let mut olga = cluster.officer("olga", 2);
    olga.token(Service::User);
    admin.ask(change_password(Role::Admin, "olga", OFFICER)).unwrap();
    assert!(admin.tokens().is_empty());
    olga.login(Role::Admin, Some("olga"), OFFICER).unwrap();
    olga.token(Service::User);
    admin.ask(Request::DeleteUser { role: Role::Admin, user: name("olga") }).unwrap();
    assert!(admin.tokens().is_empty());
}

/// A cluster has at most 1,024 tokens. A new one replaces expired ones.
#[test]
fn a_full_store_gives_up_the_expired_and_no_others() {
    let cluster = cluster(Profile::CloudHsm, 1);
    let mut officer = cluster.officer("admin", 1);
    let token = |number: usize, created| {
        let token = QuorumToken {
            role: Role::CryptoUser,
            user: name(&format!("user_{number}")),
            instance: officer.hello.instance,
            service: Service::KeyUsage,
            key: Some(Handle(1)),
            created,
            approved: None,
            seconds_to_approve: 600,
            seconds_to_use: 600,
        };
        (RecordKey::Token(Sha256::digest(number.to_be_bytes()).into()), Record::Token(token.into()))
    };
    let now = cluster.time.0.load(Ordering::Relaxed);
    let change = (0..limits::MAX_QUORUM_TOKENS).fold(Change::default(), |change, number| {
        let (key, record) = token(number, now + number as u64 % 2);
        change.and(key, Expect::Absent, Some(record))
    });
    cluster.commit(change);
    let ask = Request::QuorumToken { service: Service::User, key: None };
    assert_eq!(officer.code(ask.clone()), ReturnCode::DEVICE_MEMORY);
    cluster.pass(600);
    assert_eq!(officer.code(ask), ReturnCode::OK);
    assert_eq!(officer.tokens().len(), limits::MAX_QUORUM_TOKENS / 2 + 1);
    let stored = cluster
        .fake_cluster
        .read(|state| state.keys().filter(|key| matches!(key, RecordKey::Token(_))).count());
    assert_eq!(stored, limits::MAX_QUORUM_TOKENS / 2 + 1, "the expired are gone");
}

#[test]
fn a_logout_is_remembered_as_long_as_its_tickets_could_be_valid() {
    let cluster = cluster(Profile::Standard, 1);
    let mut app = cluster.app(1);
    assert_eq!(cluster.nodes[0].logged_in(), [(Role::CryptoUser, name("app"))].into());
    app.ask(Request::Logout).unwrap();
    let end = cluster.time.0.load(Ordering::Relaxed) + limits::TICKET_SECONDS;
    let expired = |now| cluster.nodes[0].read(|state| state.expired_revocations(now).count());
    assert_eq!((expired(end), expired(end + 1)), (0, 1));
}
