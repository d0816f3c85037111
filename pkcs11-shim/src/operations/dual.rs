//! Two operations on the same data: PKCS#11 3.2, section 5.17. If the cipher returns no output, because of an error,
//! a small buffer or a query for the length, the other operation gets no data either.

use strongroom_model::{Blob, Result, ReturnCode};

use super::cipher::Ciphering;
use super::lengths::Direction;
use super::{After, Field, Nodes, Running, step};
use crate::abi::{In, Out};
use crate::session::Session;
use crate::sync::lock;

/// Encrypts or decrypts a part. Then `call` passes its plaintext to the other operation.
pub(crate) fn run_both<T: Running>(
    session: &Session,
    direction: Direction,
    part: In<'_>,
    out: Out,
    other: Field<T>,
    call: impl FnOnce(&mut T, &dyn Nodes, In<'_>) -> Result<After>,
) -> Result<()> {
    let mut ops = lock(&session.ops);
    if other(&mut ops).is_none() {
        return Err(ReturnCode::OPERATION_NOT_INITIALIZED.into());
    }
    let cipher = match direction {
        Direction::Encrypt => &mut ops.encrypt,
        Direction::Decrypt => &mut ops.decrypt,
    };
    let Some(result) = run_cipher(cipher, session, part, &out)? else { return Ok(()) };
    // Copied before the output is written, since both may be in the same buffer.
    let plain = match direction {
        Direction::Encrypt => Blob::from(part.bytes()?),
        Direction::Decrypt => result.clone(),
    };
    step(other(&mut ops), session, |running| call(running, session, In::of(&plain)))?;
    out.fill(&result)
}

/// Returns the cipher's output, or `None` if the application asked only for its length.
fn run_cipher(
    cipher: &mut Option<Ciphering>,
    nodes: &dyn Nodes,
    part: In<'_>,
    out: &Out,
) -> Result<Option<Blob>> {
    let mut result = None;
    step(cipher, nodes, |running| {
        result = running.next(nodes, part, out)?;
        Ok(After::GoesOn)
    })?;
    Ok(result)
}
