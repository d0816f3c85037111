//! Warns about keys of other users that have the same label or ID as a key of the logged-in user.
//!
//! PKCS#11 clients select keys by label or ID, so such duplicates can make a client use the wrong key. To
//! limit that risk, the cluster can *hide* the other user's key from the user's searches.

use strongroom_model::{AttributeType as A, Attributes, ObjectClass, ObjectInfo, Profile, UserName};

use super::read_byte_attributes;
use super::search::{find_hidden, find_visible, is_same_pair};
use crate::attributes::{Filter, class_name};
use crate::error::CliError;
use crate::output::warn;
use crate::session::Session;

/// The maximum number of keys that a message lists.
const MAX_LISTED_KEYS: usize = 5;

/// Prints a warning that lists the `hidden` keys, which a search has omitted although they match its filter.
/// Prints nothing if there are none.
pub(super) fn warn_of_hidden(session: &Session, hidden: &[ObjectInfo]) {
    if hidden.is_empty() {
        return;
    }

    warn(format!(
        "other users' keys were omitted, because you have keys with the same label or ID: {}. To select \
         one, use the filter key-reference=...",
        describe_keys(session, hidden)
    ));
}

/// Prints a warning if another user has a public key that shares its label or ID with `key`, but belongs to a
/// different pair. If `key` has just been shared with a `recipient`, only that user's keys are considered.
pub(super) fn warn_of_collisions(session: &Session, key: &ObjectInfo, recipient: Option<&UserName>) {
    match colliding_keys(session, key, recipient) {
        Ok(colliding) if colliding.is_empty() => {}
        Ok(colliding) => warn(format!(
            "a different key has the same label or ID: {}. A client may get the wrong key, or none. Change \
             one of them with `strongroom key set-attribute`",
            describe_keys(session, &colliding)
        )),
        // The command has already changed the key, so a failed comparison must not make the command fail.
        Err(error) => warn(format!(
            "the key couldn't be checked for a label or ID that other users' keys have too: {error}"
        )),
    }
}

/// Lists the references of the first few keys. For another user's key, the class and the owner are added.
pub(super) fn describe_keys(session: &Session, keys: &[ObjectInfo]) -> String {
    let mut descriptions = Vec::new();
    for key in keys.iter().take(MAX_LISTED_KEYS) {
        let reference = key.handle.reference();
        descriptions.push(match foreign_owner(session, key) {
            Ok(Some(owner)) => {
                format!("{reference} ({} of {owner})", class_name(key.class).replace('-', " "))
            }
            Ok(None) | Err(_) => reference,
        });
    }

    if keys.len() > MAX_LISTED_KEYS {
        descriptions.push("...".to_owned());
    }
    descriptions.join(", ")
}

/// Returns the keys that [`warn_of_collisions`] reports. The result is empty for secret keys, for session
/// keys, and with the `cloudhsm` profile.
fn colliding_keys(
    session: &Session,
    key: &ObjectInfo,
    recipient: Option<&UserName>,
) -> Result<Vec<ObjectInfo>, CliError> {
    let is_asymmetric = matches!(key.class, ObjectClass::PublicKey | ObjectClass::PrivateKey);
    if !is_asymmetric || !key.token || session.profile_settings()?.profile == Profile::CloudHsm {
        return Ok(Vec::new());
    }

    let mut colliding = Vec::new();
    for candidate in public_keys_with_same_label_or_id(session, key)? {
        let Some(owner) = foreign_owner(session, &candidate)? else { continue };
        if recipient.is_none_or(|recipient| *recipient == owner) && !is_same_pair(session, key, &candidate)? {
            colliding.push(candidate);
        }
    }
    Ok(colliding)
}

/// Finds the public keys that have the label or the ID of `key`, including keys that are hidden from the
/// user's searches. An empty label or ID matches nothing.
fn public_keys_with_same_label_or_id(
    session: &Session,
    key: &ObjectInfo,
) -> Result<Vec<ObjectInfo>, CliError> {
    let mut keys = Vec::new();
    let types = [A::LABEL, A::ID];
    for (attribute, value) in types.into_iter().zip(read_byte_attributes(session, key, types)?) {
        if value.is_empty() {
            continue;
        }

        let template =
            Attributes::new().with(A::CLASS, ObjectClass::PublicKey.to_ck()).with(attribute, &value[..]);
        let filter = Filter { reference: None, template };
        keys.extend(find_visible(session, &filter)?);
        keys.extend(find_hidden(session, &filter)?);
    }

    keys.sort_by_key(|key| key.handle);
    keys.dedup_by_key(|key| key.handle);
    Ok(keys)
}

/// Returns the owner of a key, or `None` if the key has no owner or belongs to the logged-in user.
pub(super) fn foreign_owner(session: &Session, key: &ObjectInfo) -> Result<Option<UserName>, CliError> {
    let user = session.require_login()?.user;
    Ok(session.ownership(key.handle)?.owner.filter(|owner| *owner != user))
}
