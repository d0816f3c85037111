//! The words that a plan may contain: functions, mechanisms and return codes; and the nearest one to a misspelt word.

use strongroom_model::function::Scope;
use strongroom_model::wildcard::matches_function;
use strongroom_model::{AwsService, Function, MechanismType, ReturnCode, ck, mechanisms_and_aliases};

use crate::exceptions::{AwsException, EXCEPTIONS};

/// The similarity from which on a word is suggested, from 0 to 1.
const SIMILAR: f64 = 0.4;

macro_rules! more_codes {
    ($($name:ident)*) => { &[$((stringify!($name), ReturnCode(ck::$name))),*] };
}

/// Codes of the standard that Strongroom itself never returns.
static MORE_CODES: &[(&str, ReturnCode)] = more_codes! {
    CKR_CANCEL CKR_FIPS_SELF_TEST_FAILED CKR_FUNCTION_CANCELED CKR_INFORMATION_SENSITIVE CKR_KEY_CHANGED
    CKR_KEY_EXHAUSTED CKR_KEY_NEEDED CKR_LIBRARY_LOAD_FAILED CKR_MUTEX_BAD CKR_MUTEX_NOT_LOCKED
    CKR_OPERATION_CANCEL_FAILED CKR_OPERATION_NOT_VALIDATED CKR_PENDING CKR_PIN_TOO_WEAK CKR_PUBLIC_KEY_INVALID
    CKR_RANDOM_NO_RNG CKR_TOKEN_RESOURCE_EXCEEDED CKR_USER_TOO_MANY_TYPES CKR_VENDOR_DEFINED
};

/// Reports whether a plan can name a PKCS#11 function, such as `C_Sign`, and make it fail.
pub fn can_fail(function: &str) -> bool {
    Function::named(function).is_some_and(|function| !function.is_local())
}

/// Reports whether a function has neither a slot nor a session. Only a fault that names it meets it.
pub fn is_of_module(function: &str) -> bool {
    Function::named(function).is_some_and(|function| function.scope() == Scope::Module)
}

/// Returns the functions that can fail.
pub(crate) fn failing() -> impl Iterator<Item = &'static str> {
    names(|function| !function.is_local()).chain(AwsService::all_functions())
}

/// Returns the names of the PKCS#11 functions with a property.
pub(crate) fn names(property: fn(Function) -> bool) -> impl Iterator<Item = &'static str> {
    Function::ALL.iter().copied().filter(move |function| property(*function)).map(Function::name)
}

/// Finds one function, or all that match a pattern such as `C_Sign*` or `kms:*`.
pub(crate) fn functions(text: &str) -> Result<Vec<&'static str>, String> {
    if !text.contains('*') {
        return function(text).map(|function| vec![function]);
    }

    let found: Vec<_> = failing().filter(|name| matches_function(text.trim(), name)).collect();
    if found.is_empty() {
        return Err(unknown("function", text, failing()));
    }
    Ok(found)
}

/// Finds an exception by its name.
pub(crate) fn exception(text: &str) -> Result<AwsException, String> {
    let found = EXCEPTIONS.iter().find(|known| known.name.eq_ignore_ascii_case(text.trim()));
    found.copied().ok_or_else(|| unknown("AWS exception", text, EXCEPTIONS.iter().map(|known| known.name)))
}

/// Finds a function by its name.
pub(crate) fn function(text: &str) -> Result<&'static str, String> {
    find(failing(), text).ok_or_else(|| match find(names(Function::is_local), text) {
        Some(name) => format!(
            "{name} can't be failed by a plan: it has neither a slot nor a session, and isn't one of {}",
            failing().filter(|name| is_of_module(name)).collect::<Vec<_>>().join(", ")
        ),
        None => unknown("function", text, failing()),
    })
}

/// Finds a mechanism by its name.
pub(crate) fn mechanism(text: &str) -> Result<MechanismType, String> {
    let names = || mechanisms_and_aliases().map(|spec| spec.name);
    let found = find(names(), text).and_then(|name| mechanisms_and_aliases().find(|spec| spec.name == name));
    found.map(|spec| spec.kind).ok_or_else(|| unknown("mechanism", text, names()))
}

/// Finds a return code by its name.
pub(crate) fn return_code(text: &str) -> Result<ReturnCode, String> {
    let codes = || {
        let own = ReturnCode::all().iter().filter_map(|code| Some((code.name()?, *code)));
        own.chain(MORE_CODES.iter().copied())
    };
    let names = || codes().map(|(name, _)| name);
    let found = find(names(), text).and_then(|name| codes().find(|(other, _)| *other == name));
    match found {
        Some((_, ReturnCode::OK)) => Err("CKR_OK isn't an error: leave the fault out".to_owned()),
        Some((_, code)) => Ok(code),
        None => Err(unknown("return code", text, names())),
    }
}

/// Finds a word, whatever its case.
fn find(mut known: impl Iterator<Item = &'static str>, text: &str) -> Option<&'static str> {
    known.find(|known| known.eq_ignore_ascii_case(text.trim()))
}

/// Returns the message for an unknown word, with the nearest known one.
fn unknown<'a>(what: &str, text: &str, known: impl Iterator<Item = &'a str>) -> String {
    let shown: String = text.chars().take(80).collect();
    match nearest(&shown, known) {
        Some(nearest) => format!("there is no {what} {shown:?}; the nearest is `{nearest}`"),
        None => format!("there is no {what} {shown:?}"),
    }
}

fn nearest<'a>(text: &str, known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let rated = known.map(|known| (similarity(text, known), known));
    rated
        .max_by(|(one, _), (other, _)| one.total_cmp(other))
        .filter(|(best, _)| *best >= SIMILAR)
        .map(|(_, known)| known)
}

/// Returns how similar two words are, whatever their case, from 0 to 1.
pub(crate) fn similarity(one: &str, other: &str) -> f64 {
    strsim::normalized_damerau_levenshtein(&one.to_ascii_lowercase(), &other.to_ascii_lowercase())
}
