//! Replaces the root keys while the clusters serve, and learns former ones from a backup.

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
    #[error(
        "the root keys come from {0}, and the daemon never writes them: create new ones with `strongroom root-keys \
         generate --to FOLDER`, and add --keys FOLDER"
    )]
    NeedsKeys(String),
    #[error(
        "the given root.key and maker.key must differ from each other and from all earlier keys: create new ones with \
         `strongroom root-keys generate --to FOLDER`. Nothing was changed"
    )]
    NotNew,
    #[error("the new root keys can't be written: {0}. Nothing was changed")]
    NotWritten(io::Error),
    #[error(
        "the new root keys are in use, so store copies of them, but a later step failed: {0}. Then restart the daemon, \
         which finishes the rotation, and run `strongroom backup create`"
    )]
    Unfinished(Box<RecoveryError>),
}

impl Recovery<'_> {
    /// Replaces the root keys by the given ones, or by random ones, and makes a backup under them. Giving the
    /// present keys repeats only the later steps. After another machine's rotation, only its keys are
    /// accepted, unless `force` gives them up.
    pub(crate) fn rotate_root_keys(
        &self,
        given: Option<&KeyCopies>,
        force: bool,
    ) -> Result<RotatedKeys, RecoveryError> {
        let manager = self.manager;
        manager.check_root_key()?;
        RestoreMarker::check(manager.home(), None)?;
        manager.follow_key_files(true)?;
        let published = manager.stores().map(|stores| stores.read_keys()).transpose()?.flatten();
        let key_files = manager.key_files.lock();
        let own = manager.keys();
        let external_source = own.source().is_external().then(|| own.source().to_string());
        let keys = Arc::new(match (given, &external_source) {
            (Some(given), _) => parse_key_copies(given)?,
            (None, Some(source)) => return Err(RotationError::NeedsKeys(source.clone()).into()),
            (None, None) => RootKeys::generate(),
        });
        let of_others =
            published.and_then(|published| KeyRing::published(&keys, &published.value, own.source()));
        if manager.has_outdated_keys() && of_others.is_none() && !force {
            return Err(OutdatedKeysError.into());
        }
        if !own.is_same(&keys) {
            if !is_new(&keys, &own) {
                return Err(RotationError::NotNew.into());
            }
            // This machine may have missed several rotations, and their backups need the keys in between.
            let known = of_others.map_or_else(|| KeyRing::clone(&own), |ring| own.merged(&ring));
            manager.use_keys(known.rotate(manager.home(), keys).map_err(RotationError::NotWritten)?);
        }
        drop(key_files);
        let backup = self.reseal(force).map_err(|error| RotationError::Unfinished(Box::new(error)))?;
        Ok(RotatedKeys { backup, external_source })
    }

    /// Seals the clusters under the present key, and returns the id of a new backup. Reading the CAs for the
    /// backup seals them again, too.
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

    /// Learns the former root keys that a backup of this installation knows.
    pub(super) fn merge_keys(&self, of_backup: &KeyRing, changes_first: bool) -> Result<(), RecoveryError> {
        let manager = self.manager;
        let _key_files = manager.key_files.lock();
        let merged = manager.keys().merged(of_backup);
        merged.save(manager.home()).map_err(OtherKeysError::NotReplaced)?;

        // Running clusters use the former first key until the restart.
        if changes_first && manager.services().is_empty() {
            manager.logs().switch_root_keys(merged.first_root());
        }
        manager.use_keys(merged);
        Ok(())
    }
}

fn is_new(keys: &RootKeys, ring: &KeyRing) -> bool {
    let new = [keys.root.to_bytes(), keys.maker.to_bytes()];
    let mut known = ring.pairs().flat_map(|pair| [pair.root.to_bytes(), pair.maker.to_bytes()]);
    new[0] != new[1] && !known.any(|key| new.contains(&key))
}
