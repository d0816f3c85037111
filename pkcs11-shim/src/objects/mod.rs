//! The PKCS#11 functions that create, copy, change, read, find and destroy objects.

mod points;
mod read;
mod search;

use cryptoki_sys::{CK_INVALID_HANDLE, CK_OBJECT_HANDLE, CK_ULONG};
use strongroom_client::Route;
use strongroom_model::{AttributeType, Error, Handle, ObjectClass, ObjectLocation, Result, ReturnCode};
use strongroom_wire::{Request, Response};

use crate::abi::template::Template;
use crate::abi::{OutPtr, narrow};
use crate::handles::is_unknown;
use crate::session::Session;

pub(crate) use read::get_attributes;
pub(crate) use search::{Search, find, find_final, find_init};

/// Implements `C_CreateObject`.
pub(crate) fn create(
    session: &Session,
    template: Template<'_>,
    object: OutPtr<CK_OBJECT_HANDLE>,
) -> Result<()> {
    object.check_not_null()?;
    let template = template.attributes()?;
    session.check_can_create(&template)?;

    put_object(session, session.call(Route::Any, &Request::Create { template }), &object)
}

/// Implements `C_CopyObject`.
pub(crate) fn copy(
    session: &Session,
    source: CK_OBJECT_HANDLE,
    template: Template<'_>,
    object: OutPtr<CK_OBJECT_HANDLE>,
) -> Result<()> {
    object.check_not_null()?;
    let handle = resolve_object(session, source)?;
    let mut template = template.attributes()?;

    // The client chooses the node by the template's `CKA_TOKEN`, because a new session object must go to the
    // node that has the session's other objects. So if the copy inherits the attribute, set it explicitly.
    if !template.contains(AttributeType::TOKEN) {
        template.set(AttributeType::TOKEN, is_token_object(handle));
    }
    session.check_can_create(&template)?;

    put_object(session, session.call(Route::Of(handle), &Request::Copy { handle, template }), &object)
}

/// Implements `C_DestroyObject`.
pub(crate) fn destroy(session: &Session, object: CK_OBJECT_HANDLE) -> Result<()> {
    let handle = resolve_object(session, object)?;
    session.check_can_change(is_token_object(handle))?;

    send_for_object(session, handle, &Request::Destroy { handle })?;
    session.slot().remove_destroyed_object(handle);
    Ok(())
}

/// Implements `C_GetObjectSize`.
pub(crate) fn size(session: &Session, object: CK_OBJECT_HANDLE, size: OutPtr<CK_ULONG>) -> Result<()> {
    size.check_not_null()?;
    let handle = resolve_object(session, object)?;

    let size_in_bytes = send_for_object(session, handle, &Request::ObjectSize { handle })?.into_size()?;
    size.put(narrow(size_in_bytes)?)
}

/// Implements `C_SetAttributeValue`.
pub(crate) fn set_attributes(
    session: &Session,
    object: CK_OBJECT_HANDLE,
    template: Template<'_>,
) -> Result<()> {
    let handle = resolve_object(session, object)?;
    let template = template.attributes()?;
    session.check_can_change(is_token_object(handle) || template.bool(AttributeType::TOKEN) == Some(true))?;

    session.slot().evict_object(handle);
    send_for_object(session, handle, &Request::SetAttributes { handle, template })?;
    // Evict again, because another thread may have cached the old attributes while the request was in flight.
    session.slot().evict_object(handle);
    Ok(())
}

/// Requests an object's class from a node.
pub(crate) fn fetch_class(session: &Session, object: CK_OBJECT_HANDLE) -> Result<ObjectClass> {
    let handle = resolve_object(session, object)?;
    Ok(send_for_object(session, handle, &Request::Object { handle })?.into_object()?.class)
}

/// Returns whether a handle refers to a token object. A 32-bit handle that the slot no longer knows
/// ([`is_unknown`]) probably belonged to a session object, and is treated as one.
fn is_token_object(handle: Handle) -> bool {
    handle.location() == ObjectLocation::Cluster && !is_unknown(handle)
}

/// Writes the handle of a newly created object to the application's pointer.
fn put_object(session: &Session, result: Result<Response>, object: &OutPtr<CK_OBJECT_HANDLE>) -> Result<()> {
    let info = result.map_err(to_object_error)?.into_object()?;
    object.put(session.slot().application_handle(info.handle)?)
}

/// Sends a request about an object to a node that has the object.
fn send_for_object(session: &Session, handle: Handle, request: &Request) -> Result<Response> {
    session.call(Route::Of(handle), request).map_err(to_object_error)
}

/// Replaces `CKR_KEY_HANDLE_INVALID` with `CKR_OBJECT_HANDLE_INVALID`, the code that PKCS#11 specifies for
/// the object management functions.
fn to_object_error(error: Error) -> Error {
    match error.code {
        ReturnCode::KEY_HANDLE_INVALID => Error { code: ReturnCode::OBJECT_HANDLE_INVALID, ..error },
        _ => error,
    }
}

/// Resolves an object handle from the application, and rejects `CK_INVALID_HANDLE`.
fn resolve_object(session: &Session, handle: CK_OBJECT_HANDLE) -> Result<Handle> {
    if handle == CK_INVALID_HANDLE {
        return Err(Error::new(ReturnCode::OBJECT_HANDLE_INVALID, "0 isn't a valid object handle"));
    }
    Ok(session.slot().resolve_handle(handle))
}
