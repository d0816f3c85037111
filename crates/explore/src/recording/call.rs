//! One call of a run.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Deserializer};
use serde_json::Value;
use strongroom_model::{AWS_OK, AwsService, UnusualAnswer};

use crate::stack::Depth;
use crate::{Frame, Plan, Stack, functions};

const DAY: f64 = 86_400.0;

/// A line of a recording. `docs/reference/fault-plans.md` describes the members.
#[derive(Clone, Debug, Deserialize)]
pub struct RecordedCall {
    time: String,
    duration_us: u64,
    pub(crate) process: u64,
    pub(crate) thread: u64,
    pub(crate) program: Option<String>,
    pub(crate) function: String,
    #[serde(default)]
    pub(crate) arguments: Arguments,
    pub(crate) result: String,
    pub(crate) node: Option<u16>,
    pub(crate) nth: Option<u64>,
    pub(crate) process_number: Option<u64>,
    pub(crate) session_number: Option<u64>,
    pub(crate) mechanism: Option<String>,
    pub(crate) key: Option<String>,
    /// Further IDs and aliases by which the condition `key` selects a KMS call.
    #[serde(default)]
    pub(crate) other_key_names: Vec<String>,
    /// The first handles that it has returned.
    #[serde(default)]
    pub(crate) handles: Vec<u64>,
    /// Whether a forked child has used its parent's initialization or session.
    #[serde(default)]
    pub(crate) inherited: bool,
    pub(crate) fault: Option<usize>,
    pub(super) plan: Option<String>,
    /// How many attempts the SDK has made at an AWS call. The result is that of the last.
    #[serde(default)]
    pub(crate) attempt: u32,
    pub(super) created: Option<String>,
    /// The lines of a twin's file that refuse the call.
    #[serde(default)]
    pub(super) twin: Vec<String>,
    /// The name of the file with its stack.
    #[serde(rename = "stack", alias = "invocation")]
    pub(crate) stack_name: Option<String>,
    #[serde(skip)]
    pub(crate) frames: Option<Arc<Stack>>,
    /// A hash of the frames that identify its site. Many calls share a stack, so it's computed once for each.
    #[serde(skip)]
    pub(super) site_digest: String,
    /// The exception that AWS can answer, because the call needs something that this run has created.
    #[serde(skip)]
    pub(crate) if_stale: Option<&'static str>,
    /// The cluster, as [`Plan::cluster`] numbers it. `None` if no plan of ours can fail the call.
    #[serde(skip)]
    pub(crate) cluster: Option<u32>,
    /// The line of the recording, from 1.
    #[serde(skip)]
    pub(crate) line: usize,
    /// The offset of that line, in bytes.
    #[serde(skip)]
    pub(crate) offset: u64,
}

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

/// The thread of a call, and its time in seconds of the day.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timing {
    thread: u64,
    begin: f64,
    end: f64,
}

impl Timing {
    /// Reports whether two threads were in these calls at the same time.
    pub(crate) fn overlaps(self, other: Self) -> bool {
        // Recordings round their times to microseconds.
        self.thread != other.thread && self.end.min(other.end) - self.begin.max(other.begin) > 2e-6
    }
}

/// What matters of a template.
#[derive(Clone, Debug, Deserialize)]
#[serde(from = "BTreeMap<String, Value>")]
struct Template {
    class: Option<u64>,
    is_token: bool,
    /// The names of its attributes.
    names: Vec<String>,
}

impl From<BTreeMap<String, Value>> for Template {
    fn from(attributes: BTreeMap<String, Value>) -> Self {
        Self {
            class: attributes.get("CKA_CLASS").and_then(Value::as_u64),
            is_token: attributes.get("CKA_TOKEN").and_then(Value::as_bool).unwrap_or(false),
            names: attributes.into_keys().collect(),
        }
    }
}

/// Reads an argument that is a template in `C_GenerateKeyPair`, but a handle in `C_EncapsulateKey` and
/// `C_DecapsulateKey`.
fn template_unless_handle<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Template>, D::Error> {
    Ok(Template::deserialize(Value::deserialize(deserializer)?).ok())
}

