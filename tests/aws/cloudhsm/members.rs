//! Every operation with every member that boto3's model of the API has, right and wrong, and every list in pages.

use std::net::SocketAddr;
use std::sync::Arc;

use strongroom_aws::{ApiConfig, ApiServer};
use strongroom_testkit::{python, run};
use strongroom_tests::aws_service::{Service, client_at, python_program};

use crate::cloudhsm::echo::Echo;

#[test]
fn boto3_gets_modeled_members() {
    let config = ApiConfig { listen: SocketAddr::from(([127, 0, 0, 1], 0)), ..ApiConfig::default() };
    let server = ApiServer::start(config, vec![Arc::new(Echo::default())]).expect("a server");
    for protocol in ["json", "smithy-rpc-v2-cbor"] {
        let mut program = client_at(&format!("http://{}", server.local_addr()), python());
        run(program.arg(python_program("every_operation.py")).env("PROTOCOL", protocol));
    }
}

#[test]
fn wrong_members_are_refused_and_change_nothing() {
    let service = Service::start();
    eprintln!("{}", run(&mut service.python("bad_input.py")).stdout());
}
