//! Checks that the members of a fault fit together.

use strongroom_model::{AwsService, UnusualAnswer};
use toml::de::DeTable;

use crate::matching::Part;
use crate::parse::{ACTIONS, ATTEMPTS, BURST, LASTS, MESSAGE, ONWARDS};
use crate::plan::{Action, Fault, Forgotten};

/// The conditions that AWS calls lack.
pub(crate) const PKCS11_CONDITIONS: [&str; 6] = ["mechanism", "user", "node", "process", "session", "idle"];

/// Checks a fault. Returns the member that doesn't fit, with the reason.
pub(crate) fn check(fault: &Fault, table: &DeTable<'_>) -> Result<(), (&'static str, String)> {
    let Fault { when, delay, action, .. } = fault;
    let fail = |name, message: &str| Err((name, message.to_owned()));
    if action.is_none() && delay.is_none() {
        let actions = ACTIONS.map(|name| format!("`{name}`")).join(", ");
        return Err(("", format!("the fault doesn't say what happens: add one of {actions}")));
    }

    if let (Some(from), Some(until)) = (when.from, when.until)
        && until <= from
    {
        return fail("until", "`until` must be later than `from`");
    }
    if !when.nth.is_empty() && when.every.is_some() {
        return fail("every", "`nth` and `every` can't be in one fault");
    }
    let counts = when.nth.len() + usize::from(when.every.is_some()) + usize::from(when.probability.is_some());
    if matches!(action, Some(Action::Rate(_))) && (counts > 0 || when.times.is_some() || delay.is_some()) {
        return fail(
            "rate",
            "`rate` counts the calls itself: leave out `nth`, `every`, `probability`, `times` and `delay`",
        );
    }

    if let Some(property) = action.as_ref().and_then(Action::functions)
        && let functions = crate::names::names(property).collect::<Vec<_>>()
        && let Some(other) = when.functions.iter().find(|function| !functions.contains(function))
    {
        return Err(("function", format!("this can't happen to {other}, only to {}", functions.join(", "))));
    }

    let needs_key = action.as_ref().is_some_and(Action::needs_key);
    let needed = [
        ("session", Part::Session, when.session.is_some()),
        ("idle", Part::Session, when.idle.is_some()),
        ("mechanism", Part::Mechanism, !when.mechanisms.is_empty()),
        ("key", Part::Key, when.key.is_some()),
        ("forget", Part::Key, needs_key),
    ];
    for (name, part, _) in needed.into_iter().filter(|(.., is_needed)| *is_needed) {
        if let Some(function) = part.unknown_for(&when.functions) {
            let what = match part {
                Part::Session => "session",
                Part::Key => "key",
                Part::Mechanism => "mechanism",
            };
            let message = format!(
                "a call of {function} has no {what} that a plan knows: leave `{name}` out, or name another function"
            );
            return Err((name, message));
        }
    }

    let is_event = fault.event().is_some();
    if table.contains_key(LASTS) && !is_event {
        return fail(LASTS, "only an event can last: for other faults, use `until`");
    }
    if is_event && delay.is_some() {
        return fail("delay", "an event can't be delayed: use `from`");
    }
    if is_event && when.is_timed() && when.until.is_some() {
        return fail("until", "an event without a condition fires once, at `from`: use `for` for its length");
    }

    if fault.burst.is_some() && (fault.onwards || !can_happen_to_all(fault)) {
        return fail(BURST, "`burst` needs `return`, `delay`, `hang` or `drop`, without `onwards`");
    }
    if let Some(Action::Answer(answer)) = action {
        check_answer(fault, *answer, table)?;
    }
    check_aws(fault, table)?;
    if fault.onwards { check_onwards(fault) } else { Ok(()) }
}

