//! The operations that KMS calls on the proxy of an external key store (XKS): health, key metadata, encrypt
//! and decrypt.
//!
//! A key in an external key store encrypts twice. KMS's own cluster encrypts the plaintext, and the external
//! key manager then encrypts the result.

use base64ct::{Base64, Encoding};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use strongroom_aws::{Exception, Region, Secret, quoted, request_id};
use strongroom_model::Blob;

use super::TAG_LEN;
use super::error::{ProxyError, ProxyException};
use crate::access::ResolvedKey;
use crate::call::ApiCall;
use crate::records::{ConnectionError, ProxyRecord};
use crate::{Kms, errors};

/// The maximum length of `ciphertextMetadata`, in bytes.
const MAX_METADATA_LEN: usize = 20;
/// The maximum number of key managers in a health response.
const MAX_KEY_MANAGERS: usize = 10;
/// The maximum number of usages in the metadata of an external key.
const MAX_KEY_USAGES: usize = 10;

impl Kms {
    /// Checks that the proxy of a new or updated key store is healthy.
    pub(crate) fn check_proxy(
        &self,
        operation: &str,
        proxy: &ProxyRecord,
        region: &Region,
    ) -> Result<(), Exception> {
        self.query_health(operation, proxy, region).map_err(|error| {
            let name = match &error {
                ProxyError::Unknown(_)
                | ProxyError::Unreachable
                | ProxyError::TimedOut
                | ProxyError::Tls
                | ProxyError::Refused(ProxyException::Throttling | ProxyException::DependencyTimeout) => {
                    "XksProxyUriUnreachableException"
                }
                ProxyError::Refused(ProxyException::AuthenticationFailed) => {
                    "XksProxyIncorrectAuthenticationCredentialException"
                }
                ProxyError::Refused(ProxyException::InvalidUriPath) => {
                    "XksProxyInvalidConfigurationException"
                }
                ProxyError::Refused(_) | ProxyError::Invalid => "XksProxyInvalidResponseException",
            };
            Exception::new(400, name, error.to_string())
        })
    }

    /// Connects an external key store, which only requires that its proxy is healthy.
    pub(crate) fn connect_proxy(&self, proxy: &ProxyRecord, region: &Region) -> Result<(), ConnectionError> {
        self.query_health("ConnectCustomKeyStore", proxy, region).map_err(|error| match error {
            ProxyError::Unknown(_) | ProxyError::Unreachable => ConnectionError::ProxyNotReachable,
            ProxyError::TimedOut => ConnectionError::ProxyTimedOut,
            ProxyError::Tls => ConnectionError::ProxyInvalidTls,
            ProxyError::Refused(ProxyException::AuthenticationFailed) => ConnectionError::InvalidCredentials,
            ProxyError::Refused(ProxyException::AccessDenied) => ConnectionError::ProxyAccessDenied,
            ProxyError::Refused(ProxyException::InvalidUriPath) => ConnectionError::ProxyInvalidConfiguration,
            ProxyError::Refused(ProxyException::Throttling | ProxyException::DependencyTimeout) => {
                ConnectionError::ProxyNotReachable
            }
            ProxyError::Refused(_) | ProxyError::Invalid => ConnectionError::ProxyInvalidResponse,
        })
    }

    /// Succeeds if the proxy sends a valid health response in which at least one key manager is available.
    fn query_health(&self, operation: &str, proxy: &ProxyRecord, region: &Region) -> Result<(), ProxyError> {
        let body = json!({"requestMetadata": {"kmsRequestId": request_id(), "kmsOperation": operation}});
        let response = self.call_proxy(proxy, region, "/health", &body)?;

        let key_managers = response["ekmFleetDetails"].as_array().ok_or(ProxyError::Invalid)?;
        let is_valid = (1..=MAX_KEY_MANAGERS).contains(&key_managers.len())
            && key_managers.iter().all(is_valid_key_manager)
            && response["xksProxyFleetSize"].as_u64().is_some_and(|size| size > 0)
            && has_strings(&response, &["xksProxyVendor", "xksProxyModel", "ekmVendor"]);
        if !is_valid {
            return Err(ProxyError::Invalid);
        }

        if key_managers.iter().all(|manager| manager["healthStatus"] == "UNAVAILABLE") {
            return Err(ProxyError::Unreachable);
        }
        Ok(())
    }

