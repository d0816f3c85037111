//! A proxy of an external key store, with the keys of a cluster: AWS KMS can use them (AWS KMS External
//! Keystore (XKS) Proxy API Specification: <https://github.com/aws/aws-kms-xksproxy-api-spec>).

use std::sync::Arc;

use base64ct::{Base64, Encoding};
use serde::Deserialize;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use strongroom_aws::hsm::{Hsm, KeyName, LazyHsm, is_unreachable};
use strongroom_aws::{Access, Api, ApiConfig, Caller, request_id};
use strongroom_http::{Handler, HeaderMap, HttpError, HttpRequest, HttpResponse, Reply};
use strongroom_model::{AttributeType as A, Blob, Error, KeyType, ObjectClass, ReturnCode};

use crate::values::Bytes;

/// The path of the API's first version, after the configured prefix.
const PATH: &str = "/kms/xks/v1";
/// The longest data to encrypt, and the longest additional data, in bytes.
const MAX_PLAINTEXT: usize = 4300;
const MAX_AAD: usize = 8192;
const IV: usize = 12;
const TAG: usize = 16;

/// Requests are signed for this service.
static API: Api = Api {
    name: "xks-proxy",
    target: "",
    scope: "kms-xks-proxy",
    cbor_namespace: None,
    invalid: "ValidationException",
    denied: "AccessDeniedException",
    internal: "InternalException",
    message_member: "message",
};

/// The proxy, for [`strongroom_http::Server`].
pub struct XksServer {
    access: Access,
    path: String,
    /// The cluster whose keys the proxy offers.
    cluster: LazyHsm,
}

