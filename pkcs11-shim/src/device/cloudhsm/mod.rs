//! Imitates AWS CloudHSM's PKCS#11 library for clusters with the `cloudhsm` profile. Most behaviors depend on
//! a [`Quirk`], which users can turn on or off.
//!
//! This covers only what the library does on its own. The nodes enforce the rules of the HSMs, so that those
//! also apply to the `strongroom` command, OpenSSL and Java. `docs/reference/fidelity.md` lists the
//! observations of CloudHSM that the library's and the HSMs' rules are based on.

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
    AttributeType, Attributes, Blob, Error, Function, Handle, KeyType, Library, Mechanism, MechanismType,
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

/// The device that imitates AWS's library.
pub(super) struct CloudHsm {
    /// The cluster's profile and its quirks.
    pub(super) settings: ProfileSettings,
}

impl Device for CloudHsm {
    fn describe_slot(&self, module: &Module, slot: &Slot, info: &mut CK_SLOT_INFO) {
        if self.settings.has(Quirk::VendorIdentity) {
            identity::describe_slot(module, slot, info);
        }
    }

    fn describe_token(&self, module: &Module, slot: &Slot, info: &mut CK_TOKEN_INFO) {
        info.flags = identity::token_flags(self.settings, info.flags);
        if self.settings.has(Quirk::VendorIdentity) {
            identity::describe_token(module, slot, info);
        }
    }

    fn mechanism_list(&self, node_mechanisms: &[MechanismEntry]) -> Vec<MechanismEntry> {
        if self.settings.has(Quirk::VendorMechanismList) {
            return mechanism_list::entries().collect();
        }

        let mut listed = node_mechanisms.to_vec();
        listed.retain(|entry| {
            parameters::check_mechanism_type(self.settings, MechanismType(entry.kind)).is_ok()
        });
        listed
    }

    fn mechanism_info(
        &self,
        node_mechanisms: &[MechanismEntry],
        kind: MechanismType,
    ) -> Result<MechanismEntry> {
        if !self.settings.has(Quirk::VendorMechanismList) {
            parameters::check_mechanism_type(self.settings, kind)?;
            return Plain.mechanism_info(node_mechanisms, kind);
        }

        mechanism_list::entries().find(|entry| entry.kind == kind.0).ok_or_else(|| {
            let message = format!("CloudHSM doesn't list {kind}");
            Quirk::VendorMechanismList.refusal(ReturnCode::MECHANISM_INVALID, message)
        })
    }

    fn check(&self, call: &Call<'_>, target: Target<'_>) -> Result<()> {
        calls::check_function(self.settings, call.function())?;
        calls::check_arguments(self.settings, call, target)
    }

    fn run(&self, call: &Call<'_>, target: Target<'_>, body: Body<'_>) -> Result<()> {
        // These functions aren't checked here. Their bodies call `check` once they have contacted the
        // cluster, whose profile determines the device.
        if matches!(call.function(), Function::C_OpenSession | Function::C_WaitForSlotEvent) {
            return body();
        }

        calls::check_function(self.settings, call.function())?;
        let Some(session) = target.session else { return body() };
        self.run_in_session(call, session, body)
            .map_err(|error| explain_invalid_handle(call, target.slot, error))
    }

    fn send(&self, session: &Session, request: &Request, options: SendOptions<'_>) -> Result<NodeResponse> {
        let (request, extras) = self.adapt(session, request)?;
        let mut reply =
            session.send_without_device(&request, SendOptions { extras: extras.as_ref(), ..options })?;

        if self.settings.has(Quirk::VendorEddsa)
            && let Request::GetAttributes { handle, types } = &*request
            && let Response::Answers(results) = &mut reply.response
        {
            edwards::convert_results(types.iter().copied().zip(results), || {
                has_vendor_point(session, *handle)
            });
        }
        Ok(reply)
    }

    /// Adds the attribute's name to the error. Programs that work with other HSMs often fail here, because
    /// CloudHSM's keys have fewer attributes and are all sensitive.
    fn explain_unreadable(&self, attribute: AttributeType, code: ReturnCode) -> Error {
        let message = if code == ReturnCode::ATTRIBUTE_SENSITIVE {
            format!("{attribute} of this key is sensitive: wrap the key to export it")
        } else {
            format!("on CloudHSM, this object has no {attribute}")
        };
        Error::new(code, message)
    }

    fn search_templates(&self, template: Attributes) -> Vec<Attributes> {
        if self.settings.has(Quirk::VendorEddsa) {
            edwards::search_templates(template)
        } else {
            vec![template]
        }
    }

    /// AWS's sample `unwrap_with_template.c` relies on this behavior
    /// (<https://github.com/aws-samples/aws-cloudhsm-pkcs11-examples>).
    fn allows_count_query(&self) -> bool {
        true
    }

    fn generates_iv(&self, _operation: Operation) -> bool {
        self.settings.has(Quirk::DrawnIv)
    }

    fn rejects_mechanism(
        &self,
        node_mechanisms: &[MechanismEntry],
        kind: MechanismType,
        purpose: u64,
    ) -> bool {
        // In FIPS mode, CloudHSM rejects PKCS#1 v1.5 decryption only in `C_Decrypt`, not in `C_DecryptInit`.
        let is_rejected_later =
            (kind, purpose) == (MechanismType::RSA_PKCS, ck::CKF_DECRYPT) && self.settings.has_vendor_codes();
        !is_rejected_later && Plain.rejects_mechanism(node_mechanisms, kind, purpose)
    }
}

