//! `strongroom crypto ...`.

use serde_json::json;
use strongroom_crypto::digest::digest;
use strongroom_crypto::x509::ecdsa_numbers;
use strongroom_model::{
    Algorithm, AttributeType, Blob, Error, Handle, Hash, KeyType, MECHANISMS, Mechanism, MechanismType,
    ObjectClass, ObjectInfo, Params, ReturnCode, Role, limits,
};
use strongroom_wire::{Operation, Request};

use super::key::find_one;
use crate::args::{
    Access, ApprovalOption, CryptoCommand, DataOption, DataType, HashName, Message, Pss, Sign, SignCommand,
    SignWhole, SignatureOption, Verify, VerifyCommand, VerifyWhole, WholeMessage,
};
use crate::attributes::Filter;
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, paragraph};
use crate::session::SessionManager;
use crate::tokens::{from_base64, possible_decodings, to_base64};

/// Signs data and verifies signatures. The output is that of cloudhsm-cli.
pub(crate) fn run(sessions: &SessionManager, command: &CryptoCommand) -> Result<Output, CliError> {
    match command {
        CryptoCommand::Sign(SignCommand::Ecdsa(arguments)) => {
            sign(sessions, arguments, Algorithm::Ecdsa, None)
        }
        CryptoCommand::Sign(SignCommand::RsaPkcs(arguments)) => {
            sign(sessions, arguments, Algorithm::RsaPkcs, None)
        }
        CryptoCommand::Sign(SignCommand::RsaPkcsPss { sign: arguments, pss }) => {
            sign(sessions, arguments, Algorithm::RsaPss, Some(*pss))
        }
        CryptoCommand::Sign(SignCommand::MlDsa { sign: arguments, .. }) => {
            sign_whole(sessions, arguments, Scheme::MlDsa)
        }
        CryptoCommand::Sign(SignCommand::Ed25519(arguments)) => {
            sign_whole(sessions, arguments, Scheme::Ed25519)
        }
        CryptoCommand::Sign(SignCommand::Ed25519ph { sign: arguments, prehash }) => {
            sign_whole(sessions, arguments, Scheme::Ed25519ph(prehash.hash_function))
        }
        CryptoCommand::Verify(VerifyCommand::MlDsa { verify: arguments, .. }) => {
            verify_whole(sessions, arguments, Scheme::MlDsa)
        }
        CryptoCommand::Verify(VerifyCommand::Ed25519(arguments)) => {
            verify_whole(sessions, arguments, Scheme::Ed25519)
        }
        CryptoCommand::Verify(VerifyCommand::Ed25519ph { verify: arguments, prehash }) => {
            verify_whole(sessions, arguments, Scheme::Ed25519ph(prehash.hash_function))
        }
        CryptoCommand::Verify(VerifyCommand::Ecdsa(arguments)) => {
            verify(sessions, arguments, Algorithm::Ecdsa, None)
        }
        CryptoCommand::Verify(VerifyCommand::RsaPkcs(arguments)) => {
            verify(sessions, arguments, Algorithm::RsaPkcs, None)
        }
        CryptoCommand::Verify(VerifyCommand::RsaPkcsPss { verify: arguments, pss }) => {
            verify(sessions, arguments, Algorithm::RsaPss, Some(*pss))
        }
    }
}

fn sign(
    sessions: &SessionManager,
    arguments: &Sign,
    algorithm: Algorithm,
    pss: Option<Pss>,
) -> Result<Output, CliError> {
    let message = &arguments.message;
    let filter = filter(&message.key_filter, ObjectClass::PrivateKey)?;
    let (mechanism, data) = (mechanism(algorithm, message, pss)?, digested(message)?);
    let made = SignatureInput { filter, mechanism, data, digested: true };
    signed(sessions, &arguments.access, &arguments.approval, made)
}

/// Schemes that get the whole message instead of its digest.
#[derive(Clone, Copy)]
enum Scheme {
    MlDsa,
    Ed25519,
    Ed25519ph(HashName),
}

fn sign_whole(sessions: &SessionManager, arguments: &SignWhole, scheme: Scheme) -> Result<Output, CliError> {
    let made = whole(&arguments.message, ObjectClass::PrivateKey, scheme)?;
    signed(sessions, &arguments.access, &arguments.approval, made)
}

/// The input of a signature or verification.
struct SignatureInput {
    filter: Filter,
    mechanism: Mechanism,
    data: Blob,
    digested: bool,
}

