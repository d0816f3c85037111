//! Creates the plans `repeated` and `parallel`, which fail no call. They send more requests to a server, or
//! delay calls so that threads overlap.

use std::collections::BTreeSet;
use std::time::Duration;

use strongroom_model::Function;

use crate::recording::{RecordedCall, Recording, is_multithreaded};
use crate::{Load, Selection, functions};

/// The delay for each call, which widens the window for a race.
const CALL_DELAY: Duration = Duration::from_millis(20);
/// The maximum time that all delays together add to a run of the baseline's length.
const MAX_TOTAL_DELAY: Duration = Duration::from_secs(2);
/// The maximum time that the delays add to the requests that a baseline sends after its first one.
const MAX_REQUESTS_DELAY: Duration = Duration::from_millis(400);
const EMPTY_PLAN: &str = "# No call fails.\n";

/// Returns the call under which reports list the load, and the TOML of its fault plan. Returns `None` if the
/// load can't reveal anything, such as `parallel` for a command with a single thread.
pub(super) fn plan<'a>(
    load: Load,
    recording: &'a Recording,
    selection: &Selection,
) -> Option<(&'a RecordedCall, String)> {
    let calls: Vec<_> = recording.targets().filter(|call| call.offset >= recording.ready_at).collect();
    let selected = calls.iter().rev().filter(|call| selection.has_function(&call.function));
    let call = *selected.min_by_key(|call| functions::priority(&call.function))?;

    let delayed: Vec<_> = calls.iter().copied().filter(|call| is_worth_delaying(call)).collect();
    let text = match load {
        Load::Repeated if selection.has_server => EMPTY_PLAN.to_owned(),
        Load::Parallel if selection.has_server || is_multithreaded(delayed.iter().copied()) => {
            delay_plan(recording, &delayed, selection.has_server)
        }
        Load::Repeated | Load::Parallel => return None,
    };
    Some((call, text))
}

/// Reports whether delaying a call keeps an operation or a search active, so that another thread can collide
/// with it.
fn is_worth_delaying(call: &RecordedCall) -> bool {
    call.produces().is_some() || functions::is_update(&call.function) || call.is(Function::C_FindObjects)
}

/// Returns the fault plan that delays the functions of these calls.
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