/// An error of the specification: its name, the HTTP status, and a message.
struct XksError(&'static str, u16, String);

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Encrypt {
    plaintext: Bytes,
    #[serde(default)]
    additional_authenticated_data: Bytes,
    encryption_algorithm: String,
    ciphertext_data_integrity_value_algorithm: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Decrypt {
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
    /// Creates the proxy. `config` has the accepted credentials, `prefix` is the part of the path before
    /// `/kms/xks/v1`.
    pub fn new(config: ApiConfig, prefix: &str, cluster: LazyHsm) -> Self {
        let path = format!("{}{PATH}", prefix.trim_end_matches('/'));
        Self { access: Access::new(config), path, cluster }
    }

    fn hsm(&self) -> Result<Arc<Hsm>, XksError> {
        self.cluster.get().map_err(|problem| XksError("DependencyTimeoutException", 503, problem))
    }

    fn carry_out(&self, request: &HttpRequest<'_>) -> Result<Value, XksError> {
        let unknown = || XksError("InvalidUriPathException", 404, format!("the API is below {}", self.path));
        let rest = request.path.strip_prefix(&self.path).ok_or_else(unknown)?;
        if request.method != "POST" {
            return Err(XksError("UnsupportedOperationException", 405, "every request is a POST".to_owned()));
        }
        let caller = self
            .access
            .admit(request, &API, &request_id())
            .map_err(|error| XksError("AuthenticationFailedException", 401, error.message))?;
        let body: Value = serde_json::from_slice(request.body).map_err(|error| invalid(error.to_string()))?;
        if body["requestMetadata"]["kmsRequestId"].as_str().is_none() {
            return Err(invalid("requestMetadata has no kmsRequestId"));
        }
        let response = match rest.split('/').collect::<Vec<_>>()[..] {
            ["", "health"] => self.health(),
            ["", "keys", key, "metadata"] => self.metadata(key),
            ["", "keys", key, "encrypt"] => self.encrypt(key, read(body.clone())?),
            ["", "keys", key, "decrypt"] => self.decrypt(key, read(body.clone())?),
            _ => Err(unknown()),
        };
        log(&caller, rest, &body, response.as_ref().err());
        response
    }

    fn health(&self) -> Result<Value, XksError> {
        let outcome = self.hsm().and_then(|hsm| hsm.self_test().map_err(xks_error));
        let status = if outcome.is_ok() { "ACTIVE" } else { "UNAVAILABLE" };
        Ok(json!({
            "xksProxyFleetSize": 1,
            "xksProxyVendor": "Strongroom",
            "xksProxyModel": concat!("Strongroom ", env!("CARGO_PKG_VERSION")),
            "ekmVendor": "Strongroom",
            "ekmFleetDetails": [{"id": "cluster", "model": "Strongroom", "healthStatus": status}],
        }))
    }

    fn metadata(&self, key: &str) -> Result<Value, XksError> {
        let found = self.hsm()?.find(&name(key)).map_err(xks_error)?;
        let kind = found.key_type.map_or("OTHER", |kind| if kind == KeyType::Aes { "AES" } else { "OTHER" });
        let usages = [
            (A::ENCRYPT, "ENCRYPT"),
            (A::DECRYPT, "DECRYPT"),
            (A::SIGN, "SIGN"),
            (A::VERIFY, "VERIFY"),
            (A::WRAP, "WRAP"),
            (A::UNWRAP, "UNWRAP"),
            (A::DERIVE, "DERIVE"),
        ];
        let usages: Vec<_> = usages
            .into_iter()
            .filter(|(attribute, _)| found.usage.allows(*attribute))
            .map(|(_, name)| name)
            .collect();
        Ok(
            json!({"keySpec": format!("{kind}_{}", 8 * found.size), "keyUsage": usages, "keyStatus": "ENABLED"}),
        )
    }

    fn encrypt(&self, key: &str, request: Encrypt) -> Result<Value, XksError> {
        let aad = request.additional_authenticated_data.0;
        check(&request.encryption_algorithm, &aad, request.plaintext.0.len())?;
        let vouches = match request.ciphertext_data_integrity_value_algorithm.as_deref() {
            None => false,
            Some("SHA_256") => true,
            Some(_) => return Err(invalid("ciphertextDataIntegrityValueAlgorithm must be SHA_256")),
        };
        let (hsm, key) = (self.hsm()?, name(key));
        let sealed = hsm.seal(&key, &aad, &request.plaintext.0).map_err(xks_error)?;
        let (iv, rest) = sealed.split_at(IV);
        let (ciphertext, tag) = rest.split_at(rest.len() - TAG);
        let mut response = json!({
            "ciphertext": Base64::encode_string(ciphertext),
            "initializationVector": Base64::encode_string(iv),
            "authenticationTag": Base64::encode_string(tag),
        });
        if vouches {
            // The digest comes before the trial, so that a later change of the bytes doesn't fit it (Appendix
            // C of the specification).
            let parts = [aad.as_slice(), iv, ciphertext, tag];
            let digest = parts.iter().fold(Sha256::new(), Digest::chain_update).finalize();
            if hsm.open(&key, &aad, &sealed).map_err(xks_error)? != request.plaintext.0 {
                let message = "the cluster decrypts its own ciphertext to something else";
                return Err(XksError("InternalException", 500, message.to_owned()));
            }
            response["ciphertextDataIntegrityValue"] = Base64::encode_string(&digest).into();
        }
        Ok(response)
    }

    fn decrypt(&self, key: &str, request: Decrypt) -> Result<Value, XksError> {
        let aad = request.additional_authenticated_data.0;
        check(&request.encryption_algorithm, &aad, request.ciphertext.0.len())?;
        let (iv, tag) = (request.initialization_vector.0, request.authentication_tag.0);
        // This proxy gives out no metadata.
        if iv.len() != IV || tag.len() != TAG || !request.ciphertext_metadata.0.is_empty() {
            return Err(XksError("InvalidCiphertextException", 400, "it isn't from this proxy".to_owned()));
        }
        let sealed = [iv.as_slice(), &request.ciphertext.0, &tag].concat();
        let plaintext = self.hsm()?.open(&name(key), &aad, &sealed).map_err(xks_error)?;
        Ok(json!({"plaintext": Base64::encode_string(&plaintext)}))
    }

    fn respond(&self, request: &HttpRequest<'_>) -> HttpResponse {
        match self.carry_out(request) {
            Ok(body) => response(200, &body),
            Err(XksError(name, status, message)) => response(status, &error(name, &message)),
        }
    }
}

impl Handler for XksServer {
    fn handle(&self, request: &HttpRequest<'_>) -> Reply {
        Reply::Now(self.respond(request))
    }

    fn handle_error(&self, _: &str, _: &HeaderMap, cause: HttpError) -> HttpResponse {
        match cause {
            HttpError::Panicked => response(500, &error("InternalException", "the proxy failed")),
            _ => response(400, &error("ValidationException", "the body is incomplete or too long")),
        }
    }
}

fn response(status: u16, body: &Value) -> HttpResponse {
    let headers = vec![("content-type", "application/json".to_owned())];
    HttpResponse { status, headers, body: body.to_string().into_bytes() }
}

/// Returns the body for an error. The specification allows a message of printable ASCII characters.
fn error(name: &str, message: &str) -> Value {
    let message: String =
        message.chars().filter(|character| matches!(character, ' '..='~')).take(500).collect();
    json!({"errorName": name, "errorMessage": message})
}

fn log(caller: &Caller, path: &str, body: &Value, xks_error: Option<&XksError>) {
    let metadata = &body["requestMetadata"];
    tracing::info!(
        path,
        access_key = caller.origin.access_key,
        kms_request = metadata["kmsRequestId"].as_str(),
        operation = metadata["kmsOperation"].as_str(),
        error = xks_error.map(|XksError(name, ..)| name),
        "call of the XKS proxy"
    );
}

fn read<T: serde::de::DeserializeOwned>(body: Value) -> Result<T, XksError> {
    serde_json::from_value(body).map_err(|error| invalid(error.to_string()))
}

fn invalid(message: impl Into<String>) -> XksError {
    XksError("ValidationException", 400, message.into())
}

fn name(key: &str) -> KeyName {
    KeyName { class: ObjectClass::SecretKey, label: key.to_owned(), id: String::new() }
}

fn check(algorithm: &str, aad: &Blob, len: usize) -> Result<(), XksError> {
    if algorithm != "AES_GCM" {
        return Err(invalid("encryptionAlgorithm must be AES_GCM"));
    }
    if len == 0 || len > MAX_PLAINTEXT || aad.len() > MAX_AAD {
        return Err(invalid(format!(
            "the data has 1 to {MAX_PLAINTEXT} bytes, and the additional data at most {MAX_AAD}"
        )));
    }
    Ok(())
}

/// Converts an error of the cluster.
fn xks_error(error: Error) -> XksError {
    let (name, status) = match error.code {
        _ if error.is_missing_object() => ("KeyNotFoundException", 404),
        ReturnCode::ENCRYPTED_DATA_INVALID | ReturnCode::ENCRYPTED_DATA_LEN_RANGE => {
            ("InvalidCiphertextException", 400)
        }
        ReturnCode::KEY_FUNCTION_NOT_PERMITTED | ReturnCode::KEY_TYPE_INCONSISTENT => {
            ("InvalidKeyUsageException", 400)
        }
        _ if is_unreachable(&error) => ("DependencyTimeoutException", 503),
        _ => ("InternalException", 500),
    };
    if matches!(error.code, ReturnCode::PIN_INCORRECT | ReturnCode::PIN_LOCKED) {
        tracing::error!(
            "the XKS proxy can't log in to its cluster: {error}. Correct the password in the section [xks], and restart the \
             daemon; or give the user that password."
        );
    } else {
        tracing::warn!("a call of the XKS proxy failed: {error}");
    }
    XksError(name, status, error.message)
}
