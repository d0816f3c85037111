//! Two operations on the same data: PKCS#11 3.2, section 5.17. If the cipher returns no output, because of an error,
//! a small buffer or a query for the length, the other operation gets no data either.

use strongroom_model::{Blob, Result, ReturnCode};

use super::cipher::CipherOperation;
use super::lengths::Direction;
use super::{ActiveOperation, Nodes, Progress, Selector, step};
use crate::abi::{InBytes, OutBytes};
use crate::session::Session;
use crate::sync::lock;

/// Encrypts or decrypts a part. Then `call` passes its plaintext to the other operation.
pub(crate) fn run_dual<T: ActiveOperation>(
    session: &Session,
    direction: Direction,
    part: InBytes<'_>,
    out: OutBytes,
    other: Selector<T>,
    call: impl FnOnce(&mut T, &dyn Nodes, InBytes<'_>) -> Result<Progress>,
) -> Result<()> {
    let mut operations = lock(&session.operations);
    if other(&mut operations).is_none() {
        return Err(ReturnCode::OPERATION_NOT_INITIALIZED.into());
    }
    let cipher = match direction {
        Direction::Encrypt => &mut operations.encrypt,
        Direction::Decrypt => &mut operations.decrypt,
    };
    let Some(result) = run_cipher(cipher, session, part, &out)? else { return Ok(()) };
    // Copied before the output is written, since both may be in the same buffer.
    let plain = match direction {
        Direction::Encrypt => Blob::from(part.bytes()?),
        Direction::Decrypt => result.clone(),
    };
    step(other(&mut operations), session, |running| call(running, session, InBytes::from_slice(&plain)))?;
    out.fill(&result)
}

/// Returns the cipher's output, or `None` if the application asked only for its length.
fn run_cipher(
    cipher: &mut Option<CipherOperation>,
    nodes: &dyn Nodes,
    part: InBytes<'_>,
    out: &OutBytes,
) -> Result<Option<Blob>> {
    let mut result = None;
    step(cipher, nodes, |running| {
        result = running.next(nodes, part, out)?;
        Ok(Progress::Continues)
    })?;
    Ok(result)
}