/// Checks that the fault's calls can give its answer.
fn check_answer(
    fault: &Fault,
    answer: UnusualAnswer,
    table: &DeTable<'_>,
) -> Result<(), (&'static str, String)> {
    let name = answer.name();
    if let Some(other) = fault.when.functions.iter().find(|function| !answer.suits_function(function)) {
        let suitable: Vec<_> =
            crate::names::failing().filter(|function| answer.suits_function(function)).collect();
        return Err((
            "function",
            format!("{other} can't answer with \"{name}\", only {}", suitable.join(", ")),
        ));
    }
    if let Some(other) = fault.when.mechanisms.iter().find(|kind| !answer.suits_mechanism(Some(**kind))) {
        return Err(("mechanism", format!("\"{name}\" is for ECDSA, not for {other}")));
    }

    // A program asks for the number of slots and then for their list, and the two must agree.
    let counting =
        ["nth", "every", "probability", "times"].into_iter().find(|name| table.contains_key(*name));
    if let (UnusualAnswer::OtherSlot, Some(member)) = (answer, counting) {
        return Err((member, format!("\"{name}\" applies to every list of slots: leave `{member}` out")));
    }
    Ok(())
}

fn can_happen_to_all(fault: &Fault) -> bool {
    matches!(
        fault.action,
        None | Some(Action::Return(_) | Action::Throw(_) | Action::Hang(_) | Action::Drop(_))
    )
}

/// Checks that a fault doesn't mix what only PKCS#11 has with what only AWS has.
fn check_aws(fault: &Fault, table: &DeTable<'_>) -> Result<(), (&'static str, String)> {
    let Fault { when, action, .. } = fault;
    let hits_pkcs11 =
        when.functions.is_empty() || when.functions.iter().any(|name| AwsService::of(name).is_none());
    if fault.attempts.is_some() && hits_pkcs11 {
        let message = "only AWS calls have attempts: use `times` or `burst` for PKCS#11 calls";
        return Err((ATTEMPTS, message.to_owned()));
    }
    if fault.attempts.is_some() && !can_happen_to_all(fault) {
        return Err((ATTEMPTS, "`attempts` needs `return`, `delay`, `hang` or `drop`".to_owned()));
    }
    if let Some(Action::Throw(exception)) = action
        && hits_pkcs11
    {
        let advice = "name only such calls in `function`, as in \"kms:Encrypt\" or \"kms:*\"";
        return Err(("return", format!("only AWS calls can fail with {}: {advice}", exception.name)));
    }

    let throws = matches!(action, Some(Action::Throw(_) | Action::Rate(_) | Action::Forget(_)));
    if fault.exception_message.is_some() && (hits_pkcs11 || !throws) {
        let message =
            "only AWS exceptions have a message: name AWS calls in `function`, and an exception in `return`";
        return Err((MESSAGE, message.to_owned()));
    }

    let Some(function) = when.aws_function() else { return Ok(()) };
    if let Some(name) = PKCS11_CONDITIONS.into_iter().find(|name| table.contains_key(*name)) {
        let what = if name == "idle" { "session" } else { name };
        return Err((
            name,
            format!("a call of {function} has no {what} that a plan knows: leave `{name}` out"),
        ));
    }
    match action {
        Some(Action::Return(_)) => Err((
            "return",
            format!("{function} has no return code: name an exception, such as ThrottlingException"),
        )),
        Some(Action::Forget(what)) if *what != Forgotten::Key => {
            Err(("forget", format!("for {function}, only \"key\" can be forgotten")))
        }
        _ => Ok(()),
    }
}

/// Checks that a fault can happen to every call, and that nothing else limits it.
fn check_onwards(fault: &Fault) -> Result<(), (&'static str, String)> {
    let when = &fault.when;
    if fault.event().is_some() {
        return Err((
            ONWARDS,
            "an event without `for` lasts until the plan is cleared: leave `onwards` out".to_owned(),
        ));
    }
    if !can_happen_to_all(fault) {
        let message =
            "`onwards` needs something that can happen to every call: `return`, `delay`, `hang` or `drop`";
        return Err((ONWARDS, message.to_owned()));
    }
    let limits =
        [("times", when.times.is_some()), ("until", when.until.is_some()), ("every", when.every.is_some())];
    if let Some((name, _)) = limits.into_iter().find(|(_, is_given)| *is_given) {
        let message = format!(
            "with `onwards` the fault hits all later calls, until the plan is cleared: leave `{name}` out"
        );
        return Err((name, message));
    }
    if when.nth.len() > 1 {
        return Err((
            "nth",
            "with `onwards` the fault hits all later calls: name only the first in `nth`".to_owned(),
        ));
    }
    Ok(())
}
