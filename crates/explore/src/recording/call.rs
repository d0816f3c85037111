//! One line of a recording: a PKCS#11 or AWS call with its arguments and its return code.
//!
//! The fields with `#[serde(skip)]` aren't part of the line. [`Recording`](super::Recording) fills them in.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Deserializer};
use serde_json::Value;
use strongroom_model::{AWS_OK, AwsService, Function, UnusualAnswer};

use crate::stack::Depth;
use crate::{Frame, Plan, Stack, functions};

const SECONDS_PER_DAY: f64 = 86_400.0;
const MICROSECONDS_PER_SECOND: f64 = 1e6;
/// Recordings round times to microseconds, so an overlap of up to this many seconds can be a rounding error.
const OVERLAP_TOLERANCE: f64 = 2e-6;

/// A recorded call. `docs/reference/fault-plans.md` describes the JSON members that the fields are read from.
#[derive(Clone, Debug, Deserialize)]
pub struct RecordedCall {
    /// The call's start in UTC, such as `2026-01-01T23:59:00.000000Z`.
    time: String,
    duration_us: u64,
    /// The process ID, or 0 for an AWS call.
    pub(crate) process: u64,
    pub(crate) thread: u64,
    /// The name of the calling executable.
    pub(crate) program: Option<String>,
    /// The name of a PKCS#11 function, an AWS operation, or a function that this version doesn't know.
    pub(crate) function: String,
    #[serde(default)]
    pub(crate) arguments: Arguments,
    /// The name of the PKCS#11 return code. For an AWS call, this is `OK` or the name of an exception.
    pub(crate) result: String,
    /// The node that served the call.
    pub(crate) node: Option<u16>,
    /// The call's number among the calls of its function, from 1. `None` if no fault can hit the call, in
    /// which case the daemon doesn't count it.
    pub(crate) nth: Option<u64>,
    /// The number by which a fault's `process` condition selects the process. Processes are numbered in the
    /// order of their first calls.
    pub(crate) process_number: Option<u64>,
    /// Like `process_number`, but for the session within its process.
    pub(crate) session_number: Option<u64>,
    pub(crate) mechanism: Option<String>,
    /// The label or the ID of the key that the call uses.
    pub(crate) key: Option<String>,
    /// Other IDs and aliases of the KMS key. A fault's `key` condition matches any of them.
    #[serde(default)]
    pub(crate) other_key_names: Vec<String>,
    /// The handles that the call returned. The recording lists only the first few.
    #[serde(default)]
    pub(crate) handles: Vec<u64>,
    /// Whether a forked child made the call with its parent's initialization or session.
    #[serde(default)]
    pub(crate) inherited: bool,
    /// The fault that hit the call, identified by its line in the fault plan.
    pub(crate) fault: Option<usize>,
    /// The name (`source`) under which the cluster had loaded its fault plan.
    pub(super) plan: Option<String>,
    /// How many attempts the SDK made at an AWS call, or 0 for PKCS#11. `result` is from the last attempt.
    #[serde(default)]
    pub(crate) attempt: u32,
    /// The KMS key or alias that the call created.
    pub(super) created: Option<String>,
    /// If the cluster is a *twin*, which imitates another device, the lines of that device's description that
    /// made the module reject the call.
    #[serde(default)]
    pub(super) twin: Vec<String>,
    /// The name of the file that contains the call's stack. For AWS calls, this is the SDK's invocation ID.
    #[serde(rename = "stack", alias = "invocation")]
    pub(crate) stack_name: Option<String>,
    /// The content of the stack file.
    #[serde(skip)]
    pub(crate) frames: Option<Arc<Stack>>,
    /// A hash of the frames that identify the call site. Empty if the call has no stack.
    #[serde(skip)]
    pub(super) site_digest: String,
    /// The exception that AWS could return for this call because of eventual consistency. It's only set if
    /// the call uses a resource that the same run has created.
    #[serde(skip)]
    pub(crate) stale_exception: Option<&'static str>,
    /// The cluster, numbered as in [`Plan::cluster`]. `None` if no plan of the exploration can fail the call.
    #[serde(skip)]
    pub(crate) cluster: Option<u32>,
    /// The call's line in the recording, from 1.
    #[serde(skip)]
    pub(crate) line: usize,
    /// The byte offset of the call's line in the recording.
    #[serde(skip)]
    pub(crate) offset: u64,
}

