//! Gives KMS changed ciphertexts, and the other bytes that it reads from callers: signatures, MACs, public keys and attestation
//! documents. Its keys are in a real cluster. `tests/workspace/fuzz.rs` runs this without a fuzzer.

use std::path::Path;
use std::sync::Arc;

use base64ct::{Base64, Encoding};
use ciborium::Value as Cbor;
use serde_json::{Value, json};
use strongroom_aws::hsm::{Hsm, LazyHsm};
use strongroom_aws::{AccountId, Caller, Exception, Protocol, Region, Service, SystemClock};
use strongroom_aws_kms::{Clusters, CustomerCluster, KMS_USER, Kms, KmsConfig};
use strongroom_client::{ClusterConfig, Endpoint};
use strongroom_crypto::seal::SealingKey;
use strongroom_daemon::ClusterManager;
use strongroom_daemon_control::CreateCluster;
use strongroom_daemon_home::Home;
use strongroom_model::{Blob, KMS_CLUSTER, NodeId, Profile, UserName};
use strongroom_store::MemoryStore;

/// The exceptions that blame the caller's bytes.
const REFUSALS: [&str; 6] = [
    "AccessDeniedException",
    "IncorrectKeyException",
    "InvalidCiphertextException",
    "KMSInvalidMacException",
    "KMSInvalidSignatureException",
    "ValidationException",
];

/// A KMS with keys, and calls that succeed.
pub(crate) struct Keys {
    kms: Kms,
    calls: Vec<SeedRequest>,
}

/// A valid request with bytes in one of its members, which the fuzzer changes.
struct SeedRequest {
    operation: &'static str,
    request: Value,
    /// The member, as a JSON pointer.
    member: &'static str,
    /// Whether KMS must refuse any other bytes there.
    is_authenticated: bool,
}

/// A daemon in this process.
struct OwnCluster(ClusterManager, Home);

impl Clusters for OwnCluster {
    fn own(&self, password: Blob) -> LazyHsm {
        let user: UserName = KMS_USER.parse().expect("a name");
        let wanted = CreateCluster {
            name: KMS_CLUSTER.to_owned(),
            nodes: 1,
            profile: Profile::Standard,
            cloudhsm_options: Default::default(),
            officer_password: Some(password.clone()),
            crypto_users: vec![(user.clone(), password.clone())],
            uninitialized: false,
            password_reset: None,
            own_ca: false,
        };
        self.0.create_cluster(wanted).expect("one cluster");
        let config =
            ClusterConfig::new(KMS_CLUSTER, vec![Endpoint::Unix(self.1.socket(KMS_CLUSTER, NodeId(0)))]);
        LazyHsm::new(move || Ok(Hsm::new(config.clone(), user.clone(), password.clone())), || None)
    }

    fn find(&self, _: &AccountId, _: &Region, _: &str) -> Option<CustomerCluster> {
        None
    }
}

impl Keys {
    /// Starts a daemon in a new data directory, and creates the keys.
    pub(crate) fn new(folder: &Path) -> Self {
        let home = Home::new(folder);
        let cluster = Arc::new(OwnCluster(ClusterManager::start(&home).expect("a daemon"), home));
        let config = KmsConfig {
            is_for_tests: true,
            regions: Vec::new(),
            transition_delay_seconds: 0,
            proxies: Vec::new(),
            trail: folder.join("cloudtrail.jsonl"),
        };
        let store = Arc::new(MemoryStore::new());
        let kms = Kms::open(store, cluster, Arc::new(SystemClock), SealingKey::generate(), config)
            .expect("an empty store");
        Self { calls: calls(&kms), kms }
    }

    /// Makes a call. The first byte chooses it. The others are XORed with the right bytes, which differ in each run, so zeros are right.
    ///
    /// # Panics
    ///
    /// If KMS accepts a forgery, refuses the right bytes, or doesn't blame the bytes.
    pub(crate) fn open(&self, input: &[u8]) {
        let Some((choice, mask)) = input.split_first() else { return };
        let SeedRequest { operation, request, member, is_authenticated } =
            &self.calls[usize::from(choice / 2) % self.calls.len()];
        let mut request = request.clone();
        let place = request.pointer_mut(member).expect("the member");
        let right = decoded(place);
        // An even choice keeps the right bytes after the end of the input.
        let len = if choice % 2 == 0 { mask.len().max(right.len()) } else { mask.len() };
        let byte = |bytes: &[u8], at: usize| bytes.get(at).copied().unwrap_or(0);
        let given: Vec<u8> = (0..len).map(|at| byte(&right, at) ^ byte(mask, at)).collect();
        *place = Base64::encode_string(&given).into();
        match call(&self.kms, operation, request) {
            Ok(_) => {
                assert!(given == right || !is_authenticated, "{operation} accepts {given:?} for {right:?}")
            }
            Err(error) => assert!(given != right && REFUSALS.contains(&error.name), "{operation}: {error}"),
        }
    }
}

