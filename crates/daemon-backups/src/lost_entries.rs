//! Lists the images again whose entries are missing or damaged. Otherwise the advice after a loss would pass
//! over them.

use std::time::SystemTime;

use strongroom_daemon_control::BackupInfo;
use strongroom_os::terminal::quoted_path;

use super::creation::describe;
use super::{Backups, opened_archive};

impl Backups {
    /// Writes entries for the intact images that have none.
    pub(super) fn relist_images(&self) {
        let mut found = Vec::new();
        for id in self.catalogue.unlisted() {
            let Some(info) = self.entry_from_image(id) else {
                let path = self.catalogue.images().path(id);
                tracing::warn!(
                    "{} is in no list of backups: remove it, or inspect it with `strongroom backup verify --file {}`",
                    path.display(),
                    quoted_path(&path)
                );
                continue;
            };
            found.push(info);
        }

        found.sort_by_cached_key(|info| self.time_of(info));
        for mut info in found {
            let time = self.time_of(&info);
            let previous = self.list(None).into_iter().rfind(|listed| self.time_of(listed) <= time);
            info.number = previous.map_or(0, |previous| previous.number + 1);

            let id = info.id.clone();
            match self.catalogue.relist(info) {
                Ok(()) => tracing::warn!("{id} had lost its entry. It's listed again, and never expires"),
                Err(error) => tracing::warn!("{id} has lost its entry, and can't be listed again: {error}"),
            }
        }
    }

    fn entry_from_image(&self, id: &str) -> Option<BackupInfo> {
        // With etcd, the shared list decides which backups exist.
        if !id.starts_with("backup-") || self.home.store_settings().exists() {
            return None;
        }

        let opened = opened_archive::open(self.image_here(id)?, Some(&self.keys()), None).ok()?;
        let described = describe(&opened.image, opened.bytes);
        // A copy has the header of its source. The lost entry may have said to keep the backup.
        let source = Some(described.id.clone()).filter(|source| source != id);
        Some(BackupInfo { id: id.to_owned(), source, never_expires: true, ..described })
    }

    /// Returns a value that is higher for later backups. A header has only whole seconds.
    fn time_of(&self, info: &BackupInfo) -> (u64, Option<SystemTime>) {
        let file = self.catalogue.images().path(&info.id).metadata();
        (info.created, file.and_then(|file| file.modified()).ok())
    }
}