/// The recorded arguments that the planner and the evaluator use.
#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct Arguments {
    pub(crate) session: Option<u64>,
    pub(crate) object: Option<u64>,
    pub(crate) key: Option<u64>,
    pub(crate) flags: Option<u64>,
    pub(crate) mutex_functions: Option<u64>,
    template: Option<Template>,
    #[serde(default, deserialize_with = "template_unless_handle")]
    public: Option<Template>,
    #[serde(default, deserialize_with = "template_unless_handle")]
    private: Option<Template>,
    pub(super) returned_len: Option<u64>,
    pub(crate) returned_count: Option<u64>,
    #[serde(rename = "SigningAlgorithm")]
    signing_algorithm: Option<String>,
}

/// The thread that made a call, and the call's start and end in seconds since midnight.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timing {
    thread: u64,
    start: f64,
    end: f64,
}

impl Timing {
    /// Reports whether two different threads were inside the two calls at the same time.
    pub(crate) fn overlaps(self, other: Self) -> bool {
        let overlap = self.end.min(other.end) - self.start.max(other.start);
        self.thread != other.thread && overlap > OVERLAP_TOLERANCE
    }
}

/// The parts of an attribute template that the planner and the evaluator use.
#[derive(Clone, Debug, Deserialize)]
#[serde(from = "BTreeMap<String, Value>")]
struct Template {
    class: Option<u64>,
    is_token: bool,
    attribute_names: Vec<String>,
}

impl From<BTreeMap<String, Value>> for Template {
    fn from(attributes: BTreeMap<String, Value>) -> Self {
        Self {
            class: attributes.get("CKA_CLASS").and_then(Value::as_u64),
            is_token: attributes.get("CKA_TOKEN").and_then(Value::as_bool).unwrap_or(false),
            attribute_names: attributes.into_keys().collect(),
        }
    }
}

/// Reads an argument that is a template in `C_GenerateKeyPair`, but a handle in `C_EncapsulateKey` and
/// `C_DecapsulateKey`. Returns `None` for a handle.
fn template_unless_handle<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Template>, D::Error> {
    Ok(Template::deserialize(Value::deserialize(deserializer)?).ok())
}

/// The function, mechanism and return code of a call. Unlike handles and times, these repeat in every run of
/// a deterministic program.
pub(crate) type Outline<'a> = (&'a str, Option<&'a str>, &'a str);

impl RecordedCall {
    /// Parses one line of a recording. Returns `None` if the line isn't a call.
    pub fn parse(line_number: usize, text: &str) -> Option<Self> {
        Some(Self { line: line_number, ..serde_json::from_str(text).ok()? })
    }

    /// Merges the SDK's retry of an AWS call into this call, because the application sees only one call.
    pub(super) fn merge_retry(&mut self, retry: Self) {
        let gap_us = (self.seconds_until(&retry) * MICROSECONDS_PER_SECOND) as u64;
        self.duration_us += gap_us + retry.duration_us;
        self.attempt = retry.attempt;
        self.result = retry.result;
        self.created = retry.created;
    }

    /// Reports whether this is a call of the given PKCS#11 function.
    pub(crate) fn is(&self, function: Function) -> bool {
        self.function == function.name()
    }

    /// Returns the PKCS#11 function, or `None` for an AWS call or an unknown name.
    pub(crate) fn pkcs11_function(&self) -> Option<Function> {
        Function::named(&self.function)
    }

