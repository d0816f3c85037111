//! A real server of the CloudHSM API that raises each exception of the model on request.

use std::net::SocketAddr;
use std::sync::Arc;

use serde_json::Value;
use strongroom_aws::{Api, ApiConfig, ApiServer, Caller, Exception, Operation, Protocol, Service};
use strongroom_aws_cloudhsm::{API, OPERATIONS};

use super::echo::exceptions;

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

pub(crate) fn names() -> [&'static str; 7] {
    exceptions("").map(|(_, name, _)| name)
}

pub(crate) const RESOURCE: &str = "cluster-abcdefg2345";

pub(crate) fn server() -> (ApiServer, String) {
    let config = ApiConfig { listen: SocketAddr::from(([127, 0, 0, 1], 0)), ..ApiConfig::default() };
    let server = ApiServer::start(config, vec![Arc::new(Refuses)]).expect("a server");
    let endpoint = format!("http://{}", server.local_addr());
    (server, endpoint)
}
