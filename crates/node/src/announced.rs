//! Calls that clients announce, and rehearsals: whether AWS CloudHSM would carry out a request.

use strongroom_model::{AttributeType as A, Handle, KeyType, Profile, ProfileSettings, Result, ReturnCode};
use strongroom_wire::{AnnouncedCall, Extras, Request, Response};

use crate::access::Caller;
use crate::connection::Connection;
use crate::request_table::RequestProperties;

impl Connection {
    /// Returns the type of the key that a request uses, and its size in bits.
    pub fn key_of(&self, request: &mut Request) -> Option<(KeyType, u64)> {
        let handle = **request.handles_mut().last()?;
        let extras = Extras::default();
        let object = self.caller(0, &extras).locate(handle).ok()?.object;
        let strength = object.strength();
        let bits = match strength.key {
            key if key.is_secret() => u64::from(strength.size) * 8,
            _ => u64::from(strength.size),
        };
        Some((strength.key, bits))
    }

    /// Ends the login of the client, as if another of its connections had logged out. It notices that at its next request.
    ///
    /// # Errors
    ///
    /// `CKR_USER_NOT_LOGGED_IN`.
    pub fn end_login(&self) -> Result<()> {
        self.caller(0, &Extras::default()).logout()
    }

    /// Decides by the rules of AWS CloudHSM whether the caller could send a request, and changes nothing. A
    /// cluster of the profile `cloudhsm` applies its own options.
    pub(crate) fn rehearse(
        &mut self,
        properties: &RequestProperties,
        session: u64,
        extras: &Extras,
        request: Request,
    ) -> Result<Response> {
        if !depends_on_profile(&request) {
            return Ok(Response::Done);
        }
        let actual = self.staleness.profile_settings;
        if actual.profile != Profile::CloudHsm {
            self.staleness.profile_settings =
                ProfileSettings { library: actual.library, ..ProfileSettings::of(Profile::CloudHsm) };
        }
        let result = self.dispatch(properties, session, extras, request);
        self.staleness.profile_settings = actual;
        match result {
            // From `Caller::end_rehearsal`.
            Err(error) if error.code == ReturnCode::OK => Ok(Response::Done),
            result => result.map(|_| Response::Done),
        }
    }
}

/// Reports whether the profiles have different rules for a request. The methods for these requests call
/// [`Caller::end_rehearsal`] before they use a key or change anything.
const fn depends_on_profile(request: &Request) -> bool {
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

impl Caller<'_> {
    /// Returns the names that a fault plan has for the user and the key of a call.
    pub(crate) fn names_in(&self, call: &AnnouncedCall) -> Response {
        let label = |handle: Handle| {
            let object = self.locate(handle).ok()?.object;
            object.attributes.bytes(A::LABEL).map(|label| String::from_utf8_lossy(label).into_owned())
        };
        Response::CallNames {
            user: self.principal.map(|principal| principal.user.clone()),
            key: call.key.and_then(label),
        }
    }

    /// Ends a rehearsal that the rules have allowed so far. Does nothing for a real request.
    ///
    /// # Errors
    ///
    /// `CKR_OK` for a rehearsal.
    pub(crate) fn end_rehearsal(&self) -> Result<()> {
        if self.extras.is_rehearsal { Err(ReturnCode::OK.into()) } else { Ok(()) }
    }
}
