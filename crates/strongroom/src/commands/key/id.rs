//! Gives new keys a `CKA_ID`. Clients select keys by it, and find a private key's public key and certificate.
//! With the empty default of PKCS#11, they would take those of another pair.

use strongroom_crypto::Key;
use strongroom_crypto::digest::digest;
use strongroom_crypto::x509::Certificate;
use strongroom_model::{AttributeType as A, Attributes, Blob, Hash, ObjectInfo, Profile, ReturnCode, Value};
use strongroom_wire::Request;

use super::file;
use crate::error::CliError;
use crate::session::Session;

/// The length of an ID in bytes. It only tells keys apart, and people type it.
const LEN: usize = 8;

/// Gives the templates of a generated key or pair one ID: the one that the user has given, or a random one.
pub(super) fn for_generated(session: &Session, templates: &mut [&mut Attributes]) -> Result<(), CliError> {
    if !is_wanted(session)? {
        return Ok(());
    }

    let given = templates.iter().find_map(|template| template.get(A::ID)).cloned();
    let id = given.unwrap_or_else(|| Value::Bytes(random()));
    for template in templates.iter_mut().filter(|template| !template.contains(A::ID)) {
        template.set(A::ID, id.clone());
    }
    Ok(())
}

/// Gives the template of an imported key an ID, which is the same for both halves of a pair.
pub(super) fn for_imported(session: &Session, template: &mut Attributes, key: &Key) -> Result<(), CliError> {
    if is_wanted(session)? && !template.contains(A::ID) {
        template.set(A::ID, Value::Bytes(of_public_key(&key.public_key_info()?)));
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
    let [id, public_key] = file::bytes(session, key, [A::ID, A::PUBLIC_KEY_INFO])?;
    if !id.is_empty() {
        return Ok(());
    }

    let id = if public_key.is_empty() { random() } else { of_public_key(&public_key) };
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

pub(crate) fn random() -> Blob {
    strongroom_crypto::random::blob(LEN)
}

/// Returns the ID of an issuer's certificate. It differs from that of the issuer's key, so that no client
/// pairs the two.
pub(crate) fn of_certificate(certificate: &Certificate) -> Blob {
    Blob::from(&certificate.fingerprint()[..LEN])
}

pub(crate) fn of_public_key(info: &[u8]) -> Blob {
    Blob::from(&digest(Hash::Sha256, &[info])[..LEN])
}
