//! Checks that the members (TOML keys) of a fault make sense together, after each member has been parsed on
//! its own.

use strongroom_model::{AwsService, UnusualAnswer};
use toml::de::DeTable;

use crate::matching::CallProperty;
use crate::members::{ACTIONS, ATTEMPTS, BURST, DURATION, MESSAGE, ONWARDS, PKCS11_CONDITIONS};
use crate::names;
use crate::plan::{Action, Conditions, Fault, Forgotten};

/// A member of a fault that conflicts with the fault's other members.
pub(crate) struct Conflict {
    /// The member that the error points to, or `None` if the error is about the fault as a whole.
    pub(crate) member: Option<&'static str>,
    pub(crate) message: String,
}

/// Returns the first conflict among the members of a fault. `table` is the TOML table of the fault.
pub(crate) fn check(fault: &Fault, table: &DeTable<'_>) -> Result<(), Conflict> {
    if fault.action.is_none() && fault.delay.is_none() {
        let actions = ACTIONS.map(|name| format!("`{name}`")).join(", ");
        let message = format!("the fault doesn't say what happens: add one of {actions}");
        return Err(Conflict { member: None, message });
    }

    check_time_and_count(fault)?;
    check_functions(fault)?;
    check_call_properties(fault)?;
    check_event(fault, table)?;
    check_burst(fault)?;
    check_answer(fault, table)?;
    check_aws_members(fault)?;
    check_pkcs11_members(fault, table)?;
    check_onwards(fault)
}

/// Checks the conditions that select calls by their time or by counting them.
fn check_time_and_count(fault: &Fault) -> Result<(), Conflict> {
    let Conditions { from, until, nth, every, .. } = &fault.when;
    if let (Some(from), Some(until)) = (from, until)
        && until <= from
    {
        return conflict("until", "`until` must be later than `from`");
    }

    if !nth.is_empty() && every.is_some() {
        return conflict("every", "`nth` and `every` can't be in one fault");
    }

    if fault.is_rate_limit() && (fault.when.has_counting_condition() || fault.delay.is_some()) {
        return conflict(
            "rate",
            "`rate` counts the calls itself: remove `nth`, `every`, `probability`, `times` and `delay`",
        );
    }
    Ok(())
}

/// Checks that the action can happen to every function that the fault names.
fn check_functions(fault: &Fault) -> Result<(), Conflict> {
    let Some(filter) = fault.action.as_ref().and_then(Action::function_filter) else { return Ok(()) };

    let allowed: Vec<_> = names::pkcs11_functions(filter).collect();
    match fault.when.functions.iter().find(|function| !allowed.contains(function)) {
        Some(function) => conflict(
            "function",
            format!("this fault can't apply to {function}, only to {}", allowed.join(", ")),
        ),
        None => Ok(()),
    }
}

/// Checks that the fault's functions have the properties that its members refer to. For example, `mechanism`
/// needs at least one function that uses a mechanism.
fn check_call_properties(fault: &Fault) -> Result<(), Conflict> {
    let when = &fault.when;
    let Some(function) = when.functions.first() else { return Ok(()) };

    let requirements = [
        ("session", CallProperty::Session, when.session.is_some()),
        ("idle", CallProperty::Session, when.idle.is_some()),
        ("mechanism", CallProperty::Mechanism, !when.mechanisms.is_empty()),
        ("key", CallProperty::Key, when.key.is_some()),
        ("forget", CallProperty::Key, fault.action.as_ref().is_some_and(Action::needs_key)),
    ];
    for (member, property, is_required) in requirements {
        if is_required && !when.functions.iter().any(|function| property.is_known_for(function)) {
            let property = property.name();
            let message = format!(
                "calls of {function} have no {property} that a plan can refer to: remove `{member}`, or \
                 choose another function"
            );
            return conflict(member, message);
        }
    }
    Ok(())
}

/// Checks the members that only an event can have, and those that an event can't have. An event is a fault
/// that changes the state of the cluster, such as by stopping a node.
fn check_event(fault: &Fault, table: &DeTable<'_>) -> Result<(), Conflict> {
    let is_event = fault.event().is_some();
    if !is_event && table.contains_key(DURATION) {
        return conflict(DURATION, "`for` applies only to events: for other faults, use `until`");
    }

    if is_event && fault.delay.is_some() {
        return conflict("delay", "an event can't be delayed: use `from`");
    }

    if fault.is_timed_event() && fault.when.until.is_some() {
        return conflict(
            "until",
            "an event without a condition fires once, at `from`: set its duration with `for`",
        );
    }
    Ok(())
}

/// Checks that a fault with `burst`, which hits several consecutive calls, has an effect that is possible for
/// any call, and doesn't also have `onwards`.
fn check_burst(fault: &Fault) -> Result<(), Conflict> {
    if fault.burst.is_some() && (fault.onwards || !can_hit_any_call(fault)) {
        return conflict(BURST, "`burst` needs `return`, `delay`, `hang` or `drop`, without `onwards`");
    }
    Ok(())
}

