//! Returns the IV of `CKM_AES_GCM` to the application, for devices that generate the IV themselves.
//!
//! AWS CloudHSM generates the IV, and its library overwrites the application's `pIv` with it (AWS CloudHSM
//! User Guide, "Supported mechanisms for the PKCS #11 library", "Mechanism annotations":
//! <https://docs.aws.amazon.com/cloudhsm/latest/userguide/pkcs11-mechanisms.html>). An application then can't
//! reuse an IV, which would reveal the authentication key (`docs/reference/attacks.md`, A25).

use strongroom_model::algorithm_sizes::GENERATED_IV;
use strongroom_model::function::Operation;
use strongroom_model::{Blob, Error, Mechanism, MechanismType, Params, Result, ReturnCode};

use crate::abi::params::ParsedMechanism;
use crate::abi::{OutBuffer, RawMechanism};
use crate::device::Device;

/// The application's `pIv` buffer. Like AWS CloudHSM's library, the module writes the IV only once it has the
/// ciphertext, so the application must keep the buffer valid until then.
#[derive(Clone, Copy)]
pub(super) struct IvWriteback(OutBuffer);

// SAFETY: The pointer leads to the application's memory, which isn't tied to a thread. The lock on the
// session's operations keeps two threads from writing through the pointer at the same time.
unsafe impl Send for IvWriteback {}

impl IvWriteback {
    /// If the device generates the IV, removes the application's IV from `parsed`, and returns the buffer for
    /// the generated IV. `mechanism` is the raw form of `parsed`.
    ///
    /// # Errors
    ///
    /// `CKR_MECHANISM_PARAM_INVALID` if `pIv` doesn't have exactly 12 bytes.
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

        // SAFETY: A device that generates the IV requires the application to keep `pIv` writable until the
        // operation ends, and the result doesn't outlive the operation.
        Ok(Some(Self(unsafe { mechanism.gcm_iv_buffer()? })))
    }

    /// Splits the IV off the front of a node's output, writes it to `pIv`, and returns the rest.
    pub(super) fn deliver(self, output: &[u8]) -> Result<Blob> {
        let (iv, rest) = output.split_at_checked(GENERATED_IV).ok_or(ReturnCode::DEVICE_ERROR)?;
        self.0.put_at(0, iv)?;
        Ok(Blob::from(rest))
    }
}

/// If the device generates the AES-GCM IV for this operation, removes and returns the application's IV. A
/// node generates an IV when the request has none.
pub(crate) fn take_iv_if_generated(
    device: &dyn Device,
    operation: Operation,
    mechanism: &mut Mechanism,
) -> Option<Blob> {
    if mechanism.kind == MechanismType::AES_GCM
        && let Params::Gcm { iv, .. } = &mut mechanism.params
        && device.generates_iv(operation)
    {
        return Some(std::mem::take(iv));
    }
    None
}
