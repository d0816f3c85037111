//! Verification that receives the signature before the data: `C_VerifySignatureInit` and the functions that
//! continue it (PKCS#11 3.2, section 5.15).

use strongroom_model::{Blob, Handle, Result, limits};
use strongroom_wire::StreamKind;

use super::signature::SignatureOperation;
use super::{ActiveOperation, Nodes, OperationInfo, Progress};
use crate::abi::InBytes;
use crate::abi::params::ParsedMechanism;

/// An active verification that holds the signature until the application has passed all data.
#[derive(Clone)]
pub(crate) struct SignatureVerifier {
    operation: SignatureOperation,
    signature: Blob,
}

impl SignatureVerifier {
    /// Starts the operation for `C_VerifySignatureInit`.
    ///
    /// # Errors
    ///
    /// `CKR_ARGUMENTS_BAD` for an unreadable or oversized signature, and the errors of
    /// [`SignatureOperation::new`].
    pub(crate) fn new(
        nodes: &dyn Nodes,
        parsed: ParsedMechanism,
        key: Handle,
        signature: InBytes<'_>,
    ) -> Result<Self> {
        let signature = Blob::from(signature.bytes_at_most(limits::MAX_OBJECT)?);
        Ok(Self { operation: SignatureOperation::new(nodes, StreamKind::Verify, parsed, key)?, signature })
    }

    /// Implements `C_VerifySignature`.
    pub(crate) fn single_part(&mut self, nodes: &dyn Nodes, data: InBytes<'_>) -> Result<Progress> {
        self.operation.verify(nodes, data, InBytes::from_slice(&self.signature))
    }

    /// Implements `C_VerifySignatureUpdate`.
    pub(crate) fn update(&mut self, nodes: &dyn Nodes, data: InBytes<'_>) -> Result<Progress> {
        self.operation.update(nodes, data)
    }

    /// Implements `C_VerifySignatureFinal`.
    pub(crate) fn finalize(&mut self, nodes: &dyn Nodes) -> Result<Progress> {
        self.operation.verify_final(nodes, InBytes::from_slice(&self.signature))
    }
}

impl ActiveOperation for SignatureVerifier {
    fn info(&self) -> OperationInfo {
        self.operation.info()
    }

    fn abandon(&mut self, nodes: &dyn Nodes) {
        self.operation.abandon(nodes);
    }

    fn survives_fork(&self) -> bool {
        self.operation.survives_fork()
    }
}
