//! Loads the root keys, and watches their files while the daemon runs.
//!
//! The root keys (`root.key` and `maker.key`) encrypt all clusters and backups. The *key ring* consists of
//! the current keys and the previous ones from before each rotation. A key is *changed* if it differs from
//! the key that the data directory was last used with.
//!
//! A user who is restoring a backup may copy other keys over the files. The daemon must then neither lose its
//! own keys nor seal data with wrong ones.

use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};

use strongroom_daemon_backups::{Backups, OutdatedKeysError};
use strongroom_daemon_control::KeyCopies;
use strongroom_daemon_home::{
    AwsApi, Home, HomeError, KeyFile, KeyFileError, KeyRing, KeySource, OtherKeysError, RootKeys,
};
use strongroom_daemon_machines::published_keys;

use crate::manager::quarantine::Quarantine;
use crate::manager::{ClusterManager, ManagerError};

/// What the daemon has observed about the files `root.key` and `maker.key`.
#[derive(Default)]
pub(crate) struct KeyFiles {
    /// Whether the last check found other keys. The user may have copied only one of the two files so far.
    have_other_keys: bool,
    /// The keys that a user has copied over the files, after the daemon has put its own keys back.
    copied_keys: Option<Arc<RootKeys>>,
    /// The directory in which the daemon has saved its own keys, because it can't tell whether they are still
    /// needed.
    saved_in: Option<PathBuf>,
}

/// When the daemon reacts to key files that were replaced.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reaction {
    Immediate,
    /// Only if the previous check has also found other keys, because the user may still be copying.
    OnSecondCheck,
}

/// Reads the root keys at the daemon's start.
pub(super) fn open(home: &Home, source: &KeySource) -> Result<KeyRing, HomeError> {
    let keys = KeyRing::open(home, source)?;
    if keys.changed() != Some(KeyFile::Root) || !home.store_settings().exists() {
        return Ok(keys);
    }

    // With etcd, a changed root key is accepted only if another machine has rotated the keys and published
    // the key ring. Otherwise the daemon can't start, because the names of all records in etcd depend on the
    // ring's first key.
    let rotated = published_keys(home).and_then(|published| keys.rotated_elsewhere(home, &published));
    let rotated = rotated.ok_or_else(|| changed_key_error(home, &keys, KeyFile::Root))?;
    tracing::info!("switched to the root keys from a rotation on another machine");
    Ok(rotated)
}

/// If `keyring.json` and its copy are both lost, returns `keys` together with the previous keys from etcd or
/// from a backup. The audit logs are authenticated with the ring's first key, so without it they would seem
/// tampered with.
pub(super) fn recover_lost_ring(home: &Home, keys: &KeyRing, backups: &Backups) -> Option<KeyRing> {
    if KeyRing::is_saved(home) {
        return None;
    }

    let current = keys.pairs().next()?;
    let published = published_keys(home).and_then(|ring| KeyRing::published(current, &ring, keys.source()));
    published.or_else(|| backups.newest_key_ring()).map(|ring| keys.merged(&ring))
}

/// Saves the key ring, which records the IDs of the root keys, unless the keys are wrong.
///
/// If no ring was saved before, only the data can show that the keys are wrong. `needs_other_keys` must
/// return whether it does.
pub(super) fn save_key_ids(home: &Home, keys: &KeyRing, needs_other_keys: impl FnOnce() -> bool) {
    if let Some(file) = keys.changed() {
        tracing::error!("{}", changed_key_error(home, keys, file));
    } else if (KeyRing::is_saved(home) || !needs_other_keys())
        && let Err(error) = keys.save(home)
    {
        tracing::warn!("the key ring can't be written; the daemon will retry at its next start: {error}");
    }
}

/// Returns the error for a key that differs from the one that the data directory was used with.
fn changed_key_error(home: &Home, keys: &KeyRing, file: KeyFile) -> HomeError {
    let path = file.path(home);
    match keys.source() {
        KeySource::Files => HomeError::RootKey { path, problem: KeyFileError::Changed },
        source => {
            let path = path.file_name().unwrap_or_default().into();
            HomeError::RootKey { path, problem: KeyFileError::ChangedIn(source.to_string()) }
        }
    }
}

/// Parses the root keys that a command has sent with its request.
pub(crate) fn parse_key_copies(keys: &KeyCopies) -> Result<RootKeys, OtherKeysError> {
    RootKeys::from_copies(&keys.root, &keys.maker)
}

