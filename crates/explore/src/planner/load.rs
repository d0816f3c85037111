//! Creates the *load* plans `repeated` and `parallel`, which fail no call. They send more requests to a
//! server, or delay calls so that threads overlap.
//!
//! The plans are derived from the recording of a run without faults. The runner sends the requests, so a plan
//! only has to specify the delays.

use std::collections::BTreeSet;
use std::time::Duration;

use strongroom_model::Function;

use crate::recording::{RecordedCall, Recording, is_multithreaded};
use crate::{Load, Selection, functions};

/// The delay for each call, which widens the window for a race.
const CALL_DELAY: Duration = Duration::from_millis(20);
/// The maximum sum of the delays for all calls in the recording.
const MAX_TOTAL_DELAY: Duration = Duration::from_secs(2);
/// The maximum sum of the delays for the calls that a server made after its first request.
const MAX_REQUESTS_DELAY: Duration = Duration::from_millis(400);
const EMPTY_PLAN: &str = "# No call fails.\n";

/// Returns the call under which reports list the load, and the TOML of its fault plan. Returns `None` if the
/// load can't reveal anything, such as `parallel` for a command with a single thread.
pub(super) fn plan<'a>(
    load: Load,
    recording: &'a Recording,
    selection: &Selection,
) -> Option<(&'a RecordedCall, String)> {
    // A server's startup is skipped, because the load only starts after its first request.
    let calls: Vec<_> = recording.targets().filter(|call| call.offset >= recording.ready_at).collect();

    // A load targets no single call, but reports list every plan under one. Use the last call of the most
    // important function.
    let selected = calls.iter().rev().filter(|call| selection.includes_function(&call.function));
    let reported_call = *selected.min_by_key(|call| functions::priority(&call.function))?;

    let delayed: Vec<_> = calls.iter().copied().filter(|call| is_worth_delaying(call)).collect();
    let text = match load {
        Load::Repeated if selection.has_server => EMPTY_PLAN.to_owned(),
        Load::Parallel if selection.has_server || is_multithreaded(delayed.iter().copied()) => {
            delay_plan(recording, &delayed, selection.has_server)
        }
        Load::Repeated | Load::Parallel => return None,
    };
    Some((reported_call, text))
}

/// Reports whether an operation or a search is active during a call. Delaying such a call gives other threads
/// time to collide with it.
fn is_worth_delaying(call: &RecordedCall) -> bool {
    call.product().is_some() || functions::is_update(&call.function) || call.is(Function::C_FindObjects)
}

/// Returns the fault plan that delays every call of the functions that occur in `calls`.
fn delay_plan(recording: &Recording, calls: &[&RecordedCall], has_server: bool) -> String {
    let functions: BTreeSet<_> = calls.iter().map(|call| call.function.as_str()).collect();
    if functions.is_empty() {
        return EMPTY_PLAN.to_owned();
    }

    let total_calls = recording.targets().filter(|call| functions.contains(call.function.as_str())).count();
    let mut delay = CALL_DELAY.min(MAX_TOTAL_DELAY.div_f64(total_calls as f64));
    if has_server {
        delay = delay.min(MAX_REQUESTS_DELAY.div_f64(calls.len() as f64));
    }

    let functions = toml::Value::from(Vec::from_iter(functions));
    format!("[[fault]]\nfunction = {functions}\ndelay = \"{}ms\"\n", delay.as_micros() as f64 / 1000.0)
}
