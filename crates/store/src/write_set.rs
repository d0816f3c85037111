//! Validates a commit, and reduces it to the last write of each key.

use std::collections::BTreeMap;

use strongroom_model::leniency;

use crate::{MAX_COMMIT, MAX_KEY, MAX_VALUE, Revision, StoreError, Write};

/// The final value of each key that a commit writes. `None` deletes the record.
pub(crate) type WriteSet<'a> = BTreeMap<&'a [u8], Option<&'a [u8]>>;

/// Checks that a commit is based on the store's current `revision`, and is within the size limits. Returns
/// the last write of each key.
pub(crate) fn validate_commit<'a>(
    base: Revision,
    revision: Revision,
    changes: &'a [Vec<Write>],
) -> Result<WriteSet<'a>, StoreError> {
    if base != revision {
        return Err(StoreError::Conflict { base, revision });
    }

    let mut commit_size = 0;
    let mut write_set = WriteSet::new();
    for write in changes.iter().flatten() {
        let value_size = write.value.as_ref().map_or(0, Vec::len);
        commit_size += write.size();

        check_size("key", write.key.len(), MAX_KEY)?;
        // SoftHSM mode allows larger values than a cluster does.
        check_size("value", value_size, leniency::max_size(MAX_VALUE))?;
        check_size("commit", commit_size, MAX_COMMIT)?;
        if write.key.is_empty() {
            return Err(StoreError::TooLarge { what: "key", size: 0, limit: MAX_KEY });
        }

        write_set.insert(&write.key, write.value.as_deref());
    }
    Ok(write_set)
}

/// Checks the `size` of a key, a value or a commit against its `limit`. `what` names it in the error.
///
/// # Errors
///
/// [`StoreError::TooLarge`] if `size` exceeds `limit`.
pub fn check_size(what: &'static str, size: usize, limit: usize) -> Result<(), StoreError> {
    if size > limit {
        return Err(StoreError::TooLarge { what, size, limit });
    }
    Ok(())
}
