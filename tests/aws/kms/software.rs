//! Software that is built on KMS.

use strongroom_tests::aws_service::Service;

use crate::kms::play;

#[test]
fn encryption_sdk_and_dynamodb_client_use_kms_keys() {
    play(&Service::start(), "software.py", &[]);
}