    /// Returns the API of an AWS call.
    pub(crate) fn service(&self) -> Option<&'static AwsService> {
        AwsService::of(&self.function)
    }

    /// Reports whether the daemon counted the call, which it does for all calls that a fault can hit.
    pub(crate) const fn is_counted(&self) -> bool {
        self.nth.is_some()
    }

    /// Reports whether the call is a cleanup step, whose errors a program may ignore.
    pub(crate) fn is_cleanup(&self) -> bool {
        functions::is_cleanup(&self.function)
    }

    /// Returns what the call's function produces, such as a signature. See [`functions::product_of`].
    pub(crate) fn product(&self) -> Option<&'static str> {
        functions::product_of(&self.function)
    }

    /// Returns the product of the call's whole operation. For `C_SignInit`, that is the product of `C_Sign`.
    pub(crate) fn operation_product(&self) -> Option<&'static str> {
        functions::product_of(functions::operation(&self.function))
    }

    /// Returns the process and the session handle, which together identify the call's session.
    pub(crate) const fn session_id(&self) -> (u64, Option<u64>) {
        (self.process, self.arguments.session)
    }

    /// Returns a string that identifies the *call site*: the function, and the code that calls it.
    pub(crate) fn site(&self) -> String {
        format!("{} {}", self.function, self.site_digest)
    }

    /// Like [`Self::site`], but considers the stack only to the given depth.
    pub(crate) fn site_at(&self, depth: Depth) -> String {
        match depth {
            Depth::Whole => self.site(),
            Depth::Inner => format!("{} {}", self.function, self.stack().site(depth)),
        }
    }

    /// Reports whether this is an AWS call without a stack. Such calls have no call site, so the keys that
    /// they use must distinguish them.
    pub(crate) fn is_identified_by_key(&self) -> bool {
        self.service().is_some() && self.frames.is_none()
    }

    /// Returns the call's stack, which is empty if none was saved.
    pub(crate) fn stack(&self) -> &Stack {
        static EMPTY: Stack = Stack(Vec::new());
        self.frames.as_deref().unwrap_or(&EMPTY)
    }

    /// Identifies the calling program. The outermost application frame is preferred to the executable's name,
    /// because one interpreter runs many scripts.
    pub(crate) fn program_name(&self) -> String {
        let main = self.stack().0.iter().rfind(|frame| frame.is_application());
        main.map(Frame::stable_name).or_else(|| self.program.clone()).unwrap_or_default()
    }

    pub(super) fn outline(&self) -> Outline<'_> {
        (&self.function, self.mechanism.as_deref(), &self.result)
    }

    /// Reports whether the plan's fault hit this call. `fault_line` is its line in the loaded fault plan.
    pub(crate) fn is_hit_by(&self, plan: &Plan, fault_line: usize) -> bool {
        self.fault == Some(fault_line) && self.cluster == Some(plan.cluster)
    }

    pub(crate) fn is_ok(&self) -> bool {
        self.result == "CKR_OK" || self.result == AWS_OK
    }

    /// Reports whether the call failed. This isn't the opposite of [`Self::is_ok`]: see [`is_failure`].
    pub(crate) fn has_failed(&self) -> bool {
        is_failure(&self.result)
    }

    /// Reports whether the return code means that the caller misused a session, an operation or a handle.
    pub(crate) fn is_caller_error(&self) -> bool {
        const CODES: [&str; 5] = [
            "CKR_CRYPTOKI_NOT_INITIALIZED",
            "CKR_OPERATION_ACTIVE",
            "CKR_OPERATION_NOT_INITIALIZED",
            "CKR_SESSION_CLOSED",
            "CKR_SESSION_HANDLE_INVALID",
        ];

        // This function returns `CKR_CRYPTOKI_NOT_INITIALIZED` when another thread calls `C_Finalize`. That
        // is the standard's way to end the wait, so it's no misuse.
        if self.is(Function::C_WaitForSlotEvent) {
            return false;
        }
        CODES.contains(&self.result.as_str()) || self.has_invalid_object_handle()
    }

    /// Reports whether the call failed because the handle of a key or another object is invalid.
    pub(crate) fn has_invalid_object_handle(&self) -> bool {
        self.result.ends_with("KEY_HANDLE_INVALID") || self.result == "CKR_OBJECT_HANDLE_INVALID"
    }

    /// Reports whether the call may create a token object. Every `C_CopyObject` may, because the copy can
    /// inherit `CKA_TOKEN` from the original.
    pub(crate) fn may_create_token_object(&self) -> bool {
        let Arguments { template, public, private, .. } = &self.arguments;
        let sets_token = [template, public, private].into_iter().flatten().any(|template| template.is_token);
        functions::creates_object(&self.function) && (sets_token || self.is(Function::C_CopyObject))
    }

    /// Reports whether a fault can replace the call's response with this valid but unusual one.
    pub(crate) fn can_return(&self, answer: UnusualAnswer) -> bool {
        if !self.is_ok() || !answer.suits_function(&self.function) {
            return false;
        }

        match answer {
            UnusualAnswer::LeadingZeroR | UnusualAnswer::LeadingZeroS => {
                let algorithm = self.mechanism.as_ref().or(self.arguments.signing_algorithm.as_ref());
                algorithm.is_some_and(|name| name.trim_start_matches("CKM_").starts_with("ECDSA"))
            }
            UnusualAnswer::ShortPage => match self.arguments.returned_count {
                Some(count) => count > 1,
                // The daemon doesn't count the items of an AWS response in CBOR, so assume that it has
                // several.
                None => self.service().is_some(),
            },
            UnusualAnswer::OtherSlot => true,
        }
    }

    pub(crate) fn timing(&self) -> Timing {
        let start = self.start_time();
        Timing { thread: self.thread, start, end: start + self.seconds() }
    }

    /// Returns the class of the objects that the call searches for or creates.
    pub(crate) fn class(&self) -> Option<u64> {
        // This function's template is an output, so its class says nothing about what the caller wants.
        if self.is(Function::C_GetAttributeValue) {
            return None;
        }
        self.arguments.template.as_ref()?.class
    }

    /// Returns the names of the attributes that the call reads.
    pub(crate) fn requested_attributes(&self) -> &[String] {
        match &self.arguments.template {
            Some(template) if self.is(Function::C_GetAttributeValue) => &template.attribute_names,
            _ => &[],
        }
    }

    /// Describes the call's attributes, mechanism and key, so that a report's reader can recognize the call.
    pub(crate) fn subject(&self) -> String {
        let mut parts = self.requested_attributes().to_vec();
        parts.extend(self.mechanism.clone());
        if let Some(key) = &self.key {
            parts.push(format!("\"{key}\""));
        }

        // Mark the calls that `nth` skips. `C_Finalize` needs no mark, because no fault can hit any of its
        // calls.
        if !self.is_counted() && !self.is(Function::C_Finalize) {
            parts.push("(not counted)".to_owned());
        }
        if self.attempt > 1 {
            parts.push(format!("({} attempts)", self.attempt));
        }
        parts.join(" ")
    }

    /// Reports whether the call performs a cryptographic operation with an existing key.
    pub(crate) fn uses_key(&self) -> bool {
        self.key.is_some() && functions::uses_as_key(&self.function)
    }

    fn seconds(&self) -> f64 {
        self.duration_us as f64 / MICROSECONDS_PER_SECOND
    }

    /// Returns the call's start, in seconds since midnight.
    fn start_time(&self) -> f64 {
        // The time of day has the form `hh:mm:ss.ffffff`.
        let clock = self.time.split_once('T').map_or("", |(_, clock)| clock.trim_end_matches('Z'));
        clock.split(':').fold(0.0, |sum, part| sum * 60.0 + part.parse().unwrap_or(0.0))
    }

    /// Returns the seconds from the end of this call to the start of `other`. The value is negative if
    /// `other` started before this call ended.
    pub(crate) fn seconds_until(&self, other: &Self) -> f64 {
        let seconds = other.start_time() - self.start_time() - self.seconds();
        // Midnight can lie between the two calls, so wrap the difference to within half a day of zero.
        (seconds + SECONDS_PER_DAY / 2.0).rem_euclid(SECONDS_PER_DAY) - SECONDS_PER_DAY / 2.0
    }
}

/// Reports whether a return code is a failure. Programs expect some codes other than `CKR_OK` in normal
/// operation, such as `CKR_BUFFER_TOO_SMALL`.
pub(crate) fn is_failure(code: &str) -> bool {
    const EXPECTED_CODES: [&str; 7] = [
        AWS_OK,
        "CKR_OK",
        "CKR_BUFFER_TOO_SMALL",
        "CKR_USER_ALREADY_LOGGED_IN",
        "CKR_CRYPTOKI_ALREADY_INITIALIZED",
        "CKR_ATTRIBUTE_TYPE_INVALID",
        "CKR_ATTRIBUTE_SENSITIVE",
    ];
    !EXPECTED_CODES.contains(&code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_of_an_encapsulation_is_not_taken_for_a_template() {
        let parse = |text| serde_json::from_str::<Arguments>(text).unwrap();
        assert!(parse(r#"{"public": 5}"#).public.is_none());
        assert!(
            parse(r#"{"private": {"CKA_TOKEN": true}}"#).private.is_some_and(|template| template.is_token)
        );
    }
}
