//! The errors from reading a key or certificate file.

use std::fmt;

use strongroom_text::NotText;

/// The reason why a key or certificate file can't be used.
///
/// No message contains key material. Each `path` is quoted, so that users can paste it into a shell.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the message of each variant describes it")]
pub enum KeyFileError {
    #[error("{path} {error}")]
    InvalidText { path: String, error: NotText },
    #[error("{path} has no {kind}: it's neither DER nor PEM (PEM has a line -----BEGIN ...-----)")]
    UnknownFormat { path: String, kind: ObjectKind },
    /// The file contains an object that is corrupt or must be converted. `hint` completes a sentence that
    /// starts with the path, such as "is a PKCS#7 file: save its certificates as PEM with ...".
    #[error("{path} {hint}")]
    UnsuitableObject { path: String, hint: String },

    #[error("the password has a NUL character: remove it")]
    NulInPassword,
    #[error("{path} is encrypted: give its password")]
    MissingPassword { path: String },
    #[error("the password of {path} is wrong")]
    WrongPassword { path: String },
    #[error(
        "{path} can't be decrypted: the password is wrong, the file is damaged, or its algorithm \
         isn't supported. `{command}` converts other algorithms"
    )]
    Undecryptable { path: String, command: String },
    #[error(
        "{path} contains several keys or a secret key, and only one private key can be read: extract that \
         key with `keytool -importkeystore -srckeystore {path} -srcalias ALIAS -destkeystore new.p12`"
    )]
    UnsupportedKeystore { path: String },

    #[error(
        "{path} has no key or certificate in PEM, DER or PKCS#12. For a secret key, give its type, such as aes:32"
    )]
    NoContent { path: String },
    #[error("{path} has no {kind} in it: give another file")]
    MissingObject { path: String, kind: ObjectKind },
    #[error(
        "{path} contains {count} different {kind}s, but exactly one is needed: use a file with only that \
         {kind}. `{command}` extracts the first"
    )]
    SeveralObjects { path: String, kind: ObjectKind, count: usize, command: String },

    /// The file is a reference PEM: it looks like a private key, but contains only the handle of a key in an
    /// HSM.
    #[error("{path} only refers to a key in a cluster: give a file with the real private key")]
    ReferencePem { path: String },
    #[error("the key in {path} can't be used: {reason}")]
    UnusableKey { path: String, reason: String },
    #[error("{path} {reason}")]
    InvalidCertificate { path: String, reason: String },
}

/// The kind of object that a caller expects to find in a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectKind {
    /// A private key.
    PrivateKey,
    /// A public key, either on its own or in a certificate.
    PublicKey,
    /// An X.509 certificate.
    Certificate,
}

impl fmt::Display for ObjectKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::PrivateKey => "private key",
            Self::PublicKey => "public key",
            Self::Certificate => "certificate",
        })
    }
}
