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

use crate::abi::{Dest, narrow};
use crate::handles::is_unknown;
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
    put_object(&session, session.call(Route::Any, &Request::Create { template }), &object)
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
    let handle = existing(&session, source)?;
    let mut template = template.attributes()?;
    // Set explicitly, so that the client sends the request to the node with the session's other objects.
    if !template.contains(AttributeType::TOKEN) {
        template.set(AttributeType::TOKEN, is_token_object(handle));
    }
    session.check_can_create(&template)?;
    put_object(&session, session.call(Route::Of(handle), &Request::Copy { handle, template }), &object)
}

/// `C_DestroyObject`.
pub(crate) fn destroy(module: &Module, session: CK_SESSION_HANDLE, object: CK_OBJECT_HANDLE) -> Result<()> {
    let session = module.session(session)?;
    let handle = existing(&session, object)?;
    session.check_can_change(is_token_object(handle))?;
    ask(&session, handle, &Request::Destroy { handle })?;
    session.slot().forget_destroyed(handle);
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
    let handle = existing(&session, object)?;
    let bytes = ask(&session, handle, &Request::ObjectSize { handle })?.into_size()?;
    size.put(narrow(bytes)?)
}

/// `C_SetAttributeValue`.
pub(crate) fn set_attributes(
    module: &Module,
    session: CK_SESSION_HANDLE,
    object: CK_OBJECT_HANDLE,
    template: Template<'_>,
) -> Result<()> {
    let session = module.session(session)?;
    let handle = existing(&session, object)?;
    check_can_set_attributes(&session, handle)?;
    let template = template.attributes()?;
    session.check_can_change(is_token_object(handle) || template.bool(AttributeType::TOKEN) == Some(true))?;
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

/// Reports whether a handle is that of a token object. One that the table doesn't have was probably a session object's.
fn is_token_object(handle: Handle) -> bool {
    handle.location() == ObjectLocation::Cluster && !is_unknown(handle)
}

/// Writes the handle of a new object.
fn put_object(session: &Session, result: Result<Response>, object: &Dest<CK_OBJECT_HANDLE>) -> Result<()> {
    let info = result.map_err(object_error)?.into_object()?;
    object.put(session.slot().handle_of(info.handle)?)
}

/// Sends a request about an object.
fn ask(session: &Session, handle: Handle, request: &Request) -> Result<Response> {
    let result = session.call(Route::Of(handle), request);
    result.map_err(|error| session.slot().rotation.explain(handle, object_error(error)))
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
    Ok(session.slot().object(handle))
}
