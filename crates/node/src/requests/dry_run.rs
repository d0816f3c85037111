//! Dry runs, which determine whether AWS CloudHSM would accept a request.
//!
//! The request's own handler runs with the `cloudhsm` profile, and stops before it uses a key or changes
//! anything. In a cluster with another profile, the result is called a *forecast*. If a request's keys allow
//! no reliable forecast, the response is a [`NoForecast`] with the reason.

use strongroom_model::{Profile, ProfileSettings, Result, ReturnCode};
use strongroom_wire::{AttributeResult, BASE_PROTOCOL, Extras, NoForecast, Request, Response};

use super::connection::Connection;
use super::request_table::RequestProperties;
use crate::access::Caller;
use crate::rules;

impl Connection {
    /// Evaluates a request without executing it. A cluster with the `cloudhsm` profile uses its own options,
    /// and any other cluster uses that profile's default options.
    pub(crate) fn handle_dry_run(
        &mut self,
        properties: &RequestProperties,
        session: u64,
        extras: &Extras,
        mut request: Request,
    ) -> Result<Response> {
        let caller = self.caller(session, extras);

        // Older clients also mark their own internal lookups as dry runs. Those aren't the application's
        // calls, so they are reported as successful. These clients also don't know the response `NoForecast`,
        // and get `Done` in its place below.
        let is_old_client = caller.hello.protocol <= BASE_PROTOCOL;
        if is_old_client && !handler_supports_dry_run(&request) {
            return Ok(Response::Done);
        }

        let actual_settings = caller.profile_settings;
        let mut no_forecast = None;
        if actual_settings.profile != Profile::CloudHsm {
            let cloudhsm = ProfileSettings {
                library: actual_settings.library,
                ..ProfileSettings::of(Profile::CloudHsm)
            };
            no_forecast = match caller.no_forecast_reason(cloudhsm, &mut request) {
                Ok(reason) => reason,
                Err(_) if is_old_client => return Ok(Response::Done),
                // The client has cached the key, but the key was deleted or the login has ended since then.
                Err(_) => return Ok(Response::NoForecast(NoForecast::Failed)),
            };

            // The settings are replaced only for this request, and are restored below.
            self.staleness.profile_settings = cloudhsm;
            self.staleness.is_forecast = true;
        }

        let result = self.simulate(properties, session, extras, request);
        self.staleness.profile_settings = actual_settings;
        self.staleness.is_forecast = false;

        let response = result?;
        Ok(if is_old_client { Response::Done } else { no_forecast.map_or(response, Response::NoForecast) })
    }

    /// Runs the checks of a request with the current profile settings, without any of its effects.
    fn simulate(
        &mut self,
        properties: &RequestProperties,
        session: u64,
        extras: &Extras,
        request: Request,
    ) -> Result<Response> {
        if handler_supports_dry_run(&request) {
            // `Caller::stop_if_dry_run` reports success as an error with the code `CKR_OK`.
            return match self.dispatch(properties, session, extras, request) {
                Err(error) if error.code != ReturnCode::OK => Err(error),
                _ => Ok(Response::Done),
            };
        }

        let caller = self.caller(session, extras);
        properties.permission.check(caller.principal, caller.profile)?;

        match request {
            // These requests have no effects, so they run as usual.
            Request::Mechanisms | Request::Object { .. } => {
                return self.dispatch(properties, session, extras, request);
            }
            // Only the role and the presence of a user name are checked, not the password.
            Request::Login(login) => _ = caller.login_name(login.role, login.user.as_ref())?,
            Request::Update { stream, data } => caller.check_part_len(stream, data.len())?,
            // Only errors are reported. Returning the values could leak a key, because the forecast applies
            // CloudHSM's defaults, which may protect the key less than its actual attributes do.
            Request::GetAttributes { handle, types } => {
                let results = caller.get_attributes(handle, &types)?.into_attributes()?;
                if results.contains(&AttributeResult::Sensitive) {
                    return Err(ReturnCode::ATTRIBUTE_SENSITIVE.into());
                }
                if results.contains(&AttributeResult::Invalid) {
                    return Err(ReturnCode::ATTRIBUTE_TYPE_INVALID.into());
                }
            }
            _ => {}
        }
        Ok(Response::Done)
    }
}

impl Caller<'_> {
    /// Stops the handler if the request is a dry run. A handler calls this method after its checks, and
    /// before it uses a key or changes anything.
    ///
    /// # Errors
    ///
    /// An error with the code `CKR_OK` if the request is a dry run, so that `?` leaves the handler.
    pub(crate) fn stop_if_dry_run(&self) -> Result<()> {
        if self.extras.is_dry_run { Err(ReturnCode::OK.into()) } else { Ok(()) }
    }

    /// Returns the reason why the request's keys allow no forecast, or `None` if they allow one. The request
    /// isn't modified: it's mutable only for `Request::handles_mut`.
    ///
    /// # Errors
    ///
    /// Fails if the caller can't see one of the keys under the cluster's actual profile. The `cloudhsm`
    /// profile shows more public keys, and a dry run must not reveal those keys.
    fn no_forecast_reason(
        &self,
        cloudhsm: ProfileSettings,
        request: &mut Request,
    ) -> Result<Option<NoForecast>> {
        let depends_on_key = match request {
            // The dry run follows the actual request, which has already destroyed the object. A lookup would
            // fail.
            Request::Destroy { .. } => return Ok(None),
            Request::GetAttributes { types, .. } => types.iter().any(|attribute| attribute.is_key_material()),
            _ => true,
        };

        // The objects are looked up even if the result doesn't depend on them, to check that the caller sees
        // them.
        let mut reason = None;
        for handle in request.handles_mut() {
            let object = self.locate(*handle)?.object;
            let Some(key_type) = object.key_type() else { continue };

            if rules::check_imported(cloudhsm, key_type, &object.attributes).is_err() {
                reason = Some(NoForecast::UnsupportedKey);
            } else if object.provenance.is_none() {
                reason = Some(NoForecast::UnknownTemplate);
            }
        }
        Ok(if depends_on_key { reason } else { None })
    }
}

/// Returns whether a request's handler calls [`Caller::stop_if_dry_run`].
const fn handler_supports_dry_run(request: &Request) -> bool {
    matches!(
        request,
        Request::Create { .. }
            | Request::Copy { .. }
            | Request::GenerateKey { .. }
            | Request::GeneratePair { .. }
            | Request::Unwrap { .. }
            | Request::Wrap { .. }
            | Request::Derive { .. }
            | Request::Sign { .. }
            | Request::Verify { .. }
            | Request::Encrypt(_)
            | Request::Decrypt(_)
            | Request::Open { .. }
    )
}
