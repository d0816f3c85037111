//! Runs the calls that start, continue and end a session's operations. Each call holds the session's lock on
//! its operations.
//!
//! The entry point passes a [`Selector`] for the kind of operation, and a closure that does the call's work.

use cryptoki_sys::{CK_FLAGS, CK_OBJECT_HANDLE, CKF_FIND_OBJECTS};
use strongroom_model::function::Operation;
use strongroom_model::{Error, Result, ReturnCode, ck};

use super::cipher::CipherOperation;
use super::digest::DigestOperation;
use super::generated_iv::IvWriteback;
use super::lengths::Direction;
use super::{ActiveOperation, Nodes, Operations, Progress, Selector, init_operation, step_operation};
use crate::abi::RawMechanism;
use crate::abi::params::ParsedMechanism;
use crate::session::Session;
use crate::sync::lock;

/// Runs an `Init` function: parses the mechanism, and stores the operation that `new` creates from it.
pub(crate) fn run_init<T: ActiveOperation>(
    session: &Session,
    select: Selector<T>,
    mechanism: Option<RawMechanism<'_>>,
    new: impl FnOnce(&dyn Nodes, ParsedMechanism) -> Result<T>,
) -> Result<()> {
    run_unparsed_init(session, select, mechanism, |nodes, mechanism| new(nodes, mechanism.parse()?))
}

/// Like [`run_init`], but leaves it to `new` to read or ignore the mechanism's parameters.
pub(crate) fn run_unparsed_init<T: ActiveOperation>(
    session: &Session,
    select: Selector<T>,
    mechanism: Option<RawMechanism<'_>>,
    new: impl FnOnce(&dyn Nodes, RawMechanism<'_>) -> Result<T>,
) -> Result<()> {
    init_operation(select(&mut lock(&session.operations)), session, mechanism, |mechanism| {
        new(session, mechanism)
    })
}

/// Runs one call of an active operation. Any error but `CKR_BUFFER_TOO_SMALL` terminates the operation.
pub(crate) fn run_step<T: ActiveOperation>(
    session: &Session,
    select: Selector<T>,
    call: impl FnOnce(&mut T, &dyn Nodes) -> Result<Progress>,
) -> Result<()> {
    step_operation(select(&mut lock(&session.operations)), session, |operation| call(operation, session))
}

/// Runs one call of a message-based operation (PKCS#11 3.2, sections 5.9 to 5.16). An error drops the current
/// message, but the operation stays active for the next message.
pub(crate) fn run_message_step<T>(
    session: &Session,
    select: Selector<T>,
    call: impl FnOnce(&mut T, &dyn Nodes) -> Result<Progress>,
) -> Result<()> {
    let mut operations = lock(&session.operations);
    let operation = select(&mut operations).as_mut().ok_or(ReturnCode::OPERATION_NOT_INITIALIZED)?;
    call(operation, session).map(drop)
}

/// Runs a function such as `C_MessageEncryptFinal`, which ends a message-based operation unless `finalize`
/// fails.
pub(crate) fn run_message_final<T>(
    session: &Session,
    select: Selector<T>,
    finalize: fn(&mut T) -> Result<Progress>,
) -> Result<()> {
    let mut operations = lock(&session.operations);
    let active = select(&mut operations);
    let operation = active.as_mut().ok_or(ReturnCode::OPERATION_NOT_INITIALIZED)?;

    if let Progress::Finished = finalize(operation)? {
        *active = None;
    }
    Ok(())
}

/// Implements `C_EncryptInit`. Unlike other `Init` functions, it keeps a pointer to the application's IV
/// buffer if the imitated device generates the IV.
pub(crate) fn encrypt_init(
    session: &Session,
    mechanism: Option<RawMechanism<'_>>,
    key: CK_OBJECT_HANDLE,
) -> Result<()> {
    init_operation(&mut lock(&session.operations).encrypt, session, mechanism, |mechanism| {
        let mut parsed = mechanism.parse()?;
        let iv_writeback = IvWriteback::take(session.device(), Operation::Encrypt, &mut parsed, mechanism)?;
        let key = session.resolve_handle(key);
        Ok(CipherOperation::new(session, Direction::Encrypt, parsed, key)?.with_iv_writeback(iv_writeback))
    })
}

/// Implements `C_DigestInit`. The module computes digests itself, so no node would ever reject the mechanism.
/// This function therefore checks it against the cluster's profile.
pub(crate) fn digest_init(session: &Session, mechanism: Option<RawMechanism<'_>>) -> Result<()> {
    run_init(session, Operations::digest, mechanism, |nodes, parsed| {
        if nodes.rejects_mechanism(parsed.mechanism.kind, ck::CKF_DIGEST) {
            let message = format!("the cluster's profile doesn't support {}", parsed.mechanism.kind);
            return Err(Error::new(ReturnCode::MECHANISM_INVALID, message));
        }
        DigestOperation::new(&parsed)
    })
}

/// Implements `C_SessionCancel`: cancels the operations and the search that `flags` selects. Flags of
/// inactive or unknown operations have no effect.
pub(crate) fn cancel(session: &Session, flags: CK_FLAGS) -> Result<()> {
    lock(&session.operations).cancel(session, flags);
    if flags & CKF_FIND_OBJECTS != 0 {
        *lock(&session.search) = None;
    }
    Ok(())
}
