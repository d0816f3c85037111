//! `strongroom trace summary`: collects statistics about the calls in a recording, and formats them together
//! with the advice that follows from them.
//!
//! A *recording* has one JSON [`Line`] for each call. Besides the call's result, a line can have a *forecast*
//! of what AWS CloudHSM would have returned. If the cluster is a *twin*, which imitates another device, the
//! line also says why that device rejects the call.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Map, Value, json};
use strongroom_explore::{ObjectCounter, RecordedCall, RuleChecker};
use strongroom_model::ck::CKF_END_OF_MESSAGE;
use strongroom_model::function::Stage;
use strongroom_model::{AWS_OK, Function, Handle, ObjectLocation};
use strongroom_text::NotText;
use strongroom_text::format::pluralize;
use strongroom_wire::NoForecast;

use super::advice::{Advice, advice};
use crate::output::Column::{Fixed, Optional, Wrapped};
use crate::output::{Row, Text};

/// The names of the arguments in which PKCS#11 functions return their results.
const OUTPUT_ARGUMENTS: [&str; 5] = ["ciphertext", "signature", "output", "wrapped", "digest"];

/// Statistics about the calls in a recording.
#[derive(Debug, Default)]
pub(super) struct Summary {
    /// The statistics of each function, by its name.
    pub(super) functions: BTreeMap<String, FunctionSummary>,
    /// The IDs of the processes that have made calls.
    processes: BTreeSet<u64>,
    /// The threads that have performed operations with keys.
    pub(super) threads: BTreeSet<u64>,
    /// The number of successful operations with keys.
    pub(super) operations: u64,
    /// The calls that AWS CloudHSM would reject.
    pub(super) cloudhsm_rejections: BTreeMap<Rejection, Occurrences>,
    /// The processes that have called `C_GetMechanismList`.
    mechanism_listers: BTreeSet<u64>,
    /// The number of calls without a forecast, keyed by the reason why there is none.
    no_forecast: BTreeMap<String, usize>,
    /// The number of calls that a twin has rejected, by the twin's description of the rejection.
    pub(super) twin_rejections: BTreeMap<String, usize>,
    /// How many times each session key was used, keyed by its handle.
    pub(super) session_key_uses: BTreeMap<u64, u64>,
    /// Tracks the peak number of session objects.
    pub(super) session_objects: ObjectCounter,
    /// Collects the violations of PKCS#11's rules.
    pub(super) rules: RuleChecker,
    /// Whether the last line of the recording is incomplete. Its call isn't counted.
    pub(super) has_truncated_line: bool,
    first_call_time: String,
    last_call_time: String,
}

/// Statistics about the calls of one function.
#[derive(Debug, Default)]
pub(super) struct FunctionSummary {
    calls: u64,
    total_micros: u64,
    /// The number of failed calls, by their return code.
    errors: BTreeMap<String, u64>,
}

/// A kind of call that AWS CloudHSM would reject.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rejection {
    pub(super) function: String,
    /// The code that CloudHSM would return.
    pub(super) code: String,
    /// The call's mechanism, or `None` for a function that takes none.
    pub(super) mechanism: Option<String>,
}

/// Where a kind of call first appears in a recording, and how many times it appears.
#[derive(Debug)]
pub(super) struct Occurrences {
    pub(super) first_line: u64,
    pub(super) calls: u64,
}

/// The reason why a line of a recording is invalid. The message completes "line N of FILE …".
#[derive(Debug, thiserror::Error)]
pub(super) enum LineError {
    #[error("{0}")]
    Encoding(NotText),
    #[error("isn't from `strongroom trace record`: {0}")]
    Json(serde_json::Error),
}

/// One call in a recording.
#[derive(Debug, Deserialize)]
struct Line {
    time: String,
    process: u64,
    thread: u64,
    function: String,
    #[serde(default)]
    arguments: Map<String, Value>,
    result: String,
    duration_us: u64,
    /// The code with which AWS CloudHSM would reject the call.
    cloudhsm: Option<String>,
    /// The reason why CloudHSM's result for the call is unknown.
    no_forecast: Option<String>,
    /// The reasons why the cluster's twin rejects the call.
    #[serde(default)]
    twin: Vec<String>,
}

