//! The files of the root keys while the daemon runs. Somebody who restores a backup may copy other keys over
//! them.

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

/// What the daemon knows of the files.
#[derive(Default)]
pub(crate) struct KeyFiles {
    /// Whether the last look found other keys. Somebody may not have copied both yet.
    have_changed: bool,
    /// The keys that somebody copied into the home directory although it needs its own.
    copied: Option<Arc<RootKeys>>,
    /// Where the daemon has saved its own keys, because nobody knows whether they are still needed.
    saved: Option<PathBuf>,
}

/// Reads the root keys at the daemon's start.
pub(super) fn open(home: &Home, source: &KeySource) -> Result<KeyRing, HomeError> {
    let keys = KeyRing::open(home, source)?;
    if keys.changed() != Some(KeyFile::Root) || !home.store_settings().exists() {
        return Ok(keys);
    }
    // Without the first key, nothing else in etcd can even be found.
    let rotated = published_keys(home).and_then(|published| keys.rotated_elsewhere(home, &published));
    let rotated = rotated.ok_or_else(|| changed(home, &keys, KeyFile::Root))?;
    tracing::info!("the root keys are those of another machine's rotation");
    Ok(rotated)
}

/// Returns the keys with the former ones from etcd or from a backup, if both files of the key ring are lost.
/// Without the first key, the daemon would take its audit logs for altered.
pub(super) fn with_lost_ring(home: &Home, keys: &KeyRing, backups: &Backups) -> Option<KeyRing> {
    if KeyRing::is_saved(home) {
        return None;
    }
    let present = keys.pairs().next()?;
    let published = published_keys(home).and_then(|ring| KeyRing::published(present, &ring, keys.source()));
    published.or_else(|| backups.newest_key_ring()).map(|ring| keys.merged(&ring))
}

/// Stores the ids of the keys, unless the keys are wrong. In a home directory without ids, only its data can
/// tell that.
pub(super) fn remember(home: &Home, keys: &KeyRing, needs_others: impl FnOnce() -> bool) {
    if let Some(file) = keys.changed() {
        tracing::error!("{}", changed(home, keys, file));
    } else if (KeyRing::is_saved(home) || !needs_others())
        && let Err(error) = keys.save(home)
    {
        tracing::warn!("the key ring can't be written, and the next start retries: {error}");
    }
}

/// Returns the error for a key that isn't the one that the home directory was used with.
fn changed(home: &Home, keys: &KeyRing, file: KeyFile) -> HomeError {
    let path = file.path(home);
    match keys.source() {
        KeySource::Files => HomeError::RootKey { path, problem: KeyFileError::Changed },
        source => {
            let path = path.file_name().unwrap_or_default().into();
            HomeError::RootKey { path, problem: KeyFileError::ChangedIn(source.to_string()) }
        }
    }
}

pub(crate) fn parse_key_copies(keys: &KeyCopies) -> Result<RootKeys, OtherKeysError> {
    RootKeys::from_copies(&keys.root, &keys.maker)
}

impl ClusterManager {
    /// Returns where the root keys come from.
    pub(crate) fn key_source(&self) -> KeySource {
        self.keys().source().clone()
    }

    /// Returns the key that isn't the one that the home directory was used with, and its error.
    pub(crate) fn changed_key(&self) -> Option<(KeyFile, HomeError)> {
        let keys = self.keys();
        keys.changed().map(|file| (file, changed(&self.home, &keys, file)))
    }

    /// Fails if `root.key` was changed, because nothing may be sealed under it.
    pub(crate) fn check_root_key(&self) -> Result<(), HomeError> {
        let keys = self.keys();
        match keys.changed() {
            Some(KeyFile::Root) => Err(changed(&self.home, &keys, KeyFile::Root)),
            _ => Ok(()),
        }
    }

    /// Returns whether another machine had rotated the root keys when etcd last answered.
    pub(crate) fn has_outdated_keys(&self) -> bool {
        self.stores().is_some_and(|stores| stores.are_outdated(&self.keys()))
    }

    /// Fails unless the root keys are right, and the present ones of all machines.
    pub(crate) fn check_sealing(&self) -> Result<(), ManagerError> {
        self.check_root_key()?;
        if let Some(stores) = self.stores() {
            stores.read_keys()?;
        }
        if self.has_outdated_keys() { Err(OutdatedKeysError.into()) } else { Ok(()) }
    }

