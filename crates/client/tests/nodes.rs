//! Clusters of several nodes: turns, failover, members, session objects.

mod common;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use strongroom_client::{Client, ClusterConfig, Retry, Route};
use strongroom_model::{Error, Handle, NodeId, ReturnCode};
use strongroom_testkit::wait_until;
use strongroom_wire::{Operation, Readiness, Reply, Request, Response, StreamKind};

use common::{
    AT_ONCE, Act, ClientExt, FakeNode, TIMEOUT, client, cluster, code, config, generate, obedient,
    patient_client, random, sign,
};

const NODES: usize = 3;

fn paths(dir: &tempfile::TempDir) -> Vec<PathBuf> {
    (0..NODES).map(|node| dir.path().join(node.to_string())).collect()
}

fn members(paths: &[PathBuf]) -> strongroom_wire::ClusterInfo {
    let members: Vec<_> =
        paths.iter().enumerate().map(|(node, path)| (node as u16, path.as_path())).collect();
    cluster(&members)
}

fn start(paths: &[PathBuf]) -> Vec<FakeNode> {
    let start =
        |(node, path): (usize, &PathBuf)| FakeNode::start_in(path, node as u16, members(paths), on(node));
    paths.iter().enumerate().map(start).collect()
}

/// Acts as a node that creates session objects with its own number.
fn on(node: usize) -> impl Fn(&common::Seen) -> Act {
    move |seen| match &seen.envelope.request {
        Request::GenerateKey { .. } => {
            let handle = Handle::session(NodeId(node as u16), 1, 7);
            Act::Respond(Ok(Response::Object(common::object(handle))))
        }
        _ => obedient(seen),
    }
}

#[test]
fn the_client_learns_the_members_from_one_node_and_uses_them_in_turn() {
    let dir = tempfile::tempdir().unwrap();
    let paths = paths(&dir);
    let nodes = start(&paths);
    let client = client(&[&paths[1]]);
    for _ in 0..192 {
        client.call(Route::Any, 0, &random()).unwrap();
    }
    for node in &nodes {
        assert!((48..=80).contains(&node.seen().len()), "{}", node.seen().len());
        assert_eq!(node.connections(), 1);
    }
}

#[test]
fn after_a_failure_the_client_prefers_other_nodes() {
    let dir = tempfile::tempdir().unwrap();
    let paths = paths(&dir);
    let mut nodes = start(&paths);
    let client = patient_client(&[&paths[0]]);
    for _ in 0..192 {
        client.call(Route::Any, 0, &random()).unwrap();
    }
    drop(nodes.remove(1));
    let begun = Instant::now();
    for _ in 0..192 {
        client.call(Route::Any, 0, &generate()).unwrap();
    }
    assert!(begun.elapsed() < AT_ONCE);

    let back = FakeNode::start_in(&paths[1], 1, members(&paths), on(1));
    wait_until("the client has noticed the change", TIMEOUT, || {
        // Each of the three nodes gets 64 requests in a row, more than a busy machine has polls for.
        for _ in 0..192 {
            client.call(Route::Any, 0, &random()).unwrap();
        }
        back.connections() > 0
    });
}

#[test]
fn an_idempotent_request_is_repeated_on_another_node() {
    let dir = tempfile::tempdir().unwrap();
    let paths = paths(&dir);
    let broken = FakeNode::start_in(&paths[0], 0, members(&paths), |_| Act::Close);
    let whole = FakeNode::start_in(&paths[1], 1, members(&paths), obedient);
    let client = client(&[&paths[0]]);
    client.call(Route::Any, 0, &sign(b"x")).unwrap();
    assert_eq!((broken.seen().len(), whole.seen().len()), (1, 1));
}

#[test]
fn requests_for_a_session_object_go_to_its_node() {
    let dir = tempfile::tempdir().unwrap();
    let paths = paths(&dir);
    let nodes = start(&paths);
    let client = client(&[&paths[0], &paths[1]]);
    // The numbers of the nodes aren't known yet.
    client.call(Route::Node(NodeId(1)), 0, &random()).unwrap();
    assert_eq!((nodes[0].seen().len(), nodes[1].seen().len()), (0, 1));
    let handle = Handle::session(NodeId(2), 1, 1);
    for _ in 0..40 {
        client.call(Route::Of(handle), 0, &Request::Object { handle }).unwrap();
    }
    assert_eq!(nodes[2].seen().len(), 40);
    let handle = Handle(77);
    for _ in 0..192 {
        client.call(Route::Of(handle), 0, &Request::Object { handle }).unwrap();
    }
    assert!(nodes.iter().all(|node| node.seen().len() > 40));
}

