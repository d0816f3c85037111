//! The calls that begin, continue and end the operations of a session. Each one finds the session and locks its
//! operations. The entry point names the operation and the step.

use cryptoki_sys::{CK_FLAGS, CK_MECHANISM, CK_OBJECT_HANDLE, CK_SESSION_HANDLE, CKF_FIND_OBJECTS};
use strongroom_model::{Error, Result, ReturnCode, ck};
use strongroom_twin::Operation;

use super::ciphering::Ciphering;
use super::digesting::Digesting;
use super::hsm_iv::{IvWriteback, hsm_generates_iv};
use super::lengths::Direction;
use super::{
    After, Field, Nodes, Operations, Running, begin, begin_unparsed, parsed, parsed_to_verify, step,
};
use crate::abi::Src;
use crate::cloudhsm::parameters::check_iv_buffer;
use crate::module::Module;
use crate::params::Parsed;
use crate::sync::lock;

/// Runs an `Init` function. `new` creates the operation.
pub(crate) fn run_init<T: Running>(
    module: &Module,
    session: CK_SESSION_HANDLE,
    field: Field<T>,
    mechanism: Src<CK_MECHANISM>,
    new: impl FnOnce(&dyn Nodes, Parsed) -> Result<T>,
) -> Result<()> {
    run_unparsed_init(module, session, field, mechanism, |nodes, mechanism| new(nodes, parsed(mechanism)?))
}

/// As [`run_init`], but ignores the parameters that only concern new signatures.
pub(crate) fn run_verify_init<T: Running>(
    module: &Module,
    session: CK_SESSION_HANDLE,
    field: Field<T>,
    mechanism: Src<CK_MECHANISM>,
    new: impl FnOnce(&dyn Nodes, Parsed) -> Result<T>,
) -> Result<()> {
    run_unparsed_init(module, session, field, mechanism, |nodes, mechanism| {
        new(nodes, parsed_to_verify(mechanism)?)
    })
}

/// As [`run_init`], but `new` reads the mechanism's parameters itself, or ignores them.
pub(crate) fn run_unparsed_init<T: Running>(
    module: &Module,
    session: CK_SESSION_HANDLE,
    field: Field<T>,
    mechanism: Src<CK_MECHANISM>,
    new: impl FnOnce(&dyn Nodes, CK_MECHANISM) -> Result<T>,
) -> Result<()> {
    let session = module.session(session)?;
    let nodes: &dyn Nodes = &*session;
    begin_unparsed(field(&mut lock(&session.ops)), nodes, mechanism, |mechanism| new(nodes, mechanism))
}

/// Runs one step of an operation. Any error except a small buffer ends the operation.
pub(crate) fn run_step<T: Running>(
    module: &Module,
    session: CK_SESSION_HANDLE,
    field: Field<T>,
    call: impl FnOnce(&mut T, &dyn Nodes) -> Result<After>,
) -> Result<()> {
    let session = module.session(session)?;
    let nodes: &dyn Nodes = &*session;
    step(field(&mut lock(&session.ops)), nodes, |running| call(running, nodes))
}

/// Runs one step of an operation for messages (PKCS#11 3.2, sections 5.9 to 5.16). An error ends the current message,
/// but the application can go on with the next one.
pub(crate) fn run_message_step<T>(
    module: &Module,
    session: CK_SESSION_HANDLE,
    field: Field<T>,
    call: impl FnOnce(&mut T, &dyn Nodes) -> Result<After>,
) -> Result<()> {
    let session = module.session(session)?;
    let mut ops = lock(&session.ops);
    let messages = field(&mut ops).as_mut().ok_or(ReturnCode::OPERATION_NOT_INITIALIZED)?;
    call(messages, &*session).map(|_| ())
}

/// Ends an operation for messages, unless a message is incomplete.
pub(crate) fn run_message_final<T>(
    module: &Module,
    session: CK_SESSION_HANDLE,
    field: Field<T>,
    last: fn(&mut T) -> Result<After>,
) -> Result<()> {
    let session = module.session(session)?;
    let mut ops = lock(&session.ops);
    let messages = field(&mut ops);
    if let After::Over = last(messages.as_mut().ok_or(ReturnCode::OPERATION_NOT_INITIALIZED)?)? {
        *messages = None;
    }
    Ok(())
}

/// `C_EncryptInit`.
pub(crate) fn encrypt_init(
    module: &Module,
    session: CK_SESSION_HANDLE,
    mechanism: Src<CK_MECHANISM>,
    key: CK_OBJECT_HANDLE,
) -> Result<()> {
    let session = module.session(session)?;
    let nodes: &dyn Nodes = &*session;
    begin_unparsed(&mut lock(&session.ops).encrypt, nodes, mechanism, |mechanism| {
        check_iv_buffer(session.slot().profile_settings(), mechanism)?;
        let mut parsed = parsed(mechanism)?;
        // SAFETY: the parameters were just read. An application of AWS CloudHSM knows that the module writes to pIv.
        let iv_writeback =
            unsafe { IvWriteback::of(session.slot(), Operation::Encrypt, &mut parsed, mechanism)? };
        let ciphering = Ciphering::new(nodes, Direction::Encrypt, parsed, nodes.object(key))?;
        Ok(if iv_writeback.is_some() { ciphering.in_one_part(iv_writeback) } else { ciphering })
    })
}

/// `C_DecryptInit`.
pub(crate) fn decrypt_init(
    module: &Module,
    session: CK_SESSION_HANDLE,
    mechanism: Src<CK_MECHANISM>,
    key: CK_OBJECT_HANDLE,
) -> Result<()> {
    let session = module.session(session)?;
    let nodes: &dyn Nodes = &*session;
    begin(&mut lock(&session.ops).decrypt, nodes, mechanism, |parsed| {
        let in_one_part = hsm_generates_iv(session.slot().profile_settings(), parsed.mechanism.kind);
        let ciphering = Ciphering::new(nodes, Direction::Decrypt, parsed, nodes.object(key))?;
        Ok(if in_one_part { ciphering.in_one_part(None) } else { ciphering })
    })
}

/// `C_DigestInit`.
pub(crate) fn digest_init(
    module: &Module,
    session: CK_SESSION_HANDLE,
    mechanism: Src<CK_MECHANISM>,
) -> Result<()> {
    run_init(module, session, Operations::digest, mechanism, |nodes, parsed| {
        if nodes.lacks(parsed.mechanism.kind, ck::CKF_DIGEST) {
            let message = format!("the cluster's profile doesn't have {}", parsed.mechanism.kind);
            return Err(Error::new(ReturnCode::MECHANISM_INVALID, message));
        }
        Digesting::new(&parsed)
    })
}

/// `C_SessionCancel`: cancels the operations and the search that `flags` name. Flags of operations that aren't
/// active, or don't exist, have no effect.
pub(crate) fn cancel(module: &Module, session: CK_SESSION_HANDLE, flags: CK_FLAGS) -> Result<()> {
    let session = module.session(session)?;
    lock(&session.ops).cancel(&*session, flags);
    if flags & CKF_FIND_OBJECTS != 0 {
        *lock(&session.search) = None;
    }
    Ok(())
}
