//! Looks up the names that a plan can contain: functions, mechanisms, return codes and AWS exceptions.
//!
//! Lookups ignore case and surrounding whitespace. For a misspelled name, the error suggests the most similar
//! known name.

use std::fmt;

use strongroom_model::function::Scope;
use strongroom_model::wildcard::matches_function;
use strongroom_model::{
    AwsService, Function, MechanismType, ReturnCode, UnusualAnswer, ck, mechanisms_and_aliases,
};

use crate::exceptions::{AwsException, EXCEPTIONS};

/// The minimum similarity, from 0 to 1, at which a known name is suggested for an unknown name.
const MIN_SIMILARITY: f64 = 0.4;
/// The maximum number of characters of an unknown name that an error message quotes.
const MAX_QUOTED_CHARS: usize = 80;

/// Builds a slice of `(name, code)` pairs from the names of `CKR_` constants.
macro_rules! return_codes {
    ($($name:ident)*) => { &[$((stringify!($name), ReturnCode(ck::$name))),*] };
}

/// The standard return codes that a plan can inject although Strongroom itself never returns them.
static INJECTION_ONLY_CODES: &[(&str, ReturnCode)] = return_codes! {
    CKR_CANCEL CKR_FIPS_SELF_TEST_FAILED CKR_FUNCTION_CANCELED CKR_INFORMATION_SENSITIVE CKR_KEY_CHANGED
    CKR_KEY_EXHAUSTED CKR_KEY_NEEDED CKR_LIBRARY_LOAD_FAILED CKR_MUTEX_BAD CKR_MUTEX_NOT_LOCKED
    CKR_OPERATION_CANCEL_FAILED CKR_OPERATION_NOT_VALIDATED CKR_PENDING CKR_PIN_TOO_WEAK CKR_PUBLIC_KEY_INVALID
    CKR_RANDOM_NO_RNG CKR_TOKEN_RESOURCE_EXCEEDED CKR_USER_TOO_MANY_TYPES CKR_VENDOR_DEFINED
};

/// The reason why a name in a plan can't be used.
#[derive(Debug)]
pub(crate) enum NameError {
    /// No function, mechanism, return code or exception has this name. `kind` says which was expected.
    Unknown { kind: &'static str, name: String, suggestion: Option<&'static str> },
    /// The PKCS#11 function exists, but the module handles its calls without consulting the daemon.
    LocalFunction(&'static str),
    /// The return code is `CKR_OK`, which wouldn't make a call fail.
    SuccessCode,
}

impl NameError {
    fn unknown(kind: &'static str, name: &str, known: impl Iterator<Item = &'static str>) -> Self {
        let name = truncate_for_message(name);
        let suggestion = most_similar(&name, known);
        Self::Unknown { kind, name, suggestion }
    }
}

impl fmt::Display for NameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unknown { kind, name, suggestion: Some(suggestion) } => {
                write!(f, "there is no {kind} {name:?}; did you mean `{suggestion}`?")
            }
            Self::Unknown { kind, name, suggestion: None } => write!(f, "there is no {kind} {name:?}"),
            Self::LocalFunction(name) => {
                let allowed: Vec<_> =
                    fallible_functions().filter(|function| is_module_function(function)).collect();
                write!(
                    f,
                    "a plan can't make {name} fail: it takes neither a slot nor a session, and isn't one of \
                     {}",
                    allowed.join(", ")
                )
            }
            Self::SuccessCode => f.write_str("CKR_OK isn't an error: remove the fault"),
        }
    }
}

impl std::error::Error for NameError {}

/// Returns whether a plan can make the PKCS#11 function with this name fail.
pub fn can_fail(function: &str) -> bool {
    Function::named(function).is_some_and(|function| !function.is_local())
}

/// Returns whether a PKCS#11 function takes neither a slot nor a session, like `C_Initialize`. A fault
/// matches such a function only if the fault names it.
pub fn is_module_function(function: &str) -> bool {
    Function::named(function).is_some_and(|function| function.scope() == Scope::Module)
}

/// Returns the names of all PKCS#11 functions and AWS operations that a plan can make fail.
pub(crate) fn fallible_functions() -> impl Iterator<Item = &'static str> {
    pkcs11_functions(|function| !function.is_local()).chain(AwsService::all_functions())
}

