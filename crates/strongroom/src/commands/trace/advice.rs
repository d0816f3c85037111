//! What an application should do differently, by the calls that it makes.

use strongroom_explore::ObjectPeak;
use strongroom_explore::report::count;

use super::summary::{Refused, Summary};

/// From how many calls on a habit shows.
const FEW: u64 = 3;
/// From how many operations on it matters that one thread does them all.
const MANY_FOR_ONE_THREAD: u64 = 100;
/// From how many uses on it matters that a session key isn't kept.
const MANY_SESSION_KEY_USES: u64 = 100;
/// The number of a process's session objects from which they may be a leak.
const MANY_SESSION_OBJECTS: usize = 100;
/// The same for each of its sessions. A large pool of sessions has many objects without a leak.
const MANY_OBJECTS_PER_SESSION: usize = 10;

/// A piece of advice.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Advice {
    /// Names it for programs.
    pub(super) code: &'static str,
    /// What the application does.
    pub(super) finding: String,
    /// What it should do.
    pub(super) instead: String,
}

/// Returns the advice for a recording, beginning with the rules of PKCS#11 that it breaks.
pub(super) fn advice(summary: &Summary) -> Vec<Advice> {
    let broken = summary.rules.broken().iter().map(|broken| Advice {
        code: broken.rule.code(),
        finding: format!("{}, first in line {}.", broken.what, broken.line),
        instead: broken.rule.correction().to_owned(),
    });
    broken.chain(habits(summary)).collect()
}

/// Returns the advice about what PKCS#11 allows.
fn habits(summary: &Summary) -> Vec<Advice> {
    let operations = summary.operations();
    let for_what = count(usize::try_from(operations).unwrap_or(usize::MAX), "operation");
    let per_operation = |function: &str| {
        let count = summary.successes(function);
        (count >= FEW && operations > 0 && count * 2 >= operations).then_some(count)
    };
    let mut all = Vec::new();
    let mut add = |code, finding: String, instead: &str| {
        all.push(Advice { code, finding, instead: instead.to_owned() });
    };
    if let Some(logins) = per_operation("C_Login") {
        add(
            "login-per-operation",
            format!("It logs in {logins} times for {for_what}."),
            "Log in once, and keep a session open. HSMs check passwords slowly on purpose, and lock a user after wrong ones.",
        );
    }
    // The Java provider searches in one call.
    let search = if summary.functions.contains_key("C_FindObjectsInit") {
        "C_FindObjectsInit"
    } else {
        "C_FindObjects"
    };
    if let Some(searches) = per_operation(search) {
        add(
            "search-per-operation",
            format!("It searches for objects {searches} times for {for_what}."),
            "Search once, and keep the handle of the key.",
        );
    }
    if let Some(sessions) = per_operation("C_OpenSession") {
        add(
            "session-per-operation",
            format!("It opens {sessions} sessions for {for_what}."),
            "Keep a session for each thread.",
        );
    }
    if operations >= MANY_FOR_ONE_THREAD && summary.threads.len() == 1 {
        add(
            "one-thread",
            format!("One thread does all {operations} operations."),
            "Use more threads, each with its own session: a call waits for the network most of the time. AWS advises 50 to 100.",
        );
    }
    let used = summary.session_keys.values().sum::<u64>();
    if summary.session_keys.values().any(|uses| *uses >= MANY_SESSION_KEY_USES) {
        add(
            "session-keys",
            format!("It uses session keys {used} times."),
            "Create keys for long-lived work with CKA_TOKEN = true: a session key is on one HSM only, and lost with it.",
        );
    }

    let ObjectPeak { objects, sessions, line } = summary.session_objects.peak();
    if objects >= MANY_SESSION_OBJECTS && objects >= MANY_OBJECTS_PER_SESSION * sessions {
        add(
            "many-session-objects",
            format!("One process holds {objects} session objects in line {line}, so it may leak them."),
            "Call C_DestroyObject after an object's last use. Otherwise it takes up the HSM's memory until its session is closed.",
        );
    }

    for (Refused { function, code, mechanism }, (line, count)) in &summary.refused {
        let mechanism = mechanism.as_ref().map(|name| format!(", by {name}")).unwrap_or_default();
        add(
            "refused-by-cloudhsm",
            match count {
                1 => format!(
                    "AWS CloudHSM would refuse a call of {function} with {code}, in line {line}{mechanism}."
                ),
                _ => format!(
                    "AWS CloudHSM would refuse {count} calls of {function} with {code}, the first in line {line}{mechanism}."
                ),
            },
            "Run the application with `--profile cloudhsm`, and correct what fails; docs/reference/fidelity.md lists the differences.",
        );
    }
    for (refusal, calls) in &summary.twin_refusals {
        add(
            "refused-by-twin",
            format!("The twin's device refuses {}: {refusal}.", count(*calls, "call")),
            "Avoid what these lines of the file name, unless the application expects the refusal.",
        );
    }
    all
}

/// Returns a sentence for the report of `explore` if AWS CloudHSM would refuse some calls.
pub(super) fn for_explore(summary: &Summary) -> Vec<String> {
    let refused: u64 = summary.refused.values().map(|(_, calls)| calls).sum();
    if refused == 0 {
        return Vec::new();
    }

    vec![format!(
        "AWS CloudHSM would refuse {}. `strongroom trace summary` lists them for baseline/calls.jsonl, \
         and `--profile cloudhsm` shows whether the command has a fallback.",
        count(refused as usize, "call")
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
                    let line = serde_json::json!({
                        "time": "t", "process": 1, "thread": handle, "function": function, "result": "CKR_OK",
                        "duration_us": 1, "arguments": {"session": 1, "object": handle}, "handles": [handle],
                    });
                    summary.add(handle, line.to_string().as_bytes()).unwrap();
                }
            }
            advice(&summary).into_iter().map(|advice| advice.finding).collect::<Vec<_>>()
        };

        let leak = "One process holds 100 session objects in line 100, so it may leak them.";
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
        assert!(summary.add(8, b"something else").unwrap_err().contains("isn't from"));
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
        let Output::Text(text) = summary.text().without_json() else { panic!("no text") };
        for finding in [
            "2 calls of C_GenerateKey with CKR_MECHANISM_INVALID, the first in line 1, by CKM_DES_KEY_GEN.",
            "a call of C_GenerateKey with CKR_MECHANISM_INVALID, in line 2, by CKM_DES2_KEY_GEN.",
        ] {
            assert!(text.contains(finding), "{text}");
        }
        assert_eq!(text.matches("Instead:").count(), 1, "{text}");
    }
}
