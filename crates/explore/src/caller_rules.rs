//! Checks the recorded calls of a program against PKCS#11's rules for applications. Strongroom's module
//! tolerates violations that other modules don't, so a program could pass its tests and fail in production.
//!
//! Test suites break these rules on purpose, so a violation is reported as a hint and not as a bug. Section
//! numbers refer to PKCS#11 2.20, the last version that has all four rules in one document.

use std::collections::{HashMap, HashSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use strongroom_model::Function;
use strongroom_model::ck::CKF_OS_LOCKING_OK;

use crate::recording::{RecordedCall, Timing};
use crate::{Frame, Recording, functions};

/// A rule that PKCS#11 sets for the callers of a module.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Rule {
    /// A forked child must initialize the module again, and open its own sessions.
    Fork,
    /// A program that calls the module from several threads at once must request locking in `C_Initialize`.
    Locking,
    /// A session must not be used by two threads at the same time.
    SharedSession,
    /// No call should get a return code that indicates a bug in the caller, such as `CKR_OPERATION_ACTIVE`.
    CallerError,
}

/// A violation of a rule, described by the first call that broke it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BrokenRule {
    /// The rule that was broken.
    pub rule: Rule,
    /// A description of what the program did, without a final period.
    pub what: String,
    /// The call's line in the recording, from 1.
    #[serde(skip)]
    pub line: usize,
    /// The return code, for [`Rule::CallerError`]. Each distinct code is reported as its own violation.
    code: Option<String>,
    caller: Option<Frame>,
}

/// Checks the calls of a recording one by one, in the order in which they were recorded.
#[derive(Debug, Default)]
pub struct RuleChecker {
    /// The line in the fault plan of a fault that only delays calls, and therefore can't explain an error.
    delay_fault_line: Option<usize>,
    /// Whether a device error or an injected fault has occurred. Either can cause later errors, so from then
    /// on no return code is blamed on the caller.
    has_hsm_failed: bool,
    /// The processes whose last `C_Initialize` requested no locking, and so promised not to overlap calls.
    without_locking: HashSet<u64>,
    /// The timing of each process's last call.
    last_in_process: HashMap<u64, Timing>,
    /// The timing of each session's last call, by process ID and session handle.
    last_in_session: HashMap<(u64, u64), Timing>,
    /// The objects that searches have returned, by process.
    found: HashMap<u64, FoundObjects>,
    broken: Vec<BrokenRule>,
}

/// The handles that a process got from searches and hasn't invalidated itself. Another process can destroy
/// the objects at any time, so the caller isn't to blame if one of these handles turns out to be invalid.
#[derive(Debug, Default)]
struct FoundObjects {
    handles: HashSet<u64>,
    /// Whether a search has returned more handles than the recording lists. Any handle may then be one of
    /// them.
    is_incomplete: bool,
}

impl Rule {
    /// Returns the rule's identifier in the output of `strongroom trace summary`.
    pub const fn code(self) -> &'static str {
        let (code, _) = self.code_and_correction();
        code
    }

    /// Returns a message that explains how to follow the rule, and cites the section of the standard.
    pub const fn correction(self) -> &'static str {
        let (_, correction) = self.code_and_correction();
        correction
    }

    const fn code_and_correction(self) -> (&'static str, &'static str) {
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
                "This return code indicates a bug in the caller, and other modules may crash instead of \
                 returning it (PKCS#11 2.20, section 11.1).",
            ),
        }
    }
}

impl BrokenRule {
    /// Returns the kind of violation, from which the hint's ID is built.
    pub(crate) fn kind(&self) -> String {
        match &self.code {
            Some(code) => code.trim_start_matches("CKR_").replace('_', "-").to_ascii_lowercase(),
            None => self.rule.code().to_owned(),
        }
    }