/// Checks that the fault's functions and mechanisms can produce its `answer`, a correct but rare result.
fn check_answer(fault: &Fault, table: &DeTable<'_>) -> Result<(), Conflict> {
    let Some(Action::Answer(answer)) = fault.action else { return Ok(()) };
    let name = answer.name();

    if let Some(function) = fault.when.functions.iter().find(|function| !answer.suits_function(function)) {
        let suitable = names::functions_with_answer(answer).join(", ");
        return conflict(
            "function",
            format!("{function} can't respond with \"{name}\", only {suitable} can"),
        );
    }

    if let Some(mechanism) = fault.when.mechanisms.iter().find(|kind| !answer.suits_mechanism(Some(**kind))) {
        return conflict("mechanism", format!("\"{name}\" is for ECDSA, not for {mechanism}"));
    }

    // A program first queries the number of slots and then their list. The two results must agree, so a fault
    // that adds slots has to hit every such call, and can't select calls by counting.
    let counting_members = ["nth", "every", "probability", "times"];
    if answer == UnusualAnswer::OtherSlot
        && let Some(member) = counting_members.into_iter().find(|member| table.contains_key(*member))
    {
        return conflict(member, format!("\"{name}\" applies to every list of slots: remove `{member}`"));
    }
    Ok(())
}

/// Checks that a fault uses `attempts`, `message` and exceptions only if it hits nothing but AWS calls.
fn check_aws_members(fault: &Fault) -> Result<(), Conflict> {
    let functions = &fault.when.functions;
    let hits_pkcs11 = functions.is_empty() || functions.iter().any(|name| AwsService::of(name).is_none());

    if fault.attempts.is_some() && hits_pkcs11 {
        return conflict(ATTEMPTS, "only AWS calls have attempts: use `times` or `burst` for PKCS#11 calls");
    }
    if fault.attempts.is_some() && !can_hit_any_call(fault) {
        return conflict(ATTEMPTS, "`attempts` needs `return`, `delay`, `hang` or `drop`");
    }

    if let Some(Action::Throw(exception)) = fault.action
        && hits_pkcs11
    {
        let hint = "list only AWS calls in `function`, as in \"kms:Encrypt\" or \"kms:*\"";
        return conflict("return", format!("only AWS calls can fail with {}: {hint}", exception.name));
    }

    let can_throw = matches!(fault.action, Some(Action::Throw(_) | Action::Rate(_) | Action::Forget(_)));
    if fault.exception_message.is_some() && (hits_pkcs11 || !can_throw) {
        let message =
            "only AWS exceptions have a message: list AWS calls in `function`, and an exception in `return`";
        return conflict(MESSAGE, message);
    }
    Ok(())
}

/// Checks that a fault for AWS calls has no condition or action that exists only in PKCS#11.
fn check_pkcs11_members(fault: &Fault, table: &DeTable<'_>) -> Result<(), Conflict> {
    let Some(function) = fault.when.aws_function() else { return Ok(()) };

    if let Some(member) = PKCS11_CONDITIONS.into_iter().find(|member| table.contains_key(*member)) {
        let property = if member == "idle" { "session" } else { member };
        let message =
            format!("calls of {function} have no {property} that a plan can refer to: remove `{member}`");
        return conflict(member, message);
    }

    match fault.action {
        Some(Action::Return(_)) => {
            let message =
                format!("{function} has no return code: specify an exception, such as ThrottlingException");
            conflict("return", message)
        }
        Some(Action::Forget(forgotten)) if forgotten != Forgotten::Key => {
            conflict("forget", format!("for {function}, only \"key\" can be forgotten"))
        }
        _ => Ok(()),
    }
}

/// Checks that a fault with `onwards` can hit every later call, and has no condition that would limit that.
fn check_onwards(fault: &Fault) -> Result<(), Conflict> {
    if !fault.onwards {
        return Ok(());
    }

    if fault.event().is_some() {
        return conflict(ONWARDS, "an event without `for` lasts until the plan is cleared: remove `onwards`");
    }
    if !can_hit_any_call(fault) {
        let message =
            "`onwards` needs an action that can apply to every call: `return`, `delay`, `hang` or `drop`";
        return conflict(ONWARDS, message);
    }

    let when = &fault.when;
    let limits =
        [("times", when.times.is_some()), ("until", when.until.is_some()), ("every", when.every.is_some())];
    if let Some((member, _)) = limits.into_iter().find(|(_, is_set)| *is_set) {
        let message = format!(
            "with `onwards` the fault hits all later calls, until the plan is cleared: remove `{member}`"
        );
        return conflict(member, message);
    }

    if when.nth.len() > 1 {
        return conflict(
            "nth",
            "with `onwards` the fault hits all later calls: specify only the first call in `nth`",
        );
    }
    Ok(())
}

/// Returns whether the fault's effect is possible for a call of any function. `onwards` and `burst` require
/// that, because they also hit the calls that follow the matching call.
fn can_hit_any_call(fault: &Fault) -> bool {
    matches!(
        fault.action,
        None | Some(Action::Return(_) | Action::Throw(_) | Action::Hang(_) | Action::Drop(_))
    )
}

fn conflict(member: &'static str, message: impl Into<String>) -> Result<(), Conflict> {
    Err(Conflict { member: Some(member), message: message.into() })
}