#[test]
fn session_objects_of_a_removed_node_are_lost() {
    let dir = tempfile::tempdir().unwrap();
    let paths = paths(&dir);
    let _nodes = start(&paths);
    let client = patient_client(&[&paths[0]]);
    client.probe().unwrap();
    let key = Handle::session(NodeId(9), 1, 1);
    let begun = Instant::now();
    let mut sign = sign(b"x");
    if let Request::Sign { operation, .. } = &mut sign {
        operation.key = key;
    }
    assert_eq!(code(client.call(Route::Of(key), 0, &sign)), ReturnCode::KEY_HANDLE_INVALID);
    let object = Request::Object { handle: key };
    assert_eq!(code(client.call(Route::Of(key), 0, &object)), ReturnCode::OBJECT_HANDLE_INVALID);
    assert!(begun.elapsed() < AT_ONCE);
}

#[test]
fn session_objects_of_a_stopped_node_are_lost_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let paths = paths(&dir);
    let mut nodes = start(&paths);
    let client = patient_client(&[&paths[0]]);
    client.call(Route::Node(NodeId(2)), 0, &random()).unwrap();
    nodes.pop();
    let begun = Instant::now();
    let handle = Handle::session(NodeId(2), 1, 1);
    let object = client.call(Route::Of(handle), 0, &Request::Object { handle }).unwrap_err();
    assert_eq!(object.code, ReturnCode::OBJECT_HANDLE_INVALID);
    assert!(object.message.contains("node 2 of cluster"), "{}", object.message);
    assert_eq!(code(client.call(Route::Of(handle), 0, &sign(b"x"))), ReturnCode::KEY_HANDLE_INVALID);
    let update = Request::Update { stream: 1, data: strongroom_model::Blob::from(*b"x") };
    assert_eq!(code(client.call(Route::Node(NodeId(2)), 0, &update)), ReturnCode::DEVICE_ERROR);
    assert!(begun.elapsed() < AT_ONCE, "{:?} is long for what is certain", begun.elapsed());
}

#[test]
fn requests_wait_for_a_node_that_is_disconnected_from_its_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let paths = paths(&dir);
    let nodes = start(&paths);
    let config = ClusterConfig { reconnect_ms: 200, ..config(&[&paths[0]]) };
    let client = Client::new(config);
    client.call(Route::Node(NodeId(2)), 0, &random()).unwrap();
    nodes[2].be_deaf(true);
    // The open connection may be waiting for a request already, and would answer it.
    nodes[2].close_connections();
    let begun = Instant::now();
    let handle = Handle::session(NodeId(2), 1, 1);
    let error = client.call(Route::Of(handle), 0, &Request::Object { handle }).unwrap_err();
    assert_eq!(error.code, ReturnCode::DEVICE_ERROR);
    assert!(error.message.contains("node 2 of cluster"), "{}", error.message);
    assert!(begun.elapsed() >= Duration::from_millis(200));
}

#[test]
fn requests_to_a_busy_node_are_repeated_unless_retries_are_off() {
    let dir = tempfile::tempdir().unwrap();
    let paths = paths(&dir);
    let path = &paths[0];
    let asked = std::sync::atomic::AtomicUsize::new(0);
    let _node = FakeNode::start(path, 0, move |seen| {
        // Every request is answered by "busy" twice, also one that mustn't be carried out twice.
        if asked.fetch_add(1, std::sync::atomic::Ordering::Relaxed) % 3 == 2 {
            return obedient(seen);
        }
        let error = Error::new(ReturnCode::FUNCTION_FAILED, "too much to do");
        Act::Reply(Reply {
            revision: 1,
            epoch: 1,
            detached: false,
            readiness: Readiness::Busy,
            result: Err(error),
        })
    });
    let patient = client(&[path]);
    for request in [sign(b"x"), generate(), random()] {
        patient.call(Route::Any, 0, &request).unwrap();
    }
    let off = Client::new(ClusterConfig { retry: Retry::Off, ..config(&[path]) });
    assert_eq!(code(off.call(Route::Any, 0, &sign(b"x"))), ReturnCode::FUNCTION_FAILED);
}

/// The cached objects of the old cluster have its revisions.
#[test]
fn a_cluster_that_replaces_another_has_higher_revisions() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("0");
    let from = |first| {
        let next = std::sync::atomic::AtomicU64::new(first);
        move |_: &common::Seen| {
            let revision = next.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
            let (readiness, result) = (Readiness::Ready, Ok(Response::Done));
            Act::Reply(Reply { revision, epoch: 0, detached: false, readiness, result })
        }
    };
    let earlier = FakeNode::start(&path, 0, from(500));
    let client = client(&[&path]);
    let revision = || {
        client.call(Route::Any, 0, &random()).unwrap();
        client.revision()
    };
    assert_eq!(revision(), 500);
    drop(earlier);
    let info = strongroom_wire::ClusterInfo { serial: "fedcba9876543210".to_owned(), ..cluster(&[]) };
    let _node = FakeNode::start_in(&path, 0, info, from(3));
    let (first, second) = (revision(), revision());
    assert!(500 < first && first < second, "{first}, {second}");
}