fn calls(kms: &Kms) -> Vec<SeedRequest> {
    let done = |operation, request: &Value| call(kms, operation, request.clone()).expect(operation);
    let key = |spec, usage| {
        done("CreateKey", &json!({"KeySpec": spec, "KeyUsage": usage}))["KeyMetadata"]["Arn"].clone()
    };
    let public = |key: &Value| done("GetPublicKey", &json!({"KeyId": key}))["PublicKey"].clone();
    let (aes, rsa) = (key("SYMMETRIC_DEFAULT", "ENCRYPT_DECRYPT"), key("RSA_2048", "ENCRYPT_DECRYPT"));
    let text = Base64::encode_string(b"Dear reader");
    let mut calls = Vec::new();

    // The second operation checks a member of the first one's answer.
    let mut checked = |[first, second]: [&'static str; 2], member: &'static str, mut request: Value| {
        let answer = done(first, &request);
        request[&member[1..]] = answer[&member[1..]].clone();
        calls.push(SeedRequest { operation: second, request, member, is_authenticated: true });
    };
    let (encrypting, blob) = (["Encrypt", "Decrypt"], "/CiphertextBlob");
    checked(
        encrypting,
        blob,
        json!({"KeyId": aes, "Plaintext": text, "EncryptionContext": {"shop": "north"}}),
    );
    checked(
        encrypting,
        blob,
        json!({"KeyId": rsa, "Plaintext": text, "EncryptionAlgorithm": "RSAES_OAEP_SHA_256"}),
    );
    // ReEncrypt has no member KeyId, so the ciphertext alone names its key.
    checked(
        ["Encrypt", "ReEncrypt"],
        blob,
        json!({"KeyId": aes, "Plaintext": text, "DestinationKeyId": aes}),
    );
    for (spec, algorithm) in [
        ("ECC_NIST_P256", "ECDSA_SHA_256"),
        ("ECC_NIST_EDWARDS25519", "ED25519_SHA_512"),
        ("RSA_2048", "RSASSA_PSS_SHA_256"),
    ] {
        let request =
            json!({"KeyId": key(spec, "SIGN_VERIFY"), "Message": text, "SigningAlgorithm": algorithm});
        checked(["Sign", "Verify"], "/Signature", request);
    }
    let request = json!({"KeyId": key("HMAC_256", "GENERATE_VERIFY_MAC"), "Message": text, "MacAlgorithm": "HMAC_SHA_256"});
    checked(["GenerateMac", "VerifyMac"], "/Mac", request);

    let agreeing = key("ECC_NIST_P256", "KEY_AGREEMENT");
    calls.push(SeedRequest {
        operation: "DeriveSharedSecret",
        request: json!({"KeyId": agreeing, "KeyAgreementAlgorithm": "ECDH", "PublicKey": public(&agreeing)}),
        member: "/PublicKey",
        is_authenticated: false,
    });
    let document = Base64::encode_string(&attestation(decoded(&public(&rsa))));
    calls.push(SeedRequest {
        operation: "GenerateDataKey",
        request: json!({"KeyId": aes, "NumberOfBytes": 32, "Recipient": {"AttestationDocument": document}}),
        member: "/Recipient/AttestationDocument",
        is_authenticated: false,
    });
    calls
}

fn call(kms: &Kms, operation: &str, request: Value) -> Result<Value, Exception> {
    let caller =
        Caller::new("111111111111".parse().expect("an account"), "us-east-1".parse().expect("a region"), "");
    let operation = kms.operation(operation).expect("an operation");
    let request = operation.check(&strongroom_aws_kms::API, request)?;
    Ok(serde_json::from_slice(&kms.perform(&caller, operation, request, Protocol::Json)?).expect("JSON"))
}

fn decoded(member: &Value) -> Vec<u8> {
    Base64::decode_vec(member.as_str().expect("a text")).expect("Base64")
}

/// Returns the document of an enclave with a public key, without a signature.
fn attestation(public: Vec<u8>) -> Vec<u8> {
    let encoded = |value: Cbor| {
        let mut bytes = Vec::new();
        ciborium::into_writer(&value, &mut bytes).expect("memory");
        bytes
    };
    let registers = Cbor::Map(vec![(0.into(), Cbor::Bytes(vec![0; 48]))]);
    let content =
        encoded(Cbor::Map(vec![("pcrs".into(), registers), ("public_key".into(), Cbor::Bytes(public))]));
    let empty = || Cbor::Bytes(Vec::new());
    encoded(Cbor::Array(vec![empty(), Cbor::Map(Vec::new()), Cbor::Bytes(content), empty()]))
}
