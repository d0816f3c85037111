//! Tells the calls that the module refuses itself from those that fail by a request. Only the module can
//! report the first to a console.

use std::cell::Cell;

use strongroom_model::{Error, ReturnCode};
use strongroom_wire::Request;

thread_local! {
    /// Whether a request of this thread has failed. Only failures use it, so other calls cost nothing.
    static HAS_FAILED: Cell<bool> = const { Cell::new(false) };
}

/// Notes that a node has refused a request, or that none has answered it.
#[cold]
pub(crate) fn note_failure(request: &Request, error: &Error) {
    match request {
        // The daemon leaves a key that wasn't found to the module, which knows the function that needed it.
        Request::Object { .. } if error.code == ReturnCode::OBJECT_HANDLE_INVALID => {}
        // The failure of these requests fails no call.
        Request::Record(_) | Request::Ping => {}
        _ => HAS_FAILED.set(true),
    }
}

/// Reports whether this thread's call has failed by a request, and forgets that.
pub fn take_request_failure() -> bool {
    HAS_FAILED.take()
}
