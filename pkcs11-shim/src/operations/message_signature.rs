//! Signatures of several messages with one key: PKCS#11 3.2, sections 5.14 and 5.16.

use strongroom_model::{Error, Handle, Result, ReturnCode};
use strongroom_wire::StreamKind;

use super::signature::Signing;
use super::{After, Nodes, Running, Uses};
use crate::abi::params::Parsed;
use crate::abi::{Block, In, Out};

/// The creation or verification of several signatures with one key and mechanism.
#[derive(Clone)]
pub(crate) struct Signers {
    /// The state at the beginning of each message.
    fresh: Signing,
    /// The current message, if it comes in parts.
    current: Option<Signing>,
}

impl Signers {
    /// `C_MessageSignInit` and `C_MessageVerifyInit`.
    ///
    /// # Errors
    ///
    /// Those of [`Signing::new`].
    pub(crate) fn new(nodes: &dyn Nodes, kind: StreamKind, parsed: Parsed, key: Handle) -> Result<Self> {
        Ok(Self { fresh: Signing::new(nodes, kind, parsed, key)?, current: None })
    }

    /// `C_SignMessage`.
    pub(crate) fn sign(
        &mut self,
        nodes: &dyn Nodes,
        parameter: Block,
        data: In<'_>,
        out: &Out,
    ) -> Result<After> {
        self.one(parameter, |mut one| one.sign(nodes, data, out))
    }

    /// `C_VerifyMessage`.
    pub(crate) fn verify(
        &mut self,
        nodes: &dyn Nodes,
        parameter: Block,
        data: In<'_>,
        signature: In<'_>,
    ) -> Result<After> {
        self.one(parameter, |mut one| one.verify(nodes, data, signature))
    }

    /// `C_SignMessageBegin` and `C_VerifyMessageBegin`.
    pub(crate) fn begin(&mut self, parameter: Block) -> Result<After> {
        self.one(parameter, Ok).map(|one| self.current = Some(one))?;
        Ok(After::GoesOn)
    }

    /// `C_SignMessageNext`. It's the last part if the pointer to the signature's length isn't null.
    pub(crate) fn sign_next(
        &mut self,
        nodes: &dyn Nodes,
        parameter: Block,
        data: In<'_>,
        out: &Out,
    ) -> Result<After> {
        self.step(nodes, parameter, |current| {
            if out.is_absent() {
                return current.update(nodes, data);
            }
            current.check_login(nodes)?;
            if !out.size(current.signature_len())? {
                return Ok(After::GoesOn);
            }
            current.update(nodes, data)?;
            current.sign_final(nodes, out)
        })
    }

    /// `C_VerifyMessageNext`. It's the last part if there is a signature.
    pub(crate) fn verify_next(
        &mut self,
        nodes: &dyn Nodes,
        parameter: Block,
        data: In<'_>,
        signature: In<'_>,
    ) -> Result<After> {
        self.step(nodes, parameter, |current| {
            current.update(nodes, data)?;
            if signature.is_null() {
                return Ok(After::GoesOn);
            }
            current.verify_final(nodes, signature)
        })
    }

    /// `C_MessageSignFinal` and `C_MessageVerifyFinal`.
    pub(crate) fn last(&mut self) -> Result<After> {
        match self.current {
            None => Ok(After::Over),
            Some(_) => Err(incomplete_message()),
        }
    }

    /// Processes a new message.
    fn one<T>(&self, parameter: Block, call: impl FnOnce(Signing) -> Result<T>) -> Result<T> {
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
        parameter: Block,
        call: impl FnOnce(&mut Signing) -> Result<After>,
    ) -> Result<After> {
        let current = self.current.as_mut().ok_or(ReturnCode::OPERATION_NOT_INITIALIZED)?;
        let result = check_no_parameter(parameter).and_then(|()| call(current));
        super::end_message(&mut self.current, nodes, result)
    }
}

impl Running for Signers {
    fn uses(&self) -> Uses {
        self.fresh.uses()
    }

    fn abandon(&mut self, nodes: &dyn Nodes) {
        if let Some(mut current) = self.current.take() {
            current.abandon(nodes);
        }
    }

    fn survives_fork(&self) -> bool {
        self.current.as_ref().is_none_or(Running::survives_fork)
    }

    /// Each message counts as a use.
    fn wants_login(&self) -> Option<Handle> {
        self.fresh.wants_login()
    }
}

/// Rejects parameters for a message: no signature mechanism has any.
fn check_no_parameter(parameter: Block) -> Result<()> {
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
