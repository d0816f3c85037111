//! Each exception of CloudHSM's model arrives as its variant of the SDK's error.

use aws_sdk_cloudhsmv2::operation::tag_resource::TagResourceError;
use aws_sdk_cloudhsmv2::types::Tag as SdkTag;

use crate::cloudhsm::{block_on, client};
use crate::refusing_server::{RESOURCE, names, server};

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
