//! Counts the calls of a recording.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Map, Value, json};
use strongroom_explore::report::count;
use strongroom_explore::{ObjectCounter, RecordedCall, RuleChecker};
use strongroom_model::ck::CKF_END_OF_MESSAGE;
use strongroom_model::function::Stage;
use strongroom_model::{AWS_OK, Function, Handle, ObjectLocation};
use strongroom_wire::NoForecast;

use super::advice::advice;
use crate::output::Column::{Fixed, Optional, Wrapped};
use crate::output::{Row, Text};

/// A line of a recording.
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
    cloudhsm: Option<String>,
    no_forecast: Option<String>,
    #[serde(default)]
    twin: Vec<String>,
}

impl Line {
    /// Reports whether the call completes an operation with a key. Other calls prepare that.
    fn is_operation(&self) -> bool {
        let Some(function) = Function::named(&self.function) else { return false };

        // Only the last part of a message completes it.
        let flags = self.arguments.get("flags").and_then(Value::as_u64);
        function.uses_key()
            && function.gives_result()
            && flags.is_none_or(|flags| flags & CKF_END_OF_MESSAGE != 0)
    }

    /// Returns the session key with which the call begins an operation.
    fn session_key(&self) -> Option<Handle> {
        // The provider for Java calls no `Init` function, and names the key in the operation itself.
        if !matches!(Function::named(&self.function)?.stage(), Stage::Init | Stage::Single) {
            return None;
        }

        let key = Handle(self.arguments.get("key")?.as_u64()?);
        matches!(key.location(), ObjectLocation::Node(_)).then_some(key)
    }
}

/// The calls of one function.
#[derive(Debug, Default)]
pub(super) struct FunctionSummary {
    pub(super) calls: u64,
    pub(super) micros: u64,
    /// The codes of calls that failed, with their numbers.
    pub(super) errors: BTreeMap<String, u64>,
}

/// What AWS CloudHSM would refuse.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Refused {
    pub(super) function: String,
    pub(super) code: String,
    /// `None` for functions without a mechanism.
    pub(super) mechanism: Option<String>,
}

/// What a recording has.
#[derive(Debug, Default)]
pub(super) struct Summary {
    pub(super) functions: BTreeMap<String, FunctionSummary>,
    pub(super) processes: BTreeSet<u64>,
    /// The threads that used keys.
    pub(super) threads: BTreeSet<u64>,
    /// The first line and the number of calls of each kind that AWS CloudHSM would refuse.
    pub(super) refused: BTreeMap<Refused, (u64, u64)>,
    /// The processes that have called `C_GetMechanismList`.
    mechanism_listers: BTreeSet<u64>,
    /// The number of calls without a forecast, by the reason.
    no_forecast: BTreeMap<String, usize>,
    operations: u64,
    /// How often a twin has noted each refusal.
    pub(super) twin_refusals: BTreeMap<String, usize>,
    /// How often session keys were used, by their handles.
    pub(super) session_keys: BTreeMap<u64, u64>,
    pub(super) session_objects: ObjectCounter,
    pub(super) rules: RuleChecker,
    /// True if the last line is incomplete. Its call doesn't count.
    pub(super) unfinished: bool,
    first: String,
    last: String,
}

/// The names of outputs. A call with NULL there only asks for the length, which is no use of a key.
const OUTPUTS: [&str; 5] = ["ciphertext", "signature", "output", "wrapped", "digest"];

