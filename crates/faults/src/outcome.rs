//! The result of evaluating a call against a plan, which the daemon then applies to the call.

use std::time::Duration;

use strongroom_model::{
    Error, HANDLES_CHANGED, IDLE_SESSION_ENDED, NEEDS_REINITIALIZATION, ReturnCode, UnusualAnswer,
};

use crate::call::InterceptedCall;
use crate::counting::CallNumbers;
use crate::exceptions::AwsException;
use crate::plan::{Action, DropPoint, Event, Fault, Forgotten, Resource};

/// The HTTP status of the "not found" exceptions of the AWS APIs, which use 400 and not 404.
const NOT_FOUND_STATUS: u16 = 400;

/// A plan's decision about one call.
#[derive(Clone, Debug, PartialEq)]
pub struct Outcome {
    /// How long the call waits before `verdict` takes effect.
    pub delay: Duration,
    /// What happens to the call after the delay.
    pub verdict: Verdict,
    /// The line number, in the plan, of the fault that fired, if one did.
    pub line: Option<usize>,
    /// The ordinal numbers by which a plan's conditions identify the call.
    pub numbers: CallNumbers,
    /// The index in [`Plan::faults`](crate::Plan::faults) of the fault that fired. `line` isn't enough to
    /// identify the fault, because several faults can share a line.
    pub fault: Option<usize>,
}

/// The effect of a plan on a call, apart from a delay.
#[derive(Clone, Debug, PartialEq)]
pub enum Verdict {
    /// The call proceeds normally.
    Proceed,
    /// The PKCS#11 function fails with this error.
    Fail(Error),
    /// The AWS call fails with this exception.
    Throw(AwsException),
    /// The call blocks for this duration, or until the plan is cleared.
    Hang(Duration),
    /// The connection breaks during the call's request.
    Drop(DropPoint),
    /// The node rejects the call as busy, and the client may retry it.
    Busy,
    /// The node loses the login, the sessions or all session keys, and the call then proceeds.
    Forget(Forgotten),
    /// The daemon starts an event, such as stopping a node, and the call then proceeds.
    Event(DueEvent),
    /// The call succeeds with a result that is correct but rare.
    Answer(UnusualAnswer),
}

/// An event that the daemon must start. The event's fault counts as fired, unless the daemon reports back
/// through [`Evaluator::record_impossible`](crate::Evaluator::record_impossible).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DueEvent {
    /// The event to start.
    pub event: Event,
    /// How long the event lasts. `None` means that it lasts until the plan is cleared.
    pub lasts: Option<Duration>,
    /// The index in [`Plan::faults`](crate::Plan::faults) of the fault that defines the event.
    pub fault: usize,
}

impl Outcome {
    pub(crate) const fn without_fault(numbers: CallNumbers) -> Self {
        Self { delay: Duration::ZERO, verdict: Verdict::Proceed, line: None, fault: None, numbers }
    }
}

impl Fault {
    /// Returns the verdict for a call on which this fault fires. `index` is the fault's index in its plan.
    pub(crate) fn verdict(&self, index: usize, call: &InterceptedCall<'_>) -> Verdict {
        let Some(action) = &self.action else { return Verdict::Proceed };

        match action {
            Action::Return(code) => Verdict::Fail(Error::new(*code, self.message())),
            Action::Throw(exception) => Verdict::Throw(*exception),
            Action::Hang(timeout) => Verdict::Hang(*timeout),
            Action::Drop(point) => Verdict::Drop(*point),
            Action::Rate(_) => Verdict::Busy,
            Action::Full(Resource::Sessions) => {
                injected_failure(ReturnCode::SESSION_COUNT, "there is no room for another session")
            }
            Action::Full(Resource::Keys) => {
                injected_failure(ReturnCode::DEVICE_MEMORY, "there is no room for another key")
            }
            Action::Forget(forgotten) => forgotten.verdict(call),
            Action::Answer(answer) => Verdict::Answer(*answer),
            Action::Event { event, lasts } => {
                Verdict::Event(DueEvent { event: event.clone(), lasts: *lasts, fault: index })
            }
        }
    }
}

impl Forgotten {
    /// Returns the verdict for a `forget` fault. Most losses are simulated by failing the call with the error
    /// that the loss would cause. For the others, the daemon really discards the state.
    fn verdict(self, call: &InterceptedCall<'_>) -> Verdict {
        match self {
            Self::Key => match call.service() {
                Some(service) => {
                    Verdict::Throw(AwsException { name: service.not_found, status: NOT_FOUND_STATUS })
                }
                None => injected_failure(call.missing_key_code(), "the node doesn't have the key"),
            },
            Self::User => injected_failure(ReturnCode::PIN_INCORRECT, "the node doesn't have the user"),
            Self::Handles => Verdict::Fail(Error::new(call.missing_key_code(), HANDLES_CHANGED)),
            Self::Clients => Verdict::Fail(Error::new(ReturnCode::DEVICE_ERROR, NEEDS_REINITIALIZATION)),
            Self::IdleSession => {
                Verdict::Fail(Error::new(ReturnCode::SESSION_HANDLE_INVALID, IDLE_SESSION_ENDED))
            }
            Self::Login | Self::SessionKeys | Self::Sessions => Verdict::Forget(self),
        }
    }
}

/// Returns a verdict that fails the call, with a message that names the fault plan as the cause.
fn injected_failure(code: ReturnCode, message: &str) -> Verdict {
    Verdict::Fail(Error::new(code, format!("{message} (fault plan)")))
}
