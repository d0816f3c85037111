//! When a crypto user logs in again, and which calls it repeats.

mod common;

use std::sync::{Arc, Mutex};

use strongroom_client::{CallError, CryptoUser, KeyIdentifier, KeyQuery, SendOptions, UserOptions};
use strongroom_model::{Blob, Handle, Mechanism, MechanismType, ReturnCode};
use strongroom_wire::{ClusterInfo, Found, Login, Readiness, Reply, Request, Response};

use common::{Act, FakeNode, client, cluster, generate, login, obedient, object, random, refused};

/// A node whose state the test changes, and a user who is logged in to it.
struct World {
    user: CryptoUser,
    node: FakeNode,
    state: Arc<Mutex<State>>,
    _dir: tempfile::TempDir,
}

struct State {
    password: Blob,
    key: Option<Handle>,
    /// The result of the next request, whose reply also ends the login.
    ends_login_with: Option<Result<Response, ReturnCode>>,
}

fn query() -> KeyQuery {
    KeyQuery { identifier: KeyIdentifier::PublicKey, ..KeyQuery::default() }
}

impl World {
    fn new(options: UserOptions) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("0");
        let state = State { password: login().password, key: Some(Handle(7)), ends_login_with: None };
        let state = Arc::new(Mutex::new(state));
        let shared = Arc::clone(&state);
        let info = Arc::new(cluster(&[]));
        let node = FakeNode::start(&path, 0, move |seen| {
            let mut state = shared.lock().unwrap();
            if let Some(result) = state.ends_login_with.take() {
                let result = result.map_err(Into::into);
                return Act::Reply(Reply {
                    revision: 1,
                    epoch: 0,
                    detached: true,
                    readiness: Readiness::Ready,
                    result,
                });
            }
            match &seen.envelope.request {
                Request::Info => Act::Respond(Ok(Response::Cluster(ClusterInfo::clone(&info)))),
                Request::Login(login) if login.password != state.password => {
                    refused(ReturnCode::PIN_INCORRECT)
                }
                Request::Find { .. } => {
                    let objects = state.key.into_iter().map(object).collect();
                    Act::Respond(Ok(Response::Found(Found { objects, more: false })))
                }
                Request::Sign { operation, .. } if Some(operation.key) != state.key => {
                    refused(ReturnCode::KEY_HANDLE_INVALID)
                }
                _ => obedient(seen),
            }
        });
        Self { user: CryptoUser::new(client(&[&path]), Some(login()), options), node, state, _dir: dir }
    }

    fn end_login_with(&self, result: Result<Response, ReturnCode>) {
        self.user.ensure_login().unwrap();
        self.state.lock().unwrap().ends_login_with = Some(result);
    }

    fn send(&self, request: &Request) -> Result<Response, CallError> {
        self.user.send(None, request, SendOptions::default())
    }

    fn sign(&self) -> Result<Blob, CallError> {
        self.user.sign(&query(), &Mechanism::plain(MechanismType::ECDSA), b"data", false)
    }

    fn count(&self, is_counted: fn(&Request) -> bool) -> usize {
        self.node.seen().iter().filter(|seen| is_counted(&seen.envelope.request)).count()
    }

    fn logins(&self) -> usize {
        self.count(|request| matches!(request, Request::Login(_)))
    }

    fn searches(&self) -> usize {
        self.count(|request| matches!(request, Request::Find { .. }))
    }
}

#[test]
fn refused_password_is_not_tried_again() {
    let world = World::new(UserOptions::default());
    world.end_login_with(Err(ReturnCode::USER_NOT_LOGGED_IN));
    world.state.lock().unwrap().password = Blob::from(*b"changed");
    for _ in 0..10 {
        let result = world.send(&random());
        assert!(matches!(result, Err(CallError::Login(error)) if error.code == ReturnCode::PIN_INCORRECT));
    }
    assert_eq!(world.logins(), 2);

    world.user.log_in(Login { password: Blob::from(*b"changed"), ..login() }).unwrap();
    world.end_login_with(Err(ReturnCode::USER_NOT_LOGGED_IN));
    world.send(&random()).unwrap();
    assert_eq!(world.logins(), 4);
}

#[test]
fn idempotent_call_is_repeated_even_after_success() {
    let world = World::new(UserOptions::default());
    world.end_login_with(Ok(Response::Found(Found { objects: Vec::new(), more: false })));
    assert_eq!(world.user.find(&query()).unwrap().handle, Handle(7));
}

#[test]
fn key_generation_is_repeated_only_after_a_refusal() {
    for (result, requests) in [
        (Err(ReturnCode::USER_NOT_LOGGED_IN), 2),
        (Err(ReturnCode::DEVICE_ERROR), 1),
        (Ok(Response::Object(object(Handle(8)))), 1),
    ] {
        let world = World::new(UserOptions::default());
        world.end_login_with(result.clone());
        let _ = world.send(&generate());
        assert_eq!(
            world.count(|request| matches!(request, Request::GenerateKey { .. })),
            requests,
            "{result:?}"
        );
    }
}

#[test]
fn handle_is_cached_for_one_login() {
    let world = World::new(UserOptions::default());
    world.sign().and_then(|_| world.sign()).unwrap();
    assert_eq!(world.searches(), 1);
    world.end_login_with(Ok(Response::Bytes(Blob::from(*b"signed by another key"))));
    assert_eq!(*world.sign().unwrap(), *b"data");
    assert_eq!(world.searches(), 2);
}

#[test]
fn reimported_key_is_found_again() {
    let world = World::new(UserOptions::default());
    world.sign().unwrap();
    world.state.lock().unwrap().key = Some(Handle(8));
    world.sign().unwrap();
    world.state.lock().unwrap().key = None;
    assert!(matches!(world.sign(), Err(CallError::NoKey)));
}

#[test]
fn other_cluster_gets_no_password() {
    let pinned =
        |serial: String| World::new(UserOptions { cluster_serial: Some(serial), ..UserOptions::default() });
    let other = pinned("fedcba9876543210".to_owned());
    assert!(matches!(other.send(&random()), Err(CallError::ClusterReplaced)));
    assert_eq!(other.logins(), 0);
    pinned(cluster(&[]).serial).send(&random()).unwrap();
}
