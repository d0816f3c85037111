//! `strongroom key import pem`.

use std::path::Path;

use clap::ValueEnum;
use strongroom_crypto::{Key, from_pkcs8, from_public_key_info};
use strongroom_model::{
    AttributeType as A, Attributes, Blob, Hash, KeyType, Mechanism, MechanismType, ObjectClass, ObjectInfo,
    Params, Quirk, ReturnCode, Role, Value,
};
use strongroom_seed::KeyFile;
use strongroom_wire::{Extras, Operation, Request};

use super::template::{self, KeyOrigin};
use super::{find_one, generate_file, id, made};
use crate::args::{KeyTypeClass, NewKeyArgs};
use crate::attributes::Filter;
use crate::error::{CliError, ErrorCode};
use crate::output::Output;
use crate::session::{Session, SessionManager};
use crate::system::files::read_key_file;

pub(super) const VERB: &str = "Imported";
/// The mechanism that wraps a private key under an AES key. It accepts any length (RFC 5649).
const BY: MechanismType = MechanismType::AES_KEY_WRAP_KWP;

/// Imports a key from a file.
pub(super) fn run(
    sessions: &SessionManager,
    new_key: &NewKeyArgs,
    path: &Path,
    key_type_class: Option<KeyTypeClass>,
    wrapping_filter: &[String],
) -> Result<Output, CliError> {
    let file = read_key_file(path)?;
    let found = if file.is_public() { ObjectClass::PublicKey } else { ObjectClass::PrivateKey };
    let class = key_type_class.map_or(found, KeyTypeClass::class);
    let (parsed, to_wrap) = match class {
        ObjectClass::PublicKey => (from_public_key_info(&file.public_key()?), None),
        ObjectClass::PrivateKey => {
            let der = file.private_key()?;
            (from_pkcs8(&der), (!wrapping_filter.is_empty()).then_some(der))
        }
        _ => {
            let message = "a PEM file can't hold a secret key: use `strongroom key import file` with --type, such as aes:32";
            return Err(CliError::new(ErrorCode::Usage, message));
        }
    };
    let (key_type, material) = parsed.map_err(|error| file.unusable(&error))?;
    if let Some(kind) = key_type_class {
        expect(key_type, kind, &file)?;
    }
    let origin = if to_wrap.is_some() { KeyOrigin::Unwrap } else { KeyOrigin::Create };
    let template = template::of(sessions, new_key, class, key_type, origin)?;
    let session = sessions.login(&new_key.access, Role::CryptoUser)?;

    let mut template =
        template.for_session(&session)?.with(A::CLASS, class.to_ck()).with(A::KEY_TYPE, key_type.to_ck());
    if let Some(der) = to_wrap {
        let key = by_unwrapping(&session, wrapping_filter, &der, template)?;
        return made(VERB, &session, &key, &new_key.attributes);
    }
    if class == ObjectClass::PrivateKey && session.imitates_cloudhsm_cli()? {
        let why = "cloudhsm-cli imports only public keys from files, and private keys must be unwrapped: name an RSA \
                   private key with unwrap=true in --wrapping-filter";
        return Err(CliError::new(ErrorCode::Usage, format!("{why}; {}", Quirk::VendorCli.remedy())));
    }

    // The node reports a key that can't be parsed.
    if let Ok(key) = Key::from_attributes(class, key_type, &material) {
        id::for_imported(&session, &mut template, &key)?;
    }
    for (attribute, value) in material {
        template.set(attribute, value);
    }
    let key =
        session.call_with_extras(None, &Extras::default(), &Request::Create { template })?.into_object()?;
    made(VERB, &session, &key, &new_key.attributes)
}

/// Imports a private key under a wrapping key, whose `CKA_UNWRAP_TEMPLATE` then applies.
fn by_unwrapping(
    session: &Session,
    wrapping_filter: &[String],
    der: &Blob,
    template: Attributes,
) -> Result<ObjectInfo, CliError> {
    let filter = Filter::parse(wrapping_filter)?;
    let wrapping = find_one(session, &filter, "so there is nothing to wrap the private key with")?;
    let (mechanism, wrapped) = match wrapping.key_type {
        Some(KeyType::Aes) => by_aes(session, &wrapping, der)?,
        Some(KeyType::Rsa) => by_rsa(session, &wrapping, der)?,
        _ => {
            return Err(CliError::new(
                ErrorCode::Key,
                "the wrapping key must be an AES key with encrypt=true and unwrap=true, or an RSA \
                 private key with unwrap=true",
            ));
        }
    };
    let request =
        Request::Unwrap { mechanism, unwrapping: wrapping.handle, wrapped, template: template.clone() };
    let key = session.call_with_extras(Some(wrapping.handle), &Extras::default(), &request)?.into_object()?;
    id::for_unwrapped(session, &template, &key)?;
    Ok(key)
}

fn by_aes(session: &Session, wrapping: &ObjectInfo, der: &Blob) -> Result<(Mechanism, Blob), CliError> {
    let mechanism = Mechanism::plain(BY);
    let operation = Operation { key: wrapping.handle, mechanism: mechanism.clone(), data: der.clone() };
    let encrypted = session.call_for_object(wrapping.handle, &Request::Encrypt(operation));
    let wrapped = encrypted.map_err(with_remedy)?.into_bytes()?;
    Ok((mechanism, wrapped))
}

/// Adds what to do under profiles whose AES key wrap takes only keys, not data.
fn with_remedy(error: CliError) -> CliError {
    match error.has_return_code(ReturnCode::MECHANISM_INVALID) {
        true => error.with_advice("Name an RSA private key with unwrap=true in --wrapping-filter"),
        false => error,
    }
}

/// Wraps a private key under the public key of an RSA private key, whose attributes include the public key.
fn by_rsa(session: &Session, wrapping: &ObjectInfo, der: &Blob) -> Result<(Mechanism, Blob), CliError> {
    let [modulus, exponent] = generate_file::bytes(session, wrapping, [A::MODULUS, A::PUBLIC_EXPONENT])?;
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
    let is_ec = matches!(key_type, KeyType::EcEdwards | KeyType::EcMontgomery);
    let fits = |kind: KeyTypeClass| kind.key_type() == key_type || (is_ec && kind.key_type() == KeyType::Ec);
    if fits(kind) {
        return Ok(());
    }
    let (has, said) =
        (crate::attributes::key_type_name(key_type), crate::attributes::key_type_name(kind.key_type()));
    let mut kinds = KeyTypeClass::value_variants().iter();
    let fitting = kinds
        .find(|other| other.class() == kind.class() && fits(**other))
        .and_then(ValueEnum::to_possible_value);
    let remedy =
        fitting.map_or_else(|| "leave it out".to_owned(), |value| format!("set it to {}", value.get_name()));
    Err(CliError::new(
        ErrorCode::FileContent,
        format!("{} has a key of type {has}, but --key-type-class says {said}: {remedy}", file.path()),
    ))
}
