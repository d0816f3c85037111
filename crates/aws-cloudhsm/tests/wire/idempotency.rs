//! Tests of calls that a client repeats because it didn't get the response.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use strongroom_aws_cloudhsm::errors;

use crate::http::{Reply, Server, json_request};

fn input() -> Value {
    json!({"HsmType": "hsm2m.medium", "SubnetIds": ["subnet-01234567"]})
}

/// Sends an attempt at a call. Clients count from one.
fn attempt(server: &Server, number: u32, operation: &str, input: &Value, id: &str) -> Reply {
    let headers = format!("amz-sdk-invocation-id: {id}\r\namz-sdk-request: attempt={number}; max=3\r\n");
    server.send(&json_request(operation, input.to_string().as_bytes(), &headers))
}

#[test]
fn retried_change_is_applied_once() {
    let server = Server::start();
    let first = attempt(&server, 1, "CreateCluster", &input(), "one");
    for number in 2..4 {
        let again = attempt(&server, number, "CreateCluster", &input(), "one");
        assert_eq!((first.json(), server.echo.count()), (again.json(), 1));
        assert_ne!(first.header("x-amzn-requestid"), again.header("x-amzn-requestid"));
    }
    attempt(&server, 2, "CreateCluster", &input(), "two");
    assert_eq!(server.echo.count(), 2);
    let mut other = input();
    other["Mode"] = json!("FIPS");
    attempt(&server, 2, "CreateCluster", &other, "two");
    assert_eq!(server.echo.count(), 3);
    attempt(&server, 2, "DeleteCluster", &json!({"ClusterId": "cluster-abcdefg2345"}), "two");
    assert_eq!(server.echo.count(), 4);
    for _ in 0..2 {
        server.json("CreateCluster", &input());
        attempt(&server, 2, "DescribeClusters", &json!({}), "three");
    }
    assert_eq!(server.echo.count(), 8);
}

/// Tests replace the function that makes the ids, so all calls have one.
#[test]
fn first_attempt_is_never_deduplicated() {
    let server = Server::start();
    for count in 1..4 {
        attempt(&server, 1, "CreateCluster", &input(), "one");
        assert_eq!(server.echo.count(), count);
    }
    // Its answer is that of the latest.
    attempt(&server, 2, "CreateCluster", &input(), "one");
    assert_eq!(server.echo.count(), 3);
    // A client that doesn't count its attempts may mean another call each time.
    for count in 4..6 {
        let request =
            json_request("CreateCluster", input().to_string().as_bytes(), "amz-sdk-invocation-id: one\r\n");
        server.send(&request);
        assert_eq!(server.echo.count(), count);
    }
}

#[test]
fn failed_call_is_executed_on_retry() {
    let server = Server::start();
    *server.echo.refuse.lock().unwrap() = Some(errors::internal("The disk is full."));
    assert_eq!(attempt(&server, 1, "CreateCluster", &input(), "one").status, 500);
    assert_eq!(attempt(&server, 2, "CreateCluster", &input(), "one").status, 200);
    assert_eq!(server.echo.count(), 2);
}

/// The client repeats the call while the server is still handling the first attempt.
#[test]
fn later_attempts_wait_for_the_first() {
    let server = Arc::new(Server::start());
    *server.echo.slow.lock().unwrap() = Duration::from_millis(500);
    let attempts: Vec<_> = (1..5)
        .map(|number| {
            let server = Arc::clone(&server);
            let attempt = move || attempt(&server, number, "CreateCluster", &input(), "one").status;
            let running = std::thread::spawn(attempt);
            std::thread::sleep(Duration::from_millis(50));
            running
        })
        .collect();
    assert!(attempts.into_iter().all(|attempt| attempt.join().unwrap() == 200));
    assert_eq!(server.echo.count(), 1);
}