impl Summary {
    /// Adds a line. Blank lines count for nothing.
    pub(super) fn add(&mut self, number: u64, line: &[u8]) -> Result<(), String> {
        let text = strongroom_text::decode(line).map_err(|why| why.to_string())?;
        // Under `explore`, the kits write the names of tests between the calls.
        if text.trim().is_empty() || text.trim_start().starts_with("{\"test\":") {
            return Ok(());
        }
        let line: Line = serde_json::from_str(&text)
            .map_err(|error| format!("isn't from `strongroom trace record`: {error}"))?;

        if let Some(call) = RecordedCall::parse(number as usize, &text) {
            self.rules.add(&call);
            self.session_objects.add(&call);
        }
        for refusal in &line.twin {
            *self.twin_refusals.entry(refusal.clone()).or_default() += 1;
        }
        if OUTPUTS.into_iter().any(|name| line.arguments.get(name).is_some_and(Value::is_null)) {
            return Ok(());
        }

        let has_succeeded = line.result == "CKR_OK" || line.result == AWS_OK;
        let function = self.functions.entry(line.function.clone()).or_default();
        function.calls += 1;
        function.micros += line.duration_us;
        if !has_succeeded {
            *function.errors.entry(line.result.clone()).or_default() += 1;
        }

        // AWS calls have no process.
        if line.process != 0 {
            self.processes.insert(line.process);
        }
        if line.is_operation() {
            self.threads.insert(line.thread);
            self.operations += u64::from(has_succeeded);
        }
        if let Some(key) = line.session_key() {
            *self.session_keys.entry(key.0).or_default() += 1;
        }

        if line.function == Function::C_GetMechanismList.name() {
            self.mechanism_listers.insert(line.process);
        }
        if !self.expects_refusal(&line)
            && let Some(code) = line.cloudhsm
        {
            let mechanism = line.arguments.get("mechanism").and_then(Value::as_str).map(str::to_owned);
            let refused = Refused { function: line.function, code, mechanism };
            self.refused.entry(refused).or_insert((number, 0)).1 += 1;
        }
        if let Some(reason) = line.no_forecast {
            *self.no_forecast.entry(reason).or_default() += 1;
        }

        if self.first.is_empty() {
            self.first.clone_from(&line.time);
        }
        self.last = line.time;
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.functions.is_empty()
    }

    /// Returns how often a function succeeded.
    pub(super) fn successes(&self, function: &str) -> u64 {
        self.functions
            .get(function)
            .map_or(0, |function| function.calls - function.errors.values().sum::<u64>())
    }

    /// Reports whether a call only asks what the token has, so that CloudHSM's refusal is an answer.
    fn expects_refusal(&self, line: &Line) -> bool {
        match Function::named(&line.function) {
            // Many programs ask about each listed mechanism. On CloudHSM, their list would be shorter.
            Some(Function::C_GetMechanismInfo) => self.mechanism_listers.contains(&line.process),
            // The other attributes are returned all the same.
            Some(Function::C_GetAttributeValue) => {
                line.cloudhsm.as_deref() == Some("CKR_ATTRIBUTE_TYPE_INVALID")
            }
            _ => false,
        }
    }

    /// Returns how many operations succeeded.
    pub(super) fn operations(&self) -> u64 {
        self.operations
    }

    pub(super) fn json(&self) -> Value {
        let functions = self.functions.iter().map(|(name, function)| {
            json!({
                "function": name,
                "calls": function.calls,
                "total_ms": function.micros / 1000,
                "errors": function.errors,
            })
        });
        json!({
            "from": self.first,
            "to": self.last,
            "processes": self.processes.len(),
            "threads": self.threads.len(),
            "operations": self.operations(),
            "no_forecast": self.no_forecast,
            "unfinished": self.unfinished,
            "functions": functions.collect::<Vec<_>>(),
            "advice": advice(self).iter().map(|advice| json!({
                "code": advice.code,
                "finding": advice.finding,
                "instead": advice.instead,
            })).collect::<Vec<_>>(),
        })
    }

    pub(super) fn text(&self) -> Text {
        let row = |(name, function): (&String, &FunctionSummary)| {
            let errors = function.errors.iter().map(|(code, count)| format!("{count} x {code}"));
            let each = format!("{:.3}", function.micros as f64 / 1000.0 / function.calls as f64);
            Row::new(&[name, &function.calls, &errors.collect::<Vec<_>>().join(", "), &each])
                .highlighted(!function.errors.is_empty())
        };
        let columns = [Fixed("function"), Fixed("calls"), Wrapped("errors"), Optional("ms each")];
        let mut text = Text::new().table(&columns, self.functions.iter().map(row));
        for alike in advice(self).chunk_by(|one, next| one.instead == next.instead) {
            text = alike.iter().fold(text.blank_line(), |text, advice| text.paragraph(&advice.finding));
            text = text.detail(format!("Instead: {}", alike[0].instead));
        }
        if !self.no_forecast.is_empty() {
            text = text.blank_line();
        }
        for (reason, calls) in &self.no_forecast {
            let calls = count(*calls, "call");
            text = text
                .paragraph(format!("No forecast for CloudHSM for {calls} {}.", NoForecast::explain(reason)));
        }
        if self.unfinished {
            text = text
                .blank_line()
                .paragraph("The last line of the recording is incomplete, so its call isn't counted.");
        }
        text
    }
}

/// Returns whether a line is the beginning of a JSON object, without its end.
pub(super) fn is_cut(line: &[u8]) -> bool {
    serde_json::from_slice::<IgnoredAny>(line).is_err_and(|error| error.is_eof())
}
