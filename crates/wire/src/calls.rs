//! The messages about PKCS#11 calls that a library and the daemon exchange. They are sent while calls are
//! being recorded, or while the cluster has a *fault plan*, which is a list of failures to inject into calls.
//!
//! Before a call, the library sends a [`CallNotification`], and the daemon responds with a
//! [`CallEvaluation`]. Its *verdict* decides whether the call proceeds or fails. After the call, the library
//! sends a [`CallRecord`] for the recording.

use serde::{Deserialize, Serialize};
use strongroom_model::{Error, Handle, MechanismType, NodeId, ReturnCode, UnusualAnswer, at_most};

use crate::{FailureReport, Objection};

/// The maximum length of a string in a [`CallRecord`], in bytes. The module truncates longer strings.
pub const MAX_TEXT: usize = 256;
/// The maximum number of arguments in a [`CallRecord`], and of attributes in a template argument.
pub const MAX_ARGUMENTS: usize = 128;
/// The maximum number of returned handles in a [`CallRecord`].
pub const MAX_RECORDED_HANDLES: usize = 16;

/// The first protocol that has [`CallVerdict::Answers`].
const UNUSUAL_ANSWERS_PROTOCOL: u16 = 16;

// A new field in `CallRecord` would change the protocol. Extra information therefore travels in
// *pseudo-arguments*, which are entries of `CallRecord::arguments` with names that no PKCS#11 function uses.

/// The pseudo-argument that marks a record as the report of a call that the module itself rejected.
const REFUSAL: &str = "refusal";
/// The pseudo-argument that describes what a twin rejected in the call. A *twin* is a cluster whose module
/// imitates another device.
pub(crate) const TWIN: &str = "twin";
/// The pseudo-argument with the reason why AWS CloudHSM's result for the call can't be predicted.
pub(crate) const NO_FORECAST: &str = "no_forecast";
/// The pseudo-argument for a handle that the call returned. It occurs once for each handle.
pub(crate) const HANDLES: &str = "handles";
/// The pseudo-argument that marks a call in which a forked child used its parent's initialization or session.
pub(crate) const INHERITED: &str = "inherited";

/// The error message that distinguishes [`CallVerdict::restarted`] from an ordinary failure.
const RESTARTED: &str = "the HSM has restarted (fault plan)";

/// A library's notification that a PKCS#11 call is about to start.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CallNotification {
    /// The name of the function, such as `C_Sign`.
    pub function: String,
    /// The call's mechanism, if it has one.
    pub mechanism: Option<MechanismType>,
    /// The key or object that the call uses.
    pub key: Option<Handle>,
    /// The information that the library needs from the daemon.
    pub question: CallQuery,
}

/// The information that a library requests from the daemon before a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CallQuery {
    /// Requests the fault plan's verdict on the call. The daemon counts the call.
    Verdict,
    /// Requests only the [`CallContext`] for a recording. The daemon doesn't count the call,
    /// and no fault fires.
    #[serde(rename = "Facts")]
    Context,
    /// Requests the final verdict on a call. The number comes from the daemon's earlier
    /// [`CallVerdict::Waits`].
    Rest(u64),
    /// Like [`Self::Verdict`], for a session that has been idle for this many milliseconds.
    /// Requires protocol 18.
    VerdictAfterIdle(u64),
}

impl CallQuery {
    /// Returns whether this query makes the daemon count the call and evaluate the fault plan for it.
    pub const fn asks_for_verdict(self) -> bool {
        matches!(self, Self::Verdict | Self::VerdictAfterIdle(_))
    }
}

/// The daemon's response to a [`CallNotification`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CallEvaluation {
    /// The effect of the fault plan on the call.
    pub verdict: CallVerdict,
    /// The fields of the call's record that only the daemon knows. In the response to [`CallQuery::Rest`],
    /// only `fault` is set.
    #[serde(rename = "facts")]
    pub context: CallContext,
    /// Whether the cluster still has a fault plan or is being recorded.
    pub is_watched: bool,
}

/// The fields of a call's record that only the daemon knows. They are the values by which a fault plan can
/// select the call, and the fault that hit it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallContext {
    /// The call's sequence number among the calls of its function, or `None` if faults can't be injected into
    /// it.
    pub nth: Option<u64>,
    /// The number by which a fault plan selects the calling process.
    pub process: Option<u64>,
    /// The number by which a fault plan selects the session within that process.
    pub session: Option<u64>,
    /// The label of the call's key. A key without a label appears as `id:` followed by its ID.
    pub key: Option<String>,
    /// The line number, in the fault plan, of the fault that hit the call.
    pub fault: Option<u64>,
    /// Where the cluster's fault plan came from.
    pub plan: Option<String>,
}

