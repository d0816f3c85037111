//! Masked keys and users, which are transferred to a clone of their cluster.

mod common;

use std::sync::atomic::Ordering;

use strongroom_model::{
    AttributeType as A, Attributes, Blob, Handle, Mechanism, MechanismType, Profile, ReturnCode, Role, Value,
};
use strongroom_wire::{AttributeResult, Login, Ownership, Request, Response};

use common::people::{terms, world_of_people};
use common::{APP, Client, OFFICER, SERIAL, World, operation, world};

const CLONE: &str = "fedcba9876543210";
const OTHER_CLONE: &str = "00000000ffffffff";

fn extract(handle: Handle, to: &str) -> Request {
    Request::ExtractMasked { handle, to: to.into() }
}

fn insert(masked: &Blob) -> Request {
    Request::InsertMasked { masked: masked.clone() }
}

fn aes(client: &mut Client) -> Handle {
    client.aes(Attributes::new().with(A::TOKEN, true).with(A::ENCRYPT, true).with(A::EXTRACTABLE, false))
}

fn encrypted(client: &mut Client, key: Handle) -> Blob {
    client.bytes(Request::Encrypt(operation(MechanismType::AES_ECB, key, &[7; 16])))
}

fn refusal(client: &mut Client, request: Request) -> (ReturnCode, String) {
    let error = client.ask(request).expect_err("a refusal");
    (error.code, error.message)
}

#[test]
fn a_key_comes_as_it_is_with_owner_sharing_and_quorum() {
    for profile in [Profile::Standard, Profile::CloudHsm, Profile::Strict] {
        let source = world_of_people(profile);
        let clone = source.cloned(CLONE);
        let (mut ann, mut there) = (source.person("ann"), clone.person("ann"));
        let extras = terms(&["ben", "cyd"], 2, 3);
        let template = Attributes::new().with(A::TOKEN, true).with(A::VALUE_LEN, 32).with(A::ENCRYPT, true);
        let request = Request::GenerateKey {
            mechanism: Mechanism::plain(MechanismType::AES_KEY_GEN),
            template: template.with(A::EXTRACTABLE, false).with(A::LABEL, &b"guarded"[..]),
        };
        let Ok(Response::Object(made)) = ann.ask_with(extras, request) else { panic!() };
        // The clusters have different objects, so that the handles differ.
        aes(&mut there);
        let masked = ann.bytes(extract(made.handle, CLONE));
        assert!(!masked.windows(7).any(|bytes| bytes == b"guarded"), "what is open is sealed, too");
        let came = there.object(insert(&masked));
        assert_ne!(came.handle, made.handle);
        for attribute in [A::LABEL, A::CHECK_VALUE, A::EXTRACTABLE, A::NEVER_EXTRACTABLE, A::LOCAL] {
            assert_eq!(there.attribute(came.handle, attribute), ann.attribute(made.handle, attribute));
        }
        let owned = |client: &mut Client, handle| match client.ask(Request::Ownership { handle }) {
            Ok(Response::Ownership(Ownership { owner, acl })) => (owner, acl),
            other => panic!("{other:?}"),
        };
        assert_eq!(owned(&mut there, came.handle), owned(&mut ann, made.handle));
        // Its use needs three approvals here, too (docs/reference/attacks.md, A32).
        let use_it = Request::Encrypt(operation(MechanismType::AES_ECB, came.handle, &[7; 16]));
        assert_eq!(there.code(use_it), ReturnCode::FUNCTION_REJECTED);
        assert_eq!(clone.person("ben").find(Attributes::new()), [came.handle]);

        // Only once, even by an officer, and not back to the first cluster.
        let again = source.officer(9).bytes(extract(made.handle, CLONE));
        let (code, message) = refusal(&mut clone.officer(9), insert(&again));
        assert_eq!(code, ReturnCode::ACTION_PROHIBITED);
        assert!(message.contains(&format!("{:#018x}", came.handle.0)), "{message}");
        let back = there.bytes(extract(came.handle, SERIAL));
        assert_eq!(ann.code(insert(&back)), ReturnCode::ACTION_PROHIBITED);
    }
}

