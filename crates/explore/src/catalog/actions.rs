//! The lines of a fault plan that say what happens to a call.

use strongroom_model::UnusualAnswer;

use crate::functions;
use crate::recording::RecordedCall;

/// What one plan does to its call.
#[derive(Debug)]
pub(crate) struct Action {
    /// Tells it from the failure's other plans for the call.
    pub(crate) variant: Option<&'static str>,
    /// The members of the fault, as TOML.
    pub(crate) text: String,
}

/// Returns no action: the failure can't happen to this kind of call.
pub(super) fn never<T>(_: &RecordedCall, _: T) -> Vec<Action> {
    Vec::new()
}

pub(super) fn always(text: impl Into<String>) -> Vec<Action> {
    vec![Action { variant: None, text: text.into() }]
}

pub(super) fn when(is_possible: bool, text: impl Into<String>) -> Vec<Action> {
    if is_possible { always(text) } else { Vec::new() }
}

/// Returns the member that makes a call fail with a return code or an exception.
pub(super) fn returns(error: &str) -> String {
    format!("return = \"{error}\"")
}

pub(super) fn lose_reply(call: &RecordedCall) -> Vec<Action> {
    when(functions::changes(&call.function) && call.is_ok(), "drop = \"after\"\ntimes = 1")
}

/// Returns an action for each code that the call can get.
pub(super) fn other_codes(call: &RecordedCall) -> Vec<Action> {
    let codes = [
        (true, "CKR_FUNCTION_FAILED"),
        (call.arguments.session.is_some(), "CKR_SESSION_HANDLE_INVALID"),
        (call.uses_key(), "CKR_KEY_HANDLE_INVALID"),
        (needs_login(call), "CKR_USER_NOT_LOGGED_IN"),
    ];

    let possible = codes.into_iter().filter(|(is_possible, _)| *is_possible);
    possible.map(|(_, code)| Action { variant: Some(code), text: returns(code) }).collect()
}

/// Returns an action for each of these answers that the call can give.
pub(super) fn answers(call: &RecordedCall, answers: &[(UnusualAnswer, Option<&'static str>)]) -> Vec<Action> {
    let possible = answers.iter().filter(|(answer, _)| call.can_answer(*answer));
    possible
        .map(|&(answer, variant)| Action { variant, text: format!("answer = \"{}\"", answer.name()) })
        .collect()
}

pub(super) fn needs_login(call: &RecordedCall) -> bool {
    call.uses_key() || functions::creates(&call.function)
}

/// Reports whether a call does cryptography or creates an object.
pub(super) fn does_work(call: &RecordedCall) -> bool {
    needs_login(call) || functions::result_of(&call.function).is_some()
}
