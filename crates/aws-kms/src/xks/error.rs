//! The ways in which a call to an External Key Store (XKS) proxy can fail, and the messages that KMS returns
//! for them.
//!
//! KMS reports most of these failures with the same exception, so clients distinguish them by message. The
//! messages are therefore those of the XKS specification (section "Error codes", "KMS Considerations").

use std::fmt;

use strongroom_aws::{choices, quoted};

choices! {
    /// The `errorName` in an error response of a proxy.
    ProxyException {
        /// A member of the request is invalid.
        Validation = "ValidationException",
        /// The external key is disabled.
        InvalidState = "InvalidStateException",
        /// The ciphertext, its IV, its tag or its additional data was modified.
        InvalidCiphertext = "InvalidCiphertextException",
        /// The external key doesn't support the requested operation.
        InvalidKeyUsage = "InvalidKeyUsageException",
        /// The request's signature is wrong.
        AuthenticationFailed = "AuthenticationFailedException",
        /// The proxy's own authorization rules deny the request.
        AccessDenied = "AccessDeniedException",
        /// The key manager has no key with the requested ID.
        KeyNotFound = "KeyNotFoundException",
        /// The proxy has no operation at the request's path.
        InvalidUriPath = "InvalidUriPathException",
        /// The proxy doesn't implement the requested operation.
        UnsupportedOperation = "UnsupportedOperationException",
        /// The key manager didn't respond to the proxy in time.
        DependencyTimeout = "DependencyTimeoutException",
        /// The proxy receives too many requests.
        Throttling = "ThrottlingException",
        /// The proxy or the key manager failed.
        Internal = "InternalException",
    }
}

/// The reason why a call to a proxy failed. The log shows the names of the variants.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ProxyError {
    /// The daemon's configuration has no proxy with this host name.
    Unknown(String),
    /// The connection failed or broke, or all of the proxy's key managers are unavailable.
    Unreachable,
    TimedOut,
    /// The TLS connection failed, for example because the proxy's certificate isn't valid.
    Tls,
    /// The response isn't JSON, is too long, or violates the specification.
    Invalid,
    /// The proxy rejected the request with an error response.
    Refused(ProxyException),
}

/// The message for a proxy whose decryption doesn't return the data that KMS had asked it to encrypt.
pub(crate) const WRONG_PLAINTEXT: &str = "The ciphertext that the external key store proxy submitted for \
    decryption, or the encryption context, is corrupted, missing, or otherwise invalid.";

/// The message for a request to use an external key store while it isn't connected.
pub(crate) const NOT_CONNECTED: &str = "This KMS key is in a custom key store that is not connected to its \
    external key store proxy. Connect the external key store and try the request again.";

const UNREACHABLE: &str = "AWS KMS cannot communicate with the external key store proxy. This might be a \
    transient network issue. If you see this error repeatedly, verify that your external key store proxy is \
    active and is connected to the network, and that its endpoint URI is correct in your external keystore.";

const INVALID_RESPONSE: &str = "AWS KMS cannot interpret the response from the external key store proxy. \
    If you see this error repeatedly, report it to your external key store proxy administrator.";

impl fmt::Display for ProxyError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unknown(host) => write!(
                out,
                "{UNREACHABLE} KMS calls only proxies that the daemon's configuration names: add \
                 [[aws.xks_proxies]] with host = {} and its address.",
                quoted(host)
            ),
            Self::Unreachable => out.write_str(UNREACHABLE),
            Self::TimedOut => out.write_str(
                "AWS KMS rejected the request because the external key store proxy did not respond in time. \
                 Retry the request. If you see this error repeatedly, report it to your external key store \
                 proxy administrator.",
            ),
            Self::Tls => out.write_str(
                "AWS KMS cannot establish a TLS connection to the external key store proxy. Verify the TLS \
                 configuration, including its certificate.",
            ),
            Self::Invalid => out.write_str(INVALID_RESPONSE),
            Self::Refused(exception) => out.write_str(exception.kms_message()),
        }
    }
}

impl ProxyException {
    /// Returns the message that KMS sends to its own caller when a proxy reports this error.
    fn kms_message(self) -> &'static str {
        match self {
            Self::Validation => INVALID_RESPONSE,
            Self::InvalidState => {
                "The external key associated with this KMS key in an external key store is not enabled in \
                 the external key manager. Enable the external key in the external key manager and retry the \
                 request."
            }
            Self::InvalidCiphertext => {
                "The external key store proxy rejected the request because the specified ciphertext or \
                 encryption context is corrupted, missing, or otherwise invalid."
            }
            Self::InvalidKeyUsage => {
                "The external key associated with this KMS key in an external key store does not support the \
                 requested operation. Enable the operation on the key in your external key manager, and try \
                 the request again."
            }
            Self::AuthenticationFailed => {
                "The external key store proxy rejected the request because it could not authenticate AWS \
                 KMS. Verify the XKS proxy authentication credentials for your external key store and update \
                 if necessary."
            }
            Self::AccessDenied => {
                "The external key store proxy denied access to the operation. Verify that the user and the \
                 external key are both authorized for this operation, and try the request again."
            }
            Self::KeyNotFound => {
                "The external key associated with this KMS key in an external key store was not found in its \
                 external key manager. If the external key ID associated with this KMS key is incorrect, \
                 create a new KMS key with the correct external key ID."
            }
            Self::InvalidUriPath => {
                "The external key store proxy rejected the request because of an invalid URI path. Verify \
                 the URI path for your external key store and update if necessary."
            }
            Self::UnsupportedOperation => {
                "The external key store proxy rejected the request because it does not support the requested \
                 operation. If you see this error repeatedly, report it to your external key store proxy \
                 administrator."
            }
            Self::DependencyTimeout => {
                "The external key store proxy did not respond to the request in the time allotted. Retry the \
                 request. If you see this error repeatedly, report it to your external key store proxy \
                 administrator."
            }
            Self::Throttling => {
                "The external key store proxy rejected the request due to a very high request rate. Reduce \
                 the frequency of your calls using KMS keys in this external key store."
            }
            Self::Internal => {
                "The external key store proxy rejected the request because it cannot communicate with the \
                 external key manager. Verify that the external key store proxy configuration is correct and \
                 that the external key manager is available."
            }
        }
    }
}
