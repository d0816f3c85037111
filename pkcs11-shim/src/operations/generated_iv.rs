//! Initialisation vectors that the cluster generates for `CKM_AES_GCM`, as AWS CloudHSM does. The module writes them
//! to `pIv`, over the application's own (AWS CloudHSM User Guide, "Supported mechanisms for the PKCS #11 library",
//! "Mechanism annotations": <https://docs.aws.amazon.com/cloudhsm/latest/userguide/pkcs11-mechanisms.html>). An
//! application then can't repeat one, which would reveal the authentication key (docs/reference/attacks.md, A25).

use strongroom_model::algorithm_sizes::GENERATED_IV;
use strongroom_model::function::Operation;
use strongroom_model::{Blob, Error, Mechanism, MechanismType, Params, Result, ReturnCode};

use crate::abi::params::ParsedMechanism;
use crate::abi::{OutBuffer, RawMechanism};
use crate::device::Device;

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
    pub(super) fn take(
        device: &dyn Device,
        operation: Operation,
        parsed: &mut ParsedMechanism,
        mechanism: RawMechanism<'_>,
    ) -> Result<Option<Self>> {
        let Some(iv) = take_iv_if_generated(device, operation, &mut parsed.mechanism) else {
            return Ok(None);
        };
        if iv.len() != GENERATED_IV {
            return Err(Error::new(
                ReturnCode::MECHANISM_PARAM_INVALID,
                "the cluster generates an initialization vector of 12 bytes: pIv must have 12 bytes for it",
            ));
        }

        // SAFETY: such a device requires that the application keep `pIv` writable until the operation ends.
        Ok(Some(Self(unsafe { mechanism.gcm_iv_buffer()? })))
    }

    /// Writes the initialisation vector to `pIv`, and returns the rest of the result.
    pub(super) fn deliver(self, result: &[u8]) -> Result<Blob> {
        let (iv, rest) = result.split_at_checked(GENERATED_IV).ok_or(ReturnCode::DEVICE_ERROR)?;
        self.0.put(0, iv)?;
        Ok(Blob::from(rest))
    }
}

/// Takes the application's IV out of a mechanism if the device generates one, which the node then does.
pub(crate) fn take_iv_if_generated(
    device: &dyn Device,
    operation: Operation,
    mechanism: &mut Mechanism,
) -> Option<Blob> {
    match (mechanism.kind, &mut mechanism.params) {
        (MechanismType::AES_GCM, Params::Gcm { iv, .. }) if device.generates_iv(operation) => {
            Some(std::mem::take(iv))
        }
        _ => None,
    }
}
