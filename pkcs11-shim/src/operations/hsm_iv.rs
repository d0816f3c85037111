//! Initialisation vectors that the cluster generates for `CKM_AES_GCM`, as AWS CloudHSM does. The module writes them
//! to `pIv`, over the application's own (AWS CloudHSM User Guide, "Supported mechanisms for the PKCS #11 library",
//! "Mechanism annotations": <https://docs.aws.amazon.com/cloudhsm/latest/userguide/pkcs11-mechanisms.html>). An
//! application then can't repeat one, which would reveal the authentication key (docs/reference/attacks.md, A25).

use cryptoki_sys::CK_MECHANISM;
use strongroom_model::algorithm_sizes::GENERATED_IV;
use strongroom_model::{Blob, MechanismType, Params, ProfileSettings, Quirk, Result, ReturnCode};
use strongroom_twin::Operation;

use crate::abi::OutBuffer;
use crate::params::{Parsed, iv_room};
use crate::slot::Slot;

/// The application's `pIv`. Like AWS CloudHSM's library, the module writes to it when it has the result, so the
/// application must keep it valid until then.
#[derive(Clone, Copy)]
pub(super) struct IvWriteback(OutBuffer);

// SAFETY: it points to the application's memory, which isn't tied to a thread. The session's lock keeps two threads
// from using it at the same time.
unsafe impl Send for IvWriteback {}

impl IvWriteback {
    /// Removes the application's initialisation vector from the parameters if the cluster generates one.
    ///
    /// # Errors
    ///
    /// `CKR_MECHANISM_PARAM_INVALID` if `pIv` has fewer than 12 bytes.
    ///
    /// # Safety
    ///
    /// As for [`crate::params::parse`], which made `parsed` of `ck`; and `pIv` can be written to until the operation ends.
    pub(super) unsafe fn of(
        slot: &Slot,
        operation: Operation,
        parsed: &mut Parsed,
        ck: CK_MECHANISM,
    ) -> Result<Option<Self>> {
        let kind = parsed.mechanism.kind;
        let by_twin = kind == MechanismType::AES_GCM
            && slot.twin().is_some_and(|twin| twin.generates_iv(operation, kind));
        if !by_twin && !hsm_generates_iv(slot.profile_settings(), kind) {
            return Ok(None);
        }
        let Params::Gcm { iv, .. } = &mut parsed.mechanism.params else {
            unreachable!("`parse` gives CKM_AES_GCM the parameters of GCM")
        };
        if iv.len() != GENERATED_IV {
            return Err(strongroom_model::Error::new(
                ReturnCode::MECHANISM_PARAM_INVALID,
                "the cluster generates an initialization vector of 12 bytes: pIv must have 12 bytes for it",
            ));
        }
        *iv = Blob::new();
        // SAFETY: guaranteed by the caller.
        Ok(Some(Self(unsafe { iv_room(ck)? })))
    }

    /// Writes the initialisation vector to `pIv`, and returns the rest of the result.
    pub(super) fn deliver(self, result: &[u8]) -> Result<Blob> {
        let (iv, rest) = result.split_at_checked(GENERATED_IV).ok_or(ReturnCode::DEVICE_ERROR)?;
        self.0.put(0, iv)?;
        Ok(Blob::from(rest))
    }
}

/// Reports whether the cluster generates the initialisation vectors of a mechanism. The mechanism then accepts its
/// data in one part only.
pub(super) fn hsm_generates_iv(profile_settings: ProfileSettings, kind: MechanismType) -> bool {
    kind == MechanismType::AES_GCM && profile_settings.has(Quirk::DrawnIv)
}
