//! Finds the keys that match the `--filter` of a command.

use strongroom_model::{AttributeType, Attributes, Handle, ObjectClass, ObjectInfo, ReturnCode};
use strongroom_wire::{Found, Request};

use super::duplicates::{describe_keys, warn_of_hidden};
use super::read_byte_attributes;
use crate::attributes::Filter;
use crate::error::{CliError, ErrorCode};
use crate::session::{Session, read_all_pages};

/// Returns the keys that match a filter, sorted by reference. Session keys of other processes aren't
/// included.
///
/// If the user has a key with the same label or ID as another user's key, the cluster hides the other user's
/// key, as it does from PKCS#11 clients. Such hidden keys are listed in a warning, and are returned only if
/// the filter selects them by reference.
pub(crate) fn find(session: &Session, filter: &Filter) -> Result<Vec<ObjectInfo>, CliError> {
    let mut keys = find_visible(session, filter)?;
    if filter.reference.is_none() {
        warn_of_hidden(session, &find_hidden(session, filter)?);
    } else if keys.is_empty() {
        keys = find_hidden(session, filter)?;
    }
    Ok(keys)
}

/// Returns the only key that matches a filter, and fails if there is no match or more than one.
///
/// `consequence` is a clause for the error message, such as "so nothing was signed".
pub(crate) fn find_one(
    session: &Session,
    filter: &Filter,
    consequence: &str,
) -> Result<ObjectInfo, CliError> {
    require_one(session, find(session, filter)?, consequence)
}

/// Finds a key like [`find_one`], for a command that needs one half of a key pair. `class` selects that half.
///
/// Both halves often have the same label and ID. So if the filter also matches the other half, that half is
/// ignored, unless the cluster imitates cloudhsm-cli.
pub(crate) fn find_half(
    session: &Session,
    filter: &Filter,
    class: ObjectClass,
    consequence: &str,
) -> Result<ObjectInfo, CliError> {
    let keys = find(session, filter)?;
    let Some(preferred) = keys.iter().find(|key| key.class == class).cloned() else {
        return require_one(session, keys, consequence);
    };
    if session.imitates_cloudhsm_cli()? {
        return require_one(session, keys, consequence);
    }

    let mut candidates = Vec::new();
    for key in keys {
        let is_other_half = match (class, key.class) {
            (ObjectClass::PrivateKey, ObjectClass::PublicKey) => true,
            // The public key may belong to another user, and merely have the same label as the private key.
            // So the private key is ignored only if both really belong to one pair.
            (ObjectClass::PublicKey, ObjectClass::PrivateKey) => is_same_pair(session, &preferred, &key)?,
            _ => false,
        };
        if !is_other_half {
            candidates.push(key);
        }
    }
    require_one(session, candidates, consequence)
}

/// Returns whether two keys belong to the same key pair, by comparing their public halves.
pub(super) fn is_same_pair(
    session: &Session,
    first: &ObjectInfo,
    second: &ObjectInfo,
) -> Result<bool, CliError> {
    let [first_public] = read_byte_attributes(session, first, [AttributeType::PUBLIC_HALF])?;
    let [second_public] = read_byte_attributes(session, second, [AttributeType::PUBLIC_HALF])?;
    Ok(!first_public.is_empty() && first_public == second_public)
}

/// Returns the matching keys that a PKCS#11 client would find, sorted by reference.
pub(super) fn find_visible(session: &Session, filter: &Filter) -> Result<Vec<ObjectInfo>, CliError> {
    let mut keys = collect_keys(filter, |template, after, limit| {
        Ok(session.call(&Request::Find { template, after, limit })?.into_found()?)
    })?;

    // Any node returns all token keys, but a session key is returned only by the node that holds it. So those
    // nodes are searched too, and the repeated token keys are removed below.
    for node in session.session_object_nodes() {
        keys.extend(collect_keys(filter, |template, after, limit| {
            Ok(session.call_node(node, &Request::Find { template, after, limit })?.into_found()?)
        })?);
    }

    keys.sort_by_key(|key| key.handle);
    keys.dedup_by_key(|key| key.handle);
    Ok(keys)
}

/// Returns the matching keys of other users that the cluster hides from the logged-in user's searches.
pub(super) fn find_hidden(session: &Session, filter: &Filter) -> Result<Vec<ObjectInfo>, CliError> {
    let result = collect_keys(filter, |template, after, limit| {
        Ok(session.call(&Request::FindDuplicates { template, after, limit })?.into_found()?)
    });

    match result {
        // A daemon on another machine can be too old to know this request, which counts as no hidden keys.
        Err(error) if error.has_return_code(ReturnCode::FUNCTION_NOT_SUPPORTED) => Ok(Vec::new()),
        result => result,
    }
}

/// Runs a paged search, and returns the results that are keys. `read_page` receives the template, the last
/// handle of the previous page, and the page size.
fn collect_keys(
    filter: &Filter,
    read_page: impl Fn(Attributes, Option<Handle>, u32) -> Result<Found, CliError>,
) -> Result<Vec<ObjectInfo>, CliError> {
    // A template can't select a handle. But results are sorted by handle, so the search requests the first
    // match after the preceding handle. If the referenced key matches the template, it's that first match.
    if let Some(reference) = filter.reference {
        let previous_handle = Handle(reference.saturating_sub(1));
        let mut keys = read_page(filter.template.clone(), Some(previous_handle), 1)?.objects;
        keys.retain(|object| object.class.is_key() && object.handle.0 == reference);
        return Ok(keys);
    }

    let mut keys = read_all_pages(&filter.template, read_page)?;
    keys.retain(|object| object.class.is_key());
    Ok(keys)
}

fn require_one(
    session: &Session,
    mut keys: Vec<ObjectInfo>,
    consequence: &str,
) -> Result<ObjectInfo, CliError> {
    let count = keys.len();
    if count == 1 {
        return Ok(keys.remove(0));
    }
    if count == 0 {
        let message = format!("no key matches the filter, {consequence}: run `strongroom key list`");
        return Err(CliError::new(ErrorCode::KeyFilter, message));
    }

    if session.imitates_cloudhsm_cli()? {
        return Err(CliError::verbatim(format!(
            "Key selection criteria matched {count} keys. Refine selection criteria to select a single key."
        )));
    }
    let message = format!(
        "{count} keys match the filter, {consequence}: add attr.class=... or key-reference=... to select \
         one of these: {}",
        describe_keys(session, &keys)
    );
    Err(CliError::new(ErrorCode::KeyFilter, message))
}
