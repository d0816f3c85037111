//! Verification with the signature before the data: PKCS#11 3.2, section 5.15, `C_VerifySignatureInit`.

use strongroom_model::{Blob, Handle, Result, limits};
use strongroom_wire::StreamKind;

use super::signature::SignatureOperation;
use super::{ActiveOperation, Nodes, OperationInfo, Progress};
use crate::abi::InBytes;
use crate::abi::params::ParsedMechanism;

/// The verification of a message against a signature.
#[derive(Clone)]
pub(crate) struct SignatureVerifier {
    signing: SignatureOperation,
    signature: Blob,
}

impl SignatureVerifier {
    /// `C_VerifySignatureInit`.
    ///
    /// # Errors
    ///
    /// Those of [`SignatureOperation::new`], and `CKR_ARGUMENTS_BAD` for a missing signature.
    pub(crate) fn new(
        nodes: &dyn Nodes,
        parsed: ParsedMechanism,
        key: Handle,
        signature: InBytes<'_>,
    ) -> Result<Self> {
        let signature = Blob::from(signature.bytes_at_most(limits::MAX_OBJECT)?);
        Ok(Self { signing: SignatureOperation::new(nodes, StreamKind::Verify, parsed, key)?, signature })
    }

    /// `C_VerifySignature`.
    pub(crate) fn single_part(&mut self, nodes: &dyn Nodes, data: InBytes<'_>) -> Result<Progress> {
        self.signing.verify(nodes, data, InBytes::from_slice(&self.signature))
    }

    /// `C_VerifySignatureUpdate`.
    pub(crate) fn update(&mut self, nodes: &dyn Nodes, data: InBytes<'_>) -> Result<Progress> {
        self.signing.update(nodes, data)
    }

    /// `C_VerifySignatureFinal`.
    pub(crate) fn finalize(&mut self, nodes: &dyn Nodes) -> Result<Progress> {
        self.signing.verify_final(nodes, InBytes::from_slice(&self.signature))
    }
}

impl ActiveOperation for SignatureVerifier {
    fn info(&self) -> OperationInfo {
        self.signing.info()
    }

    fn abandon(&mut self, nodes: &dyn Nodes) {
        self.signing.abandon(nodes);
    }

    fn survives_fork(&self) -> bool {
        self.signing.survives_fork()
    }
}