/// The function, mechanism and result of a call.
pub(crate) type Outline<'a> = (&'a str, Option<&'a str>, &'a str);

impl RecordedCall {
    /// Parses the line of a recording that has this number. Returns `None` if the line is no call.
    pub fn parse(line: usize, text: &str) -> Option<Self> {
        Some(Self { line, ..serde_json::from_str(text).ok()? })
    }

    pub(super) fn add_attempt(&mut self, retry: Self) {
        self.duration_us += (self.seconds_until(&retry) * 1e6) as u64 + retry.duration_us;
        (self.attempt, self.result, self.created) = (retry.attempt, retry.result, retry.created);
    }

    /// Returns the API of an AWS call.
    pub(crate) fn service(&self) -> Option<&'static AwsService> {
        AwsService::of(&self.function)
    }

    /// Returns a text that is the same for the calls of one function from one place.
    pub(crate) fn site(&self) -> String {
        format!("{} {}", self.function, self.site_digest)
    }

    /// Returns such a text for a depth of the stack.
    pub(crate) fn site_at(&self, depth: Depth) -> String {
        match depth {
            Depth::Whole => self.site(),
            Depth::Inner => format!("{} {}", self.function, self.stack().site(depth)),
        }
    }

    /// Reports whether only its key tells it from other calls: it's an AWS call without a stack.
    pub(crate) fn is_known_by_key(&self) -> bool {
        self.service().is_some() && self.frames.is_none()
    }

    /// Returns its stack, which is empty if it isn't known.
    pub(crate) fn stack(&self) -> &Stack {
        static EMPTY: Stack = Stack(Vec::new());
        self.frames.as_deref().unwrap_or(&EMPTY)
    }

    /// Names its program by the outermost frame, if that is known, since one interpreter runs many scripts.
    pub(crate) fn program_name(&self) -> String {
        let main = self.stack().0.iter().rfind(|frame| frame.is_application());
        main.map(Frame::stable_name).or_else(|| self.program.clone()).unwrap_or_default()
    }

    pub(super) fn outline(&self) -> Outline<'_> {
        (&self.function, self.mechanism.as_deref(), &self.result)
    }

    /// Reports whether a plan's fault happened to the call. `line` is the fault's line in the text that was
    /// loaded.
    pub(crate) fn is_fault_of(&self, plan: &Plan, line: usize) -> bool {
        self.fault == Some(line) && self.cluster == Some(plan.cluster)
    }

    pub(crate) fn is_ok(&self) -> bool {
        self.result == "CKR_OK" || self.result == AWS_OK
    }

    /// Reports whether the call failed.
    pub(crate) fn has_failed(&self) -> bool {
        is_failure(&self.result)
    }

    /// Reports whether its code says that the caller has mixed up its sessions, operations or objects.
    pub(crate) fn blames_caller(&self) -> bool {
        const CODES: [&str; 5] = [
            "CKR_CRYPTOKI_NOT_INITIALIZED",
            "CKR_OPERATION_ACTIVE",
            "CKR_OPERATION_NOT_INITIALIZED",
            "CKR_SESSION_CLOSED",
            "CKR_SESSION_HANDLE_INVALID",
        ];

        // A waiting call gets `CKR_CRYPTOKI_NOT_INITIALIZED` when another thread calls `C_Finalize`, which is
        // the standard's way to end the wait.
        if self.function == "C_WaitForSlotEvent" {
            return false;
        }
        CODES.contains(&self.result.as_str()) || self.names_missing_object()
    }

    /// Reports whether it failed because the handle of a key or another object is invalid.
    pub(crate) fn names_missing_object(&self) -> bool {
        self.result.ends_with("KEY_HANDLE_INVALID") || self.result == "CKR_OBJECT_HANDLE_INVALID"
    }

    /// Reports whether it creates an object that can outlast its session. A copy may inherit that.
    pub(crate) fn may_create_token_object(&self) -> bool {
        let Arguments { template, public, private, .. } = &self.arguments;
        let asks_for_token =
            [template, public, private].into_iter().flatten().any(|template| template.is_token);
        functions::creates(&self.function) && (asks_for_token || self.function == "C_CopyObject")
    }

    /// Reports whether this answer would differ from the call's usual one.
    pub(crate) fn can_answer(&self, answer: UnusualAnswer) -> bool {
        if !self.is_ok() || !answer.suits_function(&self.function) {
            return false;
        }

        match answer {
            UnusualAnswer::LeadingZeroR | UnusualAnswer::LeadingZeroS => {
                let algorithm = self.mechanism.as_ref().or(self.arguments.signing_algorithm.as_ref());
                algorithm.is_some_and(|name| name.trim_start_matches("CKM_").starts_with("ECDSA"))
            }
            // The daemon doesn't count the items of an AWS response in CBOR.
            UnusualAnswer::ShortPage => {
                self.arguments.returned_count.map_or(self.service().is_some(), |count| count > 1)
            }
            UnusualAnswer::OtherSlot => true,
        }
    }

    pub(crate) fn timing(&self) -> Timing {
        let begin = self.begin();
        Timing { thread: self.thread, begin, end: begin + self.duration_us as f64 / 1e6 }
    }

    /// Returns the class of the objects that the call looks for or creates.
    pub(crate) fn class(&self) -> Option<u64> {
        // The template of this function has its results.
        self.arguments.template.as_ref().filter(|_| self.function != "C_GetAttributeValue")?.class
    }

    /// Returns the names of the attributes that the call reads.
    pub(crate) fn read_attributes(&self) -> &[String] {
        let template = self.arguments.template.as_ref().filter(|_| self.function == "C_GetAttributeValue");
        template.map_or(&[], |template| &template.names)
    }

    /// Returns what tells the call from others of its function: its attributes, its mechanism and its key.
    pub(crate) fn subject(&self) -> String {
        let attribute = Some(self.read_attributes().join(" ")).filter(|names| !names.is_empty());
        let key = self.key.as_ref().map(|key| format!("\"{key}\""));
        let uncounted =
            (self.nth.is_none() && self.function != "C_Finalize").then(|| "(not counted)".to_owned());
        let attempts = (self.attempt > 1).then(|| format!("({} attempts)", self.attempt));
        [attribute, self.mechanism.clone(), key, uncounted, attempts]
            .into_iter()
            .flatten()
            .collect::<Vec<_>>()
            .join(" ")
    }

    /// Reports whether the call does cryptography with a key that exists.
    pub(crate) fn uses_key(&self) -> bool {
        self.key.is_some() && functions::uses_as_key(&self.function)
    }

    /// Returns the second of the day at which the call began.
    fn begin(&self) -> f64 {
        let clock = self.time.split_once('T').map_or("", |(_, clock)| clock.trim_end_matches('Z'));
        clock.split(':').fold(0.0, |sum, part| sum * 60.0 + part.parse().unwrap_or(0.0))
    }

    /// Returns the seconds from this call's end to the beginning of another. They are negative if the other
    /// began earlier.
    pub(crate) fn seconds_until(&self, other: &Self) -> f64 {
        let seconds = other.begin() - self.begin() - self.duration_us as f64 / 1e6;
        // Midnight can lie between them.
        (seconds + DAY / 2.0).rem_euclid(DAY) - DAY / 2.0
    }
}

/// Reports whether a return code tells of a failure. Programs expect some codes as answers.
pub(crate) fn is_failure(code: &str) -> bool {
    const ANSWERS: [&str; 7] = [
        AWS_OK,
        "CKR_OK",
        "CKR_BUFFER_TOO_SMALL",
        "CKR_USER_ALREADY_LOGGED_IN",
        "CKR_CRYPTOKI_ALREADY_INITIALIZED",
        "CKR_ATTRIBUTE_TYPE_INVALID",
        "CKR_ATTRIBUTE_SENSITIVE",
    ];
    !ANSWERS.contains(&code)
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
