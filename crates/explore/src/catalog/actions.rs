//! Building blocks for `table.rs`. They produce *actions*: the TOML lines of a fault plan that specify what
//! the fault does to a call. `docs/reference/fault-plans.md` describes those lines.

use strongroom_model::UnusualAnswer;

use crate::functions;
use crate::recording::RecordedCall;

/// The effect that one plan has on its call.
#[derive(Debug)]
pub(crate) struct Action {
    /// Distinguishes the plans' names if one failure has several plans for the same call.
    pub(crate) name_suffix: Option<&'static str>,
    /// The fault's TOML lines, without the lines that select the call.
    pub(crate) text: String,
}

/// Returns no action, for a failure that can't happen to this kind of call.
pub(super) fn never<T>(_: &RecordedCall, _: T) -> Vec<Action> {
    Vec::new()
}

/// Returns a single action with these TOML lines.
pub(super) fn always(text: impl Into<String>) -> Vec<Action> {
    vec![Action { name_suffix: None, text: text.into() }]
}

/// Returns a single action if the failure can happen to the call, and otherwise none.
pub(super) fn when(is_possible: bool, text: impl Into<String>) -> Vec<Action> {
    if is_possible { always(text) } else { Vec::new() }
}

/// Returns the TOML line that makes a call fail with a PKCS#11 return code or an AWS exception.
pub(super) fn returns(error: &str) -> String {
    format!("return = \"{error}\"")
}

/// Returns the action that executes a call but drops its response. Only successful calls that change state
/// get this action, because for other calls the program would see an ordinary error.
pub(super) fn lose_reply(call: &RecordedCall) -> Vec<Action> {
    when(functions::changes_state(&call.function) && call.is_ok(), "drop = \"after\"\ntimes = 1")
}

/// Returns one action for each further error code that is plausible for the call. `CKR_DEVICE_ERROR` is
/// omitted, because the failure `error` injects it.
pub(super) fn other_codes(call: &RecordedCall) -> Vec<Action> {
    let mut codes = vec!["CKR_FUNCTION_FAILED"];
    if call.arguments.session.is_some() {
        codes.push("CKR_SESSION_HANDLE_INVALID");
    }
    if call.uses_key() {
        codes.push("CKR_KEY_HANDLE_INVALID");
    }
    if needs_login(call) {
        codes.push("CKR_USER_NOT_LOGGED_IN");
    }

    codes.into_iter().map(|code| Action { name_suffix: Some(code), text: returns(code) }).collect()
}

/// Returns one action for each of the `candidates` that applies to the call. A candidate is a valid but
/// unusual response, with the [`Action::name_suffix`] for its plan.
pub(super) fn unusual_responses(
    call: &RecordedCall,
    candidates: &[(UnusualAnswer, Option<&'static str>)],
) -> Vec<Action> {
    candidates
        .iter()
        .filter(|(answer, _)| call.can_return(*answer))
        .map(|&(answer, name_suffix)| Action { name_suffix, text: format!("answer = \"{}\"", answer.name()) })
        .collect()
}

/// Reports whether a call uses a key or creates an object, and is therefore assumed to need a login.
pub(super) fn needs_login(call: &RecordedCall) -> bool {
    call.uses_key() || functions::creates_object(&call.function)
}

/// Reports whether a call performs a cryptographic operation or creates an object.
pub(super) fn does_work(call: &RecordedCall) -> bool {
    needs_login(call) || call.product().is_some()
}
