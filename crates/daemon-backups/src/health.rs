//! Checks archives in the background, so that corruption is found before a restore needs them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use strongroom_cluster::ClusterError;
use strongroom_daemon_control::{BackupInfo, BackupState, Part};
use strongroom_daemon_home::files::FileError;
use strongroom_model::SECONDS_PER_DAY;
use strongroom_os::files::{self, Stamp};

use super::{ArchiveFile, BackupError, Backups, lineage};

/// The time after which an unchanged archive is checked again.
const RECHECK_INTERVAL: Duration = Duration::from_secs(SECONDS_PER_DAY);
/// The time budget of one round of checks. Once it's used up, the round starts no further check. With one
/// round per second, the checks use only a small share of a CPU core.
const MAX_ROUND_DURATION: Duration = Duration::from_millis(20);

/// The result of the most recent check of an archive.
pub(super) struct ArchiveCheck {
    checked_at: Instant,
    /// The value that shows whether the archive's file has changed since; `None` if there was no local file.
    stamp: Option<Stamp>,
    verdict: Verdict,
}

#[derive(Clone, PartialEq, Eq)]
enum Verdict {
    Intact,
    /// The archive may be intact, but the daemon doesn't have the root keys that open it.
    OtherKeys,
    /// The archive is corrupt or missing. The string is the error message.
    Corrupt(String),
}

impl Backups {
    /// Runs one round of checks, newest backup first. Checks the archives that have changed, or weren't
    /// checked for a day. In a bucket, only each cluster's newest archive is checked, because downloads cost
    /// money.
    ///
    /// # Errors
    ///
    /// Fails if an archive can't be downloaded from the bucket. A corrupt archive isn't an error here, and is
    /// reported by [`Self::damaged`].
    pub fn check_archives(&self) -> Result<(), BackupError> {
        let started = Instant::now();
        let archives = self.catalog.archives();
        let backups = self.list(None);

        // Evict the results for backups that no longer exist.
        let ids: BTreeSet<_> = backups.iter().map(|info| &info.id).collect();
        self.checks.lock().retain(|id, _| ids.contains(id));

        // Of the archives in the bucket, only the newest of each series is checked. Each cluster name has two
        // series: the backups of that cluster alone, and the backups of the whole installation.
        let mut seen_series = BTreeSet::new();
        let mut result = Ok(());
        for info in backups.iter().rev().filter(|info| info.state != BackupState::PendingDeletion) {
            let is_newest = info.state == BackupState::Ready
                && seen_series.insert((&info.cluster, info.parts.is_installation));
            let stamp = self.stamp(&info.id);
            let is_in_bucket = stamp.is_none() && archives.has_bucket();
            if self.has_recent_check(&info.id, stamp)
                || archives.is_only_on_other_machines(&info.id)
                || (is_in_bucket && !is_newest)
            {
                continue;
            }

            // `open_intact` records whether the archive is intact. Return only errors that say nothing about
            // the archive, because they mean that the bucket itself is failing.
            if let Err(error) = self.open_intact(&info.id)
                && Verdict::from_error(&error).is_none()
                && is_in_bucket
            {
                result = Err(error);
            }

            if started.elapsed() > MAX_ROUND_DURATION {
                break;
            }
        }
        result
    }

    /// Returns whether an archive was checked within [`RECHECK_INTERVAL`], and its file hasn't changed since.
    fn has_recent_check(&self, id: &str, stamp: Option<Stamp>) -> bool {
        let checks = self.checks.lock();
        checks
            .get(id)
            .is_some_and(|check| check.checked_at.elapsed() < RECHECK_INTERVAL && check.stamp == stamp)
    }

    /// Returns whether the most recent check found an archive corrupt or missing. A missing archive no longer
    /// counts once its file is back, for example after a disk was mounted again.
    pub(super) fn is_corrupt(&self, id: &str) -> bool {
        let had_file = match self.checks.lock().get(id) {
            Some(ArchiveCheck { verdict: Verdict::Corrupt(_), stamp, .. }) => stamp.is_some(),
            _ => return false,
        };
        had_file || self.stamp(id).is_none()
    }

    /// Returns the ID and the error message of each corrupt backup, oldest first.
    pub fn damaged(&self) -> Vec<(String, String)> {
        let backups = self.list(None);
        let checks = self.checks.lock();

        let mut corrupt = Vec::new();
        for info in backups.iter().filter(|info| info.state == BackupState::Damaged) {
            if let Some(ArchiveCheck { verdict: Verdict::Corrupt(message), .. }) = checks.get(&info.id) {
                corrupt.push((info.id.clone(), message.clone()));
            }
        }
        corrupt
    }