impl ClusterManager {
    /// Returns where the root keys come from.
    pub(crate) fn key_source(&self) -> KeySource {
        self.keys().source().clone()
    }

    /// If a root key differs from the one that the data directory was used with, returns its file and the
    /// error.
    pub(crate) fn changed_key(&self) -> Option<(KeyFile, HomeError)> {
        let keys = self.keys();
        keys.changed().map(|file| (file, changed_key_error(&self.home, &keys, file)))
    }

    /// Fails if `root.key` was changed, because nothing may be sealed under a wrong key.
    pub(crate) fn check_root_key(&self) -> Result<(), HomeError> {
        let keys = self.keys();
        match keys.changed() {
            Some(KeyFile::Root) => Err(changed_key_error(&self.home, &keys, KeyFile::Root)),
            _ => Ok(()),
        }
    }

    /// Returns whether another machine had rotated the root keys when etcd last responded.
    pub(crate) fn has_outdated_keys(&self) -> bool {
        self.stores().is_some_and(|stores| stores.are_outdated(&self.keys()))
    }

    /// Checks that new data may be sealed: the root keys are this data directory's, and no other machine has
    /// rotated them.
    pub(crate) fn check_sealing(&self) -> Result<(), ManagerError> {
        self.check_root_key()?;
        if let Some(stores) = self.stores() {
            stores.read_keys()?;
        }
        if self.has_outdated_keys() { Err(OutdatedKeysError.into()) } else { Ok(()) }
    }

    /// Checks whether a user has replaced the files of the root keys since the daemon read them, and reacts:
    ///
    /// - If a cluster is working, it needs the daemon's keys, so the daemon writes them back. The user's keys
    ///   are returned, for reading backups.
    /// - If nothing needs the daemon's keys, the daemon switches to the new ones.
    /// - If all clusters are unavailable, the new keys may be the right ones. The call fails with the advice
    ///   to restart the daemon, which then uses them.
    pub(crate) fn reconcile_key_files(&self) -> Result<Option<Arc<RootKeys>>, ManagerError> {
        self.reconcile_key_files_with(Reaction::Immediate)
    }

    /// Like [`Self::reconcile_key_files`], for periodic checks. Reacts only when a second call in a row finds
    /// other keys, because the user may have copied only one of the two files so far.
    pub(crate) fn poll_key_files(&self) -> Result<(), ManagerError> {
        self.reconcile_key_files_with(Reaction::OnSecondCheck).map(drop)
    }

    fn reconcile_key_files_with(&self, reaction: Reaction) -> Result<Option<Arc<RootKeys>>, ManagerError> {
        let mut key_files = self.key_files.lock();
        let own = self.keys();
        if own.source().is_external() {
            return Ok(None);
        }

        let found = RootKeys::load(&self.home);
        if own.changed() == Some(KeyFile::Maker) {
            // The daemon has loaded a wrong `maker.key`. If an operator has put the right one back, switch to
            // it.
            if found.is_ok()
                && let Ok(keys) = KeyRing::read(&self.home, own.source())
                && keys.changed().is_none()
                && keys.is_related(&own)
            {
                self.use_keys(keys);
            }
            return Ok(None);
        }

        if found.as_ref().is_ok_and(|found| found.is_same(&own)) {
            key_files.have_other_keys = false;
            return Ok(key_files.copied_keys.clone());
        }

        let had_other_keys = std::mem::replace(&mut key_files.have_other_keys, true);
        let should_wait = reaction == Reaction::OnSecondCheck && !had_other_keys;
        if should_wait || !self.has_home() {
            return Ok(None);
        }
        self.handle_replaced_keys(&mut key_files, &own, found)
    }

