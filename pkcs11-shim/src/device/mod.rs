//! The device that a slot imitates: none, AWS CloudHSM, SoftHSM or a twin.
//!
//! A device has what its PKCS#11 library does by itself. Policy stays in the node, which enforces it for all
//! libraries. A fault plan comes before the device, so its errors reach the application unchanged.

pub(crate) mod call_details;
mod choice;
mod cloudhsm;
mod softhsm;
mod twin;

use cryptoki_sys::{CK_SLOT_INFO, CK_TOKEN_INFO};
use strongroom_client::{NodeResponse, SendOptions};
use strongroom_model::function::Operation;
use strongroom_model::{AttributeType, Attributes, Error, MechanismType, Result, ReturnCode};
use strongroom_wire::{MechanismEntry, Request};

pub(crate) use self::choice::{
    DeviceChoice, cryptoki_version, is_required_by_version_3, library_info, unknown_slot,
};
pub(crate) use self::cloudhsm::startup::Startup;
pub(crate) use self::twin::DeferredRejections;
use crate::abi::Call;
use crate::module::Module;
use crate::session::Session;
use crate::slot::Slot;

/// How a device differs from Strongroom's own behavior, which each default is.
pub(crate) trait Device: Send + Sync {
    /// Changes the result of `C_GetSlotInfo`.
    fn describe_slot(&self, _module: &Module, _slot: &Slot, _info: &mut CK_SLOT_INFO) {}

    /// Changes the result of `C_GetTokenInfo`.
    fn describe_token(&self, _module: &Module, _slot: &Slot, _info: &mut CK_TOKEN_INFO) {}

    /// Returns the mechanisms that it lists, given those of the nodes.
    fn mechanisms(&self, node_mechanisms: &[MechanismEntry]) -> Vec<MechanismEntry> {
        node_mechanisms.to_vec()
    }

    /// Returns the result of `C_GetMechanismInfo`.
    fn mechanism(&self, node_mechanisms: &[MechanismEntry], kind: MechanismType) -> Result<MechanismEntry> {
        node_mechanisms.iter().copied().find(|entry| entry.kind == kind.0).ok_or_else(|| unlisted(kind))
    }

    /// Refuses a call for its function or its arguments. It changes nothing, and sends no request.
    fn check(&self, call: &Call<'_>, _target: Target<'_>) -> Result<()> {
        match call.mechanism().map(|mechanism| mechanism.kind()) {
            Some(kind) if kind.is_cloudhsm_alias() => Err(Error::new(
                ReturnCode::MECHANISM_INVALID,
                format!("only the profile cloudhsm has {kind}"),
            )),
            _ => Ok(()),
        }
    }

    /// Runs a function's body, unless it refuses the call.
    fn run(&self, call: &Call<'_>, target: Target<'_>, body: Body<'_>) -> Result<()> {
        self.check(call, target)?;
        body()
    }

    /// Adapts a request of the body, sends it, and presents the response.
    fn send(&self, session: &Session, request: &Request, options: SendOptions<'_>) -> Result<NodeResponse> {
        session.send_unchanged(request, options)
    }

    /// Returns the error of `C_GetAttributeValue` for an attribute that is missing or sensitive.
    fn explain_unreadable(&self, _attribute: AttributeType, code: ReturnCode) -> Error {
        code.into()
    }

    /// Returns the templates that together find what an application's template means.
    fn searches(&self, template: Attributes) -> Vec<Attributes> {
        vec![template]
    }

    /// Reports whether `C_FindObjects` without an array returns the number of objects.
    fn counts_found_objects(&self) -> bool {
        false
    }

    /// Reports whether an operation goes on after an error that ends it by the standard.
    fn keeps_operation(&self, _code: ReturnCode, _has_key: bool) -> bool {
        false
    }

    /// Reports whether a login without a PIN asks a PIN pad for it.
    fn has_pin_pad(&self) -> bool {
        false
    }

    /// Reports whether it overwrites the application's IV for `CKM_AES_GCM`.
    fn generates_iv(&self, _operation: Operation) -> bool {
        false
    }

    /// Reports whether an `Init` function refuses a mechanism, given those of the nodes.
    fn rejects_mechanism(
        &self,
        node_mechanisms: &[MechanismEntry],
        kind: MechanismType,
        purpose: u64,
    ) -> bool {
        !node_mechanisms.iter().any(|entry| entry.kind == kind.0 && entry.flags & purpose != 0)
    }
}

/// The body of an entry point.
type Body<'a> = &'a mut dyn FnMut() -> Result<()>;

/// What a call is for.
#[derive(Clone, Copy)]
pub(crate) struct Target<'a> {
    pub(crate) slot: &'a Slot,
    pub(crate) session: Option<&'a Session>,
}

impl<'a> Target<'a> {
    pub(crate) fn for_session(session: &'a Session) -> Self {
        Self { slot: session.slot(), session: Some(session) }
    }
}

/// Strongroom itself.
struct Plain;

impl Device for Plain {}

fn unlisted(kind: MechanismType) -> Error {
    let message = format!("the cluster's profile doesn't have mechanism {:#x}", kind.0);
    Error::new(ReturnCode::MECHANISM_INVALID, message)
}