#[test]
fn a_pair_works_there_and_what_was_destroyed_may_come_again() {
    let source = world(Profile::Standard);
    let clone = source.cloned(CLONE);
    let (mut app, mut there) = (source.app(1), clone.app(1));
    let key = aes(&mut app);
    let ciphertext = encrypted(&mut app, key);
    let came = there.object(insert(&app.bytes(extract(key, CLONE)))).handle;
    assert_eq!(encrypted(&mut there, came), ciphertext);
    assert_eq!(there.code(Request::Destroy { handle: came }), ReturnCode::OK);
    let again = there.object(insert(&app.bytes(extract(key, CLONE)))).handle;
    assert_eq!(encrypted(&mut there, again), ciphertext);

    let (public, private) = app.p256(true);
    let halves = [public, private].map(|half| there.object(insert(&app.bytes(extract(half, CLONE)))).handle);
    let data = operation(MechanismType::ECDSA, private, &[1; 32]);
    let signature = app.bytes(Request::Sign { operation: data, digested: false });
    let data = operation(MechanismType::ECDSA, halves[0], &[1; 32]);
    let verify = Request::Verify { operation: data, digested: false, signature };
    assert_eq!(there.code(verify), ReturnCode::OK);
}

#[test]
fn only_its_owner_and_officers_take_a_key_and_only_to_a_clone() {
    let source = world(Profile::Standard);
    let clone = source.cloned(CLONE);
    let (mut app, mut there) = (source.app(1), clone.app(1));
    let key = aes(&mut app);
    let masked = app.bytes(extract(key, CLONE));

    // Other users get the same refusal as for a missing key, or as for another user's.
    assert_eq!(source.other(2).code(extract(key, CLONE)), ReturnCode::OBJECT_HANDLE_INVALID);
    let share = Request::Share { handle: key, user: "other".parse().unwrap(), shared: true };
    assert_eq!(app.code(share), ReturnCode::OK);
    assert_eq!(source.other(2).code(extract(key, CLONE)), ReturnCode::ACTION_PROHIBITED);
    assert_eq!(clone.other(2).code(insert(&masked)), ReturnCode::ACTION_PROHIBITED);
    assert_eq!(source.client(3).code(extract(key, CLONE)), ReturnCode::USER_NOT_LOGGED_IN);

    // For another cluster, for another clone, changed, or a masked object of another kind.
    let mut stranger = world(Profile::Standard).app(1);
    assert!(refusal(&mut stranger, insert(&masked)).1.contains("isn't a clone"));
    let mut other = source.cloned(OTHER_CLONE).app(1);
    assert!(refusal(&mut other, insert(&masked)).1.contains("for another cluster"));
    for at in [0, 1, 30, masked.len() - 1] {
        let mut changed = masked.to_vec();
        changed[at] ^= 1;
        assert!(refusal(&mut there, insert(&Blob::from(changed))).1.contains("modified in transit"));
    }
    for len in [0, 1, 40, masked.len() - 1] {
        assert!(refusal(&mut there, insert(&Blob::from(&masked[..len]))).1.contains("modified in transit"));
    }
    let user = Request::ExtractMaskedUser {
        role: Role::CryptoUser,
        user: "other".parse().unwrap(),
        to: CLONE.into(),
    };
    let user = source.officer(4).bytes(user);
    assert!(refusal(&mut there, insert(&user)).1.contains("modified in transit"));

    // Too late, or too early.
    let (made, late) = (clone.time.0.load(Ordering::Relaxed), 601);
    for now in [made + late, made - late] {
        clone.time.0.store(now, Ordering::Relaxed);
        assert!(refusal(&mut clone.app(5), insert(&masked)).1.contains("600 seconds"));
    }
    clone.time.0.store(made + 600, Ordering::Relaxed);
    assert_eq!(clone.app(6).code(insert(&masked)), ReturnCode::OK);

    // Session objects and objects that aren't keys can't be masked.
    let session = app.aes(Attributes::new());
    let data = Attributes::new().with(A::CLASS, 0u64).with(A::TOKEN, true);
    let data = app.object(Request::Create { template: data }).handle;
    for handle in [session, data] {
        assert!(refusal(&mut app, extract(handle, CLONE)).1.contains("only token keys"));
    }
    assert_eq!(app.code(extract(key, &"x".repeat(64))), ReturnCode::OK);
    let long = "x".repeat(65);
    assert_eq!(app.code(extract(key, &long)), ReturnCode::ARGUMENTS_BAD);
}

#[test]
fn masked_key_requires_its_owner_in_target() {
    let source = world_of_people(Profile::Standard);
    let clone = source.cloned(CLONE);
    let mut ann = source.person("ann");
    let key = aes(&mut ann);
    let mut officer = clone.officer(1);
    let delete = Request::DeleteUser { role: Role::CryptoUser, user: "ann".parse().unwrap() };
    assert_eq!(officer.code(delete), ReturnCode::OK);

    let (code, message) = refusal(&mut officer, insert(&ann.bytes(extract(key, CLONE))));
    assert_eq!(code, ReturnCode::ARGUMENTS_BAD);
    assert!(message.starts_with("the object's owner, crypto user ann, doesn't exist"), "{message}");
    assert!(officer.find(Attributes::new()).is_empty());
}

