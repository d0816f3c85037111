//! Changes between a decision and its commit: the node decides again with the new state.

use std::sync::atomic::Ordering;

use strongroom_model::{
    AttributeType as A, Attributes, Blob, Handle, Profile, ReturnCode, Role, Service, limits,
};
use strongroom_wire::{Request, Response};

use crate::common::{APP, Client, OFFICER, OTHER};
use crate::people::{approved, change_password, create, delete, login, name, sentence, signer};
use crate::world::{Cluster, cluster};

fn token_key() -> Request {
    Request::GenerateKey {
        mechanism: strongroom_model::Mechanism::plain(strongroom_model::MechanismType::AES_KEY_GEN),
        template: Attributes::new().with(A::TOKEN, true).with(A::VALUE_LEN, 32),
    }
}

fn share(handle: Handle) -> Request {
    Request::Share { handle, user: name("other"), shared: true }
}

/// A request that another client makes meanwhile, and that succeeds.
fn asks(cluster: &Cluster, mut who: Client, requests: Vec<Request>) {
    cluster.meanwhile(move || {
        for request in requests {
            who.ask(request).unwrap();
        }
    });
}

/// A cluster whose only officers are `admin` and `olga`.
fn two_officers() -> Cluster {
    let cluster = cluster(Profile::Standard, 1);
    let mut admin = cluster.officer("admin", 1);
    for officer in ["otto", "oscar"] {
        admin.ask(delete(Role::Admin, officer)).unwrap();
    }
    cluster
}

fn activate() -> Request {
    Request::Activate { password: Blob::from(*b"a stranger's") }
}

/// A cluster without officers could be activated by anybody.
#[test]
fn two_officers_who_delete_each_other_leave_one() {
    let cluster = two_officers();
    let mut admin = cluster.officer("admin", 1);
    asks(&cluster, cluster.officer("olga", 2), vec![delete(Role::Admin, "admin")]);
    assert_eq!(admin.code(delete(Role::Admin, "olga")), ReturnCode::USER_NOT_LOGGED_IN);
    assert!(cluster.nodes[0].info().initialized);
    assert_eq!(cluster.client(0, 3).code(activate()), ReturnCode::ACTION_PROHIBITED);
}

#[test]
fn two_officers_who_delete_themselves_leave_one() {
    let cluster = two_officers();
    let mut admin = cluster.officer("admin", 1);
    asks(&cluster, cluster.officer("olga", 2), vec![delete(Role::Admin, "olga")]);
    assert!(admin.ask(delete(Role::Admin, "admin")).unwrap_err().message.contains("last officer"));
    assert_eq!(cluster.client(0, 3).code(activate()), ReturnCode::ACTION_PROHIBITED);
}

/// A login with a password that an officer has just replaced can't change it back.
#[test]
fn a_password_that_was_changed_meanwhile_stays() {
    let cluster = cluster(Profile::Standard, 1);
    let theirs = "the officer's choice";
    let mut app = cluster.app(1);
    let own = Request::ChangePassword(login(Role::CryptoUser, "app", OTHER));
    let pin =
        Request::SetPin { login: login(Role::CryptoUser, "app", APP), new: Blob::from(OTHER.as_bytes()) };
    for (request, code) in [(pin, ReturnCode::PIN_INCORRECT), (own, ReturnCode::PIN_INCORRECT)] {
        let change = change_password(Role::CryptoUser, "app", theirs);
        asks(&cluster, cluster.officer("admin", 2), vec![change]);
        assert_eq!(app.code(request), code);
        app.login(Role::CryptoUser, Some("app"), theirs).unwrap();
        let back = change_password(Role::CryptoUser, "app", APP);
        cluster.officer("admin", 2).ask(back).unwrap();
        app.login(Role::CryptoUser, Some("app"), APP).unwrap();
    }
    let init = Request::InitToken { password: Blob::from(OFFICER.as_bytes()), label: "new".into() };
    let change = change_password(Role::Admin, "admin", theirs);
    asks(&cluster, cluster.officer("olga", 2), vec![change]);
    assert_eq!(cluster.client(0, 3).code(init), ReturnCode::FUNCTION_FAILED);
    cluster.client(0, 4).login(Role::Admin, Some("admin"), theirs).unwrap();
}

/// An earlier login can't register a second factor that an officer has just removed.
#[test]
fn a_key_is_registered_only_while_the_login_holds() {
    let cluster = cluster(Profile::Standard, 1);
    let mut app = cluster.app(1);
    let own = app.own_key(Role::CryptoUser, "app", signer("app"));
    let change = change_password(Role::CryptoUser, "app", OTHER);
    asks(&cluster, cluster.officer("admin", 2), vec![change.clone()]);
    assert_eq!(app.code(Request::RegisterQuorumKey(own)), ReturnCode::USER_NOT_LOGGED_IN);

    app.login(Role::CryptoUser, Some("app"), OTHER).unwrap();
    let own = app.own_key(Role::CryptoUser, "app", signer("app"));
    asks(&cluster, cluster.officer("admin", 2), vec![change]);
    let mfa = Request::ChangeMfa { role: Role::CryptoUser, user: name("app"), key: Some(own) };
    assert_eq!(app.code(mfa), ReturnCode::USER_NOT_LOGGED_IN);
    assert!(!cluster.client(0, 3).user("app").mfa);
}