fn signed(
    sessions: &SessionManager,
    access: &Access,
    approval: &ApprovalOption,
    made: SignatureInput,
) -> Result<Output, CliError> {
    let SignatureInput { filter, mechanism, data, digested } = made;
    let (session, extras) = sessions.login_with_approval(access, Role::CryptoUser, approval)?;
    let key = usable(find_one(&session, &filter, "so nothing was signed")?, &mechanism)?;
    let request = Request::Sign { operation: Operation { key, mechanism, data }, digested };
    let signature = session.call_with_extras(Some(key), &extras, &request)?.into_bytes()?;
    let signature = to_base64(&signature);
    let name = super::key::named(&session, key);
    let text = paragraph(format!(
        "Signed with the key {name} {}. The signature in base64:",
        session.describe_login()
    ))
    .copyable(&signature);
    Ok(text.with_json(json!({"key-reference": key.reference(), "signature": signature})))
}

fn verify(
    sessions: &SessionManager,
    arguments: &Verify,
    algorithm: Algorithm,
    pss: Option<Pss>,
) -> Result<Output, CliError> {
    let message = &arguments.message;
    let filter = filter(&message.key_filter, ObjectClass::PublicKey)?;
    let (mechanism, data) = (mechanism(algorithm, message, pss)?, digested(message)?);
    let made = SignatureInput { filter, mechanism, data, digested: true };
    verified(sessions, &arguments.access, &arguments.signature, made)
}

fn verify_whole(
    sessions: &SessionManager,
    arguments: &VerifyWhole,
    scheme: Scheme,
) -> Result<Output, CliError> {
    let made = whole(&arguments.message, ObjectClass::PublicKey, scheme)?;
    verified(sessions, &arguments.access, &arguments.signature, made)
}

