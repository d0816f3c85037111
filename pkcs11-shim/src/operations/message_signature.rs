//! Signatures of several messages with one key: PKCS#11 3.2, sections 5.14 and 5.16.

use strongroom_model::{Error, Handle, Result, ReturnCode};
use strongroom_wire::StreamKind;

use super::signature::SignatureOperation;
use super::{ActiveOperation, Nodes, OperationInfo, Progress};
use crate::abi::params::ParsedMechanism;
use crate::abi::{InBytes, OutBytes, ParamBlock};

/// The creation or verification of several signatures with one key and mechanism.
#[derive(Clone)]
pub(crate) struct MessageSigner {
    /// The state at the beginning of each message.
    fresh: SignatureOperation,
    /// The current message, if it comes in parts.
    current: Option<SignatureOperation>,
}

impl MessageSigner {
    /// `C_MessageSignInit` and `C_MessageVerifyInit`.
    ///
    /// # Errors
    ///
    /// Those of [`SignatureOperation::new`].
    pub(crate) fn new(
        nodes: &dyn Nodes,
        kind: StreamKind,
        parsed: ParsedMechanism,
        key: Handle,
    ) -> Result<Self> {
        Ok(Self { fresh: SignatureOperation::new(nodes, kind, parsed, key)?, current: None })
    }

    /// `C_SignMessage`.
    pub(crate) fn sign(
        &mut self,
        nodes: &dyn Nodes,
        parameter: ParamBlock,
        data: InBytes<'_>,
        out: &OutBytes,
    ) -> Result<Progress> {
        self.one(parameter, |mut one| one.sign(nodes, data, out))
    }

    /// `C_VerifyMessage`.
    pub(crate) fn verify(
        &mut self,
        nodes: &dyn Nodes,
        parameter: ParamBlock,
        data: InBytes<'_>,
        signature: InBytes<'_>,
    ) -> Result<Progress> {
        self.one(parameter, |mut one| one.verify(nodes, data, signature))
    }

    /// `C_SignMessageBegin` and `C_VerifyMessageBegin`.
    pub(crate) fn begin(&mut self, parameter: ParamBlock) -> Result<Progress> {
        self.one(parameter, Ok).map(|one| self.current = Some(one))?;
        Ok(Progress::Continues)
    }

    /// `C_SignMessageNext`. It's the last part if the pointer to the signature's length isn't null.
    pub(crate) fn sign_next(
        &mut self,
        nodes: &dyn Nodes,
        parameter: ParamBlock,
        data: InBytes<'_>,
        out: &OutBytes,
    ) -> Result<Progress> {
        self.step(nodes, parameter, |current| {
            if out.has_null_len() {
                return current.update(nodes, data);
            }
            current.check_login(nodes)?;
            if !out.negotiate_len(current.signature_len())? {
                return Ok(Progress::Continues);
            }
            current.update(nodes, data)?;
            current.sign_final(nodes, out)
        })
    }

    /// `C_VerifyMessageNext`. It's the last part if there is a signature.
    pub(crate) fn verify_next(
        &mut self,
        nodes: &dyn Nodes,
        parameter: ParamBlock,
        data: InBytes<'_>,
        signature: InBytes<'_>,
    ) -> Result<Progress> {
        self.step(nodes, parameter, |current| {
            current.update(nodes, data)?;
            if signature.is_null() {
                return Ok(Progress::Continues);
            }
            current.verify_final(nodes, signature)
        })
    }

    /// `C_MessageSignFinal` and `C_MessageVerifyFinal`.
    pub(crate) fn finalize(&mut self) -> Result<Progress> {
        match self.current {
            None => Ok(Progress::Finished),
            Some(_) => Err(incomplete_message()),
        }
    }

    /// Processes a new message.
    fn one<T>(&self, parameter: ParamBlock, call: impl FnOnce(SignatureOperation) -> Result<T>) -> Result<T> {
        check_no_parameter(parameter)?;
        match self.current {
            None => call(self.fresh.clone()),
            Some(_) => Err(incomplete_message()),
        }
    }

    /// Processes a part of the current message. An error ends this message only.
    fn step(
        &mut self,
        nodes: &dyn Nodes,
        parameter: ParamBlock,
        call: impl FnOnce(&mut SignatureOperation) -> Result<Progress>,
    ) -> Result<Progress> {
        let current = self.current.as_mut().ok_or(ReturnCode::OPERATION_NOT_INITIALIZED)?;
        let result = check_no_parameter(parameter).and_then(|()| call(current));
        super::end_message(&mut self.current, nodes, result)
    }
}

impl ActiveOperation for MessageSigner {
    fn info(&self) -> OperationInfo {
        self.fresh.info()
    }

    fn abandon(&mut self, nodes: &dyn Nodes) {
        if let Some(mut current) = self.current.take() {
            current.abandon(nodes);
        }
    }

    fn survives_fork(&self) -> bool {
        self.current.as_ref().is_none_or(ActiveOperation::survives_fork)
    }

    /// Each message counts as a use.
    fn key_needing_login(&self) -> Option<Handle> {
        self.fresh.key_needing_login()
    }
}

/// Rejects parameters for a message: no signature mechanism has any.
fn check_no_parameter(parameter: ParamBlock) -> Result<()> {
    if parameter.len() == 0 {
        return Ok(());
    }
    Err(Error::new(
        ReturnCode::MECHANISM_PARAM_INVALID,
        "the mechanism has no parameters for each message, only those of the Init function",
    ))
}

fn incomplete_message() -> Error {
    Error::new(ReturnCode::OPERATION_ACTIVE, "another message is incomplete; send its last part first")
}
