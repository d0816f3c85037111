//! An XKS proxy through which the real AWS KMS can use the AES keys of a Strongroom cluster (AWS KMS External
//! Keystore (XKS) Proxy API Specification: <https://github.com/aws/aws-kms-xksproxy-api-spec>).
//!
//! The ID of an external key is the label of a secret key in the cluster.

use std::sync::Arc;

use base64ct::{Base64, Encoding};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use strongroom_aws::hsm::{Hsm, KeyName, LazyHsm, is_unreachable};
use strongroom_aws::{Access, Api, ApiConfig, Caller, request_id};
use strongroom_http::{Handler, HeaderMap, HttpError, HttpRequest, HttpResponse, Reply};
use strongroom_model::{AttributeType as A, Blob, Error, KeyType, ObjectClass, ReturnCode};

use super::error::ProxyException;
use super::{SIGNING_SERVICE, TAG_LEN};
use crate::values::Bytes;

/// The path of version 1 of the API, which follows the configured prefix.
const API_PATH: &str = "/kms/xks/v1";
/// The maximum length of a plaintext or a ciphertext, in bytes.
const MAX_DATA_LEN: usize = 4300;
/// The maximum length of the additional authenticated data, in bytes.
const MAX_AAD_LEN: usize = 8192;
/// The maximum length of an error message, in characters.
const MAX_MESSAGE_LEN: usize = 500;
/// The length of the IV that the cluster generates for AES-GCM, in bytes.
const IV_LEN: usize = 12;

/// The PKCS#11 attribute behind each `keyUsage` of the specification.
const KEY_USAGES: [(A, &str); 7] = [
    (A::ENCRYPT, "ENCRYPT"),
    (A::DECRYPT, "DECRYPT"),
    (A::SIGN, "SIGN"),
    (A::VERIFY, "VERIFY"),
    (A::WRAP, "WRAP"),
    (A::UNWRAP, "UNWRAP"),
    (A::DERIVE, "DERIVE"),
];

/// The description of the service that [`Access`] needs to verify a request's signature.
static API: Api = Api {
    name: "xks-proxy",
    target: "",
    scope: SIGNING_SERVICE,
    cbor_namespace: None,
    invalid: "ValidationException",
    denied: "AccessDeniedException",
    internal: "InternalException",
    message_member: "message",
};

/// An XKS proxy, which a [`strongroom_http::Server`] serves.
pub struct XksServer {
    access: Access,
    /// The path prefix of all operations.
    base_path: String,
    /// The cluster whose keys the proxy offers.
    cluster: LazyHsm,
}

