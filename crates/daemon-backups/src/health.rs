//! Finds damaged images before somebody needs them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use strongroom_cluster::ClusterError;
use strongroom_daemon_control::{BackupInfo, BackupState, Part};
use strongroom_daemon_home::files::FileError;
use strongroom_model::SECONDS_PER_DAY;
use strongroom_os::files::{self, Stamp};

use super::{BackupError, Backups, ImageFile, lineage};

/// How long a check of an unchanged image holds.
const RECHECK: Duration = Duration::from_secs(SECONDS_PER_DAY);
/// How long one round goes on to further images. With a round each second, checks take little of a core.
const ROUND: Duration = Duration::from_millis(20);

/// The last check of an image.
pub(super) struct Check {
    at: Instant,
    file: Option<Stamp>,
    verdict: Verdict,
}

#[derive(Clone, PartialEq, Eq)]
enum Verdict {
    Intact,
    /// It may be intact, but the daemon lacks its root keys.
    OtherKeys,
    Damaged(String),
}

impl Backups {
    /// Checks some images that have changed, or weren't checked for a day, the newest first. In a bucket it
    /// checks only the newest backup of each cluster, because downloads cost money.
    pub fn check_images(&self) -> Result<(), BackupError> {
        let began = Instant::now();
        let images = self.catalogue.images();
        let all = self.list(None);
        let ids: BTreeSet<_> = all.iter().map(|info| &info.id).collect();
        self.checks.lock().retain(|id, _| ids.contains(id));
        let mut seen = BTreeSet::new();
        let mut outcome = Ok(());
        for info in all.iter().rev().filter(|info| info.state != BackupState::PendingDeletion) {
            let is_newest =
                info.state == BackupState::Ready && seen.insert((&info.cluster, info.parts.is_installation));
            let file = self.stamp(&info.id);
            let is_remote = file.is_none() && images.has_bucket();
            let is_current = |check: &Check| check.at.elapsed() < RECHECK && check.file == file;
            if self.checks.lock().get(&info.id).is_some_and(is_current)
                || images.is_missing(&info.id)
                || (is_remote && !is_newest)
            {
                continue;
            }
            if let Err(error) = self.intact_image(&info.id)
                && verdict(&error).is_none()
                && is_remote
            {
                outcome = Err(error);
            }
            if began.elapsed() > ROUND {
                break;
            }
        }
        outcome
    }

    /// Returns whether the last check of an image has failed. That no longer counts once a missing file is
    /// back, as after a disk was mounted again.
    pub(super) fn is_damaged(&self, id: &str) -> bool {
        let failed = self
            .checks
            .lock()
            .get(id)
            .filter(|check| matches!(check.verdict, Verdict::Damaged(_)))
            .map(|check| check.file);
        failed.is_some_and(|file| file.is_some() || self.stamp(id).is_none())
    }

    /// Returns the id and the damage of each damaged backup, the oldest first.
    pub fn damaged(&self) -> Vec<(String, String)> {
        let all = self.list(None).into_iter().filter(|info| info.state == BackupState::Damaged);
        let checks = self.checks.lock();
        let damage = |info: Arc<BackupInfo>| match &checks.get(&info.id)?.verdict {
            Verdict::Damaged(damage) => Some((info.id.clone(), damage.clone())),
            Verdict::Intact | Verdict::OtherKeys => None,
        };
        all.filter_map(damage).collect()
    }

    /// Returns how many backups need root keys that the daemon lacks, and the first backup of the
    /// installation after them, which has the former keys.
    pub fn under_other_keys(&self) -> (usize, Option<String>) {
        let mut all = self.list(None);
        all.retain(|info| info.state == BackupState::Ready);
        let checks = self.checks.lock();
        let needs_keys = |info: &Arc<BackupInfo>| {
            checks.get(&info.id).is_some_and(|check| check.verdict == Verdict::OtherKeys)
        };
        let mut later = all.rsplit(needs_keys).next().into_iter().flatten();
        let next = later.find(|info| info.parts.is_installation && info.source.is_none());
        (all.iter().filter(|info| needs_keys(info)).count(), next.map(|info| info.id.clone()))
    }

