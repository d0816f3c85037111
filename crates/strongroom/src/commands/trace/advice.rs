//! Derives advice for an application from a recording of its PKCS#11 calls: which rules it breaks, which of
//! its habits are slow on a network HSM, and which of its calls a real device would reject.
//!
//! An *operation* is a call that produces a result with a key, such as `C_Sign`.

use serde_json::{Value, json};
use strongroom_explore::ObjectPeak;
use strongroom_text::format::pluralize;

use super::summary::{Rejection, Summary};

/// The minimum number of logins, searches or new sessions that can count as a habit.
const MIN_REPEATED_CALLS: u64 = 3;
/// A single-threaded application is advised to use more threads if it has at least this many operations.
const MIN_SINGLE_THREAD_OPERATIONS: u64 = 100;
/// A session key is treated as long-lived if it's used at least this many times.
const MIN_SESSION_KEY_USES: u64 = 100;
/// The minimum number of session objects in one process that is reported as a possible leak.
const MIN_LEAKED_OBJECTS: usize = 100;
/// A leak is reported only if there are also this many objects per session, because a large session pool can
/// hold many objects without leaking any.
const MIN_LEAKED_OBJECTS_PER_SESSION: usize = 10;

/// One recommendation of `strongroom trace summary`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Advice {
    /// A stable identifier for scripts, such as `one-thread`.
    code: &'static str,
    /// What the application does.
    pub(super) finding: String,
    /// What the application should do instead.
    pub(super) instead: String,
}

impl Advice {
    fn new(code: &'static str, finding: String, instead: &str) -> Self {
        Self { code, finding, instead: instead.to_owned() }
    }

    pub(super) fn to_json(&self) -> Value {
        json!({ "code": self.code, "finding": self.finding, "instead": self.instead })
    }
}

/// Returns all advice for a recording. Violations of PKCS#11's rules come first.
pub(super) fn advice(summary: &Summary) -> Vec<Advice> {
    let mut advice = broken_rules(summary);
    advice.extend(repeated_setup(summary));
    advice.extend(single_thread(summary));
    advice.extend(long_lived_session_keys(summary));
    advice.extend(leaked_session_objects(summary));
    advice.extend(cloudhsm_rejections(summary));
    advice.extend(twin_rejections(summary));
    advice
}

fn broken_rules(summary: &Summary) -> Vec<Advice> {
    let mut advice = Vec::new();
    for violation in summary.rules.broken() {
        let finding = format!("{}, first in line {} of the trace.", violation.what, violation.line);
        advice.push(Advice::new(violation.rule.code(), finding, violation.rule.correction()));
    }
    advice
}

/// Finds logins, searches and new sessions that the application repeats for its operations.
fn repeated_setup(summary: &Summary) -> Vec<Advice> {
    let operations = pluralize(usize::try_from(summary.operations).unwrap_or(usize::MAX), "operation");
    let mut advice = Vec::new();

    if let Some(logins) = repeated_calls(summary, "C_Login") {
        advice.push(Advice::new(
            "login-per-operation",
            format!("The application logs in {logins} times for {operations}."),
            "Log in once, and keep a session open. HSMs check passwords slowly on purpose, and lock a user \
             after too many wrong passwords.",
        ));
    }

    // The Java provider records no `C_FindObjectsInit`, only one `C_FindObjects` for each search. So count
    // those calls if the recording has no `C_FindObjectsInit`.
    let has_search_init = summary.functions.contains_key("C_FindObjectsInit");
    let search_function = if has_search_init { "C_FindObjectsInit" } else { "C_FindObjects" };
    if let Some(searches) = repeated_calls(summary, search_function) {
        advice.push(Advice::new(
            "search-per-operation",
            format!("The application searches for objects {searches} times for {operations}."),
            "Search once, and keep the key's handle.",
        ));
    }

    if let Some(sessions) = repeated_calls(summary, "C_OpenSession") {
        advice.push(Advice::new(
            "session-per-operation",
            format!("The application opens {sessions} sessions for {operations}."),
            "Keep a session for each thread.",
        ));
    }
    advice
}

/// Returns the number of successful calls of a function if they are a habit: there is at least one such call
/// for every two operations.
fn repeated_calls(summary: &Summary, function: &str) -> Option<u64> {
    let calls = summary.successes(function);
    let is_habit = calls >= MIN_REPEATED_CALLS && summary.operations > 0 && calls * 2 >= summary.operations;
    if is_habit { Some(calls) } else { None }
}

