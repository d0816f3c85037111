//! The functions behind the entry points for objects.

mod points;
mod read;
mod search;

use cryptoki_sys::{CK_OBJECT_HANDLE, CK_ULONG};
use strongroom_client::Route;
use strongroom_model::{AttributeType, Error, Handle, ObjectClass, ObjectLocation, Result, ReturnCode};
use strongroom_wire::{Request, Response};

use crate::abi::template::Template;
use crate::abi::{OutPtr, narrow};
use crate::handles::is_unknown;
use crate::session::Session;

pub(crate) use read::get_attributes;
pub(crate) use search::{Search, find, find_final, find_init};

/// `C_CreateObject`.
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

/// `C_CopyObject`.
pub(crate) fn copy(
    session: &Session,
    source: CK_OBJECT_HANDLE,
    template: Template<'_>,
    object: OutPtr<CK_OBJECT_HANDLE>,
) -> Result<()> {
    object.check_not_null()?;
    let handle = existing(session, source)?;
    let mut template = template.attributes()?;
    // Set explicitly, so that the client sends the request to the node with the session's other objects.
    if !template.contains(AttributeType::TOKEN) {
        template.set(AttributeType::TOKEN, is_token_object(handle));
    }
    session.check_can_create(&template)?;
    put_object(session, session.call(Route::Of(handle), &Request::Copy { handle, template }), &object)
}

/// `C_DestroyObject`.
pub(crate) fn destroy(session: &Session, object: CK_OBJECT_HANDLE) -> Result<()> {
    let handle = existing(session, object)?;
    session.check_can_change(is_token_object(handle))?;
    ask(session, handle, &Request::Destroy { handle })?;
    session.slot().remove_destroyed_object(handle);
    Ok(())
}

/// `C_GetObjectSize`.
pub(crate) fn size(session: &Session, object: CK_OBJECT_HANDLE, size: OutPtr<CK_ULONG>) -> Result<()> {
    size.check_not_null()?;
    let handle = existing(session, object)?;
    let bytes = ask(session, handle, &Request::ObjectSize { handle })?.into_size()?;
    size.put(narrow(bytes)?)
}

/// `C_SetAttributeValue`.
pub(crate) fn set_attributes(
    session: &Session,
    object: CK_OBJECT_HANDLE,
    template: Template<'_>,
) -> Result<()> {
    let handle = existing(session, object)?;
    let template = template.attributes()?;
    session.check_can_change(is_token_object(handle) || template.bool(AttributeType::TOKEN) == Some(true))?;
    session.slot().evict_object(handle);
    ask(session, handle, &Request::SetAttributes { handle, template })?;
    // Another thread may have cached the old values in the meantime.
    session.slot().evict_object(handle);
    Ok(())
}

/// Asks a node for an object's class.
pub(crate) fn class(session: &Session, object: CK_OBJECT_HANDLE) -> Result<ObjectClass> {
    let handle = existing(session, object)?;
    Ok(ask(session, handle, &Request::Object { handle })?.into_object()?.class)
}

/// Reports whether a handle is that of a token object. One that the table doesn't have was probably a session object's.
fn is_token_object(handle: Handle) -> bool {
    handle.location() == ObjectLocation::Cluster && !is_unknown(handle)
}

/// Writes the handle of a new object.
fn put_object(session: &Session, result: Result<Response>, object: &OutPtr<CK_OBJECT_HANDLE>) -> Result<()> {
    let info = result.map_err(object_error)?.into_object()?;
    object.put(session.slot().application_handle(info.handle)?)
}

/// Sends a request about an object.
fn ask(session: &Session, handle: Handle, request: &Request) -> Result<Response> {
    session.call(Route::Of(handle), request).map_err(object_error)
}

/// Converts an error for a missing key: functions for objects have another code for that.
fn object_error(error: Error) -> Error {
    match error.code {
        ReturnCode::KEY_HANDLE_INVALID => Error { code: ReturnCode::OBJECT_HANDLE_INVALID, ..error },
        _ => error,
    }
}

/// Returns the object that the application means by a handle, which must not be 0.
fn existing(session: &Session, handle: CK_OBJECT_HANDLE) -> Result<Handle> {
    if handle == 0 {
        return Err(Error::new(ReturnCode::OBJECT_HANDLE_INVALID, "0 isn't a valid object handle"));
    }
    Ok(session.slot().resolve_handle(handle))
}
