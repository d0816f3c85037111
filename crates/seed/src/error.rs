//! The errors from validating an entry of a seed file (one declared key or certificate), and from comparing
//! an entry with a token. No message contains a password or a key.

use crate::flags::flag_names;
use crate::key::KeySpecError;
use crate::key_file::KeyFileError;

/// An error in an entry of a seed file, or in a file that the entry refers to.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the message of each variant describes it")]
pub enum EntryError {
    /// The string is the field's name in backticks, with a leading space. It's empty if the name might be a
    /// pasted key, which must not be printed.
    #[error("unknown field{0}: an entry has label, id, file, password, type, self_signed, public_key, {flags}", flags = flag_names())]
    UnknownField(String),
    #[error("{field} must be {expected}")]
    FieldType { field: String, expected: &'static str },
    #[error("the entry has no label: add one, or label = \"\"")]
    NoLabel,
    /// The number is the line of the earlier entry.
    #[error("the entry in line {0} has the same label: change one label, or list all files in one entry")]
    DuplicateLabel(usize),
    #[error("an entry with an empty label needs an ID, so that clients can find it")]
    NoLabelOrId,
    #[error("the entry has too many {items}: the limit is {limit}")]
    Limit { items: &'static str, limit: usize },
    #[error("the ID must be pairs of hexadecimal digits, such as \"01\"")]
    InvalidId,
    #[error(transparent)]
    KeyType(#[from] KeySpecError),

    #[error("the entry needs a file, or the type of a key to generate")]
    NoContent,
    #[error("`file` is an empty list")]
    NoFiles,
    /// A file can't be read. The string is the message from the [`ReadFile`](crate::ReadFile) callback.
    #[error("{0}")]
    Read(String),
    #[error("`file` must be a path, but looks like a key or a certificate: save that content in a file")]
    ContentAsFileName,
    #[error(transparent)]
    File(#[from] KeyFileError),
    #[error("{path} has {actual} bytes, but the type needs {expected} bytes or {digits} hexadecimal digits", digits = 2 * expected)]
    SecretLength { path: String, actual: usize, expected: usize },
    #[error("a secret key must come from a single file")]
    SeveralSecretFiles,
    #[error("the files contain different keys: give each key its own entry")]
    DifferentKeys,
    #[error("the files contain no key of this type: fix the type, or remove it")]
    TypeMismatch,
    #[error("no certificate matches the key: check the file names")]
    NoCertificateForKey,
    #[error("several certificates match the key: list only one of them")]
    SeveralCertificatesForKey,
    #[error("the certificates don't form one chain: give each its own entry")]
    SeveralChains,

    #[error("the subject of a self-signed certificate must look like CN=web,O=Example")]
    InvalidSubject,
    #[error("the files contain a certificate, so the entry can't also be self-signed")]
    SecondCertificate,
    #[error("a self-signed certificate needs a private key for RSA or ECDSA")]
    CannotSign,
    #[error("only an imported private key can omit its public key")]
    PublicKeyNeeded,
    /// `half` is "public" or "private".
    #[error("{flag} is for a {half} or a secret key, and the entry has none")]
    UnusedFlag { flag: &'static str, half: &'static str },
}

/// A conflict between an entry and the objects that a token already has under the entry's label.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the message of each variant describes it")]
pub enum ConflictError {
    /// The string describes the difference, such as "another key".
    #[error("an object with this label exists, and has {0}")]
    Different(&'static str),
    #[error("an object with this label exists, and has a different class")]
    DifferentClass,
    #[error("its public key exists, but its private key is gone")]
    NoPrivateKey,
    #[error("its key exists without the self-signed certificate")]
    NoCertificate,
}