fn single_thread(summary: &Summary) -> Option<Advice> {
    if summary.operations < MIN_SINGLE_THREAD_OPERATIONS || summary.threads.len() != 1 {
        return None;
    }

    Some(Advice::new(
        "one-thread",
        format!("One thread does all {} operations.", summary.operations),
        "Use more threads, each with its own session: a call waits for the network most of the time. AWS \
         advises 50 to 100.",
    ))
}

fn long_lived_session_keys(summary: &Summary) -> Option<Advice> {
    if summary.session_key_uses.values().all(|uses| *uses < MIN_SESSION_KEY_USES) {
        return None;
    }

    let total_uses: u64 = summary.session_key_uses.values().sum();
    Some(Advice::new(
        "session-keys",
        format!("The application uses session keys {total_uses} times."),
        "Create keys for long-lived work with CKA_TOKEN = true: a session key exists on only one HSM, and \
         is lost if that HSM fails.",
    ))
}

fn leaked_session_objects(summary: &Summary) -> Option<Advice> {
    let ObjectPeak { objects: object_count, sessions: session_count, line } = summary.session_objects.peak();
    if object_count < MIN_LEAKED_OBJECTS || object_count < MIN_LEAKED_OBJECTS_PER_SESSION * session_count {
        return None;
    }

    Some(Advice::new(
        "many-session-objects",
        format!(
            "One process holds {object_count} session objects in line {line} of the trace, so it may leak them."
        ),
        "Call C_DestroyObject after an object's last use. Otherwise it takes up the HSM's memory until its \
         session is closed.",
    ))
}

fn cloudhsm_rejections(summary: &Summary) -> impl Iterator<Item = Advice> {
    summary.cloudhsm_rejections.iter().map(|(Rejection { function, code, mechanism }, occurrences)| {
        let line = occurrences.first_line;
        let mechanism = mechanism.as_ref().map(|name| format!(", using {name}")).unwrap_or_default();
        let finding = match occurrences.calls {
            1 => format!(
                "AWS CloudHSM would reject a call to {function} with {code}, in line {line} of the \
                 trace{mechanism}."
            ),
            calls => format!(
                "AWS CloudHSM would reject {calls} calls to {function} with {code}, the first in line \
                 {line} of the trace{mechanism}."
            ),
        };

        Advice::new(
            "refused-by-cloudhsm",
            finding,
            "Run the application with `--profile cloudhsm`, and fix what fails; docs/reference/fidelity.md \
             lists the differences.",
        )
    })
}

/// Reports the calls that the cluster has rejected because it's a *twin*, which imitates another device.
fn twin_rejections(summary: &Summary) -> impl Iterator<Item = Advice> {
    summary.twin_rejections.iter().map(|(rejection, calls)| {
        Advice::new(
            "refused-by-twin",
            format!("The twin's device rejects {}: {rejection}.", pluralize(*calls, "call")),
            "Avoid the calls that these lines of the twin file describe, unless the application expects the \
             error.",
        )
    })
}

