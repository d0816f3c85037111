//! Collects details for the record of a call while the call runs:
//!
//! - The node that served the call.
//! - The rejections by the slot's *twin*, the imitation of a probed HSM.
//! - The *forecast*, which predicts whether AWS CloudHSM would accept the call. An [`Objection`] means that
//!   CloudHSM would reject it, or that its result is unknown.

use std::cell::RefCell;
use std::mem::ManuallyDrop;

use strongroom_client::NodeResponse;
use strongroom_model::{NodeId, ReturnCode};
use strongroom_wire::{CallRecord, NoForecast, Objection, Request};

use super::Target;
use crate::abi::Call;
use crate::session::Session;

thread_local! {
    /// The details of this thread's current call, or `None` if the call isn't recorded. `ManuallyDrop` keeps
    /// the value from having a destructor, because a thread may outlive the loaded module.
    static DETAILS: ManuallyDrop<RefCell<Option<CallDetails>>> =
        const { ManuallyDrop::new(RefCell::new(None)) };
}

#[derive(Default)]
struct CallDetails {
    /// The node that responded to the call's last request.
    node: Option<NodeId>,
    twin_rejections: Vec<String>,
    /// CloudHSM's objections to the call's requests.
    objections: Vec<Objection>,
}

/// Starts collecting details about this thread's current call.
pub(crate) fn start() {
    DETAILS.with(|details| details.replace(Some(CallDetails::default())));
}

/// Records a successful request, and forecasts CloudHSM's response to it. Pass the request as it was before
/// the slot's device adapted it. `reply` is `None` if the caller doesn't have the node's response.
pub(crate) fn record_request(
    session: &Session,
    request: &Request,
    long_data: &[u8],
    reply: Option<&NodeResponse>,
) {
    let is_recorded = update_if_recorded(|details| details.node = reply.map(|reply| reply.node));

    if is_recorded && session.client().has_forecasts() {
        let forecaster = &session.slot().device_choice.forecaster;
        if let Err(objection) = forecaster.check_request(session, request, long_data, reply) {
            update_if_recorded(|details| details.objections.push(objection));
        }
    }
}

/// Records that the slot's twin has rejected the current call, or would reject it.
pub(super) fn record_twin_rejection(message: &str) {
    update_if_recorded(|details| details.twin_rejections.push(message.to_owned()));
}

/// Adds the collected details to the record of a finished call, and stops collecting.
pub(crate) fn complete_record(record: CallRecord, call: &Call<'_>, target: Option<Target<'_>>) -> CallRecord {
    let details = DETAILS.with(|details| details.take()).unwrap_or_default();

    let mut objections = Vec::new();
    if let Some(target) = target
        && target.slot.existing_client().is_some_and(|client| client.has_forecasts())
    {
        if record.result == ReturnCode::OK {
            // AWS's library checks a call's arguments before it sends any request. So an objection to the
            // call goes before the objections to its requests, which are in `details`.
            objections.extend(target.slot.device_choice.forecaster.check_call(call, target).err());
            objections.extend(details.objections);
        } else {
            // A forecast says whether CloudHSM would also accept a successful call. This call failed.
            objections.push(Objection::Unknown(NoForecast::Failed));
        }
    }

    // The forecast is the first definite rejection, or else the first reason why the outcome is unknown.
    let forecast = objections.into_iter().min_by_key(|objection| matches!(objection, Objection::Unknown(_)));
    CallRecord { node: details.node, ..record }
        .with_forecast(forecast)
        .with_twin_refusals(&details.twin_rejections)
}

/// Applies `edit` to the details of the current call. Returns false if the call isn't recorded.
fn update_if_recorded(edit: impl FnOnce(&mut CallDetails)) -> bool {
    DETAILS.with(|details| {
        let mut details = details.borrow_mut();
        let Some(details) = details.as_mut() else { return false };
        edit(details);
        true
    })
}
