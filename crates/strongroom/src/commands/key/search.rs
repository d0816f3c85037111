//! Finds the keys that match a filter.

use strongroom_model::{AttributeType, Attributes, Handle, ObjectClass, ObjectInfo, ReturnCode};
use strongroom_wire::{Found, Request};

use super::duplicates::{describe_keys, warn_of_hidden};
use super::generate_file::bytes;
use crate::attributes::Filter;
use crate::error::{CliError, ErrorCode};
use crate::session::{Session, read_all_pages};

/// Returns all keys that match, ordered by reference. Other processes don't see session keys.
///
/// Like a PKCS#11 client, the command doesn't find other users' namesakes of its user's keys, unless the
/// filter has a reference. It names them on standard error.
pub(crate) fn find(session: &Session, filter: &Filter) -> Result<Vec<ObjectInfo>, CliError> {
    let mut keys = find_visible(session, filter)?;
    if filter.reference.is_none() {
        warn_of_hidden(session, &find_hidden(session, filter)?);
    } else if keys.is_empty() {
        keys = find_hidden(session, filter)?;
    }
    Ok(keys)
}

/// Returns the only key that matches. `consequence` says in the message what the command didn't do.
pub(crate) fn find_one(
    session: &Session,
    filter: &Filter,
    consequence: &str,
) -> Result<ObjectInfo, CliError> {
    only_one(session, find(session, filter)?, consequence)
}

/// Does the same as [`find_one`] for a command that can use only one half of a pair. Both often have the same
/// label and ID.
pub(crate) fn find_half(
    session: &Session,
    filter: &Filter,
    class: ObjectClass,
    consequence: &str,
) -> Result<ObjectInfo, CliError> {
    let keys = find(session, filter)?;
    let Some(wanted) = keys.iter().find(|key| key.class == class).cloned() else {
        return only_one(session, keys, consequence);
    };
    if session.imitates_cloudhsm_cli()? {
        return only_one(session, keys, consequence);
    }

    let mut candidates = Vec::new();
    for key in keys {
        let is_other_half = match (class, key.class) {
            (ObjectClass::PrivateKey, ObjectClass::PublicKey) => true,
            // The public key may be another user's, and have only its label in common with the private key.
            (ObjectClass::PublicKey, ObjectClass::PrivateKey) => are_one_pair(session, &wanted, &key)?,
            _ => false,
        };
        if !is_other_half {
            candidates.push(key);
        }
    }
    only_one(session, candidates, consequence)
}

/// Returns whether two keys have the same public half.
pub(super) fn are_one_pair(
    session: &Session,
    one: &ObjectInfo,
    other: &ObjectInfo,
) -> Result<bool, CliError> {
    let [public_half] = bytes(session, one, [AttributeType::PUBLIC_HALF])?;
    let [other_half] = bytes(session, other, [AttributeType::PUBLIC_HALF])?;
    Ok(!public_half.is_empty() && public_half == other_half)
}

/// Returns the matching keys that a PKCS#11 client would find.
pub(super) fn find_visible(session: &Session, filter: &Filter) -> Result<Vec<ObjectInfo>, CliError> {
    // One node returns the token keys and its own session keys. The others can have more session keys.
    let mut keys = read_pages(filter, |template, after, limit| {
        Ok(session.call(&Request::Find { template, after, limit })?.into_found()?)
    })?;
    for node in session.session_object_nodes() {
        keys.extend(read_pages(filter, |template, after, limit| {
            Ok(session.call_node(node, &Request::Find { template, after, limit })?.into_found()?)
        })?);
    }

    keys.sort_by_key(|key| key.handle);
    keys.dedup_by_key(|key| key.handle);
    Ok(keys)
}

/// Returns the matching keys that the cluster hides from this user's searches.
pub(super) fn find_hidden(session: &Session, filter: &Filter) -> Result<Vec<ObjectInfo>, CliError> {
    let hidden = read_pages(filter, |template, after, limit| {
        Ok(session.call(&Request::FindNamesakes { template, after, limit })?.into_found()?)
    });

    match hidden {
        // An older daemon on another machine doesn't know the request.
        Err(error) if error.has_return_code(ReturnCode::FUNCTION_NOT_SUPPORTED) => Ok(Vec::new()),
        hidden => hidden,
    }
}

/// Collects the keys on all pages. `read_page` gets the template, the last handle so far, and the size of a
/// page.
fn read_pages(
    filter: &Filter,
    read_page: impl Fn(Attributes, Option<Handle>, u32) -> Result<Found, CliError>,
) -> Result<Vec<ObjectInfo>, CliError> {
    if let Some(reference) = filter.reference {
        let mut keys =
            read_page(filter.template.clone(), Some(Handle(reference.saturating_sub(1))), 1)?.objects;
        keys.retain(|object| object.class.is_key() && object.handle.0 == reference);
        return Ok(keys);
    }

    let mut keys = read_all_pages(&filter.template, read_page)?;
    keys.retain(|object| object.class.is_key());
    Ok(keys)
}

fn only_one(session: &Session, mut keys: Vec<ObjectInfo>, consequence: &str) -> Result<ObjectInfo, CliError> {
    match keys.len() {
        0 => Err(CliError::new(
            ErrorCode::KeyFilter,
            format!("no key matches the filter, {consequence}: run `strongroom key list`"),
        )),
        1 => Ok(keys.remove(0)),
        several if session.imitates_cloudhsm_cli()? => Err(CliError::verbatim(format!(
            "Key selection criteria matched {several} keys. Refine selection criteria to select a single key."
        ))),
        several => Err(CliError::new(
            ErrorCode::KeyFilter,
            format!(
                "{several} keys match the filter, {consequence}: add attr.class=... or key-reference=... to it: {}",
                describe_keys(session, &keys)
            ),
        )),
    }
}
