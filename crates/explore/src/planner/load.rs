//! The plans that fail no call, and send a server more requests or make a command's threads meet.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::recording::{RecordedCall, Recording, has_threads};
use crate::{Load, Selection, functions};

/// The delay that widens a race.
const DELAY: Duration = Duration::from_millis(20);
/// The most that the delays add to a baseline, and to its requests after the first.
const MAX_TOTAL: Duration = Duration::from_secs(2);
const MAX_IN_REQUESTS: Duration = Duration::from_millis(400);

/// Returns the call for which a load stands, and its fault plan. Returns `None` if it could show nothing.
pub(super) fn plan<'a>(
    load: Load,
    recording: &'a Recording,
    selection: &Selection,
) -> Option<(&'a RecordedCall, String)> {
    let calls: Vec<_> = recording.counted().filter(|call| call.offset >= recording.ready_at).collect();
    let selected = calls.iter().rev().filter(|call| selection.has_function(&call.function));
    let call = *selected.min_by_key(|call| functions::priority(&call.function))?;

    let delayed: Vec<_> = calls.iter().copied().filter(|call| is_delayed(call)).collect();
    let text = match load {
        Load::Repeated if selection.has_server => "# No call fails.\n".to_owned(),
        Load::Parallel if selection.has_server || has_threads(delayed.iter().copied()) => {
            delays(recording, &delayed, selection.has_server)
        }
        Load::Repeated | Load::Parallel => return None,
    };
    Some((call, text))
}

/// Reports whether a call keeps its operation or search active while it's delayed.
fn is_delayed(call: &RecordedCall) -> bool {
    let function = call.function.as_str();
    functions::result_of(function).is_some() || functions::takes_part(function) || function == "C_FindObjects"
}

/// Returns the fault plan that delays the functions of these calls.
fn delays(recording: &Recording, calls: &[&RecordedCall], has_server: bool) -> String {
    let functions: BTreeSet<_> = calls.iter().map(|call| call.function.as_str()).collect();
    if functions.is_empty() {
        return "# No call fails.\n".to_owned();
    }

    let total = recording.counted().filter(|call| functions.contains(call.function.as_str())).count();
    let mut delay = DELAY.min(MAX_TOTAL.div_f64(total as f64));
    if has_server {
        delay = delay.min(MAX_IN_REQUESTS.div_f64(calls.len() as f64));
    }

    let functions = toml::Value::from(Vec::from_iter(functions));
    format!("[[fault]]\nfunction = {functions}\ndelay = \"{}ms\"\n", delay.as_micros() as f64 / 1000.0)
}