    /// Returns the newest backup that contains a part. It checks an image that is here, unless it has
    /// already.
    pub fn newest_with(&self, part: &Part) -> Option<Arc<BackupInfo>> {
        let all = self.list(None);
        match part {
            Part::Cluster(name) => {
                let inventory = self.inventory.get();
                self.first_usable(lineage::backups_of(&all, name, inventory.serial(name)))
            }
            Part::Api(api) => self.first_usable(all.iter().rev().filter(|info| info.has_api(api.name()))),
            Part::Files => self.first_usable(
                all.iter().rev().filter(|info| info.parts.is_installation && info.parts.missing.is_empty()),
            ),
        }
    }

    /// Returns the newest backup of the installation that doesn't lack the file with this name.
    pub fn newest_with_file(&self, name: &str) -> Option<Arc<BackupInfo>> {
        self.first_usable(lineage::backups_with_file(&self.list(None), name))
    }

    fn first_usable<'a>(
        &self,
        mut backups: impl Iterator<Item = &'a Arc<BackupInfo>>,
    ) -> Option<Arc<BackupInfo>> {
        let is_usable = |id: &str| {
            let file = self.stamp(id);
            let known = self
                .checks
                .lock()
                .get(id)
                .filter(|check| check.file == file)
                .map(|check| check.verdict == Verdict::Intact);
            known.unwrap_or_else(|| match file {
                None => self.catalogue.images().has_bucket() || self.catalogue.images().is_missing(id),
                Some(_) => self.intact_image(id).is_ok(),
            })
        };
        backups.find(|info| info.state == BackupState::Ready && is_usable(&info.id)).cloned()
    }

    /// Returns whether the oldest image here was made under root keys that the daemon doesn't have.
    pub fn needs_other_keys(&self) -> bool {
        let oldest = self.catalogue.list().into_iter().find_map(|info| self.image_here(&info.id));
        let checked = oldest.map(|mut image| self.authenticate(&mut image));
        matches!(checked, Some(Err(BackupError::Image(ClusterError::OtherBackupKeys))))
    }

    /// Passes the image of a backup to `verify`, and remembers whether it's damaged.
    pub(super) fn checking<T>(
        &self,
        id: &str,
        verify: impl FnOnce(ImageFile) -> Result<T, BackupError>,
    ) -> Result<T, BackupError> {
        let file = self.stamp(id);
        let outcome = self.catalogue.image(id).and_then(verify);
        let found = match &outcome {
            Ok(_) => Some(Verdict::Intact),
            // With a changed key the image isn't at fault, and nobody should delete it.
            Err(error) => verdict(error).filter(|_| self.keys().changed().is_none()),
        };
        let Some(verdict) = found else { return outcome };
        if let Verdict::Damaged(damage) = &verdict {
            tracing::error!("{id} is damaged: {damage}");
        }
        self.checks.lock().insert(id.to_owned(), Check { at: Instant::now(), file, verdict });
        outcome
    }

    fn stamp(&self, id: &str) -> Option<Stamp> {
        files::stamp(&self.catalogue.images().path(id)).ok()
    }
}

/// Returns what an error says about the image. An unreachable bucket or a lack of descriptors says nothing.
fn verdict(error: &BackupError) -> Option<Verdict> {
    let is_damage = match error {
        BackupError::Image(ClusterError::OtherBackupKeys) => return Some(Verdict::OtherKeys),
        BackupError::Image(_) | BackupError::NoImage { .. } => true,
        BackupError::Bucket(error) => error.is_not_found(),
        BackupError::File(FileError::Read { error, .. }) => {
            error.raw_os_error().is_none() || files::is_device_error(error) || files::is_access_denied(error)
        }
        _ => false,
    };
    is_damage.then(|| Verdict::Damaged(error.to_string()))
}
