//! Recreates missing or corrupt catalog entries from their archives. An entry holds a backup's properties.
//! Without one, an intact archive would be overlooked when the daemon recommends a backup to restore.

use std::time::SystemTime;

use strongroom_daemon_control::BackupInfo;
use strongroom_os::terminal::quoted_path;

use super::catalog::ID_PREFIX;
use super::creation::entry_from_archive;
use super::{Backups, opened_archive};

impl Backups {
    /// Writes an entry for each intact archive that has none, and warns about the other unlisted archives.
    pub(super) fn recover_lost_entries(&self) {
        let mut recovered = Vec::new();
        for id in self.catalog.unlisted_archives() {
            match self.rebuild_entry(id) {
                Some(info) => recovered.push(info),
                None => self.warn_about_unlisted_archive(id),
            }
        }

        // Each entry's number depends on the entries before it, so the oldest must be listed first.
        recovered.sort_by_cached_key(|info| self.creation_order(info));
        for info in recovered {
            self.relist(info);
        }
    }

    fn rebuild_entry(&self, id: &str) -> Option<BackupInfo> {
        // With etcd, don't rebuild anything, because only the list in etcd decides which backups exist.
        if !id.starts_with(ID_PREFIX) || self.uses_etcd() {
            return None;
        }

        let opened = opened_archive::open(self.open_local_archive(id)?, Some(&self.keys()), None).ok()?;
        let derived = entry_from_archive(&opened.archive, opened.bytes);

        // If the header has another ID than the file name, the archive is a copy of the backup with that ID.
        let source = if derived.id == id { None } else { Some(derived.id.clone()) };
        // The lost entry may have exempted the backup from expiration, so the new entry does, too.
        Some(BackupInfo { id: id.to_owned(), source, never_expires: true, ..derived })
    }

    /// Adds a rebuilt entry to the catalog. Its sequence number follows that of the last backup created
    /// before it.
    fn relist(&self, mut info: BackupInfo) {
        let order = self.creation_order(&info);
        let previous = self.list(None).into_iter().rfind(|listed| self.creation_order(listed) <= order);
        info.number = previous.map_or(0, |previous| previous.number + 1);

        let id = info.id.clone();
        match self.catalog.relist(info) {
            Ok(()) => tracing::warn!(
                "{id} was missing from the list of backups. It's listed again, and never expires"
            ),
            Err(error) => {
                tracing::warn!("{id} is missing from the list of backups, and can't be listed again: {error}")
            }
        }
    }

    fn warn_about_unlisted_archive(&self, id: &str) {
        let path = self.catalog.archives().path(id);
        tracing::warn!(
            "{} isn't in the list of backups: remove the file, or inspect it with `strongroom backup verify \
             --file {}`",
            path.display(),
            quoted_path(&path)
        );
    }

    /// Returns a sort key that is higher for later backups. An archive's header has only whole seconds, so
    /// the file's modification time breaks ties.
    fn creation_order(&self, info: &BackupInfo) -> (u64, Option<SystemTime>) {
        let metadata = self.catalog.archives().path(&info.id).metadata();
        (info.created, metadata.and_then(|metadata| metadata.modified()).ok())
    }
}
