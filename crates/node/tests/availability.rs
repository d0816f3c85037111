//! Keys that must be on two nodes, and disconnected nodes (docs/reference/attacks.md, A34).

mod common;

use std::sync::atomic::Ordering;

use strongroom_model::{
    AttributeType as A, Attributes, Blob, Handle, Mechanism, MechanismType, Profile, ReturnCode, Role,
};
use strongroom_wire::{Availability, Envelope, Login, Readiness, Request, Response, StreamKind};

use common::{APP, Client, World, operation, world};

const PROFILES: [Profile; 3] = [Profile::Standard, Profile::CloudHsm, Profile::Strict];

fn encrypt(key: Handle) -> Request {
    Request::Encrypt(operation(MechanismType::AES_ECB, key, &[7; 16]))
}

fn aes(token: bool) -> Attributes {
    Attributes::new().with(A::TOKEN, token).with(A::ENCRYPT, true)
}

fn generate(token: bool) -> Request {
    let template = aes(token).with(A::VALUE_LEN, 16);
    Request::GenerateKey { mechanism: Mechanism::plain(MechanismType::AES_KEY_GEN), template }
}

fn set_label(handle: Handle) -> Request {
    Request::SetAttributes { handle, template: Attributes::new().with(A::LABEL, b"x".as_slice()) }
}

fn client_with(world: &World, availability: Availability) -> Client {
    let mut client = world.client(7);
    client.hello.availability = availability;
    let (connection, _) = world.node.connect(&client.hello).unwrap();
    client.connection = connection;
    client.login(Role::CryptoUser, Some("app"), APP).unwrap();
    client
}

fn open(client: &mut Client, key: Handle) -> u64 {
    let operation = operation(MechanismType::AES_ECB, key, &[1; 16]);
    client.open(StreamKind::Encrypt, operation).unwrap()
}

/// If the client requires it, a token key must be on two nodes to be created, used or managed. The node checks that for each call.
#[test]
fn availability_check_requires_two_nodes() {
    let asked = [
        (Profile::CloudHsm, Availability::ByProfile, true),
        (Profile::CloudHsm, Availability::OneNode, false),
        (Profile::Standard, Availability::ByProfile, false),
        (Profile::Strict, Availability::ByProfile, false),
        (Profile::Standard, Availability::TwoNodes, true),
    ];
    for (profile, availability, checked) in asked {
        let world = world(profile);
        let mut client = client_with(&world, availability);
        let key = client.aes(aes(true));
        let session = client.aes(aes(false));
        let stream = open(&mut client, key);
        let share = |shared| Request::Share { handle: key, user: "other".parse().unwrap(), shared };
        let uses = |session| {
            let copy = Request::Copy { handle: key, template: Attributes::new().with(A::TOKEN, true) };
            let update = Request::Update { stream, data: Blob::from([1; 16]) };
            [encrypt(key), update, generate(true), set_label(key), share(true), share(false), copy]
                .into_iter()
                .chain(
                    // This creates a token key.
                    [Request::Persist { handle: session }],
                )
        };
        world.fake_cluster.connected_count.store(1, Ordering::Relaxed);
        for request in uses(session) {
            let answer = client.ask(request.clone());
            if !checked {
                assert!(answer.is_ok(), "{profile} {availability:?} {request:?}: {answer:?}");
                continue;
            }
            let refusal = answer.unwrap_err();
            assert_eq!(refusal.code, ReturnCode::FUNCTION_FAILED, "{request:?}");
            let rule = "Cannot perform the requested key operation as the key must be available on at least 2 HSMs. ";
            let named = format!("{rule}Key 0x{:016x} does not meet the availability requirements.", key.0);
            let making = format!(
                "{rule}Either increase the number of HSMs in the cluster, or disable the key availability check."
            );
            assert!(refusal.message.starts_with(&named) || refusal.message == making, "{refusal}");
        }
        // The check doesn't apply to session keys, to reading attributes and to deleting keys.
        assert_eq!(client.code(generate(false)), ReturnCode::OK);
        if checked {
            assert_eq!(client.code(encrypt(session)), ReturnCode::OK);
            world.fake_cluster.connected_count.store(2, Ordering::Relaxed);
            for request in uses(session) {
                assert_eq!(client.code(request), ReturnCode::OK);
            }
            world.fake_cluster.connected_count.store(1, Ordering::Relaxed);
        }
        assert_eq!(client.code(Request::Object { handle: key }), ReturnCode::OK);
        assert_eq!(client.code(Request::Destroy { handle: key }), ReturnCode::OK);
    }
}

/// Checks that a disconnected node rejects a request, so that the client can send it to another node.
fn refused(client: &mut Client, request: Request) {
    let reply = client.reply(request.clone());
    assert_eq!(reply.readiness, Readiness::Disconnected, "{request:?}");
    let refusal = reply.result.unwrap_err();
    assert_eq!(refusal.code, ReturnCode::DEVICE_ERROR);
    assert!(refusal.message.contains("node 0 is disconnected from its cluster"), "{refusal}");
}

