//! Reads what clients of the AWS APIs may send, as the daemon does before it calls an operation.
//! `tests/workspace/fuzz.rs` runs this without a fuzzer.

use strongroom_aws::{Exception, Protocol};

/// The longest message to a caller, in bytes.
const LONGEST: usize = 4000;

/// Decodes a body by each protocol, and checks it as the request of each operation.
///
/// # Panics
///
/// If a message to the caller doesn't name the operation or is too long, or if something is left that the operation doesn't know.
pub(crate) fn request(body: &[u8]) {
    let apis = [
        (&strongroom_aws_cloudhsm::API, strongroom_aws_cloudhsm::OPERATIONS),
        (&strongroom_aws_kms::API, strongroom_aws_kms::OPERATIONS),
    ];
    for protocol in [Protocol::Json, Protocol::Cbor, Protocol::Query] {
        let request = match protocol.read(body) {
            Ok(request) => request,
            Err(exception) => {
                check_length(&exception);
                continue;
            }
        };
        for (api, operation) in apis.iter().flat_map(|(api, all)| all.iter().map(move |one| (api, one))) {
            match operation.check(api, request.clone()) {
                Ok(checked) => {
                    let members = checked.as_object().expect("an object with the operation's members");
                    let is_known = |name: &String| operation.input.iter().any(|member| member.name == name);
                    assert!(members.keys().all(is_known), "{}: {checked}", operation.name);
                }
                Err(exception) => {
                    let (of_aws, _) = exception.message.split_once(operation.name).expect("the operation");
                    assert!(of_aws.is_empty() || of_aws.contains(" validation error"), "{exception}");
                    check_length(&exception);
                }
            }
        }
    }
}

fn check_length(exception: &Exception) {
    assert!(exception.message.len() < LONGEST, "{exception}");
}
