//! PKCS#11's rules for callers, read from a recording. The module forgives what other modules don't.
//!
//! Test suites break these rules on purpose, so a broken rule is a hint and never a finding. The sections are
//! those of PKCS#11 2.20, the last version that has all four rules in one document.

use std::collections::{HashMap, HashSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use strongroom_model::ck::CKF_OS_LOCKING_OK;

use crate::recording::{RecordedCall, Timing};
use crate::{Frame, Recording, functions};

/// What a forked child may call before its `C_Initialize`. The standard allows the first three at any time,
/// and many libraries finalize the parent's module before they initialize the child's.
const ALLOWED_BEFORE_INITIALIZE: [&str; 4] =
    ["C_GetFunctionList", "C_GetInterfaceList", "C_GetInterface", "C_Finalize"];

/// A rule for the callers of a module.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Rule {
    /// A forked child initializes the module, and opens its own sessions.
    Fork,
    /// A program whose calls overlap asks for locking.
    Locking,
    /// A session has one call at a time.
    SharedSession,
    /// No call gets a code that blames its caller.
    CallerError,
}

/// The first call that breaks a rule.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BrokenRule {
    /// The rule.
    pub rule: Rule,
    /// What the program does, as a sentence without its period.
    pub what: String,
    /// The call's line in the recording, from 1.
    #[serde(skip)]
    pub line: usize,
    /// The return code, for [`Rule::CallerError`]. Each code is reported.
    code: Option<String>,
    caller: Option<Frame>,
}

/// Checks the calls of a recording, in their order.
#[derive(Debug, Default)]
pub struct RuleChecker {
    /// The line of a fault that only delays calls.
    harmless_fault: Option<usize>,
    /// Whether the HSM has failed, after which any code can be its fault.
    has_hsm_failed: bool,
    /// The processes whose last `C_Initialize` promised not to overlap calls.
    without_locking: HashSet<u64>,
    /// The last call of each process, and of each of its sessions.
    latest: HashMap<(u64, Option<u64>), Timing>,
    /// What the searches of each process have returned.
    found: HashMap<u64, FoundObjects>,
    broken: Vec<BrokenRule>,
}

/// The objects that a process has found, and whose handles it hasn't invalidated itself. Another process can
/// destroy them at any time, so the standard lets a search return invalid handles.
#[derive(Debug, Default)]
struct FoundObjects {
    handles: HashSet<u64>,
    /// Whether a search has returned more handles than the recording lists.
    is_incomplete: bool,
}

impl Rule {
    /// Returns the code of its advice in `trace summary`.
    pub const fn code(self) -> &'static str {
        self.row().0
    }

    /// Returns the correction with the section of the standard, as sentences.
    pub const fn correction(self) -> &'static str {
        self.row().1
    }

    const fn row(self) -> (&'static str, &'static str) {
        match self {
            Self::Fork => (
                "fork-without-initialize",
                "Call C_Initialize in the child, open new sessions, and log in again (PKCS#11 2.20, section 6.6.1).",
            ),
            Self::Locking => (
                "threads-without-locking",
                "Pass CKF_OS_LOCKING_OK to C_Initialize (PKCS#11 2.20, section 6.6.2).",
            ),
            Self::SharedSession => (
                "shared-session",
                "Give each thread its own session, or lock the session for a whole operation (PKCS#11 2.20, section 6.7.6).",
            ),
            Self::CallerError => (
                "caller-error",
                "This code means a mistake of the caller, which other modules may not survive (PKCS#11 2.20, section 11.1).",
            ),
        }
    }
}

impl BrokenRule {
    /// Names the rule and the way in which it's broken, for the ID of a hint.
    pub(crate) fn kind(&self) -> String {
        match &self.code {
            Some(code) => code.trim_start_matches("CKR_").replace('_', "-").to_ascii_lowercase(),
            None => self.rule.code().to_owned(),
        }
    }

    /// Reports whether another call has broken the same rule in the same way.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        (self.rule, &self.code) == (other.rule, &other.code)
    }
}

impl fmt::Display for BrokenRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let caller = self.caller.as_ref().map(|frame| format!(", in {frame}")).unwrap_or_default();
        write!(f, "{}{caller}. {}", self.what, self.rule.correction())
    }
}

impl RuleChecker {
    /// Returns the rules that a run breaks. `harmless_fault` is the line of a fault that only delays calls.
    pub(crate) fn check(recording: &Recording, harmless_fault: Option<usize>) -> Vec<BrokenRule> {
        let mut checker = Self { harmless_fault, ..Self::default() };
        for call in &recording.calls {
            checker.add(call);
        }
        checker.broken
    }

