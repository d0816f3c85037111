//! The crate `aws-sdk-kms`.

use aws_sdk_kms::config::{BehaviorVersion, Credentials, Region};
use aws_sdk_kms::primitives::Blob;
use aws_sdk_kms::types::{KeySpec, KeyUsageType, MessageType, SigningAlgorithmSpec};
use aws_sdk_kms::{Client, Config};
use strongroom_tests::aws_service::Service;

#[tokio::test]
async fn sdk_signs_and_verifies() {
    let service = Service::start();
    let http = aws_smithy_http_client::Builder::new().build_http();
    let config = Config::builder()
        .behavior_version(BehaviorVersion::latest())
        .region(Region::new("us-east-1"))
        .credentials_provider(Credentials::new("111111111111", "unused", None, None, "test"))
        .endpoint_url(service.endpoint())
        .http_client(http)
        .build();
    let kms = Client::from_conf(config);
    let key =
        kms.create_key().key_spec(KeySpec::EccNistP256).key_usage(KeyUsageType::SignVerify).send().await;
    let key = key.expect("a key").key_metadata.expect("its metadata").key_id;
    let message = || Blob::new(*b"Dear reader");
    let algorithm = SigningAlgorithmSpec::EcdsaSha256;
    let raw = MessageType::Raw;
    let signed = kms
        .sign()
        .key_id(&key)
        .message(message())
        .message_type(raw.clone())
        .signing_algorithm(algorithm.clone());
    let signature = signed.send().await.expect("a signature").signature.expect("its bytes");
    let verify = kms.verify().key_id(&key).message(message()).message_type(raw).signing_algorithm(algorithm);
    let verify = |signature: Blob| verify.clone().signature(signature).send();
    assert!(verify(signature).await.expect("it's valid").signature_valid);
    let error = verify(message()).await.expect_err("another signature").into_service_error();
    assert!(error.is_kms_invalid_signature_exception(), "{error:?}");
}