    /// Checks that the external key of a new KMS key is an enabled AES-256 key that can encrypt and decrypt.
    pub(crate) fn check_external_key(
        &self,
        call: &ApiCall<'_>,
        proxy: &ProxyRecord,
        region: &Region,
        external_id: &str,
    ) -> Result<(), Exception> {
        let body = json!({"requestMetadata": request_metadata(call, None)});
        let path = format!("/keys/{external_id}/metadata");
        let response = self.call_proxy(proxy, region, &path, &body).map_err(key_metadata_exception)?;

        let (Some(spec), Some(status)) = (response["keySpec"].as_str(), response["keyStatus"].as_str())
        else {
            return Err(errors::store_invalid_state(ProxyError::Invalid.to_string()));
        };
        let has_usages = response["keyUsage"].as_array().is_some_and(|usages| {
            usages.len() <= MAX_KEY_USAGES
                && usages.iter().any(|usage| usage == "ENCRYPT")
                && usages.iter().any(|usage| usage == "DECRYPT")
        });
        if spec == "AES_256" && status == "ENABLED" && has_usages {
            return Ok(());
        }

        Err(errors::xks_key_invalid(format!(
            "The external key must be an enabled AES_256 key for ENCRYPT and DECRYPT. It's {} and {}.",
            quoted(spec),
            quoted(status)
        )))
    }

    /// Encrypts `data`, the output of KMS's own cluster, a second time in the external key manager.
    ///
    /// The result consists of the lengths of the IV and of the metadata, one byte each, followed by the IV,
    /// the metadata, the tag and the ciphertext.
    pub(crate) fn encrypt_externally(
        &self,
        call: &ApiCall<'_>,
        key: &ResolvedKey,
        aad: &[u8],
        data: &Blob,
    ) -> Result<Blob, Exception> {
        // The proxy receives only a digest of the additional authenticated data.
        let aad = Sha256::digest(aad);
        let body = json!({
            "requestMetadata": request_metadata(call, Some(&key.arn())),
            "additionalAuthenticatedData": Base64::encode_string(&aad),
            "plaintext": Base64::encode_string(data),
            "encryptionAlgorithm": "AES_GCM",
            "ciphertextDataIntegrityValueAlgorithm": "SHA_256",
        });
        let response = self.call_key_operation(call, key, "encrypt", &body)?;

        let metadata = binary_member(&response, "ciphertextMetadata").unwrap_or_default();
        let iv = binary_member(&response, "initializationVector").ok_or_else(invalid_response)?;
        let tag = binary_member(&response, "authenticationTag").ok_or_else(invalid_response)?;
        let ciphertext = binary_member(&response, "ciphertext").ok_or_else(invalid_response)?;

        // The proxy returns a digest of these fields, which shows that they weren't corrupted after the
        // encryption.
        let integrity_value = Sha256::digest([&aad[..], &metadata, &iv, &ciphertext, &tag].concat());
        let is_valid = matches!(iv.len(), 12 | 16)
            && tag.len() == TAG_LEN
            && metadata.len() <= MAX_METADATA_LEN
            && ciphertext.len() == data.len()
            && binary_member(&response, "ciphertextDataIntegrityValue").as_deref() == Some(&integrity_value);
        if !is_valid {
            return Err(invalid_response());
        }

        // The check above has limited both lengths, so each fits into a byte.
        let lengths = [iv.len(), metadata.len()].map(|len| u8::try_from(len).unwrap_or_default());
        Ok(Blob::from([&lengths[..], &iv, &metadata, &tag, &ciphertext].concat()))
    }