    fn is_same_violation(&self, other: &Self) -> bool {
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
    /// Returns the rules that a run breaks.
    pub(crate) fn check(recording: &Recording) -> Vec<BrokenRule> {
        Self::default().check_all(recording)
    }

    /// Like [`Self::check`], for a run in which the fault on this line of the plan only delays calls.
    pub(crate) fn check_with_delays(recording: &Recording, fault_line: usize) -> Vec<BrokenRule> {
        Self { delay_fault_line: Some(fault_line), ..Self::default() }.check_all(recording)
    }

    fn check_all(mut self, recording: &Recording) -> Vec<BrokenRule> {
        for call in &recording.calls {
            self.add(call);
        }
        self.broken
    }

    /// Returns the violations in the calls that were added so far.
    pub fn broken(&self) -> &[BrokenRule] {
        &self.broken
    }

    /// Checks the next call of a recording.
    pub fn add(&mut self, call: &RecordedCall) {
        let is_aws = call.service().is_some();
        if is_aws {
            return;
        }
        if call.is(Function::C_Initialize) {
            self.record_locking(call);
            return;
        }

        if call.inherited && !is_allowed_before_initialize(call) {
            self.record_violation(Rule::Fork, call);
        }
        self.check_overlap(call);
        self.check_return_code(call);
        self.track_found_objects(call);
    }

    /// Records whether a call of `C_Initialize` requested locking.
    fn record_locking(&mut self, call: &RecordedCall) {
        if !call.is_ok() {
            return;
        }

        // Older versions of Strongroom's module record neither argument. Locking is assumed in that case.
        let is_flag_missing = call.arguments.flags.is_some_and(|flags| flags & CKF_OS_LOCKING_OK == 0);
        if is_flag_missing && call.arguments.mutex_functions == Some(0) {
            self.without_locking.insert(call.process);
        } else {
            self.without_locking.remove(&call.process);
        }
    }

    /// Checks whether a call overlaps the previous call of its process or of its session.
    ///
    /// Comparing with one call is enough. Calls are recorded when they end, so if any earlier call overlaps
    /// this call, the previous one does, too.
    fn check_overlap(&mut self, call: &RecordedCall) {
        let timing = call.timing();

        let previous = self.last_in_process.insert(call.process, timing);
        if previous.is_some_and(|previous| previous.overlaps(timing))
            && self.without_locking.contains(&call.process)
        {
            self.record_violation(Rule::Locking, call);
        }

        let Some(session) = call.arguments.session else { return };
        let previous = self.last_in_session.insert((call.process, session), timing);
        if previous.is_some_and(|previous| previous.overlaps(timing)) {
            self.record_violation(Rule::SharedSession, call);
        }
        if call.is(Function::C_CloseSession) {
            self.last_in_session.remove(&(call.process, session));
        }
    }

    fn check_return_code(&mut self, call: &RecordedCall) {
        let is_injected_failure = call.fault.is_some() && call.fault != self.delay_fault_line;
        self.has_hsm_failed |= call.result.starts_with("CKR_DEVICE_") || is_injected_failure;

        let is_excused = self.has_hsm_failed || self.uses_vanished_object(call);
        if !is_excused && call.is_caller_error() && !call.is_cleanup() {
            self.record_violation(Rule::CallerError, call);
        }
    }

    /// Reports whether a call failed because an object that a search returned no longer exists.
    fn uses_vanished_object(&self, call: &RecordedCall) -> bool {
        let Some(found) = self.found.get(&call.process) else { return false };
        let Some(handle) = call.arguments.object.or(call.arguments.key) else { return false };

        call.has_invalid_object_handle() && (found.is_incomplete || found.handles.contains(&handle))
    }

    fn track_found_objects(&mut self, call: &RecordedCall) {
        let Some(function) = call.pkcs11_function() else { return };

        match function {
            Function::C_FindObjects => {
                let found = self.found.entry(call.process).or_default();
                found.handles.extend(&call.handles);
                found.is_incomplete |= call.arguments.returned_count > Some(call.handles.len() as u64);
            }
            Function::C_DestroyObject if call.is_ok() => {
                if let Some(found) = self.found.get_mut(&call.process)
                    && let Some(handle) = call.arguments.object
                {
                    found.handles.remove(&handle);
                }
            }
            // These functions can invalidate handles, and the recording doesn't show which ones. An invalid
            // handle may now be the caller's own mistake, so stop excusing the handles from earlier searches.
            Function::C_CloseSession
            | Function::C_CloseAllSessions
            | Function::C_Logout
            | Function::C_Finalize => {
                self.found.remove(&call.process);
            }
            _ => {}
        }
    }

    fn record_violation(&mut self, rule: Rule, call: &RecordedCall) {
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

        let code = match rule {
            Rule::CallerError => Some(call.result.clone()),
            Rule::Fork | Rule::Locking | Rule::SharedSession => None,
        };

        let broken = BrokenRule { rule, what, line: call.line, code, caller: call.stack().caller().cloned() };
        add_broken_rules(&mut self.broken, [broken]);
    }
}

/// Appends the violations that `list` doesn't contain yet.
pub(crate) fn add_broken_rules(list: &mut Vec<BrokenRule>, more: impl IntoIterator<Item = BrokenRule>) {
    for broken in more {
        if !list.iter().any(|listed| listed.is_same_violation(&broken)) {
            list.push(broken);
        }
    }
}

/// Reports whether a forked child may make this call before its own `C_Initialize`. The standard allows
/// fetching the function table at any time, and many libraries finalize the inherited module first.
fn is_allowed_before_initialize(call: &RecordedCall) -> bool {
    functions::returns_function_table(&call.function) || call.is(Function::C_Finalize)
}
