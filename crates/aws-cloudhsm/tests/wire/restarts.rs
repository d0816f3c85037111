//! Tests of a server that starts again inside one process, as after a restore.

use std::io::Write;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::json;
use strongroom_aws::{ApiConfig, ApiServer, Credential, UnavailableService};
use strongroom_aws_cloudhsm::{API, OPERATIONS, unavailable};

use crate::http::{Reply, Server, config, json_request};

#[test]
fn dropped_server_releases_services_and_address_despite_idle_clients() {
    let server = Server::start();
    let _silent = server.connect();
    let mut idle = server.connect();
    idle.write_all(&json_request("DescribeClusters", b"{}", "")).unwrap();
    assert_eq!(Reply::read(&mut idle).unwrap().status, 200);
    let listen = server.server.local_addr();
    let service = Arc::downgrade(&server.echo);
    let began = Instant::now();
    drop(server);
    // The server waits ten seconds for a connection that it takes for busy.
    assert!(began.elapsed() < Duration::from_secs(8) && service.upgrade().is_none());
    let again = Server::with(ApiConfig { listen, ..config() }, Default::default());
    assert_eq!(again.json("DescribeClusters", &json!({})).status, 200);
}

#[test]
fn unserved_api_fails_calls_with_its_own_exception_and_the_cause() {
    let server = ApiServer::start(config(), vec![unavailable("db is damaged".to_owned())]).unwrap();
    let reply = Server { echo: Arc::default(), server }.json("DescribeClusters", &json!({}));
    let (name, message) = reply.error();
    assert_eq!((reply.status, name.as_str()), (500, "CloudHsmInternalFailureException"));
    assert!(message.ends_with(": db is damaged."), "{message}");
}

#[test]
fn unserved_file_tells_the_cause_only_to_those_who_may_call() {
    let credential: Credential =
        serde_json::from_value(json!({"access_key": "A", "secret_key": "s"})).unwrap();
    for (credentials, is_told) in [(Vec::new(), true), (vec![credential], false)] {
        let api = UnavailableService::new(&API, OPERATIONS, "db is damaged".to_owned()).with_files(|_| true);
        let server = ApiServer::start(ApiConfig { credentials, ..config() }, vec![Arc::new(api)]).unwrap();
        let reply =
            Server { echo: Arc::default(), server }.send(b"GET /a.crl HTTP/1.1\r\nHost: localhost\r\n\r\n");
        assert_eq!((reply.status, String::from_utf8_lossy(&reply.body).contains("damaged")), (500, is_told));
    }
}
