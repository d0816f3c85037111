//! Keys in external key stores. KMS encrypts with its own key material first, and the proxy encrypts the
//! result.

use base64ct::{Base64, Encoding};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use strongroom_aws::{Exception, Region, Secret, shown};
use strongroom_model::Blob;

use super::client::metadata;
use super::error::{ProxyError, ProxyException};
use crate::access::Found;
use crate::call::ApiCall;
use crate::records::{ConnectionError, ProxyRecord};
use crate::{Kms, errors};

/// The length of authentication tags in bytes.
const TAG: usize = 16;
/// The greatest length of `ciphertextMetadata` in bytes.
const MAX_METADATA: usize = 20;

impl Kms {
    fn call_proxy(
        &self,
        proxy: &ProxyRecord,
        region: &Region,
        path: &str,
        body: &Value,
    ) -> Result<Value, ProxyError> {
        let secret = self.open_secret(&proxy.secret_key).map_err(|_| ProxyError::Invalid)?;
        let secret = Secret::from(String::from_utf8_lossy(&secret).into_owned());
        self.proxies.call(proxy, &secret, region.as_str(), path, body)
    }

    /// Asks a proxy for its health.
    fn health(&self, operation: &str, proxy: &ProxyRecord, region: &Region) -> Result<(), ProxyError> {
        let body = json!({"requestMetadata": metadata(operation, None, None)});
        let answer = self.call_proxy(proxy, region, "/health", &body)?;
        let details =
            answer["ekmFleetDetails"].as_array().filter(|details| (1..=10).contains(&details.len()));
        let details = details.ok_or(ProxyError::Invalid)?;
        let has_text = |value: &Value| value.as_str().is_some_and(|text| !text.is_empty());
        let is_valid = answer["xksProxyFleetSize"].as_u64().is_some_and(|size| size > 0)
            && ["xksProxyVendor", "xksProxyModel", "ekmVendor"].iter().all(|name| has_text(&answer[name]))
            && details.iter().all(|detail| {
                has_text(&detail["id"])
                    && has_text(&detail["model"])
                    && ["ACTIVE", "DEGRADED", "UNAVAILABLE"]
                        .iter()
                        .any(|status| detail["healthStatus"] == *status)
            });
        if !is_valid {
            return Err(ProxyError::Invalid);
        }
        match details.iter().all(|detail| detail["healthStatus"] == "UNAVAILABLE") {
            true => Err(ProxyError::Unreachable),
            false => Ok(()),
        }
    }

