//! `strongroom key import`.

use strongroom_crypto::{Key, from_pkcs8, from_public_key_info};
use strongroom_model::{
    AttributeType as A, Attributes, Blob, Hash, KeyType, Mechanism, MechanismType, ObjectClass, ObjectInfo,
    Params, ReturnCode, Role, Value,
};
use strongroom_wire::{Extras, Operation, Request};

use super::template::{self, KeyOrigin};
use super::{file, find_one, made};
use crate::args::{Import, KeyTypeClass, NewKeyArgs};
use crate::attributes::Filter;
use crate::error::{CliError, ErrorCode};
use crate::key_file::KeyFile;
use crate::output::Output;
use crate::session::{Session, SessionManager};

/// The mechanism that wraps a private key under an AES key. It accepts any length (RFC 5649).
const BY: MechanismType = MechanismType::AES_KEY_WRAP_KWP;

/// Imports a key from a file.
pub(super) fn run(
    sessions: &SessionManager,
    Import::Pem { new_key, path, key_type_class, wrapping_filter }: &Import,
) -> Result<Output, CliError> {
    let file = KeyFile::read(path)?;
    match key_type_class.class() {
        ObjectClass::PublicKey => public(sessions, new_key, *key_type_class, &file),
        ObjectClass::PrivateKey => private(sessions, new_key, *key_type_class, &file, wrapping_filter),
        _ => Err(CliError::new(
            ErrorCode::Usage,
            "a PEM file can't hold a secret key: set --key-type-class to ec-public, rsa-public, \
             ec-private or rsa-private",
        )),
    }
}

fn public(
    sessions: &SessionManager,
    new_key: &NewKeyArgs,
    kind: KeyTypeClass,
    file: &KeyFile,
) -> Result<Output, CliError> {
    let (key_type, material) = from_public_key_info(&file.public_key()?)?;
    expect(key_type, kind, file)?;
    let mut template = template::of(sessions, new_key, ObjectClass::PublicKey, key_type, KeyOrigin::Create)?
        .with(A::CLASS, ObjectClass::PublicKey.to_ck())
        .with(A::KEY_TYPE, key_type.to_ck());
    for (attribute, value) in material {
        template.set(attribute, value);
    }
    let session = sessions.login(&new_key.access, Role::CryptoUser)?;
    made("Imported", &session, session.call_with(None, &Extras::default(), &Request::Create { template })?)
}

fn private(
    sessions: &SessionManager,
    new_key: &NewKeyArgs,
    kind: KeyTypeClass,
    file: &KeyFile,
    wrapping_filter: &[String],
) -> Result<Output, CliError> {
    let der = file.private_key()?;
    let (key_type, _) = from_pkcs8(&der)?;
    expect(key_type, kind, file)?;
    if wrapping_filter.is_empty() {
        return Err(CliError::new(
            ErrorCode::Usage,
            "a private key is imported under a wrapping key: name an AES key with encrypt=true and \
             unwrap=true, or an RSA private key with unwrap=true, with --wrapping-filter",
        ));
    }
    let template: Attributes =
        template::of(sessions, new_key, ObjectClass::PrivateKey, key_type, KeyOrigin::Unwrap)?
            .with(A::CLASS, ObjectClass::PrivateKey.to_ck())
            .with(A::KEY_TYPE, key_type.to_ck());
    let filter = Filter::parse(wrapping_filter)?;
    let session = sessions.login(&new_key.access, Role::CryptoUser)?;
    let wrapping = find_one(&session, &filter, "so there is nothing to wrap the private key with")?;
    let (mechanism, wrapped) = match wrapping.key_type {
        Some(KeyType::Aes) => by_aes(&session, &wrapping, &der)?,
        Some(KeyType::Rsa) => by_rsa(&session, &wrapping, &der)?,
        _ => {
            return Err(CliError::new(
                ErrorCode::Key,
                "the wrapping key must be an AES key with encrypt=true and unwrap=true, or an RSA \
                 private key with unwrap=true",
            ));
        }
    };
    let request = Request::Unwrap { mechanism, unwrapping: wrapping.handle, wrapped, template };
    made("Imported", &session, session.call_with(Some(wrapping.handle), &Extras::default(), &request)?)
}

fn by_aes(session: &Session, wrapping: &ObjectInfo, der: &Blob) -> Result<(Mechanism, Blob), CliError> {
    let mechanism = Mechanism::plain(BY);
    let operation = Operation { key: wrapping.handle, mechanism: mechanism.clone(), data: der.clone() };
    let encrypted = session.call_about(wrapping.handle, &Request::Encrypt(operation));
    let wrapped = encrypted.map_err(with_remedy)?.into_bytes()?;
    Ok((mechanism, wrapped))
}

/// Adds what to do under profiles whose AES key wrap takes only keys, not data.
fn with_remedy(error: CliError) -> CliError {
    match error.is_refusal(ReturnCode::MECHANISM_INVALID) {
        true => error.then("Name an RSA private key with unwrap=true in --wrapping-filter"),
        false => error,
    }
}

/// Wraps a private key under the public key of an RSA private key, whose attributes include the public key.
fn by_rsa(session: &Session, wrapping: &ObjectInfo, der: &Blob) -> Result<(Mechanism, Blob), CliError> {
    let [modulus, exponent] = file::bytes(session, wrapping, [A::MODULUS, A::PUBLIC_EXPONENT])?;
    let attributes = Attributes::new()
        .with(A::MODULUS, Value::Bytes(modulus))
        .with(A::PUBLIC_EXPONENT, Value::Bytes(exponent));
    let public = Key::from_attributes(ObjectClass::PublicKey, KeyType::Rsa, &attributes)?;
    let params =
        Params::RsaAesWrap { key_len: 32, hash: Hash::Sha256, mgf: Hash::Sha256, label: Blob::new() };
    let mechanism = Mechanism { kind: MechanismType::RSA_AES_KEY_WRAP, params };
    let wrapped = strongroom_crypto::wrap(&public, &mechanism, der)?;
    Ok((mechanism, wrapped))
}

/// Refuses a file with another type of key than the option says. AWS CloudHSM calls keys on Edwards curves EC keys, too.
fn expect(key_type: KeyType, kind: KeyTypeClass, file: &KeyFile) -> Result<(), CliError> {
    let is_ec =
        matches!(key_type, KeyType::EcEdwards | KeyType::EcMontgomery) && kind.key_type() == KeyType::Ec;
    if key_type == kind.key_type() || is_ec {
        return Ok(());
    }
    let (has, said) =
        (crate::attributes::key_type_name(key_type), crate::attributes::key_type_name(kind.key_type()));
    Err(CliError::new(
        ErrorCode::FileContent,
        format!("{} has a key of type {has}, but --key-type-class says {said}", file.path()),
    ))
}
