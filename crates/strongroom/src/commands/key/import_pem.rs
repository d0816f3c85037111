//! `strongroom key import pem`, which imports a public or a private key from a file.
//!
//! A key is normally created from its plaintext attributes. With `--wrapping-filter`, a private key is
//! instead wrapped, and the cluster unwraps it. That also works in clusters that forbid plaintext imports.

use std::path::Path;

use clap::ValueEnum;
use strongroom_crypto::{Key, from_pkcs8, from_public_key_info};
use strongroom_model::{
    AttributeType as A, Attributes, Blob, Hash, KeyType, Mechanism, MechanismType, ObjectClass, ObjectInfo,
    Quirk, ReturnCode, Role, Value,
};
use strongroom_seed::KeyFile;
use strongroom_wire::{Extras, Operation, Request};

use super::describe::Creation;
use super::template::{KeyOrigin, Template};
use super::wrap_mechanisms::rsa_aes_with_hashes;
use super::{find_one, id, read_byte_attributes, report_new_key};
use crate::args::{KeyTypeClass, NewKeyArgs};
use crate::attributes::{Filter, key_type_name};
use crate::error::{CliError, ErrorCode};
use crate::output::Output;
use crate::session::{Session, SessionManager};
use crate::system::files::read_key_file;

/// The key in a file.
struct ParsedKey {
    class: ObjectClass,
    key_type: KeyType,
    /// The attributes that make up the key, such as the modulus and the exponents.
    material: Attributes,
    /// The key in PKCS#8 format, if it's a private key that must be imported by unwrapping.
    pkcs8_to_wrap: Option<Blob>,
}

/// Imports the key in the file at `path`.
pub(super) fn run(
    sessions: &SessionManager,
    new_key: &NewKeyArgs,
    path: &Path,
    key_type_class: Option<KeyTypeClass>,
    wrapping_filter: &[String],
) -> Result<Output, CliError> {
    let file = read_key_file(path)?;
    let has_wrapping_key = !wrapping_filter.is_empty();
    let parsed = parse_key(&file, key_type_class, has_wrapping_key)?;
    let ParsedKey { class, key_type, .. } = parsed;

    let origin = if parsed.pkcs8_to_wrap.is_some() { KeyOrigin::Unwrap } else { KeyOrigin::Create };
    let template = Template::from_args(sessions, new_key, class, key_type, origin)?;
    let session = sessions.login(&new_key.access, Role::CryptoUser)?;
    let template =
        template.for_session(&session)?.with(A::CLASS, class.to_ck()).with(A::KEY_TYPE, key_type.to_ck());

    let key = match &parsed.pkcs8_to_wrap {
        Some(pkcs8) => import_by_unwrapping(&session, wrapping_filter, pkcs8, template)?,
        None => import_plaintext(&session, parsed, template)?,
    };
    report_new_key(Creation::Imported, &session, &key, &new_key.attributes)
}

/// Parses the key in `file`. If `--key-type-class` is given, that option selects the public or the private
/// key, and the key's type must match the option.
fn parse_key(
    file: &KeyFile,
    key_type_class: Option<KeyTypeClass>,
    has_wrapping_key: bool,
) -> Result<ParsedKey, CliError> {
    let class_in_file = if file.is_public() { ObjectClass::PublicKey } else { ObjectClass::PrivateKey };
    let class = key_type_class.map_or(class_in_file, KeyTypeClass::class);

    let (parse_result, pkcs8_to_wrap) = match class {
        ObjectClass::PublicKey => (from_public_key_info(&file.public_key()?), None),
        ObjectClass::PrivateKey => {
            let pkcs8 = file.private_key()?;
            (from_pkcs8(&pkcs8), has_wrapping_key.then_some(pkcs8))
        }
        _ => {
            let message = "a PEM file can't hold a secret key: use `strongroom key import file` with --type, \
                           such as aes:32";
            return Err(CliError::new(ErrorCode::Usage, message));
        }
    };
    let (key_type, material) = parse_result.map_err(|error| file.unusable(&error))?;

    if let Some(expected) = key_type_class {
        check_key_type(key_type, expected, file)?;
    }
    Ok(ParsedKey { class, key_type, material, pkcs8_to_wrap })
}

/// Fails if the type of the key in `file` contradicts `--key-type-class`. The error suggests a matching
/// value.
fn check_key_type(actual: KeyType, expected: KeyTypeClass, file: &KeyFile) -> Result<(), CliError> {
    if matches_type(expected, actual) {
        return Ok(());
    }

    let suggestion = KeyTypeClass::value_variants()
        .iter()
        .find(|candidate| candidate.class() == expected.class() && matches_type(**candidate, actual))
        .and_then(ValueEnum::to_possible_value);
    let advice = match suggestion {
        Some(value) => format!("set it to {}", value.get_name()),
        None => "omit it".to_owned(),
    };

    let message = format!(
        "{} contains a key of type {}, but --key-type-class says {}: {advice}",
        file.path(),
        key_type_name(actual),
        key_type_name(expected.key_type())
    );
    Err(CliError::new(ErrorCode::FileContent, message))
}