fn verified(
    sessions: &SessionManager,
    access: &Access,
    signature: &SignatureOption,
    made: SignatureInput,
) -> Result<Output, CliError> {
    let SignatureInput { filter, mechanism, data, digested } = made;
    let signatures = match (&signature.signature, &signature.signature_path) {
        (Some(text), _) => vec![from_base64(text).ok_or_else(|| {
            CliError::new(
                ErrorCode::Usage,
                "--signature isn't base64: give the bytes in a file with --signature-path",
            )
        })?],
        (None, Some(path)) => possible_decodings(crate::system::files::read_output(path)?, "signature"),
        (None, None) => {
            return Err(CliError::new(
                ErrorCode::Usage,
                "there is no signature: give --signature or --signature-path",
            ));
        }
    };

    let session = sessions.login(access, Role::CryptoUser)?;
    let found = find_one(&session, &filter, "so nothing was verified")?;
    let curve_bits = (found.key_type == Some(KeyType::Ec)).then_some(found.size);
    let key = usable(found, &mechanism)?;
    let operation = Operation { key, mechanism, data };

    for signature in signatures {
        // OpenSSL and Java write both numbers of ECDSA in DER.
        let numbers = curve_bits.and_then(|bits| ecdsa_numbers(&signature, bits));
        for signature in numbers.into_iter().chain([signature]) {
            let request = Request::Verify { operation: operation.clone(), digested, signature };
            match session.try_call_for_object(key, &request) {
                Ok(response) => {
                    response.into_done()?;
                    let name = super::key::named(&session, key);
                    let text = paragraph(format!("The signature is valid for the key {name}."));
                    return Ok(text.with_json(json!({"message": "Signature verified successfully"})));
                }
                Err(Error {
                    code: ReturnCode::SIGNATURE_INVALID | ReturnCode::SIGNATURE_LEN_RANGE, ..
                }) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
    Err(CliError::verbatim("Signature verification failed"))
}

/// Parses the filter for a key. Without a class in it, only keys of `class` match, because both keys of a pair often have the
/// same label.
fn filter(key_filter: &[String], class: ObjectClass) -> Result<Filter, CliError> {
    let mut filter = Filter::parse(key_filter)?;
    if filter.reference.is_none() && !filter.template.contains(AttributeType::CLASS) {
        filter.template.set(AttributeType::CLASS, class.to_ck());
    }
    Ok(filter)
}

fn mechanism(algorithm: Algorithm, message: &Message, pss: Option<Pss>) -> Result<Mechanism, CliError> {
    let hash = message.hash_function.hash();
    let spec = MECHANISMS.iter().find(|spec| (spec.algorithm, spec.hash) == (algorithm, Some(hash)));
    let kind =
        spec.ok_or_else(|| CliError::new(ErrorCode::Internal, format!("no mechanism has {hash:?}")))?.kind;
    let params = pss.map_or(Params::None, |pss| {
        let (mgf, salt) = pss.with_defaults(hash);
        Params::Pss { hash, mgf, salt }
    });
    Ok(Mechanism { kind, params })
}

/// Returns the key's handle. For Ed25519 it checks the curve, because other Edwards curves have the same mechanism.
fn usable(key: ObjectInfo, mechanism: &Mechanism) -> Result<Handle, CliError> {
    let is_other = key.key_type == Some(KeyType::EcEdwards) && key.size != ED25519_BITS;
    if mechanism.kind == MechanismType::EDDSA && is_other {
        return Err(CliError::new(
            ErrorCode::Key,
            format!(
                "the key {} isn't an Ed25519 key: add attr.curve=ed25519 to the filter",
                key.handle.reference()
            ),
        ));
    }
    Ok(key.handle)
}

/// The size of Ed25519's field in bits.
const ED25519_BITS: u32 = 255;

/// Prepares a message, or the 64 bytes of its digest, for a scheme that gets the whole message.
fn whole(message: &WholeMessage, class: ObjectClass, scheme: Scheme) -> Result<SignatureInput, CliError> {
    let mut data = read(&message.data)?;
    let (mechanism, instead) = match (scheme, message.data_type) {
        (Scheme::MlDsa, DataType::Raw) => (Mechanism::plain(MechanismType::ML_DSA), "sign its mu instead"),
        (Scheme::MlDsa, DataType::Digest) => {
            (Mechanism::plain(MechanismType::STRONGROOM_ML_DSA_EXTERNAL_MU), "mu has 64 bytes")
        }
        (Scheme::Ed25519, DataType::Raw) => {
            (Mechanism::plain(MechanismType::EDDSA), "use ed25519ph, which signs its hash")
        }
        (Scheme::Ed25519, DataType::Digest) => {
            return Err(CliError::new(
                ErrorCode::Usage,
                "Ed25519 signs the message itself: use ed25519ph to sign its digest",
            ));
        }
        (Scheme::Ed25519ph(HashName::Sha512), data_type) => {
            if data_type == DataType::Raw {
                data = Blob::from(digest(Hash::Sha512, &[&data]));
            }
            let params = Params::Eddsa { prehash: true, context: Blob::new() };
            (Mechanism { kind: MechanismType::EDDSA, params }, "a SHA-512 digest has 64 bytes")
        }
        (Scheme::Ed25519ph(_), _) => {
            return Err(CliError::new(
                ErrorCode::Usage,
                "Ed25519ph uses only SHA-512: give --hash-function sha512, or leave the option out",
            ));
        }
    };
    if data.len() > limits::MAX_DATA {
        return Err(CliError::new(
            ErrorCode::Usage,
            format!(
                "the data has {} bytes, more than the {} of one message: {instead}",
                data.len(),
                limits::MAX_DATA
            ),
        ));
    }
    let filter = filter(&message.key_filter, class)?;
    Ok(SignatureInput { filter, mechanism, data, digested: matches!(scheme, Scheme::Ed25519ph(_)) })
}

fn read(data: &DataOption) -> Result<Blob, CliError> {
    match (&data.data, &data.data_path) {
        (Some(text), _) => from_base64(text).ok_or_else(|| {
            CliError::new(ErrorCode::Usage, "--data isn't base64: give the bytes in a file with --data-path")
        }),
        (None, Some(path)) => crate::system::files::read_data(path),
        (None, None) => Err(CliError::new(ErrorCode::Usage, "there is no data: give --data or --data-path")),
    }
}

/// Returns the digest to sign. The command hashes the message itself, so the message can have any length.
fn digested(message: &Message) -> Result<Blob, CliError> {
    let data = read(&message.data)?;
    let hash: Hash = message.hash_function.hash();
    match message.data_type {
        DataType::Raw => Ok(Blob::from(digest(hash, &[&data]))),
        DataType::Digest if data.len() == hash.len() => Ok(data),
        DataType::Digest => Err(CliError::new(
            ErrorCode::Usage,
            format!(
                "the digest has {} bytes, but --hash-function {} produces {}: if the data is the message \
                 itself, leave --data-type out",
                data.len(),
                format!("{hash:?}").to_lowercase(),
                hash.len()
            ),
        )),
    }
}