/// A session object that becomes a token object can't be changed or destroyed by its old handle at the same time.
#[test]
fn object_is_frozen_while_it_is_persisted() {
    let cluster = cluster(Profile::Standard, 1);
    let not_extractable = Attributes::new().with(A::EXTRACTABLE, false);
    for destroys in [true, false] {
        let mut app = cluster.app(1);
        let session = app.aes(Attributes::new().with(A::EXTRACTABLE, true));
        let mut same = cluster.app(1);
        let request = match destroys {
            true => Request::Destroy { handle: session },
            false => Request::SetAttributes { handle: session, template: not_extractable.clone() },
        };
        let (said, hears) = std::sync::mpsc::channel();
        cluster.meanwhile(move || {
            std::thread::spawn(move || said.send(same.code(request)));
            std::thread::sleep(std::time::Duration::from_millis(100));
        });
        let token = app.object(Request::Persist { handle: session }).handle;
        let code = hears.recv_timeout(std::time::Duration::from_secs(10)).unwrap();
        assert_ne!(code, ReturnCode::OK, "{destroys}");
        app.ask(Request::Destroy { handle: token }).unwrap();
    }
}

/// Requests of an officer who was deleted meanwhile fail.
#[test]
fn deleted_officers_pending_change_fails() {
    let cluster = two_officers();
    let mut admin = cluster.officer("admin", 1);
    for request in [
        create("new"),
        Request::SetQuorumTimeouts { generated: Some(5), approved: None },
        Request::SetQuorumValue { service: Service::User, value: 1 },
    ] {
        asks(&cluster, cluster.officer("olga", 2), vec![delete(Role::Admin, "admin")]);
        assert_eq!(admin.code(request.clone()), ReturnCode::USER_NOT_LOGGED_IN, "{request:?}");
        cluster.officer("olga", 2).ask(Request::CreateUser(login(Role::Admin, "admin", OFFICER))).unwrap();
        admin.login(Role::Admin, Some("admin"), OFFICER).unwrap();
    }
}

#[test]
fn a_key_isnt_left_to_a_later_user_of_the_name() {
    let cluster = cluster(Profile::Standard, 1);
    let mut app = cluster.app(1);
    let request = Request::CreateUser(login(Role::CryptoUser, "app", OTHER));
    asks(&cluster, cluster.officer("admin", 2), vec![delete(Role::CryptoUser, "app"), request]);
    assert_eq!(app.code(token_key()), ReturnCode::USER_NOT_LOGGED_IN);
    assert_eq!(cluster.fake_cluster.read(strongroom_node::state::Replica::object_count), 0);
}

#[test]
fn user_who_creates_a_key_concurrently_is_not_deleted() {
    let cluster = cluster(Profile::Standard, 1);
    asks(&cluster, cluster.app(1), vec![token_key()]);
    let refused = cluster.officer("admin", 2).ask(delete(Role::CryptoUser, "app")).unwrap_err();
    assert!(refused.message.contains("owns keys"), "{refused}");
}

#[test]
fn key_is_not_shared_with_concurrently_deleted_user() {
    let cluster = cluster(Profile::Standard, 1);
    let mut app = cluster.app(1);
    let key = app.object(token_key()).handle;
    asks(&cluster, cluster.officer("admin", 2), vec![delete(Role::CryptoUser, "other")]);
    assert_eq!(app.code(share(key)), ReturnCode::ARGUMENTS_BAD);

    let mut admin = cluster.officer("admin", 3);
    admin.ask(create("other")).unwrap();
    asks(&cluster, app, vec![share(key)]);
    admin.ask(delete(Role::CryptoUser, "other")).unwrap();
    admin.ask(create("other")).unwrap();
    let mut other = cluster.client(0, 4);
    other.login(Role::CryptoUser, Some("other"), OTHER).unwrap();
    assert_eq!(other.code(Request::Object { handle: key }), ReturnCode::OBJECT_HANDLE_INVALID);
}

#[test]
fn concurrent_user_changes_have_one_winner() {
    let cluster = cluster(Profile::Standard, 1);
    let mut admin = cluster.officer("admin", 1);
    let count = |admin: &mut Client| admin.users().iter().filter(|user| user.name == name("bob")).count();
    asks(&cluster, cluster.officer("olga", 2), vec![create("bob")]);
    assert_eq!(sentence(admin.ask(create("bob"))), "the user bob already exists: choose another name");
    assert_eq!(count(&mut admin), 1);
    asks(&cluster, cluster.officer("olga", 2), vec![delete(Role::CryptoUser, "bob")]);
    assert_eq!(sentence(admin.ask(delete(Role::CryptoUser, "bob"))), "there is no crypto-user bob");
    assert_eq!(count(&mut admin), 0);
}

