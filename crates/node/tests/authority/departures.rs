//! Deleting users.

use strongroom_model::{AttributeType as A, Attributes, KeyAcl, Profile, ReturnCode, Role, limits};
use strongroom_wire::{Extras, Request, Response};

use crate::common::{APP, OFFICER, OTHER};
use crate::people::{change_password, create, delete, name, sentence};
use crate::world::{cluster, secure_cluster};

/// A user who owns keys can't be deleted.
#[test]
fn key_owner_cannot_be_deleted() {
    let cluster = cluster(Profile::CloudHsm, 1);
    let mut app = cluster.app(1);
    let key = app.aes(Attributes::new().with(A::TOKEN, true));
    app.ask(Request::Logout).unwrap();
    let mut officer = cluster.officer("admin", 2);
    let refused = officer.ask(delete(Role::CryptoUser, "app")).unwrap_err();
    assert_eq!(refused.code, ReturnCode::ACTION_PROHIBITED);
    app.login(Role::CryptoUser, Some("app"), APP).unwrap();
    app.ask(Request::Destroy { handle: key }).unwrap();
    app.ask(Request::Logout).unwrap();
    assert_eq!(officer.code(delete(Role::CryptoUser, "app")), ReturnCode::OK);
}

/// A later user of the name doesn't inherit what the earlier one could use.
#[test]
fn shares_end_with_the_user() {
    let cluster = cluster(Profile::Standard, 1);
    let mut app = cluster.app(1);
    let key = app.aes(Attributes::new().with(A::TOKEN, true));
    app.ask(Request::Share { handle: key, user: name("other"), shared: true }).unwrap();
    let mut other = cluster.client(0, 2);
    other.login(Role::CryptoUser, Some("other"), OTHER).unwrap();
    assert_eq!(other.code(Request::Object { handle: key }), ReturnCode::OK);
    let mut officer = cluster.officer("admin", 3);
    officer.ask(delete(Role::CryptoUser, "other")).unwrap();
    officer.ask(create("other")).unwrap();
    other.login(Role::CryptoUser, Some("other"), OTHER).unwrap();
    assert_eq!(other.code(Request::Object { handle: key }), ReturnCode::OBJECT_HANDLE_INVALID);
    let Ok(Response::Ownership(ownership)) = app.ask(Request::Ownership { handle: key }) else { panic!() };
    assert!(ownership.acl.share_with.is_empty());
}

/// A key with the quorum value 2 keeps two users who can approve.
#[test]
fn required_key_approver_cannot_be_deleted() {
    let cluster = cluster(Profile::Standard, 1);
    let mut app = cluster.app(1);
    let acl = KeyAcl { share_with: vec![name("other")], manage_quorum: 2, use_quorum: 2 };
    let template = Attributes::new().with(A::TOKEN, true).with(A::VALUE_LEN, 32);
    let mechanism = strongroom_model::Mechanism::plain(strongroom_model::MechanismType::AES_KEY_GEN);
    let request = Request::GenerateKey { mechanism, template };
    let result = app.ask_with(Extras { acl, ..Extras::default() }, request.clone());
    assert!(result.is_ok(), "{result:?}");
    let mut officer = cluster.officer("admin", 2);
    let refused = officer.ask(delete(Role::CryptoUser, "other")).unwrap_err();
    assert_eq!(refused.code, ReturnCode::ACTION_PROHIBITED);
    assert!(refused.message.contains("too few users could approve"), "{refused}");

    officer.ask(create("spare")).unwrap();
    officer.ask(create("third")).unwrap();
    let acl = KeyAcl { share_with: vec![name("spare"), name("third")], manage_quorum: 2, use_quorum: 2 };
    app.ask_with(Extras { acl, ..Extras::default() }, request).unwrap();
    assert_eq!(
        officer.code(delete(Role::CryptoUser, "third")),
        ReturnCode::OK,
        "the owner and one more are two"
    );
}

