//! What a recorded call learns while it runs: its node, a twin's refusals, and the forecast for CloudHSM.

use std::cell::RefCell;
use std::mem::ManuallyDrop;

use strongroom_client::NodeResponse;
use strongroom_model::{NodeId, ReturnCode};
use strongroom_wire::{CallRecord, NoForecast, Objection, Request};

use super::Target;
use crate::abi::Call;
use crate::session::Session;

thread_local! {
    /// Present during a recorded call. It has no destructor, since a thread may outlive the module.
    static NOTES: ManuallyDrop<RefCell<Option<Notes>>> = const { ManuallyDrop::new(RefCell::new(None)) };
}

#[derive(Default)]
struct Notes {
    node: Option<NodeId>,
    twin_refusals: Vec<String>,
    objections: Vec<Objection>,
}

/// Begins to take notes about this thread's call.
pub(crate) fn start() {
    NOTES.with(|notes| notes.replace(Some(Notes::default())));
}

/// Notes a request that has succeeded, as it was before the slot's device adapted it.
pub(crate) fn record_request(
    session: &Session,
    request: &Request,
    long_data: &[u8],
    answer: Option<&NodeResponse>,
) {
    let is_recorded = change(|notes| notes.node = answer.map(|answer| answer.node));

    if is_recorded && session.client().has_forecasts() {
        let forecast = session.slot().device_choice.forecaster.request(session, request, long_data, answer);
        change(|notes| notes.objections.extend(forecast.err()));
    }
}

pub(super) fn record_twin_rejection(text: &str) {
    change(|notes| notes.twin_refusals.push(text.to_owned()));
}

/// Adds the notes to the record of a call that has ended.
pub(crate) fn complete_record(record: CallRecord, call: &Call<'_>, target: Option<Target<'_>>) -> CallRecord {
    let notes = NOTES.with(|notes| notes.take()).unwrap_or_default();

    let mut objections = Vec::new();
    if let Some(target) = target
        && target.slot.existing_client().is_some_and(|client| client.has_forecasts())
    {
        if record.result == ReturnCode::OK {
            // AWS's library checks a call before it sends any request.
            objections.extend(target.slot.device_choice.forecaster.call(call, target).err());
            objections.extend(notes.objections);
        } else {
            objections.push(Objection::Unknown(NoForecast::Failed));
        }
    }

    let first_refusal_or_doubt =
        objections.into_iter().min_by_key(|objection| matches!(objection, Objection::Unknown(_)));
    CallRecord { node: notes.node, ..record }
        .with_forecast(first_refusal_or_doubt)
        .with_twin_refusals(&notes.twin_refusals)
}

/// Changes the notes. Returns whether there are any.
fn change(edit: impl FnOnce(&mut Notes)) -> bool {
    NOTES.with(|notes| notes.borrow_mut().as_mut().map(edit).is_some())
}
