//! Loads the root keys, and watches their files while the daemon runs. A user who is restoring a backup may
//! copy other keys over the files, and the daemon must then neither lose its own keys nor seal data with
//! wrong ones.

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
    have_changed: bool,
    /// The keys that a user has copied into the home directory, although the directory still needs its own.
    copied: Option<Arc<RootKeys>>,
    /// Where the daemon has saved its own keys, because it can't tell whether they are still needed.
    saved: Option<PathBuf>,
}

/// Reads the root keys at the daemon's start.
pub(super) fn open(home: &Home, source: &KeySource) -> Result<KeyRing, HomeError> {
    let keys = KeyRing::open(home, source)?;
    if keys.changed() != Some(KeyFile::Root) || !home.store_settings().exists() {
        return Ok(keys);
    }

    // The daemon can't use etcd with a changed root key, because finding anything there takes the first key.
    // The change is valid only if another machine has rotated the keys, and has published the key ring.
    let rotated = published_keys(home).and_then(|published| keys.rotated_elsewhere(home, &published));
    let rotated = rotated.ok_or_else(|| changed_key_error(home, &keys, KeyFile::Root))?;
    tracing::info!("the root keys are those of another machine's rotation");
    Ok(rotated)
}

/// If both files of the key ring are lost, returns `keys` together with the previous keys from etcd or from a
/// backup. Without the first key, the daemon would treat its audit logs as tampered with.
pub(super) fn recover_lost_ring(home: &Home, keys: &KeyRing, backups: &Backups) -> Option<KeyRing> {
    if KeyRing::is_saved(home) {
        return None;
    }

    let current = keys.pairs().next()?;
    let published = published_keys(home).and_then(|ring| KeyRing::published(current, &ring, keys.source()));
    published.or_else(|| backups.newest_key_ring()).map(|ring| keys.merged(&ring))
}

/// Saves the IDs of the root keys in the home directory, unless the keys are wrong. If the directory has no
/// IDs yet, only its data can show that they are wrong, which `needs_other_keys` checks.
pub(super) fn save_key_ids(home: &Home, keys: &KeyRing, needs_other_keys: impl FnOnce() -> bool) {
    if let Some(file) = keys.changed() {
        tracing::error!("{}", changed_key_error(home, keys, file));
    } else if (KeyRing::is_saved(home) || !needs_other_keys())
        && let Err(error) = keys.save(home)
    {
        tracing::warn!("the key ring can't be written, and the next start retries: {error}");
    }
}

/// Returns the error for a key that differs from the one that the home directory was used with.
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

    /// Returns the key that differs from the one that the home directory was used with, if any, and its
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

    /// Checks that new data may be sealed: the root keys are this home directory's, and no other machine has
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
    /// - If all clusters are unavailable, the new keys may be the right ones. The next start uses them.
    ///
    /// Unless `at_once` is set, the daemon reacts only on the next call, in case the user is still copying.
    pub(crate) fn follow_key_files(&self, at_once: bool) -> Result<Option<Arc<RootKeys>>, ManagerError> {
        let mut key_files = self.key_files.lock();
        let own = self.keys();
        if own.source().is_external() {
            return Ok(None);
        }

        let found = RootKeys::load(&self.home);
        if own.changed() == Some(KeyFile::Maker) {
            // The daemon has loaded a wrong `maker.key`, and an operator may have put the right one back.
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
            key_files.have_changed = false;
            return Ok(key_files.copied.clone());
        }

        let had_changed = std::mem::replace(&mut key_files.have_changed, true);
        if !(at_once || had_changed) || !self.has_home() {
            return Ok(None);
        }
        self.handle_replaced_keys(&mut key_files, &own, found)
    }

    /// Reacts to key files that no longer have the daemon's `own` keys, as [`Self::follow_key_files`]
    /// describes.
    fn handle_replaced_keys(
        &self,
        key_files: &mut KeyFiles,
        own: &KeyRing,
        found: Result<RootKeys, HomeError>,
    ) -> Result<Option<Arc<RootKeys>>, ManagerError> {
        let is_used =
            self.clusters.has_any_served() || self.stores().is_some() || self.home.has_aws_records();
        if is_used && own.changed().is_none() {
            let quarantine = self.put_keys_back(own).map_err(OtherKeysError::NotPutBack)?;
            tracing::warn!(
                "somebody replaced root.key or maker.key, but the clusters need the former ones. The daemon has put them back. The \
                 others are in {}: restore a backup with  --keys {}",
                quarantine.path().display(),
                strongroom_os::terminal::quoted_path(quarantine.path())
            );
            key_files.copied = found.ok().map(Arc::new);
            return Ok(key_files.copied.clone());
        }

        let found = found?;
        if !is_used && own.changed().is_none() && self.needs_no_keys() {
            let mut quarantine = Quarantine::create(&self.home, own).map_err(OtherKeysError::NotReplaced)?;
            if let Err(error) = self.switch_keys(&KeyRing::new(Arc::new(found), &[]), &mut quarantine) {
                quarantine.undo();
                return Err(OtherKeysError::NotReplaced(error).into());
            }
            return Ok(None);
        }

        // Only a restart can show which keys are right. Until then, keep one copy of the daemon's keys.
        let saved = match &key_files.saved {
            Some(saved) => saved.clone(),
            None => {
                Quarantine::create(&self.home, own).map_err(OtherKeysError::NotPutBack)?.path().to_owned()
            }
        };
        key_files.saved = Some(saved.clone());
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

    /// Returns whether the keys of a backup are those of this installation.
    pub(crate) fn is_own_key_ring(&self, keys: &KeyRing) -> bool {
        let own = self.keys();
        match own.changed() {
            None => own.has(keys),
            Some(KeyFile::Maker) => own.is_related(keys),
            Some(KeyFile::Root) => false,
        }
    }

    /// Returns whether nothing of value needs the root keys of this home directory.
    fn needs_no_keys(&self) -> bool {
        self.clusters.is_empty()
            && !self.backups.list(None).iter().any(|info| info.has_data())
            && !AwsApi::ALL.into_iter().any(|api| self.has_api_data(api))
    }

    /// Replaces the root keys of a home directory that no longer needs its own. Everything that was created
    /// under the previous keys is quarantined with them. The AWS APIs must be stopped.
    pub(crate) fn adopt(&self, keys: &KeyRing, quarantine: &mut Quarantine) -> Result<(), ManagerError> {
        let _key_files = self.key_files.lock();
        Ok(self.switch_keys(keys, quarantine).map_err(OtherKeysError::NotReplaced)?)
    }

    fn switch_keys(&self, keys: &KeyRing, quarantine: &mut Quarantine) -> io::Result<()> {
        self.inventory().change(|inventory| {
            inventory.apis.clear();
            inventory.files.clear();
        });

        // Move the audit logs cluster by cluster, because the quarantine may already have a replaced
        // cluster's logs.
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
            self.keys().install(&self.home)?;
            return Err(error);
        }

        self.logs.switch_root_keys(keys.first_root());
        self.backups.clear();
        self.use_keys(keys);
        tracing::info!(
            "the home directory has the root keys of a backup now; the former ones are in {}",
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