/// Acts as a node that is disconnected from its cluster.
fn disconnected(seen: &common::Seen) -> Act {
    match seen.envelope.request {
        // It still serves its session objects.
        Request::Sign { .. } => obedient(seen),
        _ => Act::Reply(Reply {
            revision: 1,
            epoch: 1,
            detached: false,
            readiness: Readiness::Disconnected,
            result: Err(Error::new(ReturnCode::DEVICE_ERROR, "the node is cut off")),
        }),
    }
}

#[test]
fn requests_avoid_a_disconnected_node() {
    let dir = tempfile::tempdir().unwrap();
    let paths = paths(&dir);
    let script =
        |node: usize| move |seen: &common::Seen| if node == 0 { disconnected(seen) } else { on(node)(seen) };
    let nodes: Vec<_> = paths
        .iter()
        .enumerate()
        .map(|(node, path)| FakeNode::start_in(path, node as u16, members(&paths), script(node)))
        .collect();
    let client = client(&[&paths[0]]);
    for _ in 0..100 {
        client.call(Route::Any, 0, &random()).unwrap();
        // Nothing was begun, so what mustn't be repeated may be asked of another.
        client.call(Route::Any, 0, &generate()).unwrap();
    }
    let asked = nodes[0].seen().len();
    assert!((1..=20).contains(&asked), "it's left alone for a while: {asked}");
    client.call(Route::Node(NodeId(0)), 0, &sign(b"x")).unwrap();
    assert_eq!(nodes[0].connections(), 1, "its connections are kept");

    let alone = Client::new(ClusterConfig { reconnect_ms: 200, ..config(&[&paths[0]]) });
    alone.probe().unwrap();
    let refusal = alone.call(Route::Node(NodeId(0)), 0, &random()).unwrap_err();
    assert_eq!((refusal.code, refusal.message.as_str()), (ReturnCode::DEVICE_ERROR, "the node is cut off"));
}

#[test]
fn a_session_is_closed_on_the_nodes_with_its_objects() {
    let dir = tempfile::tempdir().unwrap();
    let paths = paths(&dir);
    let nodes = start(&paths);
    let client = client(&[&paths[0]]);
    client.call(Route::Node(NodeId(0)), 4, &random()).unwrap();
    client.call(Route::Node(NodeId(1)), 4, &generate()).unwrap();
    let Request::Sign { operation, .. } = sign(b"x") else { unreachable!() };
    let open = Request::Open { kind: StreamKind::Sign, operation: Operation { ..operation } };
    client.call(Route::Node(NodeId(2)), 4, &open).unwrap();
    client.call(Route::Node(NodeId(1)), 5, &generate()).unwrap();
    assert_eq!(client.used_nodes_for_session(4), [NodeId(1), NodeId(2)]);
    assert_eq!(client.used_nodes(), [NodeId(1), NodeId(2)]);

    client.close_session(4);
    client.close_session(4);
    client.close_session(99);
    let closed = |node: &FakeNode| -> Vec<u64> {
        let closing = |seen: &common::Seen| matches!(seen.envelope.request, Request::CloseSession);
        node.seen().iter().filter(|seen| closing(seen)).map(|seen| seen.envelope.session).collect()
    };
    let closed: Vec<_> = nodes.iter().map(closed).collect();
    assert_eq!(closed, [vec![], vec![4], vec![4]]);
    assert_eq!(client.used_nodes(), [NodeId(1)]);
}

#[test]
fn a_session_is_closed_on_a_node_whose_answer_was_lost() {
    let dir = tempfile::tempdir().unwrap();
    let paths = paths(&dir);
    let _node = FakeNode::start_in(&paths[0], 0, members(&paths), |_| Act::Close);
    let client = client(&[&paths[0]]);
    assert_eq!(code(client.call(Route::Any, 3, &generate())), ReturnCode::DEVICE_ERROR);
    assert_eq!(client.used_nodes_for_session(3), [NodeId(0)]);
}

#[test]
fn the_client_uses_new_members_and_no_removed_ones() {
    let dir = tempfile::tempdir().unwrap();
    let paths = paths(&dir);
    let nodes = start(&paths);
    nodes[0].set_info(members(&paths[..1]));
    let client = client(&[&paths[0]]);
    for _ in 0..64 {
        client.call(Route::Any, 0, &random()).unwrap();
    }
    assert_eq!(nodes[1].connections(), 0);
    nodes[0].set_info(members(&paths));
    for _ in 0..192 {
        client.call(Route::Any, 0, &random()).unwrap();
    }
    assert!(nodes.iter().all(|node| node.connections() > 0));

    let mut info = members(&paths[..2]);
    info.epoch = 9;
    for node in &nodes {
        node.set_info(info.clone());
    }
    client.call(Route::Any, 0, &random()).unwrap();
    wait_until("the connections are closed", TIMEOUT, || nodes[2].open() == 0);
}
