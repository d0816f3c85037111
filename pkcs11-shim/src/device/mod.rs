//! The device that a slot imitates: AWS CloudHSM, SoftHSM, another HSM, or none. Another HSM is imitated by
//! its *twin*, which reproduces the behavior that `strongroom probe` has observed on it.
//!
//! A [`Device`] reproduces only what the real device's PKCS#11 library does on its own. Access policy belongs
//! to the cluster's nodes, which enforce it for all libraries. Errors from a fault plan are injected before
//! the device sees the call, so they reach the application unchanged.

pub(crate) mod call_details;
mod choice;
mod cloudhsm;
mod softhsm;
mod twin;

use cryptoki_sys::{CK_SLOT_INFO, CK_TOKEN_INFO};
use strongroom_client::{NodeResponse, SendOptions};
use strongroom_model::function::Operation;
use strongroom_model::{
    AttributeType, Attributes, Error, KeyType, Mechanism, MechanismType, ObjectClass, Result, ReturnCode,
};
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

/// The ways in which an imitated device differs from Strongroom. Each default is Strongroom's own behavior.
pub(crate) trait Device: Send + Sync {
    /// Adjusts the result of `C_GetSlotInfo`.
    fn describe_slot(&self, _module: &Module, _slot: &Slot, _info: &mut CK_SLOT_INFO) {}

    /// Adjusts the result of `C_GetTokenInfo`.
    fn describe_token(&self, _module: &Module, _slot: &Slot, _info: &mut CK_TOKEN_INFO) {}

    /// Returns the mechanisms for `C_GetMechanismList`, given the mechanisms that the nodes support.
    fn mechanism_list(&self, node_mechanisms: &[MechanismEntry]) -> Vec<MechanismEntry> {
        node_mechanisms.to_vec()
    }

    /// Returns the result of `C_GetMechanismInfo`, given the mechanisms that the nodes support.
    fn mechanism_info(
        &self,
        node_mechanisms: &[MechanismEntry],
        kind: MechanismType,
    ) -> Result<MechanismEntry> {
        node_mechanisms
            .iter()
            .copied()
            .find(|entry| entry.kind == kind.0)
            .ok_or_else(|| unlisted_mechanism(kind))
    }

    /// Rejects a call because of its function or its arguments. A check changes no state and sends no
    /// request. The default rejects the mechanism numbers that only AWS CloudHSM uses.
    fn check(&self, call: &Call<'_>, _target: Target<'_>) -> Result<()> {
        if let Some(kind) = call.mechanism().map(|mechanism| mechanism.kind())
            && kind.is_cloudhsm_alias()
        {
            return Err(Error::new(
                ReturnCode::MECHANISM_INVALID,
                format!("only the `cloudhsm` profile supports {kind}"),
            ));
        }
        Ok(())
    }

    /// Runs a function's body, unless the device rejects the call.
    fn run(&self, call: &Call<'_>, target: Target<'_>, body: Body<'_>) -> Result<()> {
        self.check(call, target)?;
        body()
    }

    /// Sends a request from a function's body. A device can adapt both the request and the response.
    fn send(&self, session: &Session, request: &Request, options: SendOptions<'_>) -> Result<NodeResponse> {
        session.send_without_device(request, options)
    }

    /// Returns the error of `C_GetAttributeValue` for an attribute that is missing or sensitive.
    fn explain_unreadable(&self, _attribute: AttributeType, code: ReturnCode) -> Error {
        code.into()
    }

    /// Translates the application's search template into the templates to search for on the nodes.
    fn search_templates(&self, template: Attributes) -> Vec<Attributes> {
        vec![template]
    }

    /// Returns whether `C_FindObjects` with a NULL array returns the number of objects instead of failing.
    fn allows_count_query(&self) -> bool {
        false
    }

    /// Returns whether an operation stays active after an error with this code, although the standard says
    /// that the error terminates the operation. `has_key` is false for a digest.
    fn keeps_operation_after_error(&self, _code: ReturnCode, _has_key: bool) -> bool {
        false
    }

    /// Returns whether a login with a NULL PIN reads the PIN from a PIN pad.
    fn has_pin_pad(&self) -> bool {
        false
    }

    /// Returns whether the device generates the IV of `CKM_AES_GCM`, and overwrites the application's IV with
    /// it.
    fn generates_iv(&self, _operation: Operation) -> bool {
        false
    }

    /// Returns whether an `Init` function rejects a mechanism for `purpose`, which is a flag such as
    /// `CKF_SIGN`.
    fn rejects_mechanism(
        &self,
        node_mechanisms: &[MechanismEntry],
        kind: MechanismType,
        purpose: u64,
    ) -> bool {
        !node_mechanisms.iter().any(|entry| entry.kind == kind.0 && entry.flags & purpose != 0)
    }
}

/// The body of an entry point, which implements the function as Strongroom itself does.
type Body<'a> = &'a mut dyn FnMut() -> Result<()>;

/// The slot that a call addresses, and the call's session if it has one.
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

/// The device of a slot that imitates nothing.
struct Plain;

impl Device for Plain {}

/// Returns the type of the keys that a mechanism generates.
fn generated_key_type(mechanism: &Mechanism) -> Option<KeyType> {
    mechanism.kind.spec()?.key_type
}

/// Returns the `CKA_KEY_TYPE` in a template.
fn template_key_type(template: &Attributes) -> Option<KeyType> {
    KeyType::from_ck(template.ulong(AttributeType::KEY_TYPE)?)
}

/// Returns the `CKA_CLASS` in a template.
fn template_class(template: &Attributes) -> Option<ObjectClass> {
    ObjectClass::from_ck(template.ulong(AttributeType::CLASS)?)
}

fn unlisted_mechanism(kind: MechanismType) -> Error {
    let message = format!("the cluster's profile doesn't support mechanism {:#x}", kind.0);
    Error::new(ReturnCode::MECHANISM_INVALID, message)
}