/// The record of a finished PKCS#11 call. It contains no secrets.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CallRecord {
    /// The start of the call, in microseconds since the Unix epoch.
    pub time: u64,
    /// The duration of the call, in microseconds.
    pub duration: u64,
    /// The ID of the calling process.
    pub process: u32,
    /// The ID of the calling thread.
    pub thread: u32,
    /// The name of the function, such as `C_Sign`.
    pub function: String,
    /// The call's arguments, each with its name.
    #[serde(deserialize_with = "at_most::<MAX_ARGUMENTS, _, _>")]
    pub arguments: Vec<(String, Argument)>,
    /// The code that the call returned.
    pub result: ReturnCode,
    /// The node that responded to the call's last request, or `None` if the call needed no request.
    pub node: Option<NodeId>,
    /// The error that AWS CloudHSM would return, if it would reject a call that the cluster's profile allows.
    pub cloudhsm: Option<ReturnCode>,
    /// The name of the calling program.
    pub program: Option<String>,
    /// The mechanism of the call, or of the operation that the call continues.
    pub mechanism: Option<MechanismType>,
    /// The fields that the daemon supplied before the call.
    #[serde(rename = "facts")]
    pub context: CallContext,
}

impl CallRecord {
    /// Adds the handles that the call has returned.
    #[must_use]
    pub fn with_handles(mut self, handles: &[u64]) -> Self {
        self.arguments.extend(handles.iter().map(|handle| (HANDLES.to_owned(), Argument::Number(*handle))));
        self
    }

    /// Records that a forked child used its parent's initialization or session in this call.
    pub fn note_inherited(&mut self) {
        self.arguments.push((INHERITED.to_owned(), Argument::Null));
    }

    /// Adds the forecast of CloudHSM's result. `None` means that CloudHSM would accept the call.
    #[must_use]
    pub fn with_forecast(mut self, objection: Option<Objection>) -> Self {
        match objection {
            Some(Objection::Refused(code)) => self.cloudhsm = Some(code),
            Some(Objection::Unknown(reason)) => {
                self.arguments.push((NO_FORECAST.to_owned(), Argument::Text(reason.name().to_owned())));
            }
            None => {}
        }
        self
    }

    /// Adds descriptions of what the imitated device (the twin) rejected, or would reject, in this call.
    #[must_use]
    pub fn with_twin_refusals(mut self, rejections: &[String]) -> Self {
        for rejection in rejections {
            let truncated = rejection.chars().take(MAX_TEXT).collect();
            self.arguments.push((TWIN.to_owned(), Argument::Text(truncated)));
        }

        self.arguments.truncate(MAX_ARGUMENTS);
        self
    }

    /// Converts the record to a failure report, if the record stands for a call that the module rejected.
    ///
    /// Modules older than protocol 18 have no `ReportFailure` request, and send such a record instead. Its
    /// arguments are the error message and, optionally, the key's handle. The record doesn't belong in a
    /// recording.
    pub fn refusal(&self) -> Option<FailureReport> {
        let (message, key) = match self.arguments.as_slice() {
            [(name, Argument::Text(message))] if name == REFUSAL => (message, None),
            [(name, Argument::Text(message)), (_, Argument::Number(key))] if name == REFUSAL => {
                (message, Some(Handle(*key)))
            }
            _ => return None,
        };

        Some(FailureReport {
            function: self.function.clone(),
            error: Error::new(self.result, message),
            mechanism: self.mechanism,
            key,
            user: None,
            node: None,
            is_counted: false,
            fault: None,
            program: self.program.clone(),
            process: self.process,
            age_ms: 0,
        })
    }
}

/// An argument of a call.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Argument {
    /// A number or a handle.
    Number(u64),
    /// The name of a mechanism, or a label.
    Text(String),
    /// A null pointer.
    Null,
    /// The attributes of a template, by name. An attribute that may be secret has no value.
    Template(
        #[serde(deserialize_with = "at_most::<MAX_ARGUMENTS, _, _>")] Vec<(String, Option<TemplateValue>)>,
    ),
}

/// The value of an attribute in a recorded template.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum TemplateValue {
    /// A Boolean value.
    Bool(bool),
    /// An integer value.
    Number(u64),
    /// A value that is recorded as a string.
    Text(String),
}

/// The effect of the fault plan on a call.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum CallVerdict {
    /// The call proceeds normally.
    Begins,
    /// The call fails with this error.
    Fails(Error),
    /// The verdict is pending, because the fault takes time or may stop the node. This response delivers the
    /// [`CallContext`] before that happens. The library then sends [`CallQuery::Rest`] with this number to
    /// get the final verdict.
    Waits(u64),
    /// The call proceeds, and the module returns this legal but unusual result. Requires protocol 16.
    Answers(UnusualAnswer),
}

impl CallVerdict {
    /// Returns [`Self::Answers`], or `None` if the module's `protocol` is too old for that variant.
    pub fn answers(answer: UnusualAnswer, protocol: u16) -> Option<Self> {
        if protocol >= UNUSUAL_ANSWERS_PROTOCOL { Some(Self::Answers(answer)) } else { None }
    }

    /// Returns the verdict for a simulated restart: the process loses its sessions,
    /// and then the call proceeds.
    ///
    /// The verdict is encoded as `CKR_DEVICE_REMOVED` with a special message. An older module that doesn't
    /// know the message therefore closes its sessions too.
    pub fn restarted() -> Self {
        Self::Fails(Error::new(ReturnCode::DEVICE_REMOVED, RESTARTED))
    }

    /// Returns whether this verdict was created by [`Self::restarted`].
    pub fn is_restart(&self) -> bool {
        matches!(self, Self::Fails(error) if error.message == RESTARTED)
    }
}