fn extract_user(name: &str, role: Role) -> Request {
    Request::ExtractMaskedUser { role, user: name.parse().unwrap(), to: CLONE.into() }
}

fn insert_user(name: &str, role: Role, masked: &Blob) -> Request {
    Request::InsertMaskedUser { role, user: name.parse().unwrap(), masked: masked.clone() }
}

fn create(officer: &mut Client, name: &str, role: Role) {
    let login = Login { role, user: Some(name.parse().unwrap()), password: Blob::from(&b"new-password"[..]) };
    assert_eq!(officer.code(Request::CreateUser(login)), ReturnCode::OK);
}

#[test]
fn a_user_comes_with_password_and_count_of_wrong_ones() {
    for profile in [Profile::Standard, Profile::Strict] {
        let source = world(profile);
        let clone = source.cloned(CLONE);
        let (mut officer, mut there) = (source.officer(1), clone.officer(1));
        for (name, role) in [("dora", Role::CryptoUser), ("olga", Role::Admin)] {
            create(&mut officer, name, role);
            let mut client = source.client(2);
            for _ in 0..3 {
                client.login(role, Some(name), "wrong-password").unwrap_err();
            }
            let masked = officer.bytes(extract_user(name, role));
            assert_eq!(there.code(insert_user(name, role, &masked)), ReturnCode::OK);
            // Seven of ten attempts are left; a correct password would reset the count.
            let mut client = clone.client(3);
            for _ in 0..7 {
                client.login(role, Some(name), "wrong-password").unwrap_err();
            }
            let locked = client.login(role, Some(name), "new-password").unwrap_err();
            assert_eq!(locked.code, ReturnCode::PIN_LOCKED);
            source.client(4).login(role, Some(name), "new-password").unwrap();

            let (code, message) = refusal(&mut there, insert_user(name, role, &masked));
            assert_eq!(
                (code, message),
                (ReturnCode::ARGUMENTS_BAD, format!("the user {name} already exists: choose another name"))
            );
        }
    }
}

#[test]
fn cloudhsm_clone_inherits_failed_login_count() {
    let source = world(Profile::CloudHsm);
    let clone = source.cloned(CLONE);
    let (mut officer, mut there) = (source.officer(1), clone.officer(1));
    // Six lock a user.
    for (name, before, expected) in [("dora", 4, ReturnCode::OK), ("emma", 5, ReturnCode::PIN_LOCKED)] {
        let attempt = |world: &World, password| world.client(2).login(Role::CryptoUser, Some(name), password);
        create(&mut officer, name, Role::CryptoUser);
        for _ in 0..before {
            attempt(&source, "wrong-password").unwrap_err();
        }
        let masked = officer.bytes(extract_user(name, Role::CryptoUser));
        assert_eq!(there.code(insert_user(name, Role::CryptoUser, &masked)), ReturnCode::OK);
        attempt(&clone, "wrong-password").unwrap_err();
        assert_eq!(
            attempt(&clone, "new-password").map_or_else(|error| error.code, |_| ReturnCode::OK),
            expected
        );
    }
}

#[test]
fn masked_user_keeps_identity_but_not_tickets() {
    let source = world(Profile::Standard);
    let clone = source.cloned(CLONE);
    let (mut officer, mut there) = (source.officer(1), clone.officer(1));
    create(&mut officer, "dora", Role::CryptoUser);
    let masked = officer.bytes(extract_user("dora", Role::CryptoUser));
    for (name, role) in [("dora", Role::Admin), ("olga", Role::CryptoUser)] {
        assert!(refusal(&mut there, insert_user(name, role, &masked)).1.contains("modified in transit"));
    }
    assert_eq!(officer.code(extract_user("nobody", Role::CryptoUser)), ReturnCode::ARGUMENTS_BAD);

    let ticket = source.client(2).login(Role::CryptoUser, Some("dora"), "new-password").unwrap();
    assert_eq!(there.code(insert_user("dora", Role::CryptoUser, &masked)), ReturnCode::OK);
    let attach = Some(strongroom_wire::Attach::Ticket(ticket));
    let request = Request::Renew;
    let envelope = strongroom_wire::Envelope { attach, session: 1, extras: None, request };
    let reply = clone.client(2).connection.handle(envelope);
    assert!(reply.detached, "a ticket of one cluster is none of the other");
    clone.client(3).login(Role::CryptoUser, Some("dora"), "new-password").unwrap();
}