/// Returns whether a value of `--key-type-class` covers a key type. AWS CloudHSM counts keys on Edwards
/// curves as EC keys, and Montgomery curves are treated the same way.
fn matches_type(option: KeyTypeClass, key_type: KeyType) -> bool {
    let counts_as_ec = matches!(key_type, KeyType::EcEdwards | KeyType::EcMontgomery);
    option.key_type() == key_type || (counts_as_ec && option.key_type() == KeyType::Ec)
}

/// Creates a key by sending its material to the cluster as attributes.
fn import_plaintext(
    session: &Session,
    key: ParsedKey,
    mut template: Attributes,
) -> Result<ObjectInfo, CliError> {
    if key.class == ObjectClass::PrivateKey && session.imitates_cloudhsm_cli()? {
        let reason = "cloudhsm-cli imports only public keys from files, and private keys must be unwrapped: \
                      select an RSA private key that has unwrap=true with --wrapping-filter";
        return Err(CliError::new(ErrorCode::Usage, format!("{reason}; {}", Quirk::VendorCli.hint())));
    }

    // If the material is invalid, no ID can be derived. The request is sent anyway, and the node rejects it.
    if let Ok(valid_key) = Key::from_attributes(key.class, key.key_type, &key.material) {
        id::add_to_imported(session, &mut template, &valid_key)?;
    }
    for (attribute, value) in key.material {
        template.set(attribute, value);
    }

    let response = session.call_with_extras(None, &Extras::default(), &Request::Create { template })?;
    Ok(response.into_object()?)
}

/// Wraps a private key under the key that matches `wrapping_filter`, and has the cluster unwrap the result.
/// The wrapping key's `CKA_UNWRAP_TEMPLATE` applies to the new key.
fn import_by_unwrapping(
    session: &Session,
    wrapping_filter: &[String],
    pkcs8: &Blob,
    template: Attributes,
) -> Result<ObjectInfo, CliError> {
    let filter = Filter::parse(wrapping_filter)?;
    let wrapping_key = find_one(session, &filter, "so there is nothing to wrap the private key with")?;
    let (mechanism, wrapped) = match wrapping_key.key_type {
        Some(KeyType::Aes) => wrap_with_aes(session, &wrapping_key, pkcs8)?,
        Some(KeyType::Rsa) => wrap_with_rsa(session, &wrapping_key, pkcs8)?,
        _ => {
            let message = "the wrapping key must be an AES key with encrypt=true and unwrap=true, or an RSA \
                           private key with unwrap=true";
            return Err(CliError::new(ErrorCode::Key, message));
        }
    };

    let unwrapping = wrapping_key.handle;
    let request = Request::Unwrap { mechanism, unwrapping, wrapped, template: template.clone() };
    let key = session.call_with_extras(Some(unwrapping), &Extras::default(), &request)?.into_object()?;
    id::set_on_unwrapped(session, &template, &key)?;
    Ok(key)
}

/// Has the cluster encrypt a private key with AES key wrap with padding (RFC 5649), which accepts any length.
fn wrap_with_aes(session: &Session, key: &ObjectInfo, pkcs8: &Blob) -> Result<(Mechanism, Blob), CliError> {
    let mechanism = Mechanism::plain(MechanismType::AES_KEY_WRAP_KWP);
    let operation = Operation { key: key.handle, mechanism: mechanism.clone(), data: pkcs8.clone() };

    match session.call_for_object(key.handle, &Request::Encrypt(operation)) {
        Ok(response) => Ok((mechanism, response.into_bytes()?)),
        // Some profiles don't allow this mechanism in an encryption request, so the advice is to use RSA.
        Err(error) if error.has_return_code(ReturnCode::MECHANISM_INVALID) => {
            Err(error.with_advice("Select an RSA private key that has unwrap=true with --wrapping-filter"))
        }
        Err(error) => Err(error),
    }
}

/// Wraps a private key locally, under the public half of the RSA private key `key`. The public half is read
/// from the private key's attributes.
fn wrap_with_rsa(session: &Session, key: &ObjectInfo, pkcs8: &Blob) -> Result<(Mechanism, Blob), CliError> {
    let [modulus, exponent] = read_byte_attributes(session, key, [A::MODULUS, A::PUBLIC_EXPONENT])?;
    let attributes = Attributes::new()
        .with(A::MODULUS, Value::Bytes(modulus))
        .with(A::PUBLIC_EXPONENT, Value::Bytes(exponent));
    let public_key = Key::from_attributes(ObjectClass::PublicKey, KeyType::Rsa, &attributes)?;

    let mechanism = rsa_aes_with_hashes(Hash::Sha256, Hash::Sha256);
    let wrapped = strongroom_crypto::wrap(&public_key, &mechanism, pkcs8)?;
    Ok((mechanism, wrapped))
}
