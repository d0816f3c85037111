//! Errors in the keys that a test declares, either in a seed file (a YAML list of keys to create) or in the
//! tags of `CreateKey`.

use strongroom_aws::Exception;

use crate::keys::specs::KeySpec;
use crate::records::MULTI_REGION_PREFIX;

/// The reason why a seed file can't be used. After this error, none of the file's keys or aliases has been
/// created.
#[derive(Debug, thiserror::Error)]
pub enum SeedError {
    /// The file has a mistake, or contradicts an existing key.
    #[error("line {line}: {problem}")]
    Invalid {
        /// The number of the line, starting at 1.
        line: usize,
        /// A description of the mistake in that line.
        problem: String,
    },
    /// KMS failed while creating the keys.
    #[error(transparent)]
    Kms(#[from] Exception),
}

impl SeedError {
    pub(super) fn at(line: usize, problem: impl Into<String>) -> Self {
        Self::Invalid { line, problem: problem.into() }
    }
}

/// The reason why a value in a seed file or in a tag is invalid.
///
/// Each message continues a sentence that starts with the name of the value. No message quotes the value,
/// because it may be key material.
#[derive(Debug, thiserror::Error)]
pub(super) enum ValueError {
    #[error("must be a single value")]
    NotScalar,
    #[error("must be one of {}", .0.join(", "))]
    NotOneOf(Vec<&'static str>),
    #[error("must be a date, such as 2030-01-31")]
    NotDate,
    /// The value violates a length limit or a pattern in the API's model. The string describes the violation.
    #[error("{0}")]
    ModelViolation(String),
    #[error("must be alias/ and a name without a colon")]
    InvalidAliasName,
    #[error("must begin with {MULTI_REGION_PREFIX} for a multi-region key")]
    MissingMultiRegionPrefix,
    #[error("is only for keys with the Origin AWS_KMS")]
    RotationOfImportedKey,

    #[error("must be Base64")]
    NotBase64,
    #[error("must be hexadecimal, as from `openssl rand -hex {}`", .0.secret_len())]
    NotHex(KeySpec),
    #[error("has {len} bytes, and {spec} needs {}", spec.secret_len())]
    WrongSecretLength { len: usize, spec: KeySpec },

    #[error("must be one private key in PEM, without a passphrase")]
    NotPem,
    #[error("is no unencrypted private key")]
    NotPrivateKey,
    #[error("is damaged, or uses an algorithm that KMS doesn't support")]
    UnreadablePrivateKey,
    #[error("has a size or a curve that KMS doesn't support")]
    UnsupportedSizeOrCurve,
    #[error("is a key of {actual}, not of {expected}")]
    WrongSpec { actual: KeySpec, expected: KeySpec },
}
