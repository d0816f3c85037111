//! The files of the root keys while the daemon runs. Somebody who restores a backup may copy other keys over
//! them.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use strongroom_daemon_home::{OtherKeysError, RootKeys};

use super::restoring::SetAside;
use super::{ClusterManager, ManagerError};

/// What the daemon knows of the files.
#[derive(Default)]
pub(super) struct KeyFiles {
    /// Whether the last look found other keys. Somebody may not have copied both yet.
    have_changed: bool,
    /// The keys that somebody copied into the home directory although it needs its own.
    copied: Option<Arc<RootKeys>>,
    /// Where the daemon has saved its own keys, because nobody knows whether they are still needed.
    saved: Option<PathBuf>,
}

impl ClusterManager {
    /// Looks whether somebody has replaced the files of the root keys since the daemon read them.
    ///
    /// - If a cluster works, it needs the daemon's keys, so the daemon puts them back. The copied keys are
    ///   returned, for reading backups.
    /// - If nothing needs keys, the daemon uses the new ones from now on.
    /// - If there are only clusters that can't be served, the new keys may be the right ones: the next start
    ///   uses them.
    ///
    /// Unless `at_once` is set, it waits for the next call before it changes anything.
    pub(super) fn follow_key_files(&self, at_once: bool) -> Result<Option<Arc<RootKeys>>, ManagerError> {
        let mut key_files = self.key_files.lock();
        let (own, found) = (self.keys(), RootKeys::load(&self.home));
        if found.as_ref().is_ok_and(|found| found.is_same(&own)) {
            key_files.have_changed = false;
            return Ok(key_files.copied.clone());
        }
        let were_changed = std::mem::replace(&mut key_files.have_changed, true);
        if !(at_once || were_changed) || !self.has_home() {
            return Ok(None);
        }
        if self.clusters.has_any_served() || self.is_shared_or_aws() {
            let folder = self.put_keys_back(&own).map_err(OtherKeysError::NotPutBack)?;
            tracing::warn!(
                "somebody replaced root.key or maker.key, but the clusters need the former ones. The daemon has put them back. The \
                 others are in {}: restore a backup with  --keys {0}",
                folder.path().display()
            );
            key_files.copied = found.ok().map(Arc::new);
            return Ok(key_files.copied.clone());
        }
        let found = found?;
        if self.needs_no_keys("") {
            let adopted = SetAside::begin(&self.home, &own)
                .and_then(|mut files| self.adopt(&Arc::new(found), &mut files).inspect_err(|_| files.undo()));
            return adopted.map(|()| None).map_err(|error| OtherKeysError::NotReplaced(error).into());
        }
        let saved = match &key_files.saved {
            Some(saved) => saved.clone(),
            None => SetAside::begin(&self.home, &own).map_err(OtherKeysError::NotPutBack)?.path().to_owned(),
        };
        key_files.saved = Some(saved.clone());
        Err(OtherKeysError::NeedsRestart { former: saved }.into())
    }

    /// Moves the files away, and writes those of the daemon's own keys.
    fn put_keys_back(&self, own: &RootKeys) -> io::Result<SetAside> {
        let mut files = SetAside::begin(&self.home, own)?;
        files.take(self.home.root_key())?;
        files.take(self.home.maker_key())?;
        own.write(self.home.path())?;
        Ok(files)
    }
}
