//! The calls that begin, continue and end the operations of a session. Each one locks its operations.
//! The entry point names the operation and the step.

use cryptoki_sys::{CK_FLAGS, CK_OBJECT_HANDLE, CKF_FIND_OBJECTS};
use strongroom_model::function::Operation;
use strongroom_model::{Error, Result, ReturnCode, ck};

use super::cipher::CipherOperation;
use super::digest::DigestOperation;
use super::generated_iv::IvWriteback;
use super::lengths::Direction;
use super::{ActiveOperation, Nodes, Operations, Progress, Selector, init_operation, step};
use crate::abi::RawMechanism;
use crate::abi::params::ParsedMechanism;
use crate::session::Session;
use crate::sync::lock;

/// Runs an `Init` function. `new` creates the operation.
pub(crate) fn run_init<T: ActiveOperation>(
    session: &Session,
    field: Selector<T>,
    mechanism: Option<RawMechanism<'_>>,
    new: impl FnOnce(&dyn Nodes, ParsedMechanism) -> Result<T>,
) -> Result<()> {
    run_unparsed_init(session, field, mechanism, |nodes, mechanism| new(nodes, mechanism.parse()?))
}

/// As [`run_init`], but `new` reads the mechanism's parameters itself, or ignores them.
pub(crate) fn run_unparsed_init<T: ActiveOperation>(
    session: &Session,
    field: Selector<T>,
    mechanism: Option<RawMechanism<'_>>,
    new: impl FnOnce(&dyn Nodes, RawMechanism<'_>) -> Result<T>,
) -> Result<()> {
    init_operation(field(&mut lock(&session.operations)), session, mechanism, |mechanism| {
        new(session, mechanism)
    })
}

/// Runs one step of an operation. Any error except a small buffer ends the operation.
pub(crate) fn run_step<T: ActiveOperation>(
    session: &Session,
    field: Selector<T>,
    call: impl FnOnce(&mut T, &dyn Nodes) -> Result<Progress>,
) -> Result<()> {
    step(field(&mut lock(&session.operations)), session, |running| call(running, session))
}

/// Runs one step of an operation for messages (PKCS#11 3.2, sections 5.9 to 5.16). An error ends the current message,
/// but the application can go on with the next one.
pub(crate) fn run_message_step<T>(
    session: &Session,
    field: Selector<T>,
    call: impl FnOnce(&mut T, &dyn Nodes) -> Result<Progress>,
) -> Result<()> {
    let mut operations = lock(&session.operations);
    let messages = field(&mut operations).as_mut().ok_or(ReturnCode::OPERATION_NOT_INITIALIZED)?;
    call(messages, session).map(|_| ())
}

/// Ends an operation for messages, unless a message is incomplete.
pub(crate) fn run_message_final<T>(
    session: &Session,
    field: Selector<T>,
    last: fn(&mut T) -> Result<Progress>,
) -> Result<()> {
    let mut operations = lock(&session.operations);
    let messages = field(&mut operations);
    if let Progress::Finished = last(messages.as_mut().ok_or(ReturnCode::OPERATION_NOT_INITIALIZED)?)? {
        *messages = None;
    }
    Ok(())
}

/// `C_EncryptInit`.
pub(crate) fn encrypt_init(
    session: &Session,
    mechanism: Option<RawMechanism<'_>>,
    key: CK_OBJECT_HANDLE,
) -> Result<()> {
    init_operation(&mut lock(&session.operations).encrypt, session, mechanism, |mechanism| {
        let mut parsed = mechanism.parse()?;
        let iv_writeback = IvWriteback::take(session.device(), Operation::Encrypt, &mut parsed, mechanism)?;
        let ciphering =
            CipherOperation::new(session, Direction::Encrypt, parsed, session.resolve_handle(key))?;
        Ok(ciphering.writing_iv_to(iv_writeback))
    })
}

/// `C_DigestInit`.
pub(crate) fn digest_init(session: &Session, mechanism: Option<RawMechanism<'_>>) -> Result<()> {
    run_init(session, Operations::digest, mechanism, |nodes, parsed| {
        if nodes.rejects_mechanism(parsed.mechanism.kind, ck::CKF_DIGEST) {
            let message = format!("the cluster's profile doesn't have {}", parsed.mechanism.kind);
            return Err(Error::new(ReturnCode::MECHANISM_INVALID, message));
        }
        DigestOperation::new(&parsed)
    })
}

/// `C_SessionCancel`: cancels the operations and the search that `flags` name. Flags of operations that aren't
/// active, or don't exist, have no effect.
pub(crate) fn cancel(session: &Session, flags: CK_FLAGS) -> Result<()> {
    lock(&session.operations).cancel(session, flags);
    if flags & CKF_FIND_OBJECTS != 0 {
        *lock(&session.search) = None;
    }
    Ok(())
}
