//! Why a call of a proxy fails, and what KMS tells its caller then.
//!
//! The exceptions of KMS can't tell these failures apart, so clients compare the sentences. They are those of
//! the specification: section "Error codes", "KMS Considerations".

use std::fmt;

use strongroom_aws::{choices, shown};

choices! {
    /// An error that a proxy reports.
    ProxyException {
        /// A parameter is invalid.
        Validation = "ValidationException",
        /// The external key is disabled.
        InvalidState = "InvalidStateException",
        /// The ciphertext, or what belongs to it, was changed.
        InvalidCiphertext = "InvalidCiphertextException",
        /// The external key can't do that.
        InvalidKeyUsage = "InvalidKeyUsageException",
        /// The signature is wrong.
        AuthenticationFailed = "AuthenticationFailedException",
        /// The proxy's own rules don't allow the call.
        AccessDenied = "AccessDeniedException",
        /// There is no such external key.
        KeyNotFound = "KeyNotFoundException",
        /// There is nothing at the path.
        InvalidUriPath = "InvalidUriPathException",
        /// The proxy can't do that.
        UnsupportedOperation = "UnsupportedOperationException",
        /// The key manager didn't answer the proxy in time.
        DependencyTimeout = "DependencyTimeoutException",
        /// There are too many calls.
        Throttling = "ThrottlingException",
        /// The proxy or the key manager failed.
        Internal = "InternalException",
    }
}

/// Why a proxy's answer is of no use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ProxyError {
    /// The configuration has no such host.
    Unknown(String),
    /// Nothing listens there, or the connection broke.
    Unreachable,
    TimedOut,
    /// Its certificate isn't valid.
    Tls,
    /// It isn't JSON, is too long, or breaks the specification.
    Invalid,
    /// The proxy reports an error.
    Refused(ProxyException),
}

/// The sentence for a decryption whose result isn't what KMS had encrypted.
pub(crate) const WRONG_PLAINTEXT: &str = "The ciphertext that the external key store proxy submitted for decryption, or the encryption \
                                          context, is corrupted, missing, or otherwise invalid.";
/// The sentence for a key store without a connection.
pub(crate) const NOT_CONNECTED: &str = "This KMS key is in a custom key store that is not connected to its external key store proxy. \
                                        Connect the external key store and try the request again.";
const UNREACHABLE: &str = "AWS KMS cannot communicate with the external key store proxy. This might be a transient network issue. If \
                           you see this error repeatedly, verify that your external key store proxy is active and is connected to the \
                           network, and that its endpoint URI is correct in your external keystore.";
const UNREADABLE: &str = "AWS KMS cannot interpret the response from the external key store proxy. If you see this error repeatedly, \
                          report it to your external key store proxy administrator.";

impl fmt::Display for ProxyError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Unknown(host) => {
                return write!(
                    out,
                    "{UNREACHABLE} KMS calls only proxies that the daemon's configuration names: add [[aws.xks_proxies]] with host = {} \
                     and its address.",
                    shown(host)
                );
            }
            Self::Unreachable => UNREACHABLE,
            Self::TimedOut => {
                "AWS KMS rejected the request because the external key store proxy did not respond in time. Retry the request. If you see \
                 this error repeatedly, report it to your external key store proxy administrator."
            }
            Self::Tls => {
                "AWS KMS cannot establish a TLS connection to the external key store proxy. Verify the TLS configuration, including its \
                 certificate."
            }
            Self::Invalid => UNREADABLE,
            Self::Refused(refusal) => refusal.sentence(),
        })
    }
}

impl ProxyException {
    fn sentence(self) -> &'static str {
        match self {
            Self::Validation => UNREADABLE,
            Self::InvalidState => {
                "The external key associated with this KMS key in an external key store is not enabled in the external key manager. \
                 Enable the external key in the external key manager and retry the request."
            }
            Self::InvalidCiphertext => {
                "The external key store proxy rejected the request because the specified ciphertext or encryption context is corrupted, \
                 missing, or otherwise invalid."
            }
            Self::InvalidKeyUsage => {
                "The external key associated with this KMS key in an external key store does not support the requested operation. Enable \
                 the operation on the key in your external key manager, and try the request again."
            }
            Self::AuthenticationFailed => {
                "The external key store proxy rejected the request because it could not authenticate AWS KMS. Verify the XKS proxy \
                 authentication credentials for your external key store and update if necessary."
            }
            Self::AccessDenied => {
                "The external key store proxy denied access to the operation. Verify that the user and the external key are both \
                 authorized for this operation, and try the request again."
            }
            Self::KeyNotFound => {
                "The external key associated with this KMS key in an external key store was not found in its external key manager. If the \
                 external key ID associated with this KMS key is incorrect, create a new KMS key with the correct external key ID."
            }
            Self::InvalidUriPath => {
                "The external key store proxy rejected the request because of an invalid URI path. Verify the URI path for your external \
                 key store and update if necessary."
            }
            Self::UnsupportedOperation => {
                "The external key store proxy rejected the request because it does not support the requested operation. If you see this \
                 error repeatedly, report it to your external key store proxy administrator."
            }
            Self::DependencyTimeout => {
                "The external key store proxy did not respond to the request in the time allotted. Retry the request. If you see this \
                 error repeatedly, report it to your external key store proxy administrator."
            }
            Self::Throttling => {
                "The external key store proxy rejected the request due to a very high request rate. Reduce the frequency of your calls \
                 using KMS keys in this external key store."
            }
            Self::Internal => {
                "The external key store proxy rejected the request because it cannot communicate with the external key manager. Verify \
                 that the external key store proxy configuration is correct and that the external key manager is available."
            }
        }
    }
}
