//! The dual functions, such as `C_DigestEncryptUpdate`, which pass one part to two operations (PKCS#11 3.2,
//! section 5.17).
//!
//! The cipher runs first. The second operation, such as the digest, receives the plaintext only if the cipher
//! has processed the part. It receives nothing after an error, a buffer that is too small, or a length query.

use strongroom_model::{Blob, Result, ReturnCode};

use super::cipher::CipherOperation;
use super::lengths::Direction;
use super::{ActiveOperation, Nodes, Progress, Selector, step_operation};
use crate::abi::{InBytes, OutBytes};
use crate::session::Session;
use crate::sync::lock;

/// Encrypts or decrypts a part, and then calls `update_second` with the second operation and the plaintext.
pub(crate) fn run_dual<T: ActiveOperation>(
    session: &Session,
    direction: Direction,
    part: InBytes<'_>,
    out: OutBytes,
    select_second: Selector<T>,
    update_second: impl FnOnce(&mut T, &dyn Nodes, InBytes<'_>) -> Result<Progress>,
) -> Result<()> {
    let mut operations = lock(&session.operations);
    if select_second(&mut operations).is_none() {
        return Err(ReturnCode::OPERATION_NOT_INITIALIZED.into());
    }

    let cipher = match direction {
        Direction::Encrypt => &mut operations.encrypt,
        Direction::Decrypt => &mut operations.decrypt,
    };
    let Some(output) = run_cipher(cipher, session, part, &out)? else { return Ok(()) };

    // The plaintext is copied before the output is written, since the application may encrypt in place.
    let plaintext = match direction {
        Direction::Encrypt => Blob::from(part.bytes()?),
        Direction::Decrypt => output.clone(),
    };
    step_operation(select_second(&mut operations), session, |second| {
        update_second(second, session, InBytes::from_slice(&plaintext))
    })?;

    out.fill(&output)
}

/// Passes a part to the cipher and returns the output, or `None` if the application only queries the length.
fn run_cipher(
    cipher: &mut Option<CipherOperation>,
    nodes: &dyn Nodes,
    part: InBytes<'_>,
    out: &OutBytes,
) -> Result<Option<Blob>> {
    let mut output = None;
    step_operation(cipher, nodes, |operation| {
        output = operation.process_part(nodes, part, out)?;
        Ok(Progress::Continues)
    })?;
    Ok(output)
}
