//! Warnings about other users' keys with the same label or ID.

use strongroom_model::{AttributeType as A, Attributes, ObjectClass, ObjectInfo, Profile, UserName};

use super::generate_file::bytes;
use super::search::{are_one_pair, find_hidden, find_visible};
use crate::attributes::{Filter, class_name};
use crate::error::CliError;
use crate::output::warn;
use crate::session::Session;

/// The most keys that a message names.
const MAX_NAMED: usize = 5;

/// Names the keys that match a filter, but that the cluster hides from the user.
pub(super) fn warn_of_hidden(session: &Session, hidden: &[ObjectInfo]) {
    if !hidden.is_empty() {
        warn(format!(
            "keys of other users were left out, because you have keys with the same label or ID: {}. To select one, use \
             the filter key-reference=...",
            describe_keys(session, hidden)
        ));
    }
}

/// Warns if other users have different public keys with the label or the ID of a key. With a `recipient`,
/// only that user's keys count.
pub(super) fn warn_of_collisions(session: &Session, key: &ObjectInfo, recipient: Option<&UserName>) {
    match colliding_keys(session, key, recipient) {
        Ok(others) if others.is_empty() => {}
        Ok(others) => warn(format!(
            "a different key has the same label or ID: {}. A client may get the wrong key, or none. Change one of them \
             with `strongroom key set-attribute`",
            describe_keys(session, &others)
        )),
        // The command's change has succeeded, so the command must not fail.
        Err(error) => warn(format!("the key wasn't compared with those of other users: {error}")),
    }
}

/// Lists the references of some keys, with the class and the owner of those that are another user's.
pub(super) fn describe_keys(session: &Session, keys: &[ObjectInfo]) -> String {
    let mut described = Vec::new();
    for key in keys.iter().take(MAX_NAMED) {
        let reference = key.handle.reference();
        described.push(match other_owner(session, key) {
            Ok(Some(owner)) => {
                format!("{reference} ({} of {owner})", class_name(key.class).replace('-', " "))
            }
            Ok(None) | Err(_) => reference,
        });
    }

    if keys.len() > MAX_NAMED {
        described.push("...".to_owned());
    }
    described.join(", ")
}

fn colliding_keys(
    session: &Session,
    key: &ObjectInfo,
    recipient: Option<&UserName>,
) -> Result<Vec<ObjectInfo>, CliError> {
    let is_half = matches!(key.class, ObjectClass::PublicKey | ObjectClass::PrivateKey);
    if !is_half || !key.token || session.profile_settings()?.profile == Profile::CloudHsm {
        return Ok(Vec::new());
    }

    let mut namesakes = Vec::new();
    let names = [A::LABEL, A::ID];
    for (attribute, name) in names.into_iter().zip(bytes(session, key, names)?) {
        if name.is_empty() {
            continue;
        }

        let template =
            Attributes::new().with(A::CLASS, ObjectClass::PublicKey.to_ck()).with(attribute, &name[..]);
        let filter = Filter { reference: None, template };
        namesakes.extend(find_visible(session, &filter)?);
        namesakes.extend(find_hidden(session, &filter)?);
    }
    namesakes.sort_by_key(|other| other.handle);
    namesakes.dedup_by_key(|other| other.handle);

    let mut colliding = Vec::new();
    for other in namesakes {
        let Some(owner) = other_owner(session, &other)? else { continue };
        if recipient.is_none_or(|recipient| *recipient == owner) && !are_one_pair(session, key, &other)? {
            colliding.push(other);
        }
    }
    Ok(colliding)
}

/// Returns the owner of a key, unless that is the logged-in user or nobody.
fn other_owner(session: &Session, key: &ObjectInfo) -> Result<Option<UserName>, CliError> {
    let user = session.require_login()?.user;
    Ok(session.ownership(key.handle)?.owner.filter(|owner| *owner != user))
}