/// A PIN without a name belongs to the first crypto user, and to another one only after that has gone.
#[test]
fn the_default_user_changes_only_when_it_is_deleted() {
    let cluster = cluster(Profile::Standard, 1);
    let mut officer = cluster.officer("admin", 1);
    for (request, expected) in [
        (create("ann"), Some("app")),
        (delete(Role::CryptoUser, "other"), Some("app")),
        (create("zoe"), Some("app")),
        (delete(Role::CryptoUser, "ann"), Some("app")),
        (delete(Role::CryptoUser, "app"), Some("zoe")),
        (delete(Role::CryptoUser, "zoe"), None),
        (create("ben"), Some("ben")),
    ] {
        officer.ask(request.clone()).unwrap();
        assert_eq!(cluster.nodes[0].info().default_user, expected.map(name), "after {request:?}");
    }
}

#[test]
fn the_last_officer_stays() {
    let cluster = cluster(Profile::Standard, 1);
    let mut admin = cluster.officer("admin", 1);
    for officer in ["olga", "otto", "oscar"] {
        admin.ask(delete(Role::Admin, officer)).unwrap();
    }
    assert!(sentence(admin.ask(delete(Role::Admin, "admin"))).contains("last officer"));
}

/// Under `cloudhsm` a user who is logged in on any node can't be changed or deleted.
#[test]
fn cloudhsm_protects_logged_in_user_from_changes() {
    let cluster = cluster(Profile::CloudHsm, 2);
    let mut officer = cluster.officer("admin", 1);
    for node in 0..2 {
        let mut other = cluster.client(node, 2);
        other.login(Role::CryptoUser, Some("other"), OTHER).unwrap();
        for request in [delete(Role::CryptoUser, "other"), change_password(Role::CryptoUser, "other", APP)] {
            let refused = officer.ask(request).unwrap_err();
            assert_eq!(refused.code, ReturnCode::ACTION_PROHIBITED);
            assert!(refused.message.contains("is logged in"), "{refused}");
        }
        other.ask(Request::Logout).unwrap();
        officer.ask(change_password(Role::CryptoUser, "other", OTHER)).unwrap();
        other.login(Role::CryptoUser, Some("other"), OTHER).unwrap();
        drop(other);
    }
    let mut other = cluster.client(1, 3);
    other.login(Role::CryptoUser, Some("other"), OTHER).unwrap();
    let refused = officer.ask(delete(Role::CryptoUser, "other")).unwrap_err();
    assert_eq!(refused.code, ReturnCode::ACTION_PROHIBITED);
    cluster.pass(limits::TICKET_SECONDS);
    let mut officer = cluster.officer("admin", 4);
    assert_eq!(officer.code(delete(Role::CryptoUser, "other")), ReturnCode::OK, "a ticket that has expired");
    assert_eq!(
        officer.code(change_password(Role::Admin, "admin", "next-password")),
        ReturnCode::OK,
        "one's own"
    );
}

#[test]
fn under_standard_a_change_by_an_officer_ends_the_logins() {
    let cluster = cluster(Profile::Standard, 2);
    let mut other = cluster.client(1, 2);
    other.login(Role::CryptoUser, Some("other"), OTHER).unwrap();
    cluster.officer("admin", 1).ask(change_password(Role::CryptoUser, "other", APP)).unwrap();
    assert_eq!(other.code(Request::Renew), ReturnCode::USER_NOT_LOGGED_IN);
}

/// Two officers create and delete one user at the same time.
#[test]
fn a_user_is_made_once_and_deleted_once() {
    let cluster = secure_cluster(Profile::Standard, 2);
    for request in [create("twin"), delete(Role::CryptoUser, "twin")] {
        let codes: Vec<ReturnCode> = std::thread::scope(|scope| {
            let request = &request;
            let cluster = &cluster;
            let officers = [0usize, 1].map(|number| {
                scope.spawn(move || {
                    let mut officer = cluster.client(number, number as u8);
                    officer.login(Role::Admin, Some("admin"), OFFICER).unwrap();
                    officer.code(request.clone())
                })
            });
            officers.into_iter().map(|officer| officer.join().unwrap()).collect()
        });
        assert_eq!(codes.iter().filter(|code| **code == ReturnCode::OK).count(), 1, "{codes:?}");
        assert!(codes.contains(&ReturnCode::ARGUMENTS_BAD), "{codes:?}");
    }
}
