//! Forecasts how AWS CloudHSM would respond to a call that has succeeded with a profile other than
//! `cloudhsm`. An [`Objection`] means that CloudHSM would reject the call, or that its result is unknown.
//!
//! This file has no rules of its own. The [`CloudHsm`] device checks the call and adapts its requests. A node
//! then checks those requests in a dry run, without executing them. `tests/cloudhsm/test_forecast.py`
//! compares the forecasts with the results of the `cloudhsm` profile.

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

const DEVICE: CloudHsm = CloudHsm { settings: ProfileSettings::of(Profile::CloudHsm) };
const NO_RESPONSE: Objection = Objection::Unknown(NoForecast::Unanswered);

/// Forecasts CloudHSM's responses to the calls of one slot.
#[derive(Default)]
pub(crate) struct Forecaster {
    /// The mechanisms of the `cloudhsm` profile, or `None` if the nodes are too old to report them.
    mechanisms: OnceLock<Option<Vec<MechanismEntry>>>,
}

impl Forecaster {
    /// Forecasts whether AWS's library would accept a call. [`Self::check_request`] covers the call's
    /// requests.
    pub(crate) fn check_call(&self, call: &Call<'_>, target: Target<'_>) -> Result<(), Objection> {
        DEVICE.check(call, target)?;
        if let Some(kind) = call.mechanism_type() {
            DEVICE.mechanism_info(self.mechanisms(target.slot.client()?)?, kind)?;
        }

        if call.function().stage() == Stage::Init
            && let Some(session) = target.session
        {
            self.check_init(call, session)?;
        }
        Ok(())
    }

    /// Repeats the checks of an `Init` function with CloudHSM's mechanisms and key attributes. An `Init`
    /// function uses only cached information, so it has no request that a dry run could check.
    fn check_init(&self, call: &Call<'_>, session: &Session) -> Result<(), Objection> {
        let Some(operation) = call.function().operation() else { return Ok(()) };
        let Some(mechanism) = call.mechanism() else { return Ok(()) };
        if DEVICE.rejects_mechanism(self.mechanisms(session.client())?, mechanism.kind(), operation.flag()) {
            return Err(Objection::Refused(ReturnCode::MECHANISM_INVALID));
        }

        if let Some(purpose) = Purpose::started_by(call.function())
            && let Some(spec) = mechanism.kind().spec()
            && let Some(key) = call.object()
        {
            let key = forecast_key_info(session, session.slot().resolve_handle(key))?;
            check_key_usage(purpose, spec, &key)?;
        }
        Ok(DEVICE.validate_key(call, session)?)
    }

    /// Forecasts whether CloudHSM would accept a request. `reply` is the request's actual response.
    pub(crate) fn check_request(
        &self,
        session: &Session,
        request: &Request,
        long_data: &[u8],
        reply: Option<&NodeResponse>,
    ) -> Result<(), Objection> {
        let (adapted, extras) = DEVICE.adapt(session, request)?;
        let mut adapted = session.slot().to_cluster_request(&adapted)?.into_owned();
        remove_generated_iv(&mut adapted);

        let options = SendOptions {
            route: reply.map_or(Route::Any, |reply| Route::Node(reply.node)),
            session: session.handle(),
            extras: extras.as_ref(),
            long_data,
            ..SendOptions::default()
        };
        let dry_run = session.client().forecast(&adapted, options);
        if let Err(rejection @ Objection::Refused(_)) = dry_run {
            return Err(rejection);
        }

        if let Some(NodeResponse { response: Response::Object(object), .. }) = reply {
            check_resulting_object(session, request, object)?;
        }

        // An old node accepts every dry run that it can't check, so its acceptance proves nothing. Such a
        // node can't report the mechanisms either. `mechanisms` then fails with `Objection::Unknown`.
        self.mechanisms(session.client())?;
        dry_run.map(drop)
    }

    /// Returns the mechanisms of the `cloudhsm` profile, which the first call requests from a node.
    fn mechanisms(&self, client: &Client) -> Result<&[MechanismEntry], Objection> {
        if self.mechanisms.get().is_none() {
            let response =
                client.forecast(&Request::Mechanisms, SendOptions::default()).map_err(|_| NO_RESPONSE)?;
            // Setting fails only if another thread has stored the mechanisms first.
            let _ = self.mechanisms.set(response.into_mechanisms().ok());
        }
        self.mechanisms.get().and_then(Option::as_deref).ok_or(NO_RESPONSE)
    }
}

/// Removes the application's AES-GCM IV from a request. AWS's library sends none, because the HSM generates
/// the IV.
fn remove_generated_iv(request: &mut Request) {
    let (operation, mechanism) = match request {
        Request::Encrypt(encryption) => (Operation::Encrypt, &mut encryption.mechanism),
        Request::Wrap { mechanism, .. } => (Operation::Wrap, mechanism),
        _ => return,
    };
    take_iv_if_generated(&DEVICE, operation, mechanism);
}

/// Makes the checks on a changed or new object that the dry run of its request couldn't make.
fn check_resulting_object(
    session: &Session,
    request: &Request,
    object: &ObjectInfo,
) -> Result<(), Objection> {
    match request {
        Request::SetAttributes { .. } => Ok(calls::check_modifiable(object.class)?),
        // A dry run doesn't unwrap or derive anything, so check the key that the real request has created.
        Request::Unwrap { .. } | Request::Derive { .. } => {
            forecast_key_info(session, object.handle).map(drop)
        }
        _ => Ok(()),
    }
}

/// Returns a key's information as it would be on CloudHSM. Fails if CloudHSM couldn't have the key.
fn forecast_key_info(session: &Session, key: Handle) -> Result<ObjectInfo, Objection> {
    let handle = session.slot().cluster_handle(key)?;
    let options = SendOptions { route: Route::Of(handle), ..SendOptions::default() };

    match session.client().forecast(&Request::Object { handle }, options) {
        Err(Objection::Refused(ReturnCode::OBJECT_HANDLE_INVALID)) => {
            Err(Objection::Refused(ReturnCode::KEY_HANDLE_INVALID))
        }
        result => result?.into_object().map_err(|_| NO_RESPONSE),
    }
}
