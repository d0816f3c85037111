//! `GetCallerIdentity` of the AWS Security Token Service (STS), which many tools call first to learn their
//! account.

use serde_json::Value;

use crate::exception::other_emulator_hint;
use crate::protocol::xml;
use crate::{Api, Caller, Exception, Identity, Operation, Protocol, Service, quoted};

pub(crate) static API: Api = Api {
    name: "sts",
    target: "AWSSecurityTokenServiceV20110615",
    scope: SCOPE,
    cbor_namespace: None,
    invalid: "ValidationError",
    denied: "AccessDenied",
    internal: "InternalFailure",
    message_member: "Message",
};

/// The service name of STS in the scope of a signature.
pub(crate) const SCOPE: &str = "sts";

const GET_CALLER_IDENTITY: Operation = Operation { name: "GetCallerIdentity", input: &[], changes: false };

/// The AWS Security Token Service, of which only `GetCallerIdentity` is implemented.
pub(crate) struct Sts;

impl Service for Sts {
    fn api(&self) -> &'static Api {
        &API
    }

    fn operations(&self) -> &'static [Operation] {
        &[GET_CALLER_IDENTITY]
    }

    fn unknown(&self, name: &str) -> Exception {
        Exception::unknown_operation(format!(
            "There is no operation {}. The daemon serves only the STS operation {}, and the KMS, CloudHSM \
             and Private CA APIs. {}",
            quoted(name),
            GET_CALLER_IDENTITY.name,
            other_emulator_hint("AWS_ENDPOINT_URL_STS")
        ))
    }

    fn perform(
        &self,
        caller: &Caller,
        operation: Operation,
        _input: Value,
        _protocol: Protocol,
    ) -> Result<Vec<u8>, Exception> {
        let arn = session_arn(caller);
        let user_id = caller.unique_id();
        let members = [("Arn", arn.as_str()), ("UserId", &user_id), ("Account", caller.account.as_str())];
        Ok(xml::response(operation.name, &members, &caller.request_id))
    }
}

/// Returns the ARN that STS reports for a caller. For a role, STS reports the ARN of a session. The session
/// has the same name as the role, as in [`Caller::unique_id`].
fn session_arn(caller: &Caller) -> String {
    match caller.identity.as_ref().map(Identity::parts) {
        Some(("role", name)) => {
            format!("arn:{}:sts::{}:assumed-role/{name}/{name}", caller.region.partition(), caller.account)
        }
        _ => caller.arn(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn role_has_assumed_role_arn() {
        let mut caller = Caller::new("111122223333".parse().unwrap(), "us-gov-west-1".parse().unwrap(), "");
        assert_eq!(session_arn(&caller), "arn:aws-us-gov:iam::111122223333:root");
        let mut of = |identity: &str| {
            caller.identity = Some(identity.to_owned().try_into().unwrap());
            session_arn(&caller)
        };
        assert_eq!(of("user/staff/ann"), "arn:aws-us-gov:iam::111122223333:user/staff/ann");
        assert_eq!(of("role/service/app"), "arn:aws-us-gov:sts::111122223333:assumed-role/app/app");
    }
}