    /// Decrypts the result of [`Self::encrypt_externally`] in the external key manager.
    pub(crate) fn decrypt_externally(
        &self,
        call: &ApiCall<'_>,
        key: &ResolvedKey,
        aad: &[u8],
        sealed: &[u8],
    ) -> Result<Blob, Exception> {
        let (&[iv_len, metadata_len], rest) = sealed.split_first_chunk().ok_or_else(truncated_ciphertext)?;
        let (iv, rest) = rest.split_at_checked(iv_len.into()).ok_or_else(truncated_ciphertext)?;
        let (metadata, rest) = rest.split_at_checked(metadata_len.into()).ok_or_else(truncated_ciphertext)?;
        let (tag, ciphertext) = rest.split_at_checked(TAG_LEN).ok_or_else(truncated_ciphertext)?;

        let mut body = json!({
            "requestMetadata": request_metadata(call, Some(&key.arn())),
            "additionalAuthenticatedData": Base64::encode_string(&Sha256::digest(aad)),
            "encryptionAlgorithm": "AES_GCM",
            "ciphertext": Base64::encode_string(ciphertext),
            "initializationVector": Base64::encode_string(iv),
            "authenticationTag": Base64::encode_string(tag),
        });
        if !metadata.is_empty() {
            body["ciphertextMetadata"] = Base64::encode_string(metadata).into();
        }
        let response = self.call_key_operation(call, key, "decrypt", &body)?;

        match binary_member(&response, "plaintext") {
            Some(plaintext) if plaintext.len() == ciphertext.len() => Ok(Blob::from(plaintext)),
            _ => Err(invalid_response()),
        }
    }

    /// Calls the proxy's `encrypt` or `decrypt` operation for the external key behind a KMS key.
    fn call_key_operation(
        &self,
        call: &ApiCall<'_>,
        key: &ResolvedKey,
        operation: &str,
        body: &Value,
    ) -> Result<Value, Exception> {
        let external_id = key.properties.external_id.as_deref().unwrap_or_default();
        call.add_event_data("xksKeyId", external_id);

        let store = key.properties.store.as_ref().and_then(|id| self.records.read().stores.get(id).cloned());
        let proxy = store.as_ref().and_then(|store| store.proxy()).ok_or_else(invalid_response)?;

        let path = format!("/keys/{external_id}/{operation}");
        self.call_proxy(proxy, &key.place().region, &path, body)
            .map_err(|error| errors::invalid_state(error.to_string()))
    }

    fn call_proxy(
        &self,
        proxy: &ProxyRecord,
        region: &Region,
        path: &str,
        body: &Value,
    ) -> Result<Value, ProxyError> {
        let secret = self.open_secret(&proxy.secret_key).map_err(|_| ProxyError::Invalid)?;
        let secret = Secret::from(String::from_utf8_lossy(&secret).into_owned());
        self.proxy_clients.call(proxy, &secret, region.as_str(), path, body)
    }
}

/// Returns the `requestMetadata` that identifies an API call to the proxy.
fn request_metadata(call: &ApiCall<'_>, key_arn: Option<&str>) -> Value {
    let mut metadata = json!({
        "kmsRequestId": call.caller.request_id,
        "kmsOperation": call.operation,
        "awsPrincipalArn": call.caller.arn(),
    });
    if let Some(key_arn) = key_arn {
        metadata["kmsKeyArn"] = key_arn.into();
    }
    metadata
}

/// Returns whether an entry of `ekmFleetDetails` has all required members.
fn is_valid_key_manager(details: &Value) -> bool {
    has_strings(details, &["id", "model"])
        && matches!(details["healthStatus"].as_str(), Some("ACTIVE" | "DEGRADED" | "UNAVAILABLE"))
}

/// Returns whether each of the `members` of a JSON object is a string that isn't empty.
fn has_strings(object: &Value, members: &[&str]) -> bool {
    members.iter().all(|member| object[member].as_str().is_some_and(|string| !string.is_empty()))
}

/// Decodes a Base64 member of a response. Returns `None` if the member is missing or malformed.
fn binary_member(response: &Value, member: &str) -> Option<Vec<u8>> {
    Base64::decode_vec(response[member].as_str()?).ok()
}

/// Converts a failed request for an external key's metadata to the exception of `CreateKey`.
fn key_metadata_exception(error: ProxyError) -> Exception {
    let message = error.to_string();
    match error {
        ProxyError::Refused(ProxyException::KeyNotFound) => errors::xks_key_not_found(message),
        ProxyError::Refused(
            ProxyException::InvalidState
            | ProxyException::InvalidKeyUsage
            | ProxyException::UnsupportedOperation,
        ) => errors::xks_key_invalid(message),
        ProxyError::Refused(ProxyException::AccessDenied) => errors::invalid_state(message),
        _ => errors::store_invalid_state(message),
    }
}

fn truncated_ciphertext() -> Exception {
    errors::invalid_ciphertext("The ciphertext is truncated.")
}

fn invalid_response() -> Exception {
    errors::invalid_state(ProxyError::Invalid.to_string())
}