    /// Reacts to key files that no longer contain the daemon's `own` keys, as [`Self::reconcile_key_files`]
    /// describes.
    fn handle_replaced_keys(
        &self,
        key_files: &mut KeyFiles,
        own: &KeyRing,
        found: Result<RootKeys, HomeError>,
    ) -> Result<Option<Arc<RootKeys>>, ManagerError> {
        let are_keys_in_use =
            self.clusters.has_any_active() || self.uses_etcd() || self.home.has_aws_records();
        if are_keys_in_use && own.changed().is_none() {
            let quarantine = self.put_keys_back(own).map_err(OtherKeysError::NotPutBack)?;
            tracing::warn!(
                "root.key or maker.key was replaced, but the clusters need the previous keys, so the daemon \
                 has put them back. The replacement keys are now in {}: to restore a backup with them, add \
                 --keys {}",
                quarantine.path().display(),
                strongroom_os::terminal::quoted_path(quarantine.path())
            );
            key_files.copied_keys = found.ok().map(Arc::new);
            return Ok(key_files.copied_keys.clone());
        }

        let found = found?;
        if !are_keys_in_use && own.changed().is_none() && self.has_no_data() {
            let mut quarantine = Quarantine::create(&self.home, own).map_err(OtherKeysError::NotReplaced)?;
            if let Err(error) = self.switch_keys(&KeyRing::new(Arc::new(found), &[]), &mut quarantine) {
                quarantine.undo();
                return Err(OtherKeysError::NotReplaced(error).into());
            }
            return Ok(None);
        }

        // The key files differ from the keys that the daemon has loaded, and only a restart can show which
        // are right. Save the loaded keys in case they are, unless an earlier call has done so.
        let saved = match &key_files.saved_in {
            Some(saved) => saved.clone(),
            None => {
                Quarantine::create(&self.home, own).map_err(OtherKeysError::NotPutBack)?.path().to_owned()
            }
        };
        key_files.saved_in = Some(saved.clone());
        Err(OtherKeysError::NeedsRestart { previous: saved }.into())
    }

    /// Quarantines the key files that a user has copied in, and writes the daemon's own keys again.
    fn put_keys_back(&self, own: &KeyRing) -> io::Result<Quarantine> {
        let mut quarantine = Quarantine::create(&self.home, own)?;
        quarantine.move_in(self.home.root_key())?;
        quarantine.move_in(self.home.maker_key())?;
        own.write(self.home.path())?;
        Ok(quarantine)
    }

    /// Returns whether the key ring of a backup belongs to this installation.
    pub(crate) fn is_own_key_ring(&self, keys: &KeyRing) -> bool {
        let own = self.keys();
        match own.changed() {
            None => own.has(keys),
            // The daemon's `maker.key` is wrong, so compare only the `root.key`s.
            Some(KeyFile::Maker) => own.is_related(keys),
            Some(KeyFile::Root) => false,
        }
    }

    /// Returns whether the data directory has no clusters, backups or API records that need its root keys.
    fn has_no_data(&self) -> bool {
        self.clusters.is_empty()
            && !self.backups.list(None).iter().any(|info| info.has_data())
            && !AwsApi::ALL.into_iter().any(|api| self.has_api_data(api))
    }

    /// Replaces the root keys of a data directory that no longer needs its own. Everything that was created
    /// under the previous keys is quarantined with them. The AWS APIs must be stopped.
    pub(crate) fn adopt_root_keys(
        &self,
        keys: &KeyRing,
        quarantine: &mut Quarantine,
    ) -> Result<(), ManagerError> {
        let _key_files = self.key_files.lock();
        Ok(self.switch_keys(keys, quarantine).map_err(OtherKeysError::NotReplaced)?)
    }

    /// Implements [`Self::adopt_root_keys`]. The caller must hold the lock `key_files`.
    fn switch_keys(&self, keys: &KeyRing, quarantine: &mut Quarantine) -> io::Result<()> {
        self.inventory().change(|inventory| {
            inventory.apis.clear();
            inventory.files.clear();
        });

        // Move the audit logs cluster by cluster. Their whole directory can't be moved, because the
        // quarantine may already have that directory, with the logs of a replaced cluster.
        let logs = fs::read_dir(self.home.audit()).into_iter().flatten().flatten().map(|log| log.path());
        for path in [self.home.backups(), self.home.authorities()].into_iter().chain(logs) {
            quarantine.move_in(path)?;
        }
        for api in AwsApi::ALL {
            quarantine.move_records(api)?;
        }
        self.home.prepare().map_err(io::Error::other)?;

        let keys = keys.clone().with_source(self.keys().source());
        if let Err(error) = keys.install(&self.home) {
            // Put the previous keys back, because one of the files may have been overwritten.
            self.keys().install(&self.home)?;
            return Err(error);
        }

        self.logs.switch_root_keys(keys.first_root());
        self.backups.clear();
        self.use_keys(keys);
        tracing::info!(
            "the data directory now uses the root keys of a backup; the previous keys are in {}",
            quarantine.path().display()
        );
        Ok(())
    }

    /// Makes the manager, the CAs and the backups use `keys`. No file is written.
    pub(crate) fn use_keys(&self, keys: KeyRing) {
        let keys = Arc::new(keys);
        self.authorities.switch_root_keys(&keys.roots());
        self.backups.set_keys(&keys);
        *self.keys.write() = keys;
    }
}
