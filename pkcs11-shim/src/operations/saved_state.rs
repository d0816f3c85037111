//! Saving and restoring the state of a session's operations: PKCS#11 3.2, section 5.6, `C_GetOperationState`.
//!
//! Only the state of a digest can be saved. It needs no key, so its state reveals nothing that the application doesn't know.

use cryptoki_sys::CK_OBJECT_HANDLE;
use strongroom_model::{Blob, Error, Hash, MechanismType, Result, ReturnCode};

use super::digest::DigestOperation;
use super::hasher::Hasher;
use crate::abi::{InBytes, OutBytes};
use crate::session::Session;
use crate::sync::lock;

/// The beginning of each saved state. The digit is the version.
const MAGIC: &[u8] = b"strongroom state 1";
/// The length of the checksum at the end, in bytes.
const CHECKSUM: usize = 8;
/// The most bytes in a saved state.
const MAX_STATE: usize = 4096;

/// `C_GetOperationState`.
pub(crate) fn get_state(session: &Session, out: OutBytes) -> Result<()> {
    let operations = lock(&session.operations);
    if operations.uses_a_key() {
        let message = "only the state of a digest can be saved, and an operation with a key is active";
        return Err(Error::new(ReturnCode::STATE_UNSAVEABLE, message));
    }
    let digest = operations.digest.as_ref().ok_or(ReturnCode::OPERATION_NOT_INITIALIZED)?;
    out.fill(&save(digest))
}

/// `C_SetOperationState`. Cancels the session's active operations and its search.
pub(crate) fn set_state(
    session: &Session,
    state: InBytes<'_>,
    encryption: CK_OBJECT_HANDLE,
    authentication: CK_OBJECT_HANDLE,
) -> Result<()> {
    if state.is_null() {
        return Err(Error::new(ReturnCode::ARGUMENTS_BAD, "pOperationState must not be NULL"));
    }
    let digest = state.bytes_at_most(MAX_STATE).ok().and_then(restore).ok_or_else(|| {
        Error::new(ReturnCode::SAVED_STATE_INVALID, "the data isn't from C_GetOperationState")
    })?;
    if encryption != 0 || authentication != 0 {
        return Err(Error::new(ReturnCode::KEY_NOT_NEEDED, "restoring a digest needs no keys"));
    }

    *lock(&session.search) = None;
    let mut operations = lock(&session.operations);
    operations.abandon(session);
    operations.digest = Some(digest);
    Ok(())
}

fn save(digest: &DigestOperation) -> Blob {
    let mut state = Blob::from(MAGIC);
    state.extend(&digest.kind().0.to_le_bytes());
    state.extend(&[u8::from(digest.has_begun())]);
    state.extend(&digest.hasher().save());
    let sum = checksum(&state);
    state.extend(&sum);
    state
}

fn restore(state: &[u8]) -> Option<DigestOperation> {
    let (state, sum) = state.split_at_checked(state.len().checked_sub(CHECKSUM)?)?;
    let rest = state.strip_prefix(MAGIC).filter(|_| sum == &checksum(state)[..])?;
    let (kind, rest) = rest.split_first_chunk()?;
    let kind = MechanismType(u64::from_le_bytes(*kind));
    let (begun, saved) = rest.split_first()?;
    let hasher = Hasher::restore(Hash::from_mechanism(kind)?, saved)?;
    Some(DigestOperation::resumed(kind, hasher, *begun != 0))
}

/// Protects against accidental changes only. An attacker who changes the state gets the digest of other data, which
/// anybody can compute.
fn checksum(state: &[u8]) -> Blob {
    let mut hasher = Hasher::new(Hash::Sha256);
    hasher.update(state);
    let mut sum = hasher.finish();
    sum.truncate(CHECKSUM);
    sum
}
