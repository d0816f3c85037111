//! Signs or verifies several messages with one key (PKCS#11 3.2, sections 5.14 and 5.16).

use strongroom_model::{Error, Handle, Result, ReturnCode};
use strongroom_wire::StreamKind;

use super::signature::SignatureOperation;
use super::{
    ActiveOperation, Nodes, OperationInfo, Progress, check_no_current_message, end_message_if_done, terminate,
};
use crate::abi::params::ParsedMechanism;
use crate::abi::{InBytes, OutBytes, ParamBlock};

/// An active message-based operation that creates or verifies signatures with one key and mechanism.
#[derive(Clone)]
pub(crate) struct MessageSigner {
    /// An operation that has received no data. It's cloned for each message.
    prototype: SignatureOperation,
    /// The multi-part message that is in progress.
    current: Option<SignatureOperation>,
}

impl MessageSigner {
    /// Starts the operation for `C_MessageSignInit` or `C_MessageVerifyInit`.
    ///
    /// # Errors
    ///
    /// Fails if the key can't be used with the mechanism; see [`SignatureOperation::new`].
    pub(crate) fn new(
        nodes: &dyn Nodes,
        kind: StreamKind,
        parsed: ParsedMechanism,
        key: Handle,
    ) -> Result<Self> {
        Ok(Self { prototype: SignatureOperation::new(nodes, kind, parsed, key)?, current: None })
    }

    /// Implements `C_SignMessage`.
    pub(crate) fn sign(
        &mut self,
        nodes: &dyn Nodes,
        parameter: ParamBlock,
        data: InBytes<'_>,
        out: &OutBytes,
    ) -> Result<Progress> {
        self.new_message(parameter)?.sign(nodes, data, out)
    }

    /// Implements `C_VerifyMessage`.
    pub(crate) fn verify(
        &mut self,
        nodes: &dyn Nodes,
        parameter: ParamBlock,
        data: InBytes<'_>,
        signature: InBytes<'_>,
    ) -> Result<Progress> {
        self.new_message(parameter)?.verify(nodes, data, signature)
    }

    /// Implements `C_SignMessageBegin` and `C_VerifyMessageBegin`.
    pub(crate) fn start_message(&mut self, parameter: ParamBlock) -> Result<Progress> {
        self.current = Some(self.new_message(parameter)?);
        Ok(Progress::Continues)
    }

    /// Implements `C_SignMessageNext`. A non-null pointer to the signature's length marks the last part.
    pub(crate) fn sign_next(
        &mut self,
        nodes: &dyn Nodes,
        parameter: ParamBlock,
        data: InBytes<'_>,
        out: &OutBytes,
    ) -> Result<Progress> {
        self.continue_message(nodes, parameter, |current| {
            if out.has_null_len() {
                return current.update(nodes, data);
            }

            current.check_login(nodes)?;
            // Check the size of the output buffer before adding the data. After a length query or
            // `CKR_BUFFER_TOO_SMALL`, the application passes the same data again.
            if out.negotiate_len(current.signature_len())?.is_length_query() {
                return Ok(Progress::Continues);
            }

            current.update(nodes, data)?;
            current.sign_final(nodes, out)
        })
    }

    /// Implements `C_VerifyMessageNext`. A non-null signature marks the last part.
    pub(crate) fn verify_next(
        &mut self,
        nodes: &dyn Nodes,
        parameter: ParamBlock,
        data: InBytes<'_>,
        signature: InBytes<'_>,
    ) -> Result<Progress> {
        self.continue_message(nodes, parameter, |current| {
            current.update(nodes, data)?;
            if signature.is_null() {
                return Ok(Progress::Continues);
            }
            current.verify_final(nodes, signature)
        })
    }

    /// Implements `C_MessageSignFinal` and `C_MessageVerifyFinal`.
    pub(crate) fn finalize(&mut self) -> Result<Progress> {
        check_no_current_message(self.current.as_ref())?;
        Ok(Progress::Finished)
    }

    /// Returns a fresh operation for a new message. Fails while a multi-part message is in progress.
    fn new_message(&self, parameter: ParamBlock) -> Result<SignatureOperation> {
        check_no_parameter(parameter)?;
        check_no_current_message(self.current.as_ref())?;
        Ok(self.prototype.clone())
    }

    /// Runs `call` on the multi-part message that is in progress. An error drops only that message.
    fn continue_message(
        &mut self,
        nodes: &dyn Nodes,
        parameter: ParamBlock,
        call: impl FnOnce(&mut SignatureOperation) -> Result<Progress>,
    ) -> Result<Progress> {
        let current = self.current.as_mut().ok_or(ReturnCode::OPERATION_NOT_INITIALIZED)?;
        let result = check_no_parameter(parameter).and_then(|()| call(current));
        end_message_if_done(&mut self.current, nodes, result)
    }
}

impl ActiveOperation for MessageSigner {
    fn info(&self) -> OperationInfo {
        self.prototype.info()
    }

    fn abandon(&mut self, nodes: &dyn Nodes) {
        terminate(&mut self.current, nodes);
    }

    fn survives_fork(&self) -> bool {
        self.current.as_ref().is_none_or(ActiveOperation::survives_fork)
    }

    /// Each message counts as one use of the key, so each message needs its own login.
    fn key_needing_login(&self) -> Option<Handle> {
        self.prototype.key_needing_login()
    }
}

/// Rejects per-message parameters, which no signature mechanism has.
fn check_no_parameter(parameter: ParamBlock) -> Result<()> {
    if parameter.len() == 0 {
        return Ok(());
    }
    Err(Error::new(
        ReturnCode::MECHANISM_PARAM_INVALID,
        "the mechanism has no per-message parameters; pass its parameters to the Init function",
    ))
}