    /// Returns the rules that are broken so far.
    pub fn broken(&self) -> &[BrokenRule] {
        &self.broken
    }

    /// Checks the next call of a recording.
    pub fn add(&mut self, call: &RecordedCall) {
        if call.service().is_some() {
            return;
        }
        if call.function == "C_Initialize" {
            return self.note_initialization(call);
        }

        if call.inherited && !ALLOWED_BEFORE_INITIALIZE.contains(&call.function.as_str()) {
            self.report(Rule::Fork, call);
        }
        self.check_overlap(call);
        self.check_code(call);
        self.note_found_objects(call);
    }

    fn note_initialization(&mut self, call: &RecordedCall) {
        if !call.is_ok() {
            return;
        }

        // Recordings of older modules lack both arguments.
        let lacks_flag = call.arguments.flags.is_some_and(|flags| flags & CKF_OS_LOCKING_OK == 0);
        if lacks_flag && call.arguments.mutex_functions == Some(0) {
            self.without_locking.insert(call.process);
        } else {
            self.without_locking.remove(&call.process);
        }
    }

    /// Compares a call with the one that ended before it. If any earlier call overlaps it, that one does.
    fn check_overlap(&mut self, call: &RecordedCall) {
        if self.overlaps(call, None) && self.without_locking.contains(&call.process) {
            self.report(Rule::Locking, call);
        }

        let Some(session) = call.arguments.session else { return };
        if self.overlaps(call, Some(session)) {
            self.report(Rule::SharedSession, call);
        }
        if call.function == "C_CloseSession" {
            self.latest.remove(&(call.process, Some(session)));
        }
    }

    fn overlaps(&mut self, call: &RecordedCall, session: Option<u64>) -> bool {
        let timing = call.timing();
        self.latest.insert((call.process, session), timing).is_some_and(|before| before.overlaps(timing))
    }

    fn check_code(&mut self, call: &RecordedCall) {
        self.has_hsm_failed |= call.result.starts_with("CKR_DEVICE_")
            || (call.fault.is_some() && call.fault != self.harmless_fault);

        let is_excused = self.has_hsm_failed || self.names_vanished_object(call);
        if !is_excused && call.blames_caller() && !functions::closes(&call.function) {
            self.report(Rule::CallerError, call);
        }
    }

    /// Reports whether a call has failed because an object is gone that a search has returned.
    fn names_vanished_object(&self, call: &RecordedCall) -> bool {
        let Some(found) = self.found.get(&call.process) else { return false };
        let Some(handle) = call.arguments.object.or(call.arguments.key) else { return false };

        call.names_missing_object() && (found.is_incomplete || found.handles.contains(&handle))
    }

    fn note_found_objects(&mut self, call: &RecordedCall) {
        match call.function.as_str() {
            "C_FindObjects" => {
                let found = self.found.entry(call.process).or_default();
                found.handles.extend(&call.handles);
                found.is_incomplete |= call.arguments.returned_count > Some(call.handles.len() as u64);
            }
            "C_DestroyObject" if call.is_ok() => {
                if let Some(found) = self.found.get_mut(&call.process)
                    && let Some(handle) = call.arguments.object
                {
                    found.handles.remove(&handle);
                }
            }
            // These can end session objects or the login, and a recording doesn't say which handles survive.
            "C_CloseSession" | "C_CloseAllSessions" | "C_Logout" | "C_Finalize" => {
                self.found.remove(&call.process);
            }
            _ => {}
        }
    }

    fn report(&mut self, rule: Rule, call: &RecordedCall) {
        let function = &call.function;
        let what = match rule {
            Rule::Fork => {
                format!("A forked child calls {function} with its parent's initialization or session")
            }
            Rule::Locking => {
                format!("{function} overlaps another thread's call, but C_Initialize asked for no locking")
            }
            Rule::SharedSession => format!("{function} overlaps another thread's call in the same session"),
            Rule::CallerError => format!("{function} returns {} without a fault", call.result),
        };

        let code = (rule == Rule::CallerError).then(|| call.result.clone());
        let broken = BrokenRule { rule, what, line: call.line, code, caller: call.stack().caller().cloned() };
        add_broken(&mut self.broken, [broken]);
    }
}

/// Adds those broken rules that a list lacks.
pub(crate) fn add_broken(list: &mut Vec<BrokenRule>, more: impl IntoIterator<Item = BrokenRule>) {
    for broken in more {
        if !list.iter().any(|known| known.is_like(&broken)) {
            list.push(broken);
        }
    }
}
