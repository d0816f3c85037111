//! What SoftHSM's library does differently, for the module in its place. `token_directory` has its storage.

pub(super) mod identity;
mod strict;

use std::sync::Arc;

use cryptoki_sys::{CK_SLOT_INFO, CK_TOKEN_INFO};
use strongroom_client::{NodeResponse, SendOptions};
use strongroom_model::function::Operation;
use strongroom_model::{
    Error, Family, Function, KeyType, MechanismType, Result, ReturnCode, Role, ck, leniency,
};
use strongroom_wire::{MechanismEntry, Request};

use super::twin::TwinDevice;
use super::{Body, Device, Plain, Target};
use crate::abi::Call;
use crate::module::Module;
use crate::session::Session;
use crate::slot::Slot;
use crate::token_directory::{DirectorySlot, imitates_softhsm, token};

/// Mechanisms that the tables of older bindings lack. Such a binding fails when a token lists one of them.
const RECENT_MECHANISMS: [u64; 11] = [
    ck::CKM_TLS12_EXTENDED_MASTER_KEY_DERIVE,
    ck::CKM_TLS12_EXTENDED_MASTER_KEY_DERIVE_DH,
    ck::CKM_EC_KEY_PAIR_GEN_W_EXTRA_BITS,
    ck::CKM_AES_KEY_WRAP_PKCS7,
    ck::CKM_IKE2_PRF_PLUS_DERIVE,
    ck::CKM_IKE_PRF_DERIVE,
    ck::CKM_IKE1_PRF_DERIVE,
    ck::CKM_IKE1_EXTENDED_DERIVE,
    ck::CKM_ECDH_X_AES_KEY_WRAP,
    ck::CKM_ECDH_COF_AES_KEY_WRAP,
    ck::CKM_PUB_KEY_FROM_PRIV_KEY,
];

/// SoftHSM. The nodes know its objects. With another device's twin, only its names and `slots.mechanisms`
/// remain.
pub(super) struct SoftHsm {
    pub(super) directory: DirectorySlot,
    pub(super) twin: Option<Arc<TwinDevice>>,
}

impl Device for SoftHsm {
    fn describe_slot(&self, module: &Module, slot: &Slot, info: &mut CK_SLOT_INFO) {
        self.inner().describe_slot(module, slot, info);
        identity::describe_slot(&self.directory, info);
    }

    fn describe_token(&self, module: &Module, slot: &Slot, info: &mut CK_TOKEN_INFO) {
        identity::describe_token(info, |info| self.inner().describe_token(module, slot, info));
    }

    fn mechanisms(&self, node_mechanisms: &[MechanismEntry]) -> Vec<MechanismEntry> {
        let mut listed = self.inner().mechanisms(node_mechanisms);
        listed.retain(|entry| self.lists(MechanismType(entry.kind)));
        if let Some(filter) = &self.directory.config().mechanisms {
            listed.sort_by_key(|entry| filter.position(MechanismType(entry.kind)));
        }
        listed
    }

    fn mechanism(&self, node_mechanisms: &[MechanismEntry], kind: MechanismType) -> Result<MechanismEntry> {
        let mut entry = self.inner().mechanism(node_mechanisms, kind)?;
        match kind.spec().and_then(|spec| spec.key_type).filter(|_| self.twin.is_none()) {
            Some(KeyType::Rsa) => entry.min_key = leniency::min_rsa_bits().into(),
            Some(key @ (KeyType::Dsa | KeyType::Dh)) => {
                entry.min_key = (*leniency::prime_bits(key).start()).into()
            }
            _ => {}
        }
        Ok(entry)
    }

    /// As in SoftHSM, `slots.mechanisms` only concerns the use of keys.
    fn check(&self, call: &Call<'_>, _target: Target<'_>) -> Result<()> {
        if let Some(filter) = &self.directory.config().mechanisms
            && let Some(mechanism) = call.mechanism()
            && call.function().uses_key()
            && !filter.allows(mechanism.kind())
            && !(call.function() == Function::C_EncryptInit && leniency::encrypts_unlisted(mechanism.kind()))
        {
            let message = format!("slots.mechanisms in softhsm2.conf excludes {}", mechanism.kind());
            return Err(Error::new(ReturnCode::MECHANISM_INVALID, message));
        }
        Ok(())
    }

    fn run(&self, call: &Call<'_>, target: Target<'_>, body: Body<'_>) -> Result<()> {
        self.check(call, target)?;
        let result = token::with_change_notice(target.slot, call.function(), || {
            if !self.is_strict(target.slot) {
                return self.inner().run(call, target, body);
            }
            strict::check_call(target.slot, call)?;
            self.inner().run(call, target, body).map_err(|error| strict::recode(call, error))
        });

        // Its only error is that nobody is logged in, which SoftHSM accepts.
        if call.function() == Function::C_Logout && imitates_softhsm(target.slot) { Ok(()) } else { result }
    }

    fn send(&self, session: &Session, request: &Request, options: SendOptions<'_>) -> Result<NodeResponse> {
        if self.is_strict(session.slot()) {
            strict::check_request(session, request)?;

            // The nodes have SoftHSM's values already, which a twin only approximates. And the probe has
            // asked as the user, so its answers don't hold for the SO.
            if matches!(request, Request::GetAttributes { .. }) || session.slot().role() == Some(Role::Admin)
            {
                let mut answer = session.send_unchanged(request, options)?;
                strict::hide_attributes(session.slot(), request, &mut answer.response);
                return Ok(answer);
            }
        }

        self.inner().send(session, request, options).map_err(|error| match (request, error.code) {
            // It has no special code for a derivation with too little data.
            (Request::Derive { .. }, ReturnCode::DATA_LEN_RANGE) if imitates_softhsm(session.slot()) => {
                Error { code: ReturnCode::FUNCTION_FAILED, ..error }
            }
            _ => error,
        })
    }

    /// It survives a null pointer, and a key that can't be digested.
    fn keeps_operation(&self, code: ReturnCode, has_key: bool) -> bool {
        let is_of_key = matches!(code, ReturnCode::KEY_HANDLE_INVALID | ReturnCode::KEY_INDIGESTIBLE);
        code == ReturnCode::ARGUMENTS_BAD || (is_of_key && !has_key)
    }

    fn generates_iv(&self, operation: Operation) -> bool {
        self.inner().generates_iv(operation)
    }
}

impl SoftHsm {
    fn is_strict(&self, slot: &Slot) -> bool {
        self.twin.is_some() && imitates_softhsm(slot)
    }

    fn inner(&self) -> &dyn Device {
        match &self.twin {
            Some(twin) => &**twin,
            None => &Plain,
        }
    }

    fn lists(&self, kind: MechanismType) -> bool {
        let filter = self.directory.config().mechanisms.as_ref();
        if filter.is_some_and(|filter| !filter.allows(kind)) {
            return false;
        }

        // Test suites take these for the sign of a later SoftHSM, and then need keys that their setup hasn't
        // made.
        let is_post_quantum = kind.spec().is_some_and(|spec| {
            matches!(
                spec.algorithm.family(),
                Family::MlKem | Family::MlDsa | Family::SlhDsa | Family::HashBased
            )
        });
        let is_hidden = is_post_quantum || RECENT_MECHANISMS.contains(&kind.0);
        !is_hidden || self.twin.is_some() || filter.and_then(|filter| filter.position(kind)).is_some()
    }
}