    /// Returns how many backups were created under root keys that the daemon doesn't have. Also returns the
    /// ID of the first whole-installation backup that follows them. That backup contains the missing keys, as
    /// previous keys in its key ring.
    pub fn count_under_other_keys(&self) -> (usize, Option<String>) {
        let mut backups = self.list(None);
        backups.retain(|info| info.state == BackupState::Ready);
        let checks = self.checks.lock();

        let mut count = 0;
        let mut next_installation_backup = None;
        for info in &backups {
            if checks.get(&info.id).is_some_and(|check| check.verdict == Verdict::OtherKeys) {
                count += 1;
                next_installation_backup = None;
            } else if info.parts.is_installation && info.source.is_none() {
                next_installation_backup.get_or_insert(info);
            }
        }
        (count, next_installation_backup.map(|info| info.id.clone()))
    }

    /// Returns the newest usable backup that contains `part`: a cluster, an AWS API's records, or the
    /// configuration files. Verifies local archives that have changed or haven't been checked yet.
    pub fn newest_with(&self, part: &Part) -> Option<Arc<BackupInfo>> {
        let backups = self.list(None);
        let newest_first = backups.iter().rev();

        match part {
            Part::Cluster(name) => {
                let inventory = self.inventory.get();
                self.first_usable(lineage::backups_with_cluster(&backups, name, inventory.serial(name)))
            }
            Part::Api(api) => self.first_usable(newest_first.filter(|info| info.has_api(api.name()))),
            Part::Files => self.first_usable(
                newest_first.filter(|info| info.parts.is_installation && info.parts.missing.is_empty()),
            ),
        }
    }

    /// Returns the newest usable whole-installation backup that doesn't list the named file as missing.
    pub fn newest_with_file(&self, name: &str) -> Option<Arc<BackupInfo>> {
        self.first_usable(lineage::backups_with_file(&self.list(None), name))
    }

    fn first_usable<'a>(
        &self,
        mut backups: impl Iterator<Item = &'a Arc<BackupInfo>>,
    ) -> Option<Arc<BackupInfo>> {
        backups.find(|info| info.state == BackupState::Ready && self.is_usable(&info.id)).cloned()
    }

    /// Returns whether an archive can be restored, as far as this can be known without a download.
    fn is_usable(&self, id: &str) -> bool {
        let stamp = self.stamp(id);
        if let Some(check) = self.checks.lock().get(id)
            && check.stamp == stamp
        {
            return check.verdict == Verdict::Intact;
        }

        if stamp.is_some() {
            return self.open_intact(id).is_ok();
        }

        // An unchecked archive in the bucket or on another machine is assumed to be intact.
        let archives = self.catalog.archives();
        archives.has_bucket() || archives.is_only_on_other_machines(id)
    }

    /// Returns whether the oldest local archive was created under root keys that the daemon doesn't have.
    pub fn needs_other_keys(&self) -> bool {
        let oldest = self.catalog.list().iter().find_map(|info| self.open_local_archive(&info.id));
        let Some(mut oldest) = oldest else {
            return false;
        };
        matches!(self.authenticate(&mut oldest), Err(BackupError::Archive(ClusterError::OtherBackupKeys)))
    }

    /// Opens a backup's archive and passes it to `verify`. Records the outcome as the archive's latest check.
    pub(super) fn verify_and_record<T>(
        &self,
        id: &str,
        verify: impl FnOnce(ArchiveFile) -> Result<T, BackupError>,
    ) -> Result<T, BackupError> {
        let stamp = self.stamp(id);
        let result = self.catalog.open_archive(id).and_then(verify);

        let verdict = match &result {
            Ok(_) => Some(Verdict::Intact),
            // If a root key file has changed, record nothing. The archive may be intact, and reporting it as
            // corrupt could lead a user to delete it.
            Err(_) if self.keys().changed().is_some() => None,
            Err(error) => Verdict::from_error(error),
        };
        let Some(verdict) = verdict else { return result };

        if let Verdict::Corrupt(message) = &verdict {
            tracing::error!("{id} is damaged: {message}");
        }
        self.checks.lock().insert(id.to_owned(), ArchiveCheck { checked_at: Instant::now(), stamp, verdict });
        result
    }

    /// Returns the stamp of an archive's local file, or `None` if there is no such file.
    fn stamp(&self, id: &str) -> Option<Stamp> {
        files::stamp(&self.catalog.archives().path(id)).ok()
    }
}

impl Verdict {
    /// Returns what an error proves about an archive. Returns `None` for errors that prove nothing, such as
    /// an unreachable bucket or a shortage of file descriptors.
    fn from_error(error: &BackupError) -> Option<Self> {
        let is_corrupt = match error {
            BackupError::Archive(ClusterError::OtherBackupKeys) => return Some(Self::OtherKeys),
            BackupError::Archive(_) | BackupError::ArchiveMissing { .. } => true,
            BackupError::Bucket(error) => error.is_not_found(),
            // An error without an OS code means that the path isn't a regular file.
            BackupError::File(FileError::Read { error, .. }) => {
                error.raw_os_error().is_none()
                    || files::is_device_error(error)
                    || files::is_access_denied(error)
            }
            _ => false,
        };
        if is_corrupt { Some(Self::Corrupt(error.to_string())) } else { None }
    }
}
