//! Replaces the root keys while the clusters serve.

use std::io;

use strongroom_daemon_audit::OwnerAction;
use strongroom_daemon_control::{KeyCopies, RotatedKeys};
use strongroom_daemon_home::{KeyRing, RootKeys};

use super::root_keys::given_keys;
use super::{ClusterManager, ManagerError};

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
    Unfinished(Box<ManagerError>),
}

impl ClusterManager {
    /// Replaces the root keys by the given ones, or by random ones, and makes a backup under them. Giving the
    /// present keys repeats only the later steps.
    pub(crate) fn rotate_root_keys(&self, given: Option<&KeyCopies>) -> Result<RotatedKeys, ManagerError> {
        let _alone = self.maintenance.lock();
        self.check_root_key()?;
        self.check_restored(None)?;
        self.follow_key_files(true)?;
        let key_files = self.key_files.lock();
        let own = self.keys();
        let external_source = own.source().is_external().then(|| own.source().to_string());
        let keys = match (given, &external_source) {
            (Some(given), _) => given_keys(given)?,
            (None, Some(source)) => return Err(RotationError::NeedsKeys(source.clone()).into()),
            (None, None) => RootKeys::generate(),
        };
        if !own.is_same(&keys) {
            if !is_new(&keys, &own) {
                return Err(RotationError::NotNew.into());
            }
            self.use_keys(own.rotate(&self.home, keys).map_err(RotationError::NotWritten)?);
        }
        drop(key_files);
        let backup = self.reseal().map_err(|error| RotationError::Unfinished(Box::new(error)))?;
        Ok(RotatedKeys { backup, external_source })
    }

    /// Seals the clusters under the present key, and returns the id of a new backup. Reading the CAs for the
    /// backup seals them again, too.
    fn reseal(&self) -> Result<String, ManagerError> {
        for service in self.clusters.all() {
            self.audit(service.cluster().name(), &OwnerAction::RotateRootKeys);
            service.cluster().reseal(&self.keys().root)?;
        }
        Ok(self.back_up_whole()?.id)
    }
}

fn is_new(keys: &RootKeys, ring: &KeyRing) -> bool {
    let new = [keys.root.to_bytes(), keys.maker.to_bytes()];
    let mut known = ring.pairs().flat_map(|pair| [pair.root.to_bytes(), pair.maker.to_bytes()]);
    new[0] != new[1] && !known.any(|key| new.contains(&key))
}