    /// Looks whether somebody has replaced the files of the root keys since the daemon read them.
    ///
    /// - If a cluster works, it needs the daemon's keys, so the daemon puts them back. The copied keys are
    ///   returned, for reading backups.
    /// - If nothing needs keys, the daemon uses the new ones from now on.
    /// - If there are only clusters that can't be served, the new keys may be the right ones: the next start
    ///   uses them.
    ///
    /// Unless `at_once` is set, it waits for the next call before it changes anything.
    pub(crate) fn follow_key_files(&self, at_once: bool) -> Result<Option<Arc<RootKeys>>, ManagerError> {
        let mut key_files = self.key_files.lock();
        let own = self.keys();
        if own.source().is_external() {
            return Ok(None);
        }
        let found = RootKeys::load(&self.home);
        if own.changed() == Some(KeyFile::Maker) {
            // The daemon's key is the wrong one, and an operator may have put the right one back.
            let found = found.and_then(|_| KeyRing::read(&self.home, own.source())).ok();
            let is_right = |keys: &KeyRing| keys.changed().is_none() && keys.is_related(&own);
            if let Some(keys) = found.filter(is_right) {
                self.use_keys(keys);
            }
            return Ok(None);
        }
        if found.as_ref().is_ok_and(|found| found.is_same(&own)) {
            key_files.have_changed = false;
            return Ok(key_files.copied.clone());
        }
        let were_changed = std::mem::replace(&mut key_files.have_changed, true);
        if !(at_once || were_changed) || !self.has_home() {
            return Ok(None);
        }
        let is_used =
            self.clusters.has_any_served() || self.stores().is_some() || self.home.has_aws_records();
        if is_used && own.changed().is_none() {
            let directory = self.put_keys_back(&own).map_err(OtherKeysError::NotPutBack)?;
            tracing::warn!(
                "somebody replaced root.key or maker.key, but the clusters need the former ones. The daemon has put them back. The \
                 others are in {}: restore a backup with  --keys {}",
                directory.path().display(),
                strongroom_os::terminal::quoted_path(directory.path())
            );
            key_files.copied = found.ok().map(Arc::new);
            return Ok(key_files.copied.clone());
        }
        let found = found?;
        if !is_used && own.changed().is_none() && self.needs_no_keys() {
            let mut quarantine = Quarantine::create(&self.home, &own).map_err(OtherKeysError::NotReplaced)?;
            let adopted = self.switch_keys(&KeyRing::new(Arc::new(found), &[]), &mut quarantine);
            adopted.inspect_err(|_| quarantine.undo()).map_err(OtherKeysError::NotReplaced)?;
            return Ok(None);
        }
        let saved = match &key_files.saved {
            Some(saved) => saved.clone(),
            None => {
                Quarantine::create(&self.home, &own).map_err(OtherKeysError::NotPutBack)?.path().to_owned()
            }
        };
        key_files.saved = Some(saved.clone());
        Err(OtherKeysError::NeedsRestart { former: saved }.into())
    }

    /// Moves the files away, and writes those of the daemon's own keys.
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

    /// Replaces the root keys of a home directory that needs none. What was made under the former ones is
    /// moved away with them. The AWS APIs must be stopped.
    pub(crate) fn adopt(&self, keys: &KeyRing, quarantine: &mut Quarantine) -> Result<(), ManagerError> {
        let _key_files = self.key_files.lock();
        Ok(self.switch_keys(keys, quarantine).map_err(OtherKeysError::NotReplaced)?)
    }

    fn switch_keys(&self, keys: &KeyRing, quarantine: &mut Quarantine) -> io::Result<()> {
        self.inventory().change(|inventory| {
            inventory.apis.clear();
            inventory.files.clear();
        });

        // The logs of a former cluster may be in the folder already.
        let logs = fs::read_dir(self.home.audit()).into_iter().flatten().flatten().map(|log| log.path());
        for path in [self.home.backups(), self.home.authorities()].into_iter().chain(logs) {
            quarantine.move_in(path)?;
        }
        AwsApi::ALL.into_iter().try_for_each(|api| quarantine.move_records(api))?;
        self.home.prepare().map_err(io::Error::other)?;
        let keys = keys.clone().with_source(self.keys().source());
        if let Err(error) = keys.install(&self.home) {
            self.keys().install(&self.home)?;
            return Err(error);
        }
        self.logs.switch_root_keys(keys.first_root());
        self.backups.forget_all();
        self.use_keys(keys);
        tracing::info!(
            "the home directory has the root keys of a backup now; the former ones are in {}",
            quarantine.path().display()
        );
        Ok(())
    }

    pub(crate) fn use_keys(&self, keys: KeyRing) {
        let keys = Arc::new(keys);
        self.authorities.switch_root_keys(&keys.roots());
        self.backups.set_keys(&keys);
        *self.keys.write() = keys;
    }
}
