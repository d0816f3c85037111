//! Each exception of the model arrives at each client as what that client has for it.

use strongroom_testkit::{python, run, run_any};
use strongroom_tests::aws_service::{client_at, python_program};

use crate::cloudhsm::refusing_server::{RESOURCE, names, server};

#[test]
fn boto3_raises_modeled_exceptions() {
    let (_server, endpoint) = server();
    for protocol in ["json", "smithy-rpc-v2-cbor"] {
        let mut program = client_at(&endpoint, python());
        program.arg(python_program("exceptions.py")).env("PROTOCOL", protocol);
        run(program.args(names()));
    }
}

#[test]
fn aws_cli_prints_modeled_exceptions() {
    let (_server, endpoint) = server();
    // Its model of 2022 lacks one; it says the name anyway.
    for name in names() {
        let mut aws = client_at(&endpoint, strongroom_tests::program("aws", "awscli"));
        aws.env("AWS_MAX_ATTEMPTS", "1").args(["--endpoint-url", &endpoint, "cloudhsmv2", "tag-resource"]);
        aws.args(["--resource-id", RESOURCE, "--tag-list", &format!("Key={name},Value=x")]);
        let said = run_any(&mut aws).expect_failure().stderr();
        assert!(
            said.contains(&format!("({name})")) && said.contains(&format!("Refused as {name}.")),
            "{said}"
        );
    }
}