/// A disconnected node refuses requests for the cluster's state, in a way that lets the client ask another node
/// (docs/reference/attacks.md, A34).
#[test]
fn a_node_that_is_cut_off_answers_for_session_objects_alone() {
    for profile in [Profile::Standard, Profile::Strict] {
        let world = world(profile);
        let mut app = world.app(1);
        let (token, session) = (app.aes(aes(true)), app.aes(aes(false)));
        let stream = open(&mut app, token);
        let mut officer = world.officer(2);
        let login = |password: &str| Login {
            role: Role::CryptoUser,
            user: Some("app".parse().unwrap()),
            password: Blob::from(password.as_bytes()),
        };
        world.fake_cluster.disconnected.store(true, Ordering::Relaxed);
        let revision = world.node.revision();
        let find = |template, after| Request::Find { template, after, limit: 9 };
        let update = Request::Update { stream, data: Blob::from([1; 16]) };
        for request in [
            encrypt(token),
            update.clone(),
            Request::Object { handle: token },
            Request::Destroy { handle: token },
            set_label(token),
            generate(true),
            Request::Persist { handle: session },
            Request::Ownership { handle: token },
            Request::Share { handle: token, user: "other".parse().unwrap(), shared: true },
            find(Attributes::new(), None),
            Request::Login(login(APP)),
            Request::Login(login("wrong-password")),
            Request::Logout,
            Request::Renew,
            Request::ListUsers,
            Request::QuorumSettings,
            Request::ChangePassword(login("another-password")),
        ] {
            refused(&mut app, request);
        }
        refused(&mut officer, Request::CreateUser(login(APP)));
        // The answer doesn't show whether the handle exists.
        refused(&mut app, encrypt(Handle(123_456)));
        let served = |client: &mut Client, request: Request| {
            let reply = client.reply(request);
            assert_eq!(reply.readiness, Readiness::Ready);
            reply.result.unwrap()
        };
        served(&mut app, encrypt(session));
        served(&mut app, generate(false));
        served(&mut app, Request::Info);
        served(&mut app, Request::Random { len: 4 });
        let sessions = served(&mut app, find(Attributes::new(), Some(Handle(Handle::MAX_TOKEN))));
        assert!(matches!(sessions, Response::Found(found) if found.objects.len() == 2));
        served(&mut app, find(Attributes::new().with(A::TOKEN, false), None));
        assert_eq!(world.node.revision(), revision);

        // Once the node is connected again, the operation goes on.
        world.fake_cluster.disconnected.store(false, Ordering::Relaxed);
        served(&mut app, encrypt(token));
        served(&mut app, update);
        served(&mut app, Request::Logout);
    }
}

/// Under `cloudhsm` a disconnected node answers, and marks each answer as stale (docs/reference/attacks.md, A34).
#[test]
fn under_cloudhsm_a_node_that_is_cut_off_says_so_with_its_answers() {
    let world = world(Profile::CloudHsm);
    let mut app = client_with(&world, Availability::OneNode);
    let token = app.aes(aes(true));
    world.fake_cluster.disconnected.store(true, Ordering::Relaxed);
    for request in [encrypt(token), Request::ListUsers, Request::Object { handle: token }] {
        let reply = app.reply(request);
        assert!(reply.result.is_ok());
        assert_eq!(reply.readiness, Readiness::Stale);
    }
    // Other nodes can do what this one refuses.
    for request in [generate(true), set_label(token), Request::Destroy { handle: token }] {
        let reply = app.reply(request);
        assert_eq!(reply.result.err().map(|error| error.code), Some(ReturnCode::DEVICE_ERROR));
        assert_eq!(reply.readiness, Readiness::Disconnected);
    }
    world.fake_cluster.disconnected.store(false, Ordering::Relaxed);
    assert_eq!(app.reply(encrypt(token)).readiness, Readiness::Ready);
}

/// A disconnected node accepts tickets for session objects, and the login stays valid after that.
#[test]
fn a_ticket_is_taken_for_session_objects_on_a_disconnected_node() {
    for profile in PROFILES {
        let world = world(profile);
        let mut first = world.client(1);
        let ticket = first.login(Role::CryptoUser, Some("app"), APP).unwrap();
        let key = first.aes(aes(false));
        world.fake_cluster.disconnected.store(true, Ordering::Relaxed);
        let mut second = world.client(1);
        let reply = second.connection.handle(Envelope {
            attach: Some(strongroom_wire::Attach::Ticket(ticket)),
            session: 1,
            extras: None,
            request: encrypt(key),
        });
        assert!(!reply.detached && reply.result.is_ok(), "{reply:?}");
    }
}
