//! The functions for asynchronous operations (PKCS#11 3.2, section 5.21).
//!
//! `C_OpenSession` rejects `CKF_ASYNC_SESSION`, so no call is ever pending. These functions only validate
//! their arguments, and then return the standard's error for a call that isn't pending.

use cryptoki_sys::{CK_ULONG, CK_UTF8CHAR};
use strongroom_model::{Error, Result, ReturnCode};

use crate::abi::{InPtr, OutPtr};

/// Implements `C_AsyncComplete`, which always finds that no call is pending.
pub(crate) fn async_complete(function_name: InPtr<CK_UTF8CHAR>) -> Result<()> {
    function_name.get_required()?;
    Err(none_pending())
}

/// Implements `C_AsyncGetID`, which always finds that no call is pending.
pub(crate) fn async_get_id(function_name: InPtr<CK_UTF8CHAR>, id: &OutPtr<CK_ULONG>) -> Result<()> {
    function_name.get_required()?;
    id.check_not_null()?;
    Err(none_pending())
}

/// Implements `C_AsyncJoin`, for which no ID is valid.
pub(crate) fn async_join(function_name: InPtr<CK_UTF8CHAR>) -> Result<()> {
    function_name.get_required()?;
    Err(Error::new(
        ReturnCode::SAVED_STATE_INVALID,
        "no operation has an ID, since asynchronous sessions aren't supported",
    ))
}

fn none_pending() -> Error {
    let message = "no function is pending, since asynchronous sessions aren't supported";
    Error::new(ReturnCode::OPERATION_NOT_INITIALIZED, message)
}
