//! Rehearsals: whether AWS CloudHSM would carry out a request.
//!
//! The request's own handler runs under the profile `cloudhsm`, and stops before it uses a key or changes
//! anything. In a cluster of another profile, that's a forecast.

use strongroom_model::{Profile, ProfileSettings, Result, ReturnCode};
use strongroom_wire::{AttributeResult, BASE_PROTOCOL, Extras, NoForecast, Request, Response};

use crate::access::Caller;
use crate::requests::connection::Connection;
use crate::requests::request_table::RequestProperties;
use crate::rules;

impl Connection {
    /// Rehearses a request. A cluster of the profile `cloudhsm` applies its own options.
    pub(crate) fn handle_dry_run(
        &mut self,
        properties: &RequestProperties,
        session: u64,
        extras: &Extras,
        mut request: Request,
    ) -> Result<Response> {
        let caller = self.caller(session, extras);
        // Older libraries also rehearse the lookups that they make for themselves.
        let is_old = caller.hello.protocol <= BASE_PROTOCOL;
        if is_old && !stops_by_itself(&request) {
            return Ok(Response::Done);
        }

        let actual = caller.profile_settings;
        let mut doubt = None;
        if actual.profile != Profile::CloudHsm {
            let cloudhsm =
                ProfileSettings { library: actual.library, ..ProfileSettings::of(Profile::CloudHsm) };
            doubt = match caller.doubt_about_keys(cloudhsm, &mut request) {
                Ok(doubt) => doubt,
                Err(_) if is_old => return Ok(Response::Done),
                // The key or the login has gone since the module cached the key.
                Err(_) => return Ok(Response::NoForecast(NoForecast::Failed)),
            };
            self.staleness.profile_settings = cloudhsm;
            self.staleness.is_forecast = true;
        }

        let result = self.simulate(properties, session, extras, request);
        self.staleness.profile_settings = actual;
        self.staleness.is_forecast = false;

        let response = result?;
        Ok(if is_old { Response::Done } else { doubt.map_or(response, Response::NoForecast) })
    }

    fn simulate(
        &mut self,
        properties: &RequestProperties,
        session: u64,
        extras: &Extras,
        request: Request,
    ) -> Result<Response> {
        if stops_by_itself(&request) {
            return match self.dispatch(properties, session, extras, request) {
                Err(error) if error.code != ReturnCode::OK => Err(error),
                _ => Ok(Response::Done),
            };
        }

        let caller = self.caller(session, extras);
        properties.permission.check(caller.principal, caller.profile)?;
        match request {
            Request::Mechanisms | Request::Object { .. } => {
                return self.dispatch(properties, session, extras, request);
            }
            Request::Login(login) => _ = caller.login_name(login.role, login.user.as_ref())?,
            Request::Update { stream, data } => caller.check_part_len(stream, data.len())?,
            // The values stay here: CloudHSM's defaults may protect a key less than its own attributes do.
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
    /// Ends a rehearsal that the rules have allowed so far. Does nothing for a real request.
    ///
    /// # Errors
    ///
    /// `CKR_OK` for a rehearsal.
    pub(crate) fn stop_if_dry_run(&self) -> Result<()> {
        if self.extras.is_rehearsal { Err(ReturnCode::OK.into()) } else { Ok(()) }
    }

    /// Returns why it's unknown what a request's keys would be on CloudHSM.
    ///
    /// # Errors
    ///
    /// Those of [`Self::locate`]. `cloudhsm` shows more public keys, which a rehearsal must not reveal.
    fn doubt_about_keys(
        &self,
        cloudhsm: ProfileSettings,
        request: &mut Request,
    ) -> Result<Option<NoForecast>> {
        let depends_on_key = match request {
            // The object is gone by now.
            Request::Destroy { .. } => return Ok(None),
            Request::GetAttributes { types, .. } => types.iter().any(|attribute| attribute.is_key_material()),
            _ => true,
        };

        let mut doubt = None;
        for handle in request.handles_mut() {
            let object = self.locate(*handle)?.object;
            let Some(key_type) = object.key_type() else { continue };

            if rules::check_imported(cloudhsm, key_type, &object.attributes).is_err() {
                doubt = Some(NoForecast::UnsupportedKey);
            } else if object.provenance.is_none() {
                doubt = Some(NoForecast::UnknownTemplate);
            }
        }
        Ok(if depends_on_key { doubt } else { None })
    }
}

/// Reports whether a request's handler calls [`Caller::stop_if_dry_run`].
const fn stops_by_itself(request: &Request) -> bool {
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
