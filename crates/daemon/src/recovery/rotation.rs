//! Replaces the root keys while the clusters keep serving, and adds previous root keys from a backup.
//!
//! The root keys encrypt (*seal*) all clusters and backups. The *key ring* consists of the current keys and
//! all previous ones. With etcd, it's published there for the other machines.

use std::io;
use std::sync::Arc;

use strongroom_daemon_audit::OwnerAction;
use strongroom_daemon_backups::OutdatedKeysError;
use strongroom_daemon_control::{KeyCopies, RotatedKeys};
use strongroom_daemon_home::{KeyRing, OtherKeysError, RootKeys};

use super::{Recovery, RecoveryError};
use crate::manager::restore_marker::RestoreMarker;
use crate::manager::root_keys::parse_key_copies;

/// Why the root keys can't be replaced.
#[derive(Debug, thiserror::Error)]
pub enum RotationError {
    /// The daemon can't generate the new keys, because its keys come from an external source. Holds a
    /// description of that source.
    #[error(
        "the root keys come from {0}, and the daemon never writes them: create new keys with `strongroom \
         root-keys generate --to DIR`, and add --keys DIR"
    )]
    NeedsKeys(String),
    #[error(
        "the given root.key and maker.key must differ from each other and from all earlier keys: create new \
         keys with `strongroom root-keys generate --to DIR`. Nothing was changed"
    )]
    NotNew,
    #[error("the new root keys can't be written: {0}. Nothing was changed")]
    NotWritten(io::Error),
    #[error(
        "the new root keys are in use, so store copies of them. However, a later step failed: {0}. Then \
         restart the daemon to finish the rotation, and run `strongroom backup create`"
    )]
    Unfinished(Box<RecoveryError>),
}

impl Recovery<'_> {
    /// Replaces the root keys with the `given` keys, or else with random keys, and creates a backup under
    /// them.
    ///
    /// Passing the current keys repeats only the resealing and the backup. If another machine has rotated the
    /// keys, only its new keys are accepted, unless `force` is set to override that rotation.
    pub(crate) fn rotate_root_keys(
        &self,
        given: Option<&KeyCopies>,
        force: bool,
    ) -> Result<RotatedKeys, RecoveryError> {
        let manager = self.manager;
        manager.check_root_key()?;
        RestoreMarker::check_any(manager.home())?;
        manager.reconcile_key_files()?;
        let published = manager.stores().map(|stores| stores.read_keys()).transpose()?.flatten();

        let key_files = manager.key_files.lock();
        let own = manager.keys();
        let external_source = if own.source().is_external() { Some(own.source().to_string()) } else { None };
        let keys = Arc::new(choose_keys(given, external_source.as_deref())?);

        // The key ring in etcd can be decrypted only with the keys of the machine that has published it. So
        // `published_ring` is `Some` only if `keys` are those keys.
        let published_ring =
            published.and_then(|published| KeyRing::published(&keys, &published.value, own.source()));
        if manager.has_outdated_keys() && published_ring.is_none() && !force {
            return Err(OutdatedKeysError.into());
        }

        if !own.is_same(&keys) {
            if !is_new(&keys, &own) {
                return Err(RotationError::NotNew.into());
            }
            // Merge the published ring, because this machine may have missed several rotations, and the
            // backups from that time need the keys in between.
            let known = published_ring.map_or_else(|| KeyRing::clone(&own), |ring| own.merged(&ring));
            manager.use_keys(known.rotate(manager.home(), keys).map_err(RotationError::NotWritten)?);
        }
        drop(key_files);

        let backup = self.reseal(force).map_err(|error| RotationError::Unfinished(Box::new(error)))?;
        Ok(RotatedKeys { backup, external_source })
    }

    /// Reseals the clusters under the current root key, creates a backup, and returns the backup's ID.
    /// Reading the CAs for the backup reseals them too.
    fn reseal(&self, force: bool) -> Result<String, RecoveryError> {
        let manager = self.manager;
        if let Some(stores) = manager.stores()
            && !stores.publish_keys(&manager.keys(), force)?
        {
            return Err(OutdatedKeysError.into());
        }

        for service in manager.services() {
            manager.audit(service.cluster().name(), &OwnerAction::RotateRootKeys);
            service.cluster().reseal(&manager.keys().root)?;
        }
        Ok(self.back_up_installation()?.id)
    }

    /// Adds the previous root keys from one of this installation's backups to the key ring.
    pub(super) fn merge_keys(&self, backup_keys: &KeyRing, changes_first: bool) -> Result<(), RecoveryError> {
        let manager = self.manager;
        let _key_files = manager.key_files.lock();
        let merged = manager.keys().merged(backup_keys);
        merged.save(manager.home()).map_err(OtherKeysError::NotReplaced)?;

        // The audit logs are authenticated with the ring's first key. Switch them to the new one only if no
        // cluster is running, because running clusters keep using the previous key until the daemon restarts.
        if changes_first && manager.services().is_empty() {
            manager.logs().switch_root_keys(merged.first_root());
        }
        manager.use_keys(merged);
        Ok(())
    }
}

/// Returns the given keys, or else random keys. With an external source, the keys must be given, because the
/// daemon can't store new keys there.
fn choose_keys(given: Option<&KeyCopies>, external_source: Option<&str>) -> Result<RootKeys, RecoveryError> {
    if let Some(given) = given {
        return Ok(parse_key_copies(given)?);
    }
    if let Some(source) = external_source {
        return Err(RotationError::NeedsKeys(source.to_owned()).into());
    }
    Ok(RootKeys::generate())
}

/// Returns whether the two keys differ from each other, and from all keys in the ring.
fn is_new(keys: &RootKeys, ring: &KeyRing) -> bool {
    let new = [keys.root.to_bytes(), keys.maker.to_bytes()];
    let mut known = ring.pairs().flat_map(|pair| [pair.root.to_bytes(), pair.maker.to_bytes()]);
    new[0] != new[1] && !known.any(|key| new.contains(&key))
}
