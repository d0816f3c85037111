//! Assigns a `CKA_ID` to new keys for which the user hasn't specified an ID.
//!
//! PKCS#11 clients select keys by ID, and use the ID to find the public key and the certificate that belong
//! to a private key. With PKCS#11's default, an empty ID, they could pick the objects of a different pair.

use strongroom_crypto::Key;
use strongroom_model::{AttributeType as A, Attributes, ObjectInfo, Profile, ReturnCode, Value};
use strongroom_wire::Request;

use super::read_byte_attributes;
use crate::attributes::key_id;
use crate::error::CliError;
use crate::session::Session;

/// Adds the same ID to each template that has none. If the user has specified an ID for one half of a pair,
/// that ID is used. Otherwise, the ID is random.
pub(super) fn add_to_generated(session: &Session, templates: &mut [&mut Attributes]) -> Result<(), CliError> {
    if !assigns_ids(session)? {
        return Ok(());
    }

    let specified = templates.iter().find_map(|template| template.get(A::ID)).cloned();
    let id = specified.unwrap_or_else(|| Value::Bytes(key_id::random()));
    for template in templates.iter_mut().filter(|template| !template.contains(A::ID)) {
        template.set(A::ID, id.clone());
    }
    Ok(())
}

/// Adds an ID to the template of an imported key. The ID is derived from the public key, so both halves of a
/// pair get the same ID even if they are imported separately.
pub(super) fn add_to_imported(
    session: &Session,
    template: &mut Attributes,
    key: &Key,
) -> Result<(), CliError> {
    if assigns_ids(session)? && !template.contains(A::ID) {
        template.set(A::ID, Value::Bytes(key_id::from_public_key(&key.public_key_info()?)));
    }
    Ok(())
}

/// Assigns an ID to a key that has just been unwrapped with `template`, unless the key already has one.
///
/// The ID can't be part of the template. Until the key is unwrapped, the command knows neither the public key
/// from which to derive the ID, nor whether the unwrapping key's `CKA_UNWRAP_TEMPLATE` supplies an ID.
pub(super) fn set_on_unwrapped(
    session: &Session,
    template: &Attributes,
    key: &ObjectInfo,
) -> Result<(), CliError> {
    if !assigns_ids(session)? || template.contains(A::ID) {
        return Ok(());
    }
    let [existing_id, public_key] = read_byte_attributes(session, key, [A::ID, A::PUBLIC_KEY_INFO])?;
    if !existing_id.is_empty() {
        return Ok(());
    }

    let id = if public_key.is_empty() { key_id::random() } else { key_id::from_public_key(&public_key) };
    let request = Request::SetAttributes {
        handle: key.handle,
        template: Attributes::new().with(A::ID, Value::Bytes(id)),
    };

    match session.try_call_for_object(key.handle, &request) {
        Ok(_) => Ok(()),
        // The user has requested an unmodifiable key. That isn't an error, and the key keeps its empty ID.
        Err(error) if error.code == ReturnCode::ACTION_PROHIBITED => Ok(()),
        Err(error) => {
            let completed_step = format!("the key {} was unwrapped", key.handle.reference());
            Err(CliError::from(error).after_success(&completed_step))
        }
    }
}

/// Returns whether new keys get an ID automatically. With the `cloudhsm` profile, the ID stays empty, as it
/// does on AWS CloudHSM.
fn assigns_ids(session: &Session) -> Result<bool, CliError> {
    Ok(session.profile_settings()?.profile != Profile::CloudHsm)
}
