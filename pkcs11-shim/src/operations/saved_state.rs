//! `C_GetOperationState` and `C_SetOperationState` (PKCS#11 3.2, section 5.6).
//!
//! Only a digest can be saved. A digest has no key, so its state reveals nothing that the application doesn't
//! already know.
//!
//! A saved state consists of [`MAGIC`], the mechanism as a little-endian `u64`, one byte that is 1 if the
//! digest is multi-part, the hasher's state, and a checksum of all these.

use cryptoki_sys::{CK_INVALID_HANDLE, CK_OBJECT_HANDLE};
use strongroom_model::{Blob, Error, Hash, MechanismType, Result, ReturnCode};

use super::digest::DigestOperation;
use super::hasher::Hasher;
use crate::abi::{InBytes, OutBytes};
use crate::session::Session;
use crate::sync::lock;

/// The prefix of every saved state. The digit is the format's version.
const MAGIC: &[u8] = b"strongroom state 1";
/// The length of the checksum at the end of a saved state, in bytes.
const CHECKSUM_LEN: usize = 8;
/// The maximum length of a saved state in bytes.
const MAX_STATE_LEN: usize = 4096;

/// Implements `C_GetOperationState`.
pub(crate) fn get_state(session: &Session, out: OutBytes) -> Result<()> {
    let operations = lock(&session.operations);
    if operations.uses_a_key() {
        let message = "only the state of a digest can be saved, and an operation with a key is active";
        return Err(Error::new(ReturnCode::STATE_UNSAVEABLE, message));
    }

    let digest = operations.digest.as_ref().ok_or(ReturnCode::OPERATION_NOT_INITIALIZED)?;
    out.fill(&save(digest))
}

/// Implements `C_SetOperationState`, which also cancels the session's active operations and its search.
pub(crate) fn set_state(
    session: &Session,
    state: InBytes<'_>,
    encryption_key: CK_OBJECT_HANDLE,
    authentication_key: CK_OBJECT_HANDLE,
) -> Result<()> {
    if state.is_null() {
        return Err(Error::new(ReturnCode::ARGUMENTS_BAD, "pOperationState must not be NULL"));
    }

    let digest = state.bytes_at_most(MAX_STATE_LEN).ok().and_then(restore).ok_or_else(|| {
        Error::new(ReturnCode::SAVED_STATE_INVALID, "the data isn't from C_GetOperationState")
    })?;
    if encryption_key != CK_INVALID_HANDLE || authentication_key != CK_INVALID_HANDLE {
        return Err(Error::new(ReturnCode::KEY_NOT_NEEDED, "restoring a digest needs no keys"));
    }

    *lock(&session.search) = None;
    let mut operations = lock(&session.operations);
    operations.cancel_all(session);
    operations.digest = Some(digest);
    Ok(())
}

fn save(digest: &DigestOperation) -> Blob {
    let mut state = Blob::from(MAGIC);
    state.extend(&digest.kind.0.to_le_bytes());
    state.extend(&[u8::from(digest.has_parts)]);
    state.extend(&digest.hasher.save());

    let sum = checksum(&state);
    state.extend(&sum);
    state
}

/// Parses the output of [`save`]. Returns `None` for any other data.
fn restore(state: &[u8]) -> Option<DigestOperation> {
    let (content, sum) = state.split_last_chunk::<CHECKSUM_LEN>()?;
    let fields = content.strip_prefix(MAGIC)?;
    if sum[..] != checksum(content)[..] {
        return None;
    }

    let (kind, fields) = fields.split_first_chunk()?;
    let kind = MechanismType(u64::from_le_bytes(*kind));
    let (has_parts, hasher_state) = fields.split_first()?;
    let hasher = Hasher::restore(Hash::from_mechanism(kind)?, hasher_state)?;
    Some(DigestOperation { kind, hasher, has_parts: *has_parts != 0 })
}

/// Computes a checksum that detects only accidental changes. That suffices, because forging a state merely
/// yields the digest of other data, which anyone can compute.
fn checksum(state: &[u8]) -> Blob {
    let mut hasher = Hasher::new(Hash::Sha256);
    hasher.update(state);
    let mut sum = hasher.finish();
    sum.truncate(CHECKSUM_LEN);
    sum
}
