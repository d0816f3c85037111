//! The errors that stop `strongroom probe`, which tests how a PKCS#11 module behaves.

use serde::{Deserialize, Serialize};
use strongroom_model::ReturnCode;

/// The reason why a probe can't start or continue. It's serializable so that the child process, which loads
/// the module, can send it to the [`Supervisor`](crate::Supervisor).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum ProbeError {
    // Loading the module and selecting the token
    #[error("the module can't be loaded: {0}")]
    Load(String),
    #[error(
        "the module is for another architecture than this command ({}); use a matching build of one of them",
        std::env::consts::ARCH
    )]
    Architecture,
    #[error("the library isn't a PKCS#11 module: it has no working C_GetFunctionList")]
    NoModule,
    #[error("{0} failed with {1}; check that another PKCS#11 tool works with this module")]
    Call(String, ReturnCode),
    #[error("the module has no initialized token; check its configuration")]
    NoToken,
    /// Holds the list of tokens to choose from.
    #[error("--token must identify exactly one of the module's tokens, by its label or serial number: {0}")]
    AmbiguousToken(String),

    // Logging in
    #[error(
        "the token reports failed logins, and another failure could lock the user; log in once with another \
         tool first"
    )]
    FailedLogins,
    #[error("C_Login failed with {0}, and the probe doesn't retry; check the PIN with another tool")]
    Login(ReturnCode),

    // Conditions under which the probe can't safely create objects
    #[error("the unfinished file is from another model or firmware; choose another --output")]
    OtherDevice,
    #[error("the token stores objects even if CKA_TOKEN is false; add --token-objects to allow that")]
    StoresObjects,
    #[error(
        "the token can't create a session object ({0}); add --read-only, or --token-objects if it supports \
         only token objects"
    )]
    NoSessionObjects(ReturnCode),
    #[error(
        "the token can't create an object ({0}); check that the user may create keys, or add --read-only"
    )]
    NoObjects(ReturnCode),
    #[error(
        "the token has no space for another object (CKR_DEVICE_MEMORY); free some, or use an empty partition"
    )]
    NoSpace,
    #[error(
        "the token doesn't keep objects' labels, so the probe couldn't find its own objects after a crash; \
         add --read-only"
    )]
    LosesLabels,
    #[error(
        "the token isn't empty, so the unfinished file can't be continued; add --allow-non-empty, or choose \
         another --output"
    )]
    NotEmpty,

    // Failures of the token during the probe
    #[error("the token stopped working ({0})")]
    Unhealthy(ReturnCode),
    #[error("the token returned the handle of an existing object for a new one; use an empty partition")]
    ForeignHandle,
    #[error("the probe's object {0} can't be deleted ({1}); delete it with the device's own tools")]
    Undeletable(String, ReturnCode),
    /// Holds the object's label.
    #[error(
        "the probe's object {0} is still there after C_DestroyObject; delete it with the device's own tools"
    )]
    Undeleted(String),

    // Failures of the child process, and context for other errors
    #[error("the module crashed ({0})")]
    Crash(String),
    /// Holds the time limit in seconds.
    #[error("the module didn't return within the --timeout of {0} s")]
    Timeout(u64),
    /// An error, and the step or question during which it occurred.
    #[error("{0} in {1}")]
    During(Box<Self>, String),
    /// An error, and the last line of the module's output.
    #[error("{0}. The module printed: {1:?}")]
    WithOutput(Box<Self>, String),
    #[error("the probe was interrupted")]
    Interrupted,
    /// A complete message about a failure of the operating system.
    #[error("{0}")]
    System(String),
}

impl ProbeError {
    /// Returns a function for `map_err` that turns a return code of `function` into a [`Self::Call`].
    pub(crate) fn in_call(function: &str) -> impl Fn(ReturnCode) -> Self {
        move |code| Self::Call(function.to_owned(), code)
    }
}