#[test]
fn a_user_who_is_deleted_and_changed_at_once_is_gone() {
    let cluster = cluster(Profile::Standard, 1);
    let mut admin = cluster.officer("admin", 1);
    let change = |user| change_password(Role::CryptoUser, user, "next-password");
    asks(&cluster, cluster.officer("olga", 2), vec![delete(Role::CryptoUser, "app")]);
    assert_eq!(sentence(admin.ask(change("app"))), "there is no crypto-user app");
    asks(&cluster, cluster.officer("olga", 2), vec![change("other")]);
    admin.ask(delete(Role::CryptoUser, "other")).unwrap();
    assert!(admin.users().iter().all(|user| user.role != Role::CryptoUser));
}

#[test]
fn a_name_is_unique_across_roles() {
    let cluster = cluster(Profile::Standard, 1);
    let officer = Request::CreateUser(login(Role::Admin, "twin", OFFICER));
    asks(&cluster, cluster.officer("olga", 2), vec![officer]);
    assert_eq!(cluster.officer("admin", 1).code(create("twin")), ReturnCode::ARGUMENTS_BAD);
}

#[test]
fn there_are_never_more_users_than_there_may_be() {
    let cluster = cluster(Profile::Standard, 1);
    let there = cluster.client(0, 9).users().len() - 1;
    cluster.crowd(limits::MAX_USERS - there - 1);
    asks(&cluster, cluster.officer("olga", 2), vec![create("one")]);
    assert_eq!(cluster.officer("admin", 1).code(create("two")), ReturnCode::DEVICE_MEMORY);
}

#[test]
fn a_quorum_value_holds_from_when_it_is_set() {
    let cluster = cluster(Profile::Standard, 1);
    cluster.register(&["admin", "olga"]);
    let raise = Request::SetQuorumValue { service: Service::User, value: 2 };
    asks(&cluster, cluster.officer("olga", 2), vec![raise]);
    assert_eq!(cluster.officer("admin", 1).code(create("new")), ReturnCode::FUNCTION_REJECTED);
}

/// As many approvers must be left as a quorum value needs, or nobody could manage users any more.
#[test]
fn approvers_who_are_counted_on_stay() {
    let cluster = cluster(Profile::Standard, 1);
    cluster.register(&["admin", "olga"]);
    asks(&cluster, cluster.officer("otto", 2), vec![delete(Role::Admin, "olga")]);
    let raise = Request::SetQuorumValue { service: Service::User, value: 2 };
    assert_eq!(cluster.officer("admin", 1).code(raise), ReturnCode::ARGUMENTS_BAD);
}

/// Meanwhile the approver changed the key, or was deleted (docs/reference/attacks.md, A31).
#[test]
fn an_approval_ends_when_its_signer_changes() {
    let cluster = cluster(Profile::Standard, 1);
    cluster.govern(2, 1);
    let mut admin = cluster.officer("admin", 1);
    let approval = approved(&admin.token(Service::User), &["admin", "olga"]);
    let mut olga = cluster.officer("olga", 2);
    let own = olga.own_key(Role::Admin, "olga", signer("spare"));
    asks(&cluster, olga, vec![Request::RegisterQuorumKey(own)]);
    let refused = admin.with(vec![approval], create("new")).unwrap_err();
    assert_eq!(refused.code, ReturnCode::FUNCTION_REJECTED);
    assert!(cluster.client(0, 3).users().iter().all(|user| user.name != name("new")));
}

#[test]
fn a_token_that_is_initialized_anew_is_empty() {
    let cluster = cluster(Profile::Standard, 1);
    asks(&cluster, cluster.app(1), vec![token_key()]);
    let init = Request::InitToken { password: Blob::from(OFFICER.as_bytes()), label: "new".into() };
    assert_eq!(cluster.client(0, 2).code(init), ReturnCode::OK);
    assert_eq!(cluster.fake_cluster.read(strongroom_node::state::Replica::object_count), 0);
    let Ok(Response::Users(users)) = cluster.client(0, 2).ask(Request::ListUsers) else { panic!() };
    assert_eq!(users.len(), 2, "{users:?}");
}

#[test]
fn an_approver_who_is_counted_on_keeps_the_key() {
    let cluster = cluster(Profile::Standard, 1);
    cluster.register(&["admin", "olga"]);
    let disable = Request::ChangeMfa { role: Role::Admin, user: name("olga"), key: None };
    asks(&cluster, cluster.officer("otto", 2), vec![disable]);
    let raise = Request::SetQuorumValue { service: Service::User, value: 2 };
    assert_eq!(cluster.officer("admin", 1).code(raise), ReturnCode::ARGUMENTS_BAD);
}

/// Otherwise a client could see a key or a login on one node, and then its absence on another.
#[test]
fn an_answer_waits_until_all_nodes_have_what_it_reveals() {
    let cluster = cluster(Profile::Standard, 1);
    let mut app = cluster.app(1);
    let handle = app.object(token_key()).handle;
    let created = cluster.nodes[0].revision();
    app.object(token_key());
    app.object(Request::Object { handle });
    assert_eq!(cluster.fake_cluster.awaited.load(Ordering::Relaxed), created);
}
