//! The mistakes that an entry can have. No message repeats a password or a key.

use strongroom_model::algorithm_sizes::MIN_RSA_BITS;
use strongroom_model::limits::MAX_SECRET;

use crate::key::MAX_RSA_BITS;
use crate::key_file::KeyFileError;
use crate::templates::FLAGS;

/// A mistake in an entry, or in one of its files.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the message of each variant describes it")]
pub enum EntryError {
    #[error("unknown field{0}: an entry has label, id, file, password, type, self_signed, public_key, {flags}", flags = flag_names())]
    UnknownField(String),
    #[error("{field} must be {expected}")]
    FieldType { field: String, expected: &'static str },
    #[error("the entry has no label: add one, or label = \"\"")]
    NoLabel,
    #[error("the entry in line {0} has the same label: change one, or join their files")]
    RepeatedLabel(usize),
    #[error("an entry with an empty label needs an ID, by which clients can find it")]
    NoName,
    #[error("the entry has too many {what}: the limit is {limit}")]
    Limit { what: &'static str, limit: usize },
    #[error("the ID must be pairs of hexadecimal digits, such as \"01\"")]
    Id,

    #[error("the type must be rsa:BITS, ec:CURVE, aes:BYTES or generic:BYTES")]
    Type,
    #[error("the type rsa needs {MIN_RSA_BITS} to {MAX_RSA_BITS} bits, as in rsa:2048")]
    RsaSize,
    #[error("the type ec needs a known curve, as in ec:secp256r1 or ec:ed25519")]
    Curve,
    #[error("the type aes needs a length in bytes: aes:16, aes:24 or aes:32")]
    AesSize,
    #[error("the type generic needs 1 to {MAX_SECRET} bytes, as in generic:32")]
    GenericSize,

    #[error("the entry needs a file, or the type of a key to generate")]
    NoContent,
    #[error("file is an empty list")]
    NoFiles,
    #[error("{0}")]
    Read(String),
    #[error("file must name a file, but looks like a key or a certificate: save that in a file")]
    ContentAsFileName,
    #[error(transparent)]
    File(#[from] KeyFileError),
    #[error("{path} has {found} bytes, but the type needs {len} bytes or {digits} hexadecimal digits", digits = 2 * len)]
    SecretLength { path: String, found: usize, len: usize },
    #[error("a secret key has one file")]
    SeveralSecrets,
    #[error("the files have different keys: give each key its own entry")]
    DifferentKeys,
    #[error("the files have no key of this type: correct the type, or remove it")]
    OtherType,
    #[error("no certificate is for the key: check the names of the files")]
    NoCertificateOfKey,
    #[error("several certificates are for the key: give only one of them")]
    SeveralCertificatesOfKey,
    #[error("the certificates aren't one chain: give each its own entry")]
    SeveralChains,

    #[error("the subject of a self-signed certificate must look like CN=web,O=Example")]
    Subject,
    #[error("the files have a certificate, so the entry can't also be self-signed")]
    SecondCertificate,
    #[error("a self-signed certificate needs a private key for RSA or ECDSA")]
    CannotSign,
    #[error("only an imported private key can do without its public key")]
    PublicKeyNeeded,
    #[error("{flag} is for a {half} or a secret key, and the entry has none")]
    UnusedFlag { flag: &'static str, half: &'static str },
}

/// The reason why the objects on a token are in the way of an entry.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the message of each variant describes it")]
pub enum ConflictError {
    #[error("an object with this label exists, and has {0}")]
    Different(&'static str),
    #[error("an object with this label exists, and is of another class")]
    OtherClass,
    #[error("its public key exists, but its private key is gone")]
    NoPrivateKey,
    #[error("its key exists without the self-signed certificate")]
    NoCertificate,
}

/// Returns the names of [`FLAGS`], for a message.
pub fn flag_names() -> String {
    FLAGS.map(|(name, ..)| name).join(", ")
}