#[test]
fn making_a_user_of_another_cluster_takes_as_many_as_making_one() {
    let source = world(Profile::Standard);
    let mut officer = source.officer(1);
    create(&mut officer, "dora", Role::CryptoUser);
    let masked = officer.bytes(extract_user("dora", Role::CryptoUser));
    let clone = guarded_clone(&source);
    let (code, message) = refusal(&mut clone.officer(1), insert_user("dora", Role::CryptoUser, &masked));
    assert_eq!(code, ReturnCode::FUNCTION_REJECTED);
    assert_eq!(message, "Quorum approval is required for this operation");
}

/// A clone whose service `user` has the quorum value 2.
fn guarded_clone(source: &World) -> World {
    use strongroom_node::state::{Change, ClusterHandle, Expect, Policy, Record, RecordKey};
    let clone = source.cloned(CLONE);
    let policy = clone.node.read(|state| (**state.policy().expect("a policy")).clone());
    let mut quorum = policy.quorum;
    quorum.user = 2;
    let policy = Record::Policy(std::sync::Arc::new(Policy { quorum, ..policy }));
    clone
        .fake_cluster
        .commit(Change::of(RecordKey::Policy, Expect::Anything, Some(policy)))
        .expect("a commit");
    clone
}

#[test]
fn fixture_passwords_match_the_test_cluster() {
    // The other tests rely on a clone having the same users.
    let clone = world(Profile::Standard).cloned(CLONE);
    clone.client(1).login(Role::CryptoUser, Some("app"), APP).unwrap();
    clone.client(2).login(Role::Admin, Some("admin"), OFFICER).unwrap();
    let key = aes(&mut clone.app(3));
    let AttributeResult::Value(Value::Bool(true)) = clone.app(4).attribute(key, A::NEVER_EXTRACTABLE) else {
        panic!()
    };
}

fn crypto_user(name: &str) -> Login {
    Login { role: Role::CryptoUser, user: Some(name.parse().unwrap()), password: Blob::from(APP.as_bytes()) }
}

/// Deletes a crypto user, and creates another with the same name.
fn replace_user(world: &World, name: &str) {
    let mut officer = world.officer(9);
    officer.ask(Request::DeleteUser { role: Role::CryptoUser, user: name.parse().unwrap() }).unwrap();
    officer.ask(Request::CreateUser(crypto_user(name))).unwrap();
}

fn shared_key(owner: &mut Client, users: &[&str], quorum: u8) -> Handle {
    let template = Attributes::new().with(A::TOKEN, true).with(A::VALUE_LEN, 32);
    let request = Request::GenerateKey { mechanism: Mechanism::plain(MechanismType::AES_KEY_GEN), template };
    owner.ask_with(terms(users, quorum, quorum), request).unwrap().into_object().unwrap().handle
}

#[test]
fn deleted_users_and_their_namesakes_get_no_share() {
    let source = world_of_people(Profile::Standard);
    let clone = source.cloned(CLONE);
    replace_user(&clone, "ben");
    let mut officer = clone.officer(9);
    officer.ask(Request::DeleteUser { role: Role::CryptoUser, user: "cyd".parse().unwrap() }).unwrap();
    // A new password doesn't make another user.
    officer.ask(Request::ChangePassword(crypto_user("dan"))).unwrap();

    let mut ann = source.person("ann");
    let mut there = clone.person("ann");
    let key = shared_key(&mut ann, &["ben", "cyd", "dan"], 0);
    let handle = there.object(insert(&ann.bytes(extract(key, CLONE)))).handle;
    let ownership = there.ask(Request::Ownership { handle }).unwrap().into_ownership().unwrap();
    assert_eq!(ownership.acl.share_with, ["dan".parse().unwrap()]);

    let protected = shared_key(&mut ann, &["ben", "cyd", "dan"], 3);
    let (_, message) = refusal(&mut there, insert(&ann.bytes(extract(protected, CLONE))));
    assert!(message.contains("(missing: ben, cyd)"), "{message}");
}

#[test]
fn officer_cannot_insert_a_key_for_a_namesake_of_its_owner() {
    let source = world(Profile::Standard);
    let clone = source.cloned(CLONE);
    replace_user(&clone, "other");
    let mut owner = source.other(1);
    let key = aes(&mut owner);
    let masked = owner.bytes(extract(key, CLONE));

    let (_, message) = refusal(&mut clone.officer(9), insert(&masked));
    assert!(message.contains("isn't the same user as the key's owner"), "{message}");

    let mut namesake = clone.client(2);
    namesake.login(Role::CryptoUser, Some("other"), APP).unwrap();
    assert_eq!(namesake.code(insert(&masked)), ReturnCode::OK);
}
