//! Converts the options of `crypto sign` and `crypto verify` to a key filter, a mechanism and the data to
//! send.

use strongroom_crypto::digest::digest;
use strongroom_model::{
    Algorithm, AttributeType, Blob, Hash, MECHANISMS, Mechanism, MechanismType, ObjectClass, Params, limits,
};

use crate::args::{DataOption, DataType, HashName, Message, Pss, WholeMessage};
use crate::attributes::Filter;
use crate::error::{CliError, ErrorCode};
use crate::system::files;
use crate::tokens::from_base64;

/// The input that signing and verification have in common.
pub(super) struct SignatureInput {
    pub(super) filter: Filter,
    pub(super) mechanism: Mechanism,
    pub(super) data: Blob,
    /// Whether `data` has already been hashed with the mechanism's hash function.
    pub(super) digested: bool,
}

/// A signature scheme that defines for itself how the message is hashed, unlike ECDSA and RSA.
#[derive(Clone, Copy)]
pub(super) enum Scheme {
    MlDsa,
    Ed25519,
    /// Ed25519ph with the value of `--hash-function`, which must be SHA-512.
    Ed25519ph(HashName),
}

impl SignatureInput {
    /// Prepares the input for ECDSA or RSA, where the node receives only a digest. The command hashes the
    /// message itself, so the message can be longer than a request. `class` is the class of key to look for.
    pub(super) fn for_digest(
        message: &Message,
        class: ObjectClass,
        algorithm: Algorithm,
        pss: Option<Pss>,
    ) -> Result<Self, CliError> {
        let hash = message.hash_function.hash();
        let filter = parse_filter(&message.key_filter, class)?;
        let mechanism = digest_mechanism(algorithm, hash, pss)?;
        let data = read_digest(message, hash)?;
        Ok(Self { filter, mechanism, data, digested: true })
    }

    /// Prepares the input for a [`Scheme`]. The node normally receives the whole message. For Ed25519ph it
    /// receives the SHA-512 digest, and for ML-DSA with `--data-type digest` the message representative mu
    /// (FIPS 204). Both have 64 bytes.
    pub(super) fn for_message(
        message: &WholeMessage,
        class: ObjectClass,
        scheme: Scheme,
    ) -> Result<Self, CliError> {
        let mut data = read_data(&message.data)?;
        let mechanism = scheme.mechanism(message.data_type)?;

        let digested = matches!(scheme, Scheme::Ed25519ph(_));
        if digested && message.data_type == DataType::Raw {
            data = Blob::from(digest(Hash::Sha512, &[&data]));
        }
        if data.len() > limits::MAX_DATA {
            return Err(usage_error(format!(
                "the data has {} bytes, but a message can have at most {}: {}",
                data.len(),
                limits::MAX_DATA,
                scheme.advice_for_long_data(message.data_type)
            )));
        }

        let filter = parse_filter(&message.key_filter, class)?;
        Ok(Self { filter, mechanism, data, digested })
    }
}

impl Scheme {
    fn mechanism(self, data_type: DataType) -> Result<Mechanism, CliError> {
        match (self, data_type) {
            (Self::MlDsa, DataType::Raw) => Ok(Mechanism::plain(MechanismType::ML_DSA)),
            (Self::MlDsa, DataType::Digest) => {
                Ok(Mechanism::plain(MechanismType::STRONGROOM_ML_DSA_EXTERNAL_MU))
            }
            (Self::Ed25519, DataType::Raw) => Ok(Mechanism::plain(MechanismType::EDDSA)),
            (Self::Ed25519, DataType::Digest) => {
                Err(usage_error("Ed25519 signs the message itself: use ed25519ph to sign its digest"))
            }
            (Self::Ed25519ph(HashName::Sha512), _) => {
                let params = Params::Eddsa { prehash: true, context: Blob::new() };
                Ok(Mechanism { kind: MechanismType::EDDSA, params })
            }
            (Self::Ed25519ph(_), _) => Err(usage_error(
                "Ed25519ph uses only SHA-512: pass --hash-function sha512, or omit the option",
            )),
        }
    }

    fn advice_for_long_data(self, data_type: DataType) -> &'static str {
        match self {
            Self::MlDsa if data_type == DataType::Raw => "sign its mu instead",
            Self::MlDsa => "mu has 64 bytes",
            Self::Ed25519 => "use ed25519ph, which signs its hash",
            Self::Ed25519ph(_) => "a SHA-512 digest has 64 bytes",
        }
    }
}

/// Parses a key filter. A filter with neither a class nor a key reference is restricted to `class`, because
/// both keys of a pair often have the same label.
fn parse_filter(key_filter: &[String], class: ObjectClass) -> Result<Filter, CliError> {
    let mut filter = Filter::parse(key_filter)?;
    if filter.reference.is_none() && !filter.template.contains(AttributeType::CLASS) {
        filter.template.set(AttributeType::CLASS, class.to_ck());
    }
    Ok(filter)
}

/// Returns the mechanism that combines a signature algorithm with a hash function.
fn digest_mechanism(algorithm: Algorithm, hash: Hash, pss: Option<Pss>) -> Result<Mechanism, CliError> {
    let spec = MECHANISMS
        .iter()
        .find(|spec| spec.algorithm == algorithm && spec.hash == Some(hash))
        .ok_or_else(|| CliError::new(ErrorCode::Internal, format!("no mechanism has {hash:?}")))?;

    let params = pss.map_or(Params::None, |pss| {
        let (mgf, salt) = pss.with_defaults(hash);
        Params::Pss { hash, mgf, salt }
    });
    Ok(Mechanism { kind: spec.kind, params })
}

/// Reads the data and hashes it, unless `--data-type` says that the data is already a digest.
fn read_digest(message: &Message, hash: Hash) -> Result<Blob, CliError> {
    let data = read_data(&message.data)?;

    match message.data_type {
        DataType::Raw => Ok(Blob::from(digest(hash, &[&data]))),
        DataType::Digest if data.len() == hash.len() => Ok(data),
        DataType::Digest => Err(usage_error(format!(
            "the digest has {} bytes, but --hash-function {} produces {}: if the data is the message \
             itself, omit --data-type",
            data.len(),
            format!("{hash:?}").to_lowercase(),
            hash.len()
        ))),
    }
}

/// Returns the decoded value of `--data`, or the content of the file that `--data-path` names.
fn read_data(option: &DataOption) -> Result<Blob, CliError> {
    if let Some(text) = &option.data {
        return from_base64(text).ok_or_else(|| {
            usage_error("--data isn't base64: to pass raw bytes, put them in a file and use --data-path")
        });
    }

    match &option.data_path {
        Some(path) => files::read_data(path),
        None => Err(usage_error("there is no data: pass --data or --data-path")),
    }
}

fn usage_error(message: impl Into<String>) -> CliError {
    CliError::new(ErrorCode::Usage, message)
}
