//! What AWS's PKCS#11 library does by itself, under the profile `cloudhsm`.
//!
//! The nodes have the rules of the HSMs, which also hold for the command, OpenSSL and Java.
//! `docs/reference/fidelity.md` has the observations behind both.

mod calls;
mod edwards;
pub(super) mod forecast;
pub(super) mod identity;
mod mechanism_list;
mod parameters;
pub(super) mod startup;

use std::borrow::Cow;

use cryptoki_sys::{CK_SLOT_INFO, CK_TOKEN_INFO};
use strongroom_client::{NodeResponse, Route, SendOptions};
use strongroom_model::function::{Operation, Stage};
use strongroom_model::{
    AttributeType, Attributes, Blob, Error, Function, KeyType, Library, Mechanism, MechanismType,
    ObjectLocation, Params, ProfileSettings, Quirk, Result, ReturnCode, ck,
};
use strongroom_wire::{self as wire, Extras, MechanismEntry, Request, Response};

use super::{Body, Device, Plain, Target};
use crate::abi::Call;
use crate::module::Module;
use crate::operations::Purpose;
use crate::session::Session;
use crate::slot::Slot;
use crate::sync::lock;
use crate::{objects, operations};

/// AWS's library, with a cluster's quirks.
pub(super) struct CloudHsm(pub(super) ProfileSettings);

impl Device for CloudHsm {
    fn describe_slot(&self, module: &Module, slot: &Slot, info: &mut CK_SLOT_INFO) {
        if self.0.has(Quirk::VendorIdentity) {
            identity::describe_slot(module, slot, info);
        }
    }

    fn describe_token(&self, module: &Module, slot: &Slot, info: &mut CK_TOKEN_INFO) {
        info.flags = identity::token_flags(self.0, info.flags);
        if self.0.has(Quirk::VendorIdentity) {
            identity::describe_token(module, slot, info);
        }
    }

    fn mechanisms(&self, node_mechanisms: &[MechanismEntry]) -> Vec<MechanismEntry> {
        if self.0.has(Quirk::VendorMechanismList) {
            return mechanism_list::entries().collect();
        }

        let mut listed = node_mechanisms.to_vec();
        listed.retain(|entry| parameters::check_number(self.0, MechanismType(entry.kind)).is_ok());
        listed
    }

    fn mechanism(&self, node_mechanisms: &[MechanismEntry], kind: MechanismType) -> Result<MechanismEntry> {
        if !self.0.has(Quirk::VendorMechanismList) {
            parameters::check_number(self.0, kind)?;
            return Plain.mechanism(node_mechanisms, kind);
        }

        mechanism_list::entries().find(|entry| entry.kind == kind.0).ok_or_else(|| {
            let why = format!("CloudHSM doesn't list {kind}");
            Quirk::VendorMechanismList.refusal(ReturnCode::MECHANISM_INVALID, why)
        })
    }

    fn check(&self, call: &Call<'_>, target: Target<'_>) -> Result<()> {
        calls::check_function(self.0, call.function())?;
        calls::check_arguments(self.0, call, target)
    }

    fn run(&self, call: &Call<'_>, target: Target<'_>, body: Body<'_>) -> Result<()> {
        // These call `check` themselves, after they have reached the cluster.
        if matches!(call.function(), Function::C_OpenSession | Function::C_WaitForSlotEvent) {
            return body();
        }

        calls::check_function(self.0, call.function())?;
        let Some(session) = target.session else { return body() };
        self.run_in_session(call, session, body).map_err(|error| explain_handle(call, target.slot, error))
    }

    fn send(&self, session: &Session, request: &Request, options: SendOptions<'_>) -> Result<NodeResponse> {
        let (request, extras) = self.adapt(session, request)?;
        let mut answer =
            session.send_unchanged(&request, SendOptions { extras: extras.as_ref(), ..options })?;

        if let (Request::GetAttributes { handle, types }, Response::Answers(results)) =
            (&*request, &mut answer.response)
            && self.0.has(Quirk::VendorEddsa)
        {
            // A form of points in `client.toml` takes precedence.
            edwards::present(types.iter().copied().zip(results), || {
                session.client().config().ec_point.is_none()
                    && session
                        .slot()
                        .key_info(*handle)
                        .is_ok_and(|key| key.key_type == Some(KeyType::EcEdwards))
            });
        }
        Ok(answer)
    }

    /// Programs that work elsewhere fail here, because keys have fewer attributes and are all sensitive.
    fn explain_unreadable(&self, attribute: AttributeType, code: ReturnCode) -> Error {
        let why = if code == ReturnCode::ATTRIBUTE_SENSITIVE {
            format!("{attribute} of this key is sensitive: wrap the key to export it")
        } else {
            format!("on CloudHSM, this object has no {attribute}")
        };
        Error::new(code, why)
    }

    fn searches(&self, template: Attributes) -> Vec<Attributes> {
        if self.0.has(Quirk::VendorEddsa) { edwards::searches(template) } else { vec![template] }
    }

