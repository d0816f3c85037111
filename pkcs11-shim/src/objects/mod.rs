//! The functions behind the entry points for objects.

mod points;
mod read;
mod search;

use cryptoki_sys::{CK_OBJECT_HANDLE, CK_SESSION_HANDLE, CK_ULONG};
use strongroom_client::Route;
use strongroom_model::{
    AttributeType, Error, Handle, ObjectClass, ObjectLocation, Quirk, Result, ReturnCode,
};
use strongroom_wire::{Request, Response, UnexpectedResponse};

use crate::abi::Dest;
use crate::module::Module;
use crate::session::Session;
use crate::template::Template;

pub(crate) use read::{Answered, get_attributes};
pub(crate) use search::{Search, find, find_final, find_init};

/// `C_CreateObject`.
pub(crate) fn create(
    module: &Module,
    session: CK_SESSION_HANDLE,
    template: Template<'_>,
    object: Dest<CK_OBJECT_HANDLE>,
) -> Result<()> {
    let session = module.session(session)?;
    object.check()?;
    let template = template.attributes()?;
    session.check_can_create(&template)?;
    put_object(session.call(Route::Any, &Request::Create { template }), &object)
}

/// `C_CopyObject`.
pub(crate) fn copy(
    module: &Module,
    session: CK_SESSION_HANDLE,
    source: CK_OBJECT_HANDLE,
    template: Template<'_>,
    object: Dest<CK_OBJECT_HANDLE>,
) -> Result<()> {
    let session = module.session(session)?;
    object.check()?;
    let handle = existing(source)?;
    let mut template = template.attributes()?;
    // Set explicitly, so that the client sends the request to the node with the session's other objects.
    if !template.contains(AttributeType::TOKEN) {
        template.set(AttributeType::TOKEN, handle.location() == ObjectLocation::Cluster);
    }
    session.check_can_create(&template)?;
    put_object(session.call(Route::Of(handle), &Request::Copy { handle, template }), &object)
}

/// `C_DestroyObject`.
pub(crate) fn destroy(module: &Module, session: CK_SESSION_HANDLE, object: CK_OBJECT_HANDLE) -> Result<()> {
    let session = module.session(session)?;
    let handle = existing(object)?;
    session.check_can_change(handle.location() == ObjectLocation::Cluster)?;
    ask(&session, handle, &Request::Destroy { handle })?;
    session.slot().forget(handle);
    Ok(())
}

/// `C_GetObjectSize`.
pub(crate) fn size(
    module: &Module,
    session: CK_SESSION_HANDLE,
    object: CK_OBJECT_HANDLE,
    size: Dest<CK_ULONG>,
) -> Result<()> {
    let session = module.session(session)?;
    size.check()?;
    let handle = existing(object)?;
    let bytes = ask(&session, handle, &Request::ObjectSize { handle })?.into_size()?;
    size.put(bytes)
}

/// `C_SetAttributeValue`.
pub(crate) fn set_attributes(
    module: &Module,
    session: CK_SESSION_HANDLE,
    object: CK_OBJECT_HANDLE,
    template: Template<'_>,
) -> Result<()> {
    let session = module.session(session)?;
    let handle = existing(object)?;
    check_can_set_attributes(&session, handle)?;
    let template = template.attributes()?;
    session.check_can_change(handle.location() == ObjectLocation::Cluster)?;
    session.check_can_create(&template)?;
    session.slot().forget(handle);
    ask(&session, handle, &Request::SetAttributes { handle, template })?;
    // Another thread may have cached the old values in the meantime.
    session.slot().forget(handle);
    Ok(())
}

/// Rejects changes of keys if the profile emulates AWS CloudHSM, whose library can change certificates only.
fn check_can_set_attributes(session: &Session, handle: Handle) -> Result<()> {
    let slot = session.slot();
    if !slot.profile_settings().has(Quirk::MissingFunctions) {
        return Ok(());
    }
    match ask(session, handle, &Request::Object { handle })? {
        Response::Object(info) if info.class == ObjectClass::Certificate => Ok(()),
        Response::Object(_) => slot.reject_if_missing_in_cloudhsm("C_SetAttributeValue for keys"),
        _ => Err(UnexpectedResponse.into()),
    }
}

/// Writes the handle of a new object.
fn put_object(result: Result<Response>, object: &Dest<CK_OBJECT_HANDLE>) -> Result<()> {
    let info = result.map_err(object_error)?.into_object()?;
    object.put(info.handle.0)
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

/// Checks that a handle isn't 0.
fn existing(handle: CK_OBJECT_HANDLE) -> Result<Handle> {
    if handle == 0 {
        return Err(Error::new(ReturnCode::OBJECT_HANDLE_INVALID, "0 isn't a valid object handle"));
    }
    Ok(Handle(handle))
}
