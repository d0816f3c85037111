//! The JSON messages between the [`Supervisor`](crate::Supervisor) and a child process, which loads the
//! probed module. The child receives one [`Request`], and responds with a series of [`Report`]s.
//!
//! The messages travel over a socket instead of standard output, because the module may print there.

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
    /// The string to pass in the `pReserved` argument of `C_Initialize`, from which some modules read their
    /// configuration.
    pub init_args: Option<String>,
    /// Whether the probe may create token objects.
    pub token_objects: bool,
    /// Whether to read only the token's description and its list of mechanisms.
    pub read_only: bool,
    /// Whether the probe may create objects on a token that already has objects.
    pub allow_non_empty: bool,
    /// Whether to skip most of the questions that need a new key.
    pub quick: bool,
    /// The time limit for one question, which can involve many calls.
    pub timeout: Duration,
    /// The time limit for a call that neither generates a key nor waits for a PIN pad.
    pub call_timeout: Duration,
}

/// What a token reports about itself before a login.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TokenDescription {
    /// The token's label, without padding.
    pub label: String,
    /// The manufacturer and the model, separated by a space.
    pub model: String,
    /// Whether the token has the flag `CKF_LOGIN_REQUIRED`.
    pub needs_login: bool,
    /// Whether the token has the flag `CKF_PROTECTED_AUTHENTICATION_PATH`.
    pub has_pin_pad: bool,
    /// Whether only a read-only probe is possible, because the token is write-protected or allows just one
    /// session.
    pub is_read_only: bool,
    /// The range from `ulMinPinLen` to `ulMaxPinLen`, if the token states one.
    pub pin_lengths: Option<RangeInclusive<u64>>,
}

/// The only message that a child receives.
///
/// Its length precedes it on the channel. The PIN follows it as raw bytes, so that the JSON parser makes no
/// copies of the PIN.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Request {
    pub(crate) options: Options,
    pub(crate) task: Task,
    /// The answers so far, in the text format of [`strongroom_twin::Answers`].
    pub(crate) answers: String,
    pub(crate) pin_length: usize,
}

/// What the supervisor wants a child to do.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Task {
    /// Describe the token, without logging in.
    Inspect,
    /// Ask all groups of questions, starting at index `first_group`. Each entry of `skipped` excludes one
    /// question, as `[subject, question]`, or a whole subject, as `[subject]`.
    Ask { first_group: usize, skipped: BTreeSet<Vec<String>> },
    /// Delete the probe's objects, and count the remaining objects.
    CleanUp,
}

/// A message from a child to the supervisor. Each is one line of JSON.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Report {
    /// The child starts an activity that isn't a question, such as loading the module.
    Step(String),
    /// The result of [`Task::Inspect`].
    Token(TokenDescription),
    /// The login succeeded or wasn't needed, so the PIN can safely be used again.
    LoggedIn,
    /// The number of objects on the token that aren't the probe's.
    Objects(usize),
    /// The token isn't empty, so the child falls back to the read-only probe.
    ReadsOnly,
    /// The child starts the group of questions with this index.
    Group(usize),
    /// The following calls belong to this `[subject, question]`.
    Asking([String; 2]),
    /// A result, as `[subject, question, answer]`.
    Answer([String; 3]),
    /// A call has exceeded [`Options::call_timeout`].
    Hang,
    /// The task has ended with this result. The child still cleans up before it exits.
    End(Result<(), ProbeError>),
}