impl Line {
    /// Returns whether the call completes an operation with a key, instead of only preparing or continuing
    /// one.
    fn is_operation(&self) -> bool {
        let Some(function) = Function::named(&self.function) else { return false };

        // In the message-based functions, only the part with `CKF_END_OF_MESSAGE` completes the operation.
        let flags = self.arguments.get("flags").and_then(Value::as_u64);
        function.uses_key()
            && function.gives_result()
            && flags.is_none_or(|flags| flags & CKF_END_OF_MESSAGE != 0)
    }

    /// Returns whether the call passes a NULL output buffer, which only queries the length of the result.
    fn is_length_query(&self) -> bool {
        OUTPUT_ARGUMENTS.into_iter().any(|name| self.arguments.get(name).is_some_and(Value::is_null))
    }

    /// Returns the key's handle if the call starts an operation with a session key.
    fn session_key(&self) -> Option<Handle> {
        // Besides `Init` functions, count single-part functions. The Java provider calls no `Init` function,
        // and passes the key with the operation itself.
        if !matches!(Function::named(&self.function)?.stage(), Stage::Init | Stage::Single) {
            return None;
        }

        // A session object is on a single node, and its handle encodes that location.
        let key = Handle(self.arguments.get("key")?.as_u64()?);
        if matches!(key.location(), ObjectLocation::Node(_)) { Some(key) } else { None }
    }
}

impl Summary {
    /// Parses a line of a recording, and adds its call to the statistics.
    pub(super) fn add(&mut self, line_number: u64, line: &[u8]) -> Result<(), LineError> {
        let text = strongroom_text::decode(line).map_err(LineError::Encoding)?;

        // Skip lines that aren't calls. Under `explore`, the recording also has lines with test names.
        if text.trim().is_empty() || text.trim_start().starts_with("{\"test\":") {
            return Ok(());
        }
        let line: Line = serde_json::from_str(&text).map_err(LineError::Json)?;

        if let Some(call) = RecordedCall::parse(line_number as usize, &text) {
            self.rules.add(&call);
            self.session_objects.add(&call);
        }
        for rejection in &line.twin {
            *self.twin_rejections.entry(rejection.clone()).or_default() += 1;
        }

        // Skip length queries. The real call follows, so the operation would otherwise be counted twice.
        if !line.is_length_query() {
            self.count_call(&line);
            self.count_forecast(line_number, line);
        }
        Ok(())
    }

    fn count_call(&mut self, line: &Line) {
        let has_succeeded = line.result == "CKR_OK" || line.result == AWS_OK;
        let function = self.functions.entry(line.function.clone()).or_default();
        function.calls += 1;
        function.total_micros += line.duration_us;
        if !has_succeeded {
            *function.errors.entry(line.result.clone()).or_default() += 1;
        }

        // The process ID 0 isn't counted. It marks AWS calls, whose process the daemon doesn't know.
        if line.process != 0 {
            self.processes.insert(line.process);
        }
        if line.is_operation() {
            self.threads.insert(line.thread);
            self.operations += u64::from(has_succeeded);
        }
        if let Some(key) = line.session_key() {
            *self.session_key_uses.entry(key.0).or_default() += 1;
        }

        if self.first_call_time.is_empty() {
            self.first_call_time.clone_from(&line.time);
        }
        self.last_call_time.clone_from(&line.time);
    }

    /// Records what AWS CloudHSM would do with a call.
    fn count_forecast(&mut self, line_number: u64, line: Line) {
        if line.function == Function::C_GetMechanismList.name() {
            self.mechanism_listers.insert(line.process);
        }

        if !self.is_rejection_harmless(&line)
            && let Some(code) = line.cloudhsm
        {
            let mechanism = line.arguments.get("mechanism").and_then(Value::as_str).map(str::to_owned);
            let rejection = Rejection { function: line.function, code, mechanism };
            let occurrences = self
                .cloudhsm_rejections
                .entry(rejection)
                .or_insert(Occurrences { first_line: line_number, calls: 0 });
            occurrences.calls += 1;
        }

        if let Some(reason) = line.no_forecast {
            *self.no_forecast.entry(reason).or_default() += 1;
        }
    }

