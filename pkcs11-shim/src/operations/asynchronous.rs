//! The functions for asynchronous operations (PKCS#11 3.2, section 5.21). `C_OpenSession` rejects
//! `CKF_ASYNC_SESSION`, so no function is ever pending, and these return the errors that the standard has for that.

use cryptoki_sys::{CK_ULONG, CK_UTF8CHAR};
use strongroom_model::{Error, Result, ReturnCode};

use crate::abi::{InPtr, OutPtr};

/// `C_AsyncComplete`.
pub(crate) fn async_complete(function: InPtr<CK_UTF8CHAR>) -> Result<()> {
    function.get_required()?;
    Err(none_pending())
}

/// `C_AsyncGetID`.
pub(crate) fn async_id(function: InPtr<CK_UTF8CHAR>, id: &OutPtr<CK_ULONG>) -> Result<()> {
    function.get_required()?;
    id.check_not_null()?;
    Err(none_pending())
}

/// `C_AsyncJoin`.
pub(crate) fn async_join(function: InPtr<CK_UTF8CHAR>) -> Result<()> {
    function.get_required()?;
    Err(Error::new(
        ReturnCode::SAVED_STATE_INVALID,
        "no operation has an ID, since asynchronous sessions aren't supported",
    ))
}

fn none_pending() -> Error {
    let message = "no function is pending, since asynchronous sessions aren't supported";
    Error::new(ReturnCode::OPERATION_NOT_INITIALIZED, message)
}