    /// AWS's sample `unwrap_with_template.c` needs that
    /// (<https://github.com/aws-samples/aws-cloudhsm-pkcs11-examples>).
    fn counts_found_objects(&self) -> bool {
        true
    }

    fn generates_iv(&self, _operation: Operation) -> bool {
        self.0.has(Quirk::DrawnIv)
    }

    fn rejects_mechanism(
        &self,
        node_mechanisms: &[MechanismEntry],
        kind: MechanismType,
        purpose: u64,
    ) -> bool {
        // In FIPS mode, CloudHSM refuses this only in `C_Decrypt`.
        let is_refused_later =
            (kind, purpose) == (MechanismType::RSA_PKCS, ck::CKF_DECRYPT) && self.0.has_vendor_codes();
        !is_refused_later && Plain.rejects_mechanism(node_mechanisms, kind, purpose)
    }
}

impl CloudHsm {
    fn run_in_session(&self, call: &Call<'_>, session: &Session, body: Body<'_>) -> Result<()> {
        // The body reports that the operation is active, or cancels it.
        let function = call.function();
        if function.stage() == Stage::Init && lock(&session.operations).started_by(function).is_some() {
            return body();
        }

        calls::check_arguments(self.0, call, Target::for_session(session))
            .inspect_err(|_| operations::end_after_failure(session, call))?;
        if function == Function::C_SetAttributeValue && self.0.has(Quirk::MissingFunctions) {
            calls::check_change(objects::class(session, call.object().unwrap_or_default())?)?;
        }

        body()?;
        self.validate_key(call, session)
            .inspect_err(|_| lock(&session.operations).fail(session, function, function))
    }

    /// Returns a request as AWS's library sends it, with its extras.
    fn adapt<'a>(
        &self,
        session: &Session,
        request: &'a Request,
    ) -> Result<(Cow<'a, Request>, Option<Extras>)> {
        if !session.is_read_write()
            && self.0.has(Quirk::ReadOnlyCreatesNothing)
            && request.makes_session_object()
        {
            let why = "on CloudHSM, even a session object needs a session with CKF_RW_SESSION";
            return Err(Quirk::ReadOnlyCreatesNothing.refusal(ReturnCode::SESSION_READ_ONLY, why));
        }

        Ok(match request {
            Request::GeneratePair { mechanism, public, private } if self.0.has(Quirk::VendorEddsa) => {
                let (mut public, mut private) = (public.clone(), private.clone());
                edwards::convert_pair(&mut public, &mut private)?;
                (Cow::Owned(Request::GeneratePair { mechanism: mechanism.clone(), public, private }), None)
            }
            Request::Derive { mechanism, .. }
                if session.client().config().ecdh_without_kdf
                    && matches!(mechanism.params, Params::Ecdh { kdf: None, .. }) =>
            {
                let extras = Extras { library: Library::Pkcs11WithPlainEcdh, ..Extras::default() };
                (Cow::Borrowed(request), Some(extras))
            }
            Request::Create { .. } if session.client().config().certificate_storage => {
                let extras = Extras { library: Library::Pkcs11WithCertificates, ..Extras::default() };
                (Cow::Borrowed(request), Some(extras))
            }
            _ => (Cow::Borrowed(request), None),
        })
    }

    /// Asks an HSM about the token key of an `Init` function that has succeeded so far.
    ///
    /// # Errors
    ///
    /// `CKR_FUNCTION_FAILED`, as for a key that is on too few nodes. The operation reports any other refusal.
    fn validate_key(&self, call: &Call<'_>, session: &Session) -> Result<()> {
        let Some(kind) = Purpose::started_by(call.function()).and_then(Purpose::stream_kind) else {
            return Ok(());
        };
        let (Some(mechanism), Some(key)) = (call.mechanism(), call.object()) else { return Ok(()) };
        let key = session.slot().cluster_handle(session.slot().resolve_handle(key))?;
        if !self.0.has(Quirk::ValidateKeyAtInit) || key.location() != ObjectLocation::Cluster {
            return Ok(());
        }

        let operation =
            wire::Operation { key, mechanism: Mechanism::plain(mechanism.kind()), data: Blob::new() };
        let options =
            SendOptions { route: Route::Of(key), session: session.handle(), ..SendOptions::default() };
        match session.client().rehearse(&Request::Open { kind, operation }, options) {
            Err(error) if error.code == ReturnCode::FUNCTION_FAILED => Err(error),
            _ => Ok(()),
        }
    }
}

/// Adds the probable cause to the error for an invalid handle.
fn explain_handle(call: &Call<'_>, slot: &Slot, error: Error) -> Error {
    if !matches!(error.code, ReturnCode::KEY_HANDLE_INVALID | ReturnCode::OBJECT_HANDLE_INVALID) {
        return error;
    }

    if call.object().is_some_and(|handle| slot.rotation.is_foreign(slot.resolve_handle(handle))) {
        let why = "on CloudHSM, a handle is valid only in the process that got it: search for the key";
        return Quirk::PerProcessHandles.refusal(error.code, why);
    }
    if error.message.is_empty() {
        return Error::new(
            error.code,
            "the object is deleted, has ended with its session, or isn't this user's",
        );
    }
    error
}