impl CloudHsm {
    /// Runs the body of a function that takes a session, between the checks that AWS's library makes.
    fn run_in_session(&self, call: &Call<'_>, session: &Session, body: Body<'_>) -> Result<()> {
        // If the operation is already active, skip the checks. The body then returns `CKR_OPERATION_ACTIVE`,
        // or cancels the operation if the mechanism is NULL.
        let function = call.function();
        if function.stage() == Stage::Init && lock(&session.operations).started_by(function).is_some() {
            return body();
        }

        if let Err(error) = calls::check_arguments(self.settings, call, Target::for_session(session)) {
            operations::end_after_failure(session, call);
            return Err(error);
        }
        if function == Function::C_SetAttributeValue && self.settings.has(Quirk::MissingFunctions) {
            let class = objects::fetch_class(session, call.object().unwrap_or_default())?;
            calls::check_modifiable(class)?;
        }

        body()?;

        if let Err(error) = self.validate_key(call, session) {
            // The body has just started the operation. End it, because a failed `Init` function must leave no
            // operation active.
            let init = function;
            lock(&session.operations).fail(session, init, function);
            return Err(error);
        }
        Ok(())
    }

    /// Returns the request as AWS's library would send it. The [`Extras`] accompany the request, and tell the
    /// node which of that library's options are on.
    fn adapt<'a>(
        &self,
        session: &Session,
        request: &'a Request,
    ) -> Result<(Cow<'a, Request>, Option<Extras>)> {
        if !session.is_read_write()
            && self.settings.has(Quirk::ReadOnlyCreatesNothing)
            && request.makes_session_object()
        {
            let message = "on CloudHSM, even a session object needs a session with CKF_RW_SESSION";
            return Err(Quirk::ReadOnlyCreatesNothing.refusal(ReturnCode::SESSION_READ_ONLY, message));
        }

        if let Request::GeneratePair { mechanism, public, private } = request
            && self.settings.has(Quirk::VendorEddsa)
        {
            let mut public = public.clone();
            let mut private = private.clone();
            edwards::convert_pair_templates(&mut public, &mut private)?;
            return Ok((
                Cow::Owned(Request::GeneratePair { mechanism: mechanism.clone(), public, private }),
                None,
            ));
        }

        let extras = library_variant(session, request).map(|library| Extras { library, ..Extras::default() });
        Ok((Cow::Borrowed(request), extras))
    }

    /// For an `Init` function with a token key, has a node check the operation in a dry run. AWS's library
    /// likewise validates the key with an HSM. Does nothing for other calls.
    ///
    /// # Errors
    ///
    /// `CKR_FUNCTION_FAILED`, for example if too few nodes have the key. Any other error of the dry run is
    /// ignored, and left for the operation itself to report.
    fn validate_key(&self, call: &Call<'_>, session: &Session) -> Result<()> {
        let Some(kind) = Purpose::started_by(call.function()).and_then(Purpose::stream_kind) else {
            return Ok(());
        };
        let Some(mechanism) = call.mechanism() else { return Ok(()) };
        let Some(key) = call.object() else { return Ok(()) };

        let key = session.slot().cluster_handle(session.slot().resolve_handle(key))?;
        if !self.settings.has(Quirk::ValidateKeyAtInit) || key.location() != ObjectLocation::Cluster {
            return Ok(());
        }

        let operation =
            wire::Operation { key, mechanism: Mechanism::plain(mechanism.kind()), data: Blob::new() };
        let options =
            SendOptions { route: Route::Of(key), session: session.handle(), ..SendOptions::default() };
        match session.client().dry_run(&Request::Open { kind, operation }, options) {
            Err(error) if error.code == ReturnCode::FUNCTION_FAILED => Err(error),
            _ => Ok(()),
        }
    }
}

/// Returns the variant of AWS's library whose rules apply to a request, if an option in `client.toml` selects
/// one.
fn library_variant(session: &Session, request: &Request) -> Option<Library> {
    let config = session.client().config();
    match request {
        Request::Derive { mechanism, .. }
            if config.ecdh_without_kdf && matches!(mechanism.params, Params::Ecdh { kdf: None, .. }) =>
        {
            Some(Library::Pkcs11WithPlainEcdh)
        }
        Request::Create { .. } if config.certificate_storage => Some(Library::Pkcs11WithCertificates),
        _ => None,
    }
}

/// Returns whether a key's `CKA_EC_POINT` must be returned in AWS's encoding for Edwards keys. The option
/// `ec_point` in `client.toml` takes precedence over that encoding.
fn has_vendor_point(session: &Session, key: Handle) -> bool {
    session.client().config().ec_point.is_none()
        && session.slot().key_info(key).is_ok_and(|key| key.key_type == Some(KeyType::EcEdwards))
}

/// Adds the probable cause to an error about an invalid handle. Returns other errors unchanged.
fn explain_invalid_handle(call: &Call<'_>, slot: &Slot, error: Error) -> Error {
    if !matches!(error.code, ReturnCode::KEY_HANDLE_INVALID | ReturnCode::OBJECT_HANDLE_INVALID) {
        return error;
    }

    if call.object().is_some_and(|handle| slot.rotation.is_foreign(slot.resolve_handle(handle))) {
        let message = "on CloudHSM, a handle is valid only in the process that got it: search for the key";
        return Quirk::PerProcessHandles.refusal(error.code, message);
    }

    if error.message.is_empty() {
        return Error::new(
            error.code,
            "the object was deleted, was destroyed when its session closed, or belongs to another user",
        );
    }
    error
}
