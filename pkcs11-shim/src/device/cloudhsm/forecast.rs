//! What CloudHSM would answer to a call that has succeeded under another profile.
//!
//! There are no rules here. The device of the profile `cloudhsm` checks the call and adapts its requests, and
//! a node rehearses those. `tests/cloudhsm/test_forecast.py` compares the results with the profile's.

use std::sync::OnceLock;

use strongroom_client::{Client, NodeResponse, Route, SendOptions};
use strongroom_model::function::{Operation, Stage};
use strongroom_model::{Handle, ObjectInfo, Profile, ProfileSettings, ReturnCode};
use strongroom_wire::{MechanismEntry, NoForecast, Objection, Request, Response};

use super::{CloudHsm, calls};
use crate::abi::Call;
use crate::device::{Device, Target};
use crate::operations::{Purpose, check_key_usage, take_iv_if_generated};
use crate::session::Session;

const DEVICE: CloudHsm = CloudHsm(ProfileSettings::of(Profile::CloudHsm));
const UNANSWERED: Objection = Objection::Unknown(NoForecast::Unanswered);

/// Makes the forecasts of a slot.
#[derive(Default)]
pub(crate) struct Forecaster {
    /// CloudHSM's mechanisms; `None` if the nodes are too old to tell.
    mechanisms: OnceLock<Option<Vec<MechanismEntry>>>,
}

impl Forecaster {
    /// Judges a call, apart from its requests.
    pub(crate) fn call(&self, call: &Call<'_>, target: Target<'_>) -> Result<(), Objection> {
        DEVICE.check(call, target)?;
        if let Some(kind) = call.mechanism_type() {
            DEVICE.mechanism(self.mechanisms(target.slot.client()?)?, kind)?;
        }

        // An `Init` function sends no request, and decides by what the nodes have said before.
        let function = call.function();
        let (Stage::Init, Some(operation), Some(mechanism), Some(session)) =
            (function.stage(), function.operation(), call.mechanism(), target.session)
        else {
            return Ok(());
        };
        if DEVICE.rejects_mechanism(self.mechanisms(session.client())?, mechanism.kind(), operation.flag()) {
            return Err(Objection::Refused(ReturnCode::MECHANISM_INVALID));
        }

        if let (Some(purpose), Some(spec), Some(key)) =
            (Purpose::started_by(function), mechanism.kind().spec(), call.object())
        {
            check_key_usage(purpose, spec, &key_info(session, target.slot.resolve_handle(key))?)?;
        }
        Ok(DEVICE.validate_key(call, session)?)
    }

    /// Judges a request.
    pub(crate) fn request(
        &self,
        session: &Session,
        request: &Request,
        long_data: &[u8],
        answer: Option<&NodeResponse>,
    ) -> Result<(), Objection> {
        let (adapted, extras) = DEVICE.adapt(session, request)?;
        let mut adapted = session.slot().to_cluster_request(&adapted)?.into_owned();
        match &mut adapted {
            Request::Encrypt(operation) => {
                take_iv_if_generated(&DEVICE, Operation::Encrypt, &mut operation.mechanism)
            }
            Request::Wrap { mechanism, .. } => take_iv_if_generated(&DEVICE, Operation::Wrap, mechanism),
            _ => None,
        };

        let options = SendOptions {
            route: answer.map_or(Route::Any, |answer| Route::Node(answer.node)),
            session: session.handle(),
            extras: extras.as_ref(),
            long_data,
            ..SendOptions::default()
        };
        let rehearsed = session.client().forecast(&adapted, options);
        if let Err(refusal @ Objection::Refused(_)) = rehearsed {
            return Err(refusal);
        }

        match (request, answer.map(|answer| &answer.response)) {
            (Request::SetAttributes { .. }, Some(Response::Object(object))) => {
                calls::check_change(object.class)?
            }
            // A rehearsal uses no key, so it hasn't seen the new one.
            (Request::Unwrap { .. } | Request::Derive { .. }, Some(Response::Object(key))) => {
                _ = key_info(session, key.handle)?
            }
            _ => {}
        }

        // An old node accepts what it doesn't rehearse.
        self.mechanisms(session.client())?;
        rehearsed.map(drop)
    }

    fn mechanisms(&self, client: &Client) -> Result<&[MechanismEntry], Objection> {
        if self.mechanisms.get().is_none() {
            let response =
                client.forecast(&Request::Mechanisms, SendOptions::default()).map_err(|_| UNANSWERED)?;
            let _ = self.mechanisms.set(response.into_mechanisms().ok());
        }
        self.mechanisms.get().and_then(Option::as_deref).ok_or(UNANSWERED)
    }
}

/// Returns a key as it would be on CloudHSM.
fn key_info(session: &Session, key: Handle) -> Result<ObjectInfo, Objection> {
    let handle = session.slot().cluster_handle(key)?;
    let options = SendOptions { route: Route::Of(handle), ..SendOptions::default() };

    match session.client().forecast(&Request::Object { handle }, options) {
        Err(Objection::Refused(ReturnCode::OBJECT_HANDLE_INVALID)) => {
            Err(Objection::Refused(ReturnCode::KEY_HANDLE_INVALID))
        }
        result => result?.into_object().map_err(|_| UNANSWERED),
    }
}