    /// Returns whether a call only queries what the token supports, so that an error from CloudHSM wouldn't
    /// break the application.
    fn is_rejection_harmless(&self, line: &Line) -> bool {
        match Function::named(&line.function) {
            // Many programs query each mechanism in the token's list. If this process has fetched the list,
            // the query is harmless: CloudHSM's list wouldn't contain the mechanism in the first place.
            Some(Function::C_GetMechanismInfo) => self.mechanism_listers.contains(&line.process),
            // Even when it reports an invalid attribute type, `C_GetAttributeValue` returns all the
            // attributes that the object does have.
            Some(Function::C_GetAttributeValue) => {
                line.cloudhsm.as_deref() == Some("CKR_ATTRIBUTE_TYPE_INVALID")
            }
            _ => false,
        }
    }

    /// Returns whether no call has been counted.
    pub(super) fn is_empty(&self) -> bool {
        self.functions.is_empty()
    }

    /// Returns the number of successful calls of a function.
    pub(super) fn successes(&self, function: &str) -> u64 {
        self.functions
            .get(function)
            .map_or(0, |function| function.calls - function.errors.values().sum::<u64>())
    }

    pub(super) fn to_json(&self) -> Value {
        let functions = self.functions.iter().map(|(name, function)| {
            json!({
                "function": name,
                "calls": function.calls,
                "total_ms": function.total_micros / 1000,
                "errors": function.errors,
            })
        });

        json!({
            "from": self.first_call_time,
            "to": self.last_call_time,
            "processes": self.processes.len(),
            "threads": self.threads.len(),
            "operations": self.operations,
            "no_forecast": self.no_forecast,
            "unfinished": self.has_truncated_line,
            "functions": functions.collect::<Vec<_>>(),
            "advice": advice(self).iter().map(Advice::to_json).collect::<Vec<_>>(),
        })
    }

    pub(super) fn to_text(&self) -> Text {
        let columns = [Fixed("function"), Fixed("calls"), Wrapped("errors"), Optional("ms each")];
        let rows = self.functions.iter().map(|(name, function)| function_row(name, function));
        let mut text = Text::new().table(&columns, rows);

        // Consecutive findings with the same recommendation share one "Instead" line.
        for group in advice(self).chunk_by(|a, b| a.instead == b.instead) {
            text = group.iter().fold(text.blank_line(), |text, advice| text.paragraph(&advice.finding));
            text = text.detail(format!("Instead: {}", group[0].instead));
        }

        if !self.no_forecast.is_empty() {
            text = text.blank_line();
        }
        for (reason, calls) in &self.no_forecast {
            let calls = pluralize(*calls, "call");
            text = text.paragraph(format!(
                "The CloudHSM compatibility check skipped {calls} {}.",
                NoForecast::explain(reason)
            ));
        }

        if self.has_truncated_line {
            text = text
                .blank_line()
                .paragraph("The last line of the trace is incomplete, so its call isn't counted.");
        }
        text
    }
}

fn function_row(name: &str, function: &FunctionSummary) -> Row {
    let errors: Vec<String> =
        function.errors.iter().map(|(code, count)| format!("{count} x {code}")).collect();
    let average_ms = format!("{:.3}", function.total_micros as f64 / 1000.0 / function.calls as f64);
    Row::new(&[&name, &function.calls, &errors.join(", "), &average_ms]).highlighted(!errors.is_empty())
}

/// Returns whether a line is the start of a JSON value whose end is missing.
pub(super) fn is_truncated(line: &[u8]) -> bool {
    serde_json::from_slice::<IgnoredAny>(line).is_err_and(|error| error.is_eof())
}