/// Returns the messages for the report of `explore`: one if AWS CloudHSM would reject some of the recorded
/// calls, and otherwise none.
pub(super) fn for_explore(summary: &Summary) -> Vec<String> {
    let rejected: u64 = summary.cloudhsm_rejections.values().map(|occurrences| occurrences.calls).sum();
    if rejected == 0 {
        return Vec::new();
    }

    vec![format!(
        "AWS CloudHSM would reject {}. `strongroom trace summary` lists them for baseline/calls.jsonl, and \
         `--profile cloudhsm` shows whether the command has a fallback.",
        pluralize(rejected as usize, "call")
    )]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Output;

    fn summary(calls: &[(&str, u64)]) -> Summary {
        let mut summary = Summary::default();
        for (function, count) in calls {
            for _ in 0..*count {
                let line = format!(
                    "{{\"time\":\"t\",\"process\":1,\"thread\":1,\"function\":\"{function}\",\"arguments\":{{\"key\":5}},\
                     \"result\":\"CKR_OK\",\"duration_us\":1}}\r\n"
                );
                summary.add(1, line.as_bytes()).unwrap();
            }
        }
        summary
    }

    #[test]
    fn habits_are_found_and_good_ones_are_not() {
        let codes = |calls: &[(&str, u64)]| {
            advice(&summary(calls)).into_iter().map(|advice| advice.code).collect::<Vec<_>>()
        };
        let good = [("C_Login", 1), ("C_FindObjectsInit", 1), ("C_OpenSession", 2), ("C_Sign", 50)];
        assert_eq!(codes(&good), [""; 0]);
        let bad = [("C_Login", 10), ("C_FindObjectsInit", 10), ("C_OpenSession", 10), ("C_Sign", 10)];
        assert_eq!(codes(&bad), ["login-per-operation", "search-per-operation", "session-per-operation"]);
        assert_eq!(codes(&[("C_FindObjectsInit", 3), ("C_Encrypt", 1), ("C_EncryptMessage", 49)]), [""; 0]);
        assert_eq!(for_explore(&summary(&bad)), [""; 0]);
        assert_eq!(codes(&[("C_Sign", 100)]), ["one-thread"]);
        assert_eq!(codes(&[("C_FindObjects", 10), ("C_Sign", 10)]), ["search-per-operation"]);
        assert_eq!(codes(&[("C_FindObjectsInit", 1), ("C_FindObjects", 10), ("C_Sign", 10)]), [""; 0]);
    }

    #[test]
    fn only_many_session_objects_in_few_sessions_get_advice() {
        let findings = |sessions: u64, objects: u64, cleanup: &str| {
            let mut summary = summary(&[("C_OpenSession", sessions)]);
            for handle in 1..=objects {
                for function in ["C_UnwrapKey", cleanup] {
                    let line = json!({
                        "time": "t", "process": 1, "thread": handle, "function": function, "result": "CKR_OK",
                        "duration_us": 1, "arguments": {"session": 1, "object": handle}, "handles": [handle],
                    });
                    summary.add(handle, line.to_string().as_bytes()).unwrap();
                }
            }
            advice(&summary).into_iter().map(|advice| advice.finding).collect::<Vec<_>>()
        };

        let leak = "One process holds 100 session objects in line 100 of the trace, so it may leak them.";
        assert_eq!(findings(10, 100, "C_GetSessionInfo"), [leak]);
        assert_eq!(findings(1, 99, "C_GetSessionInfo"), [""; 0]);
        assert_eq!(findings(11, 100, "C_GetSessionInfo"), [""; 0]);
        assert_eq!(findings(1, 100, "C_DestroyObject"), [""; 0]);
        assert_eq!(findings(1, 100, "C_CloseSession"), [""; 0]);
    }

    #[test]
    fn walk_through_the_mechanism_list_is_no_refusal() {
        let line = br#"{"time":"t","process":1,"thread":1,"function":"C_GetMechanismInfo","result":"CKR_OK",
            "duration_us":1,"cloudhsm":"CKR_MECHANISM_INVALID"}"#;

        for (lists, findings) in [(0, 1), (1, 0)] {
            let mut summary = summary(&[("C_GetMechanismList", lists)]);
            summary.add(2, line).unwrap();

            assert_eq!(advice(&summary).len(), findings);
        }
    }

    #[test]
    fn advice_names_first_call_that_cloudhsm_refuses() {
        let mut summary = summary(&[("C_Sign", 1)]);
        let line = "{\"time\":\"t\",\"process\":1,\"thread\":1,\"function\":\"C_SetPIN\",\"result\":\"CKR_OK\",\
                    \"duration_us\":1,\"cloudhsm\":\"CKR_FUNCTION_NOT_SUPPORTED\"}";
        summary.add(7, line.as_bytes()).unwrap();
        let finding = &advice(&summary)[0].finding;
        assert!(finding.contains("C_SetPIN with CKR_FUNCTION_NOT_SUPPORTED, in line 7"), "{finding}");
        assert!(summary.add(8, b"something else").unwrap_err().to_string().contains("isn't from"));
    }

    #[test]
    fn refused_calls_have_their_mechanisms_and_one_remedy() {
        let mut summary = Summary::default();
        for (number, mechanism) in [(1, "CKM_DES_KEY_GEN"), (2, "CKM_DES2_KEY_GEN"), (3, "CKM_DES_KEY_GEN")] {
            let line = format!(
                "{{\"time\":\"t\",\"process\":1,\"thread\":1,\"function\":\"C_GenerateKey\",\"arguments\":{{\"mechanism\":\
                 \"{mechanism}\"}},\"result\":\"CKR_OK\",\"duration_us\":1,\"cloudhsm\":\"CKR_MECHANISM_INVALID\"}}"
            );
            summary.add(number, line.as_bytes()).unwrap();
        }
        let Output::Text(text) = summary.to_text().without_json() else { panic!("no text") };
        for finding in [
            "2 calls to C_GenerateKey with CKR_MECHANISM_INVALID, the first in line 1 of the trace, using CKM_DES_KEY_GEN.",
            "a call to C_GenerateKey with CKR_MECHANISM_INVALID, in line 2 of the trace, using CKM_DES2_KEY_GEN.",
        ] {
            assert!(text.contains(finding), "{text}");
        }
        assert_eq!(text.matches("Instead:").count(), 1, "{text}");
    }
}
