//! The JSON messages between the supervisor and a child. They use a socket, since the module may print.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::ops::RangeInclusive;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::ProbeError;

/// The token to probe, and what the probe may do to it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Options {
    /// The module's path, or its name for the dynamic loader.
    pub module: OsString,
    /// The token's label or serial number; `None` if the module has only one token.
    pub token: Option<String>,
    /// The text for `pReserved` of `C_Initialize`.
    pub init_args: Option<String>,
    /// True if the probe may create token objects.
    pub token_objects: bool,
    /// True to only read what the token says about itself.
    pub read_only: bool,
    /// True if the probe may create objects on a token that has others.
    pub allow_non_empty: bool,
    /// True to leave out most questions that need a new key.
    pub quick: bool,
    /// The time limit of one question.
    pub timeout: Duration,
    /// The time limit of a call that neither generates a key nor waits for a PIN pad.
    pub call_timeout: Duration,
}

/// What a token says before a login.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TokenDescription {
    /// Its label.
    pub label: String,
    /// Its manufacturer and model.
    pub model: String,
    /// `CKF_LOGIN_REQUIRED`.
    pub needs_login: bool,
    /// `CKF_PROTECTED_AUTHENTICATION_PATH`.
    pub has_pin_pad: bool,
    /// `CKF_WRITE_PROTECTED`, or a limit of one session. Then only a read-only probe is possible.
    pub is_read_only: bool,
    /// `ulMinPinLen` to `ulMaxPinLen`, if the token states them.
    pub pin_lengths: Option<RangeInclusive<u64>>,
}

/// A child's only input. Its length precedes it, and the PIN's bytes follow it, so that no parser copies
/// them.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Order {
    pub(crate) options: Options,
    pub(crate) task: Task,
    /// The unfinished file.
    pub(crate) answers: String,
    pub(crate) pin_length: usize,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Task {
    /// Describe the token, without a login.
    Inspect,
    /// Ask the questions from this group on, except those that begin with one of `skipped`.
    Ask { first_group: usize, skipped: BTreeSet<Vec<String>> },
    /// Delete the run's objects, and count the others.
    CleanUp,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Report {
    /// The child begins something that is no question.
    Step(String),
    Token(TokenDescription),
    LoggedIn,
    /// The number of objects that aren't the probe's.
    Objects(usize),
    /// The token isn't empty, so the child only reads.
    ReadsOnly,
    Group(usize),
    /// The subject and the question of the next calls.
    Asking([String; 2]),
    /// A subject, a question and its answer.
    Answer([String; 3]),
    /// A call has exceeded [`Options::call_timeout`].
    Hang,
    End(Result<(), ProbeError>),
}
