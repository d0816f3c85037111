//! Gives new keys a `CKA_ID`. Clients select keys by it, and find a private key's public key and certificate.
//! With the empty default of PKCS#11, they would take those of another pair.

use strongroom_crypto::Key;
use strongroom_model::{AttributeType as A, Attributes, ObjectInfo, Profile, ReturnCode, Value};
use strongroom_wire::Request;

use super::generate_file;
use crate::attributes::key_id;
use crate::error::CliError;
use crate::session::Session;

/// Gives the templates of a generated key or pair one ID: the one that the user has given, or a random one.
pub(super) fn for_generated(session: &Session, templates: &mut [&mut Attributes]) -> Result<(), CliError> {
    if !is_wanted(session)? {
        return Ok(());
    }

    let given = templates.iter().find_map(|template| template.get(A::ID)).cloned();
    let id = given.unwrap_or_else(|| Value::Bytes(key_id::random()));
    for template in templates.iter_mut().filter(|template| !template.contains(A::ID)) {
        template.set(A::ID, id.clone());
    }
    Ok(())
}

/// Gives the template of an imported key an ID, which is the same for both halves of a pair.
pub(super) fn for_imported(session: &Session, template: &mut Attributes, key: &Key) -> Result<(), CliError> {
    if is_wanted(session)? && !template.contains(A::ID) {
        template.set(A::ID, Value::Bytes(key_id::from_public_key(&key.public_key_info()?)));
    }
    Ok(())
}

/// Gives a key an ID after it was unwrapped. Only then is its public key known, and whether the unwrapping
/// key's `CKA_UNWRAP_TEMPLATE` has an ID.
pub(super) fn for_unwrapped(
    session: &Session,
    template: &Attributes,
    key: &ObjectInfo,
) -> Result<(), CliError> {
    if !is_wanted(session)? || template.contains(A::ID) {
        return Ok(());
    }
    let [id, public_key] = generate_file::bytes(session, key, [A::ID, A::PUBLIC_KEY_INFO])?;
    if !id.is_empty() {
        return Ok(());
    }

    let id = if public_key.is_empty() { key_id::random() } else { key_id::from_public_key(&public_key) };
    let request = Request::SetAttributes {
        handle: key.handle,
        template: Attributes::new().with(A::ID, Value::Bytes(id)),
    };
    match session.try_call_for_object(key.handle, &request) {
        Ok(_) => Ok(()),
        // The user has asked for a key that can't be modified.
        Err(error) if error.code == ReturnCode::ACTION_PROHIBITED => Ok(()),
        Err(error) => {
            Err(CliError::from(error)
                .after_success(&format!("the key {} was unwrapped", key.handle.reference())))
        }
    }
}

/// On CloudHSM, the ID stays empty.
fn is_wanted(session: &Session) -> Result<bool, CliError> {
    Ok(session.profile_settings()?.profile != Profile::CloudHsm)
}
