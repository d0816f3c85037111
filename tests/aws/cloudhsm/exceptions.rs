//! Each exception of the model arrives at each client as what that client has for it. The server is real; what's behind it
//! only refuses, since a daemon doesn't fail on demand.

use std::net::SocketAddr;
use std::sync::Arc;

use aws_sdk_cloudhsmv2::operation::tag_resource::TagResourceError;
use aws_sdk_cloudhsmv2::types::Tag as SdkTag;
use serde_json::Value;
use strongroom_aws::{Api, ApiConfig, ApiServer, Caller, Exception, Operation, Protocol, Service};
use strongroom_aws_cloudhsm::{API, OPERATIONS};
use strongroom_testkit::{python, run, run_any};

use crate::cloudhsm::echo::exceptions;
use crate::cloudhsm::rust_sdk::{block_on, client};
use crate::service::{client_at, python_program};

/// Refuses everything: the first tag's key names the exception.
struct Refuses;

impl Service for Refuses {
    fn api(&self) -> &'static Api {
        &API
    }

    fn operations(&self) -> &'static [Operation] {
        OPERATIONS
    }

    fn perform(&self, _: &Caller, _: Operation, input: Value, _: Protocol) -> Result<Vec<u8>, Exception> {
        let wanted = input["TagList"][0]["Key"].as_str().expect("a tag");
        let all = exceptions(&format!("Refused as {wanted}."));
        Err(all.into_iter().find(|(_, name, _)| *name == wanted).expect("an exception's name").0)
    }
}

fn names() -> [&'static str; 7] {
    exceptions("").map(|(_, name, _)| name)
}

const RESOURCE: &str = "cluster-abcdefg2345";

fn server() -> (ApiServer, String) {
    let config = ApiConfig { listen: SocketAddr::from(([127, 0, 0, 1], 0)), ..ApiConfig::default() };
    let server = ApiServer::start(config, vec![Arc::new(Refuses)]).expect("a server");
    let endpoint = format!("http://{}", server.local_addr());
    (server, endpoint)
}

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
        let mut aws = client_at(&endpoint, "/usr/bin/aws");
        aws.env("AWS_MAX_ATTEMPTS", "1").args(["--endpoint-url", &endpoint, "cloudhsmv2", "tag-resource"]);
        aws.args(["--resource-id", RESOURCE, "--tag-list", &format!("Key={name},Value=x")]);
        let said = run_any(&mut aws).expect_failure().stderr();
        assert!(
            said.contains(&format!("({name})")) && said.contains(&format!("Refused as {name}.")),
            "{said}"
        );
    }
}

#[test]
fn rust_sdk_returns_modeled_exceptions() {
    let (_server, endpoint) = server();
    block_on(async {
        let client = client(&endpoint);
        for name in names() {
            let tag = SdkTag::builder().key(name).value("x").build().expect("a tag");
            let call = client.tag_resource().resource_id(RESOURCE).tag_list(tag).send();
            let error = call.await.expect_err("a refusal").into_service_error();
            let fits = match name {
                "CloudHsmAccessDeniedException" => error.is_cloud_hsm_access_denied_exception(),
                "CloudHsmInternalFailureException" => error.is_cloud_hsm_internal_failure_exception(),
                "CloudHsmInvalidRequestException" => error.is_cloud_hsm_invalid_request_exception(),
                "CloudHsmResourceNotFoundException" => error.is_cloud_hsm_resource_not_found_exception(),
                "CloudHsmResourceLimitExceededException" => {
                    error.is_cloud_hsm_resource_limit_exceeded_exception()
                }
                "CloudHsmServiceException" => error.is_cloud_hsm_service_exception(),
                "CloudHsmTagException" => error.is_cloud_hsm_tag_exception(),
                _ => false,
            };
            assert!(fits, "{name} came as {error:?}");
            let message = TagResourceError::meta(&error).message();
            assert_eq!(message, Some(format!("Refused as {name}.").as_str()));
        }
    });
}
