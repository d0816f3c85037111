//! Imitates SoftHSM's library in SoftHSM mode, in which the module is installed as a replacement for that
//! library. `token_directory` manages the slots and tokens of this mode.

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

/// Mechanisms that are missing from the tables of older language bindings. Such a binding fails if a token
/// lists one of them, so they're hidden by default.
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

/// The device of a slot in SoftHSM mode. SoftHSM's rules for objects are enforced by the nodes.
///
/// The slot may also have a *twin*, the imitation of a probed device. In strict mode, that device is SoftHSM
/// itself. If it's another device, the twin determines the behavior, and only SoftHSM's names and the
/// `slots.mechanisms` setting of `softhsm2.conf` still apply.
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

    fn mechanism_list(&self, node_mechanisms: &[MechanismEntry]) -> Vec<MechanismEntry> {
        let mut listed = self.inner().mechanism_list(node_mechanisms);
        listed.retain(|entry| self.is_listed(MechanismType(entry.kind)));

        if let Some(filter) = &self.directory.config().mechanisms {
            listed.sort_by_key(|entry| filter.position(MechanismType(entry.kind)));
        }
        listed
    }

    fn mechanism_info(
        &self,
        node_mechanisms: &[MechanismEntry],
        kind: MechanismType,
    ) -> Result<MechanismEntry> {
        let mut entry = self.inner().mechanism_info(node_mechanisms, kind)?;
        if self.twin.is_some() {
            return Ok(entry);
        }

        // SoftHSM mode accepts smaller keys than the mechanism table states, so report the lower minimum.
        match kind.spec().and_then(|spec| spec.key_type) {
            Some(KeyType::Rsa) => entry.min_key = leniency::min_rsa_bits().into(),
            Some(key_type @ (KeyType::Dsa | KeyType::Dh)) => {
                entry.min_key = (*leniency::prime_bits(key_type).start()).into()
            }
            _ => {}
        }
        Ok(entry)
    }

    /// Applies the `slots.mechanisms` setting. As in SoftHSM, it restricts only the functions that use a key,
    /// and doesn't restrict RSA encryption.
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

        let result = token::run_with_change_warnings(target.slot, call.function(), || {
            if !self.is_strict(target.slot) {
                return self.inner().run(call, target, body);
            }
            strict::check_call(target.slot, call)?;
            self.inner().run(call, target, body).map_err(|error| strict::translate_error(call, error))
        });

        // `C_Logout` fails only if no user is logged in, and SoftHSM reports success in that case.
        if call.function() == Function::C_Logout && imitates_softhsm(target.slot) { Ok(()) } else { result }
    }

    fn send(&self, session: &Session, request: &Request, options: SendOptions<'_>) -> Result<NodeResponse> {
        if self.is_strict(session.slot()) {
            strict::check_request(session, request)?;

            // Two kinds of requests bypass the twin, which replays SoftHSM's recorded behavior. Attribute
            // reads do, because the nodes already return SoftHSM's exact values. The security officer's
            // requests do, because the twin describes only what SoftHSM does for a normal user.
            if matches!(request, Request::GetAttributes { .. }) || session.slot().role() == Some(Role::Admin)
            {
                let mut reply = session.send_without_device(request, options)?;
                strict::hide_attributes(session.slot(), request, &mut reply.response);
                return Ok(reply);
            }
        }

        self.inner().send(session, request, options).map_err(|error| match (request, error.code) {
            // If a derivation has too little data, SoftHSM returns only a generic error.
            (Request::Derive { .. }, ReturnCode::DATA_LEN_RANGE) if imitates_softhsm(session.slot()) => {
                Error { code: ReturnCode::FUNCTION_FAILED, ..error }
            }
            _ => error,
        })
    }

    /// SoftHSM keeps any operation active after a null pointer. It also keeps a digest active after
    /// `C_DigestKey` has rejected the key.
    fn keeps_operation_after_error(&self, code: ReturnCode, has_key: bool) -> bool {
        let is_key_error = matches!(code, ReturnCode::KEY_HANDLE_INVALID | ReturnCode::KEY_INDIGESTIBLE);
        code == ReturnCode::ARGUMENTS_BAD || (is_key_error && !has_key)
    }

    fn generates_iv(&self, operation: Operation) -> bool {
        self.inner().generates_iv(operation)
    }
}

impl SoftHsm {
    /// Returns whether the slot has SoftHSM's own twin, which `strongroom softhsm on --strict` installs.
    fn is_strict(&self, slot: &Slot) -> bool {
        self.twin.is_some() && imitates_softhsm(slot)
    }

    /// Returns the device to which this device delegates: the slot's twin, or else [`Plain`].
    fn inner(&self) -> &dyn Device {
        match &self.twin {
            Some(twin) => &**twin,
            None => &Plain,
        }
    }

    /// Returns whether `C_GetMechanismList` includes the mechanism.
    fn is_listed(&self, kind: MechanismType) -> bool {
        let filter = self.directory.config().mechanisms.as_ref();
        if filter.is_some_and(|filter| !filter.allows(kind)) {
            return false;
        }

        // Like `RECENT_MECHANISMS`, post-quantum mechanisms are hidden by default. Test suites treat them as
        // the sign of a newer SoftHSM, and then need keys that their setup hasn't created.
        let is_post_quantum = kind.spec().is_some_and(|spec| {
            matches!(
                spec.algorithm.family(),
                Family::MlKem | Family::MlDsa | Family::SlhDsa | Family::HashBased
            )
        });
        let is_hidden_by_default = is_post_quantum || RECENT_MECHANISMS.contains(&kind.0);
        let is_named_in_filter = filter.is_some_and(|filter| filter.position(kind).is_some());
        !is_hidden_by_default || self.twin.is_some() || is_named_in_filter
    }
}