    /// Checks the proxy of a new or changed key store.
    pub(crate) fn check_proxy(
        &self,
        operation: &str,
        proxy: &ProxyRecord,
        region: &Region,
    ) -> Result<(), Exception> {
        self.health(operation, proxy, region).map_err(|error| {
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

    /// Connects to a proxy.
    pub(crate) fn connect_proxy(&self, proxy: &ProxyRecord, region: &Region) -> Result<(), ConnectionError> {
        self.health("ConnectCustomKeyStore", proxy, region).map_err(|error| match error {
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

    /// Checks an external key for a new KMS key.
    pub(crate) fn check_external_key(
        &self,
        call: &ApiCall<'_>,
        proxy: &ProxyRecord,
        region: &Region,
        key: &str,
    ) -> Result<(), Exception> {
        let body = json!({"requestMetadata": metadata(call.operation, Some(call.caller), None)});
        let answer = self.call_proxy(proxy, region, &format!("/keys/{key}/metadata"), &body);
        let answer = answer.map_err(|error| {
            let exception: fn(String) -> Exception = match &error {
                ProxyError::Refused(ProxyException::KeyNotFound) => errors::xks_key_not_found,
                ProxyError::Refused(
                    ProxyException::InvalidState
                    | ProxyException::InvalidKeyUsage
                    | ProxyException::UnsupportedOperation,
                ) => errors::xks_key_invalid,
                ProxyError::Refused(ProxyException::AccessDenied) => errors::invalid_state,
                _ => errors::store_invalid_state,
            };
            exception(error.to_string())
        })?;
        let usages = answer["keyUsage"].as_array().filter(|usages| usages.len() <= 10);
        let has = |usage: &str| usages.is_some_and(|usages| usages.iter().any(|known| known == usage));
        match (answer["keySpec"].as_str(), answer["keyStatus"].as_str()) {
            (Some("AES_256"), Some("ENABLED")) if has("ENCRYPT") && has("DECRYPT") => Ok(()),
            (Some(spec), Some(status)) => Err(errors::xks_key_invalid(format!(
                "The external key must be an enabled AES_256 key for ENCRYPT and DECRYPT. It's {} and {}.",
                shown(spec),
                shown(status)
            ))),
            _ => Err(errors::store_invalid_state(ProxyError::Invalid.to_string())),
        }
    }

    /// Encrypts the output of KMS's own cluster in the external key manager.
    pub(crate) fn seal_by_proxy(
        &self,
        call: &ApiCall<'_>,
        found: &Found,
        aad: &[u8],
        data: &Blob,
    ) -> Result<Blob, Exception> {
        let aad = Sha256::digest(aad);
        let body = json!({
            "requestMetadata": metadata(call.operation, Some(call.caller), Some(&found.arn())),
            "additionalAuthenticatedData": Base64::encode_string(&aad),
            "plaintext": Base64::encode_string(data),
            "encryptionAlgorithm": "AES_GCM",
            "ciphertextDataIntegrityValueAlgorithm": "SHA_256",
        });
        let answer = self.use_external(call, found, "encrypt", &body)?;
        let part = |name: &str| answer[name].as_str().and_then(|text| Base64::decode_vec(text).ok());
        let extra = part("ciphertextMetadata").unwrap_or_default();
        let (Some(iv), Some(tag), Some(ciphertext)) =
            (part("initializationVector"), part("authenticationTag"), part("ciphertext"))
        else {
            return Err(bad_answer());
        };
        let integrity = [&extra[..], &iv, &ciphertext, &tag]
            .iter()
            .fold(Sha256::new_with_prefix(aad), Digest::chain_update)
            .finalize();
        let is_valid = matches!(iv.len(), 12 | 16)
            && tag.len() == TAG
            && extra.len() <= MAX_METADATA
            && ciphertext.len() == data.len()
            && part("ciphertextDataIntegrityValue").is_some_and(|value| value == integrity[..]);
        if !is_valid {
            return Err(bad_answer());
        }
        let lengths = [iv.len(), extra.len()].map(|len| u8::try_from(len).unwrap_or_default());
        Ok(Blob::from([&lengths[..], &iv, &extra, &tag, &ciphertext].concat()))
    }

    /// Decrypts the result of [`Self::seal_by_proxy`].
    pub(crate) fn open_by_proxy(
        &self,
        call: &ApiCall<'_>,
        found: &Found,
        aad: &[u8],
        sealed: &[u8],
    ) -> Result<Blob, Exception> {
        let invalid = || errors::invalid_ciphertext("The ciphertext is truncated.");
        let ([iv_len, extra_len], rest) = sealed.split_first_chunk::<2>().ok_or_else(invalid)?;
        let (iv, rest) = rest.split_at_checked((*iv_len).into()).ok_or_else(invalid)?;
        let (extra, rest) = rest.split_at_checked((*extra_len).into()).ok_or_else(invalid)?;
        let (tag, ciphertext) = rest.split_at_checked(TAG).ok_or_else(invalid)?;
        let mut body = json!({
            "requestMetadata": metadata(call.operation, Some(call.caller), Some(&found.arn())),
            "additionalAuthenticatedData": Base64::encode_string(&Sha256::digest(aad)),
            "encryptionAlgorithm": "AES_GCM",
            "ciphertext": Base64::encode_string(ciphertext),
            "initializationVector": Base64::encode_string(iv),
            "authenticationTag": Base64::encode_string(tag),
        });
        if !extra.is_empty() {
            body["ciphertextMetadata"] = Base64::encode_string(extra).into();
        }
        let answer = self.use_external(call, found, "decrypt", &body)?;
        let plaintext = answer["plaintext"].as_str().and_then(|text| Base64::decode_vec(text).ok());
        plaintext
            .filter(|plaintext| plaintext.len() == ciphertext.len())
            .map(Blob::from)
            .ok_or_else(bad_answer)
    }

    fn use_external(
        &self,
        call: &ApiCall<'_>,
        found: &Found,
        operation: &str,
        body: &Value,
    ) -> Result<Value, Exception> {
        let key = found.core.external_id.as_deref().unwrap_or_default();
        call.note("xksKeyId", key);
        let store = found.core.store.as_ref().and_then(|id| self.records.read().stores.get(id).cloned());
        let proxy = store.as_ref().and_then(|store| store.proxy()).ok_or_else(bad_answer)?;
        let path = format!("/keys/{key}/{operation}");
        self.call_proxy(proxy, &found.place().region, &path, body)
            .map_err(|error| errors::invalid_state(error.to_string()))
    }
}

fn bad_answer() -> Exception {
    errors::invalid_state(ProxyError::Invalid.to_string())
}