/// Returns the names of the PKCS#11 functions for which `filter` returns true.
pub(crate) fn pkcs11_functions(filter: fn(Function) -> bool) -> impl Iterator<Item = &'static str> {
    Function::ALL.iter().copied().filter(move |function| filter(*function)).map(Function::name)
}

/// Returns the names of the functions that can produce `answer`, a correct but rare result.
pub(crate) fn functions_with_answer(answer: UnusualAnswer) -> Vec<&'static str> {
    fallible_functions().filter(|function| answer.suits_function(function)).collect()
}

/// Looks up one function by its name, or all functions that match a pattern such as `C_Sign*` or `kms:*`.
pub(crate) fn find_functions(pattern: &str) -> Result<Vec<&'static str>, NameError> {
    if !pattern.contains('*') {
        return find_function(pattern).map(|function| vec![function]);
    }

    let functions: Vec<_> =
        fallible_functions().filter(|name| matches_function(pattern.trim(), name)).collect();
    if functions.is_empty() {
        return Err(NameError::unknown("function", pattern, fallible_functions()));
    }
    Ok(functions)
}

fn find_function(name: &str) -> Result<&'static str, NameError> {
    if let Some(function) = fallible_functions().find(|known| is_same_name(known, name)) {
        return Ok(function);
    }

    match pkcs11_functions(Function::is_local).find(|known| is_same_name(known, name)) {
        Some(function) => Err(NameError::LocalFunction(function)),
        None => Err(NameError::unknown("function", name, fallible_functions())),
    }
}

pub(crate) fn find_exception(name: &str) -> Result<AwsException, NameError> {
    match EXCEPTIONS.iter().find(|known| is_same_name(known.name, name)) {
        Some(exception) => Ok(*exception),
        None => Err(NameError::unknown("AWS exception", name, EXCEPTIONS.iter().map(|known| known.name))),
    }
}

pub(crate) fn find_mechanism(name: &str) -> Result<MechanismType, NameError> {
    match mechanisms_and_aliases().find(|spec| is_same_name(spec.name, name)) {
        Some(spec) => Ok(spec.kind),
        None => Err(NameError::unknown("mechanism", name, mechanisms_and_aliases().map(|spec| spec.name))),
    }
}

pub(crate) fn find_return_code(name: &str) -> Result<ReturnCode, NameError> {
    match named_return_codes().find(|(known, _)| is_same_name(known, name)) {
        Some((_, ReturnCode::OK)) => Err(NameError::SuccessCode),
        Some((_, code)) => Ok(code),
        None => Err(NameError::unknown("return code", name, named_return_codes().map(|(known, _)| known))),
    }
}

/// Returns all return codes that a plan can name: those that Strongroom returns, and the injection-only ones.
fn named_return_codes() -> impl Iterator<Item = (&'static str, ReturnCode)> {
    let own_codes = ReturnCode::all().iter().filter_map(|code| Some((code.name()?, *code)));
    own_codes.chain(INJECTION_ONLY_CODES.iter().copied())
}

fn is_same_name(known: &str, input: &str) -> bool {
    known.eq_ignore_ascii_case(input.trim())
}

/// Returns the known name that is most similar to `name`, unless even that name is too different.
fn most_similar(name: &str, known: impl Iterator<Item = &'static str>) -> Option<&'static str> {
    known
        .map(|known| (similarity(name, known), known))
        .max_by(|(left, _), (right, _)| left.total_cmp(right))
        .filter(|(score, _)| *score >= MIN_SIMILARITY)
        .map(|(_, known)| known)
}

/// Returns the similarity of two names, ignoring case, from 0 for unrelated names to 1 for equal names.
pub(crate) fn similarity(left: &str, right: &str) -> f64 {
    strsim::normalized_damerau_levenshtein(&left.to_ascii_lowercase(), &right.to_ascii_lowercase())
}

/// Truncates a name from a plan to the length that an error message may quote.
pub(crate) fn truncate_for_message(name: &str) -> String {
    name.chars().take(MAX_QUOTED_CHARS).collect()
}
