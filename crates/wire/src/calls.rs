//! What the module tells a node about calls of PKCS#11 functions, while the cluster has a fault plan or is recorded.

use serde::{Deserialize, Serialize};
use strongroom_model::{Error, Handle, MechanismType, NodeId, ReturnCode, UnusualAnswer, at_most};

use crate::{FailureReport, Objection};

/// The most bytes in a text of a record. The module cuts longer ones.
pub const MAX_TEXT: usize = 256;
/// The most arguments, and the most members of an argument.
pub const MAX_ARGUMENTS: usize = 128;

/// A call that is about to begin.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AnnouncedCall {
    /// The function's name.
    pub function: String,
    /// Its mechanism, if it has one.
    pub mechanism: Option<MechanismType>,
    /// The key or object that it uses.
    pub key: Option<Handle>,
    /// What the module wants to know.
    pub question: CallQuery,
}

/// What the module asks about a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CallQuery {
    /// What happens to it. The daemon counts the call.
    Verdict,
    /// Only what a recording says about it. The daemon doesn't count the call, and no fault happens.
    Facts,
    /// What happens after [`CallVerdict::Waits`] with this number.
    Rest(u64),
    /// As [`Self::Verdict`], for a session that had no call for this many milliseconds. It needs protocol 18.
    VerdictAfterIdle(u64),
}

impl CallQuery {
    /// Returns whether the daemon counts the call and decides about it.
    pub const fn asks_for_verdict(self) -> bool {
        matches!(self, Self::Verdict | Self::VerdictAfterIdle(_))
    }
}

/// The daemon's answer about a call.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Judgement {
    /// What happens to it.
    pub verdict: CallVerdict,
    /// What a recording says about it. After [`CallQuery::Rest`] it has only the fault.
    pub facts: CallFacts,
    /// Whether the cluster has a plan or is recorded.
    pub is_watched: bool,
}

/// What only the daemon knows about a call: the values by which a plan names it, and what the plan did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallFacts {
    /// Which call of its function it is; `None` if no plan can make it fail.
    pub nth: Option<u64>,
    /// The number of its process.
    pub process: Option<u64>,
    /// The number of its session in the process.
    pub session: Option<u64>,
    /// The label of its key, or else `id:` and the key's ID.
    pub key: Option<String>,
    /// The line of the plan whose fault happened to it.
    pub fault: Option<u64>,
    /// The source of the cluster's plan.
    pub plan: Option<String>,
}

/// A call that has ended. It has no secrets.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CallRecord {
    /// When it began, in microseconds since 1970.
    pub time: u64,
    /// How long it took, in microseconds.
    pub duration: u64,
    /// The process's id.
    pub process: u32,
    /// The thread's id.
    pub thread: u32,
    /// The function's name.
    pub function: String,
    /// Its arguments.
    #[serde(deserialize_with = "at_most::<MAX_ARGUMENTS, _, _>")]
    pub arguments: Vec<(String, Argument)>,
    /// What it returned.
    pub result: ReturnCode,
    /// The node that answered its last request; `None` if it needed none.
    pub node: Option<NodeId>,
    /// What AWS CloudHSM would return, if the cluster's profile allows more than that does.
    pub cloudhsm: Option<ReturnCode>,
    /// The name of the process's program.
    pub program: Option<String>,
    /// Its mechanism, or that of the operation that it continues.
    pub mechanism: Option<MechanismType>,
    /// What the daemon said about it.
    pub facts: CallFacts,
}

/// The argument that makes a record the report of a refusal. No function has one of this name.
const REFUSAL: &str = "refusal";
/// The argument with a twin's refusal. A new member of [`CallRecord`] would change the protocol.
pub(crate) const TWIN: &str = "twin";
/// The argument that says why there is no forecast, for the same reason.
pub(crate) const NO_FORECAST: &str = "no_forecast";
/// The argument for each handle that the call has returned, for the same reason.
pub(crate) const HANDLES: &str = "handles";
/// The argument of a forked child's call that uses what its parent has set up, for the same reason.
pub(crate) const INHERITED: &str = "inherited";
/// The most returned handles in a record.
pub const MAX_RECORDED_HANDLES: usize = 16;

impl CallRecord {
    /// Adds the handles that the call has returned.
    #[must_use]
    pub fn with_handles(mut self, handles: &[u64]) -> Self {
        self.arguments.extend(handles.iter().map(|handle| (HANDLES.to_owned(), Argument::Number(*handle))));
        self
    }

    /// Notes that a forked child has used its parent's initialization or session.
    pub fn note_inherited(&mut self) {
        self.arguments.push((INHERITED.to_owned(), Argument::Null));
    }

    /// Adds the forecast for CloudHSM.
    #[must_use]
    pub fn with_forecast(mut self, objection: Option<Objection>) -> Self {
        match objection {
            Some(Objection::Refused(code)) => self.cloudhsm = Some(code),
            Some(Objection::Unknown(reason)) => {
                self.arguments.push((NO_FORECAST.to_owned(), Argument::Text(reason.word().to_owned())));
            }
            None => {}
        }
        self
    }

    /// Adds what a twin has refused, or would refuse, in this call.
    #[must_use]
    pub fn with_twin_refusals(mut self, refusals: &[String]) -> Self {
        let argument =
            |text: &String| (TWIN.to_owned(), Argument::Text(text.chars().take(MAX_TEXT).collect()));
        self.arguments.extend(refusals.iter().map(argument));
        self.arguments.truncate(MAX_ARGUMENTS);
        self
    }

    /// Returns the failure, if this record is how a module from before protocol 18 reports a call that it has
    /// refused. Such a record is no part of a recording.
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
    /// A pointer to NULL.
    Null,
    /// The attributes of a template. Those that may be secret have no value.
    Template(
        #[serde(deserialize_with = "at_most::<MAX_ARGUMENTS, _, _>")] Vec<(String, Option<TemplateValue>)>,
    ),
}

/// The value of an attribute.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum TemplateValue {
    /// A truth value.
    Bool(bool),
    /// A number.
    Number(u64),
    /// A text.
    Text(String),
}

/// What a fault plan does to an announced call.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum CallVerdict {
    /// It begins.
    Begins,
    /// The function returns this error.
    Fails(Error),
    /// A fault takes time, or may stop the node. So the module gets the facts first, and then asks for the
    /// [`CallQuery::Rest`].
    Waits(u64),
    /// It begins, and the module gives this answer. It needs protocol 16.
    Answers(UnusualAnswer),
}

/// The message that makes a failure the notice of a restart.
const RESTARTED: &str = "the HSM has restarted (fault plan)";

impl CallVerdict {
    /// Returns the verdict that makes a module give an answer; `None` if its protocol is too old.
    pub fn answers(answer: UnusualAnswer, protocol: u16) -> Option<Self> {
        (protocol >= 16).then_some(Self::Answers(answer))
    }

    /// Returns the notice that the process has lost its sessions, after which the call begins. It has the
    /// form of a failure, so that older modules close their sessions, too.
    pub fn restarted() -> Self {
        Self::Fails(Error::new(ReturnCode::DEVICE_REMOVED, RESTARTED))
    }

    /// Reports whether this is [`Self::restarted`].
    pub fn is_restart(&self) -> bool {
        matches!(self, Self::Fails(error) if error.message == RESTARTED)
    }
}