/// An error response of the proxy.
struct XksError {
    status: u16,
    exception: ProxyException,
    message: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct EncryptRequest {
    plaintext: Bytes,
    #[serde(default)]
    additional_authenticated_data: Bytes,
    encryption_algorithm: String,
    ciphertext_data_integrity_value_algorithm: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct DecryptRequest {
    ciphertext: Bytes,
    #[serde(default)]
    ciphertext_metadata: Bytes,
    #[serde(default)]
    additional_authenticated_data: Bytes,
    encryption_algorithm: String,
    initialization_vector: Bytes,
    authentication_tag: Bytes,
}

impl XksServer {
    /// Creates a proxy for the keys in `cluster`. `config` has the credentials that the proxy accepts, and
    /// `prefix` is the part of the path before `/kms/xks/v1`.
    pub fn new(config: ApiConfig, prefix: &str, cluster: LazyHsm) -> Self {
        let base_path = format!("{}{API_PATH}", prefix.trim_end_matches('/'));
        Self { access: Access::new(config), base_path, cluster }
    }

    /// Authenticates a request, runs its operation, and logs the outcome.
    fn dispatch(&self, request: &HttpRequest<'_>) -> Result<Value, XksError> {
        let path = request.path.strip_prefix(&self.base_path).ok_or_else(|| self.unknown_path())?;
        if request.method != "POST" {
            return Err(XksError::new(405, ProxyException::UnsupportedOperation, "every request is a POST"));
        }

        let caller = self
            .access
            .authorize(request, &API, &request_id())
            .map_err(|error| XksError::new(401, ProxyException::AuthenticationFailed, error.message))?;
        let body: Value =
            serde_json::from_slice(request.body).map_err(|error| XksError::validation(error.to_string()))?;
        if !body["requestMetadata"]["kmsRequestId"].is_string() {
            return Err(XksError::validation("requestMetadata has no kmsRequestId"));
        }

        let result = match path.split('/').collect::<Vec<_>>()[..] {
            ["", "health"] => Ok(self.health()),
            ["", "keys", key_id, "metadata"] => self.key_metadata(key_id),
            ["", "keys", key_id, "encrypt"] => self.encrypt(key_id, parse_request(body.clone())?),
            ["", "keys", key_id, "decrypt"] => self.decrypt(key_id, parse_request(body.clone())?),
            _ => Err(self.unknown_path()),
        };
        log_request(&caller, path, &body, result.as_ref().err());
        result
    }

    fn health(&self) -> Value {
        let self_test = self.hsm().and_then(|hsm| hsm.self_test().map_err(cluster_error));
        let status = if self_test.is_ok() { "ACTIVE" } else { "UNAVAILABLE" };

        json!({
            "xksProxyFleetSize": 1,
            "xksProxyVendor": "Strongroom",
            "xksProxyModel": concat!("Strongroom ", env!("CARGO_PKG_VERSION")),
            "ekmVendor": "Strongroom",
            "ekmFleetDetails": [{"id": "cluster", "model": "Strongroom", "healthStatus": status}],
        })
    }

    fn key_metadata(&self, key_id: &str) -> Result<Value, XksError> {
        let key = self.hsm()?.find(&key_name(key_id)).map_err(cluster_error)?;

        let algorithm = if key.key_type == Some(KeyType::Aes) { "AES" } else { "OTHER" };
        // The size of a secret key is in bytes, and the spec is in bits.
        let spec = format!("{algorithm}_{}", 8 * key.size);
        let usages: Vec<_> = KEY_USAGES
            .into_iter()
            .filter(|(attribute, _)| key.usage.allows(*attribute))
            .map(|(_, usage)| usage)
            .collect();
        Ok(json!({"keySpec": spec, "keyUsage": usages, "keyStatus": "ENABLED"}))
    }

    fn encrypt(&self, key_id: &str, request: EncryptRequest) -> Result<Value, XksError> {
        let aad = request.additional_authenticated_data.0;
        let plaintext = request.plaintext.0;
        check_parameters(&request.encryption_algorithm, &aad, plaintext.len())?;
        let wants_integrity_value = match request.ciphertext_data_integrity_value_algorithm.as_deref() {
            None => false,
            Some("SHA_256") => true,
            Some(_) => {
                return Err(XksError::validation("ciphertextDataIntegrityValueAlgorithm must be SHA_256"));
            }
        };

        let hsm = self.hsm()?;
        let key = key_name(key_id);
        let sealed = hsm.seal(&key, &aad, &plaintext).map_err(cluster_error)?;
        let (iv, rest) = sealed.split_at(IV_LEN);
        let (ciphertext, tag) = rest.split_at(rest.len() - TAG_LEN);
        let mut response = json!({
            "ciphertext": Base64::encode_string(ciphertext),
            "initializationVector": Base64::encode_string(iv),
            "authenticationTag": Base64::encode_string(tag),
        });

        if wants_integrity_value {
            // The integrity value vouches that the ciphertext can be decrypted, so a trial decryption
            // follows. The digest is computed first, so that KMS sees a mismatch if the bytes are corrupted
            // after the trial (Appendix C of the specification).
            let parts = [aad.as_slice(), iv, ciphertext, tag];
            let digest = parts.iter().fold(Sha256::new(), Digest::chain_update).finalize();
            if hsm.open(&key, &aad, &sealed).map_err(cluster_error)? != plaintext {
                let message = "the cluster decrypts its own ciphertext to something else";
                return Err(XksError::new(500, ProxyException::Internal, message));
            }
            response["ciphertextDataIntegrityValue"] = Base64::encode_string(&digest).into();
        }
        Ok(response)
    }

    fn decrypt(&self, key_id: &str, request: DecryptRequest) -> Result<Value, XksError> {
        let aad = request.additional_authenticated_data.0;
        check_parameters(&request.encryption_algorithm, &aad, request.ciphertext.0.len())?;

        let iv = request.initialization_vector.0;
        let tag = request.authentication_tag.0;
        // Reject anything that `encrypt` can't have produced: it uses these lengths, and never returns
        // metadata.
        if iv.len() != IV_LEN || tag.len() != TAG_LEN || !request.ciphertext_metadata.0.is_empty() {
            return Err(XksError::new(400, ProxyException::InvalidCiphertext, "it isn't from this proxy"));
        }

        let sealed = [iv.as_slice(), &request.ciphertext.0, &tag].concat();
        let plaintext = self.hsm()?.open(&key_name(key_id), &aad, &sealed).map_err(cluster_error)?;
        Ok(json!({"plaintext": Base64::encode_string(&plaintext)}))
    }

    fn hsm(&self) -> Result<Arc<Hsm>, XksError> {
        self.cluster
            .get()
            .map_err(|error| XksError::new(503, ProxyException::DependencyTimeout, error.to_string()))
    }

    fn unknown_path(&self) -> XksError {
        XksError::new(404, ProxyException::InvalidUriPath, format!("the API is below {}", self.base_path))
    }
}

impl Handler for XksServer {
    fn handle(&self, request: &HttpRequest<'_>) -> Reply {
        Reply::Now(match self.dispatch(request) {
            Ok(body) => json_response(200, &body),
            Err(error) => error.to_response(),
        })
    }

    fn handle_error(&self, _: &str, _: &HeaderMap, cause: HttpError) -> HttpResponse {
        let error = match cause {
            HttpError::Panicked => XksError::new(500, ProxyException::Internal, "the proxy failed"),
            _ => XksError::validation("the body is incomplete or too long"),
        };
        error.to_response()
    }
}

impl XksError {
    fn new(status: u16, exception: ProxyException, message: impl Into<String>) -> Self {
        Self { status, exception, message: message.into() }
    }

    fn validation(message: impl Into<String>) -> Self {
        Self::new(400, ProxyException::Validation, message)
    }

    fn to_response(&self) -> HttpResponse {
        // The specification allows only printable ASCII characters in the message.
        let printable = self.message.chars().filter(|character| matches!(character, ' '..='~'));
        let message: String = printable.take(MAX_MESSAGE_LEN).collect();
        json_response(self.status, &json!({"errorName": self.exception, "errorMessage": message}))
    }
}

fn json_response(status: u16, body: &Value) -> HttpResponse {
    let headers = vec![("content-type", "application/json".to_owned())];
    HttpResponse { status, headers, body: body.to_string().into_bytes() }
}

fn log_request(caller: &Caller, path: &str, body: &Value, error: Option<&XksError>) {
    let metadata = &body["requestMetadata"];
    tracing::info!(
        path,
        access_key = caller.origin.access_key,
        kms_request = metadata["kmsRequestId"].as_str(),
        operation = metadata["kmsOperation"].as_str(),
        error = error.map(|error| error.exception.as_str()),
        "call of the XKS proxy"
    );
}

fn parse_request<T: DeserializeOwned>(body: Value) -> Result<T, XksError> {
    serde_json::from_value(body).map_err(|error| XksError::validation(error.to_string()))
}

fn key_name(key_id: &str) -> KeyName {
    KeyName { class: ObjectClass::SecretKey, label: key_id.to_owned(), id: String::new() }
}

fn check_parameters(algorithm: &str, aad: &Blob, data_len: usize) -> Result<(), XksError> {
    if algorithm != "AES_GCM" {
        return Err(XksError::validation("encryptionAlgorithm must be AES_GCM"));
    }
    if !(1..=MAX_DATA_LEN).contains(&data_len) || aad.len() > MAX_AAD_LEN {
        return Err(XksError::validation(format!(
            "the data has 1 to {MAX_DATA_LEN} bytes, and the additional data at most {MAX_AAD_LEN}"
        )));
    }
    Ok(())
}

/// Logs an error from the cluster, and converts it to an error response.
fn cluster_error(error: Error) -> XksError {
    if matches!(error.code, ReturnCode::PIN_INCORRECT | ReturnCode::PIN_LOCKED) {
        tracing::error!(
            "the XKS proxy can't log in to its cluster: {error}. Fix the password in the section [xks], and \
             restart the daemon; or give the user that password."
        );
    } else {
        tracing::warn!("a call of the XKS proxy failed: {error}");
    }

    let (status, exception) = match error.code {
        _ if error.is_missing_object() => (404, ProxyException::KeyNotFound),
        ReturnCode::ENCRYPTED_DATA_INVALID | ReturnCode::ENCRYPTED_DATA_LEN_RANGE => {
            (400, ProxyException::InvalidCiphertext)
        }
        ReturnCode::KEY_FUNCTION_NOT_PERMITTED | ReturnCode::KEY_TYPE_INCONSISTENT => {
            (400, ProxyException::InvalidKeyUsage)
        }
        _ if is_unreachable(&error) => (503, ProxyException::DependencyTimeout),
        _ => (500, ProxyException::Internal),
    };
    XksError::new(status, exception, error.message)
}
