//! Loads and saves `inventory.json`, and rebuilds the file if it's lost. The file stores the [`Inventory`]:
//! the clusters, AWS API records and files that a data directory must have.

use std::fs;
use std::path::PathBuf;

use parking_lot::Mutex;
use strongroom_os::files::read_regular;

use crate::{Home, Inventory, ListedFile, files};

/// The file that early builds of version 0.5 wrote instead of `inventory.json`.
const LEGACY_FILE: &str = "clusters.json";
/// The first format in which a data directory always has `inventory.json` or [`LEGACY_FILE`].
const FIRST_FORMAT_WITH_INVENTORY: u32 = 5;

/// The inventory of a data directory, kept in memory and saved after each change. Callers must not remove an
/// entry just because its data is missing, but only when that data is deleted on purpose.
pub struct InventoryFile {
    home: Home,
    state: Mutex<State>,
}

struct State {
    inventory: Inventory,
    /// False while the file on disk needs to be rewritten.
    is_saved: bool,
}

impl InventoryFile {
    /// Creates an empty inventory. [`Self::load`] reads the file.
    pub fn new(home: &Home) -> Self {
        Self {
            home: home.clone(),
            state: Mutex::new(State { inventory: Inventory::default(), is_saved: true }),
        }
    }

    /// Reads the file. If it's missing or corrupt, rebuilds the inventory from the legacy file and from the
    /// result of `from_backups`.
    ///
    /// Call this before [`Home::raise_format`]. Only the old format number shows whether the file is missing
    /// because of an upgrade, or because it was lost.
    pub fn load(&self, from_backups: impl FnOnce() -> Inventory) {
        match self.read() {
            Some(inventory) => self.state.lock().inventory = inventory,
            None => self.rebuild(from_backups),
        }

        // Remove the legacy file, if there is one, but only once its content is safe in the new file.
        if self.state.lock().is_saved {
            let _ = fs::remove_file(self.legacy_path());
        }
    }

    fn rebuild(&self, from_backups: impl FnOnce() -> Inventory) {
        let legacy_path = self.legacy_path();
        let legacy_content = read_regular(&legacy_path, Inventory::MAX_FILE_MIB).unwrap_or_default();
        let uses_etcd = self.home.store_settings().exists();
        let mut rebuilt = Inventory::parse_legacy(&legacy_content, uses_etcd);
        rebuilt.extend(from_backups());

        // Flag the inventory as rebuilt only after a loss. A corrupt file is always a loss, but a missing
        // file is normal in an unused data directory, or in one from an older version.
        let is_upgrade = legacy_path.exists()
            || self.home.format().is_ok_and(|format| format < FIRST_FORMAT_WITH_INVENTORY);
        let is_used = rebuilt != Inventory::default() || self.home.has_clusters();
        let is_corrupt = self.path().exists();
        rebuilt.is_rebuilt = is_corrupt || (is_used && !is_upgrade);

        // In a used data directory, force a write even if the inventory is empty. Otherwise, after a crash,
        // the next start would find the new format without an inventory, and would report a loss.
        self.state.lock().is_saved = !is_used;
        self.change(|inventory| *inventory = rebuilt);
    }

    /// Returns whether the inventory on disk lists `file`. Also returns true if that inventory is corrupt.
    pub fn may_list(&self, file: ListedFile) -> bool {
        let Ok(content) = read_regular(&self.path(), Inventory::MAX_FILE_MIB) else { return false };
        Inventory::parse(&content).is_none_or(|inventory| inventory.files.contains(&file))
    }

    /// Returns the path of `inventory.json`.
    pub fn path(&self) -> PathBuf {
        self.home.path().join(Inventory::FILE)
    }

    /// Returns a copy of the current inventory.
    pub fn get(&self) -> Inventory {
        self.state.lock().inventory.clone()
    }

    /// Applies `change`, and saves the inventory if it differs from the file. A full disk must not stop the
    /// clusters, so a write error is only logged, and the next call retries the write.
    pub fn change<T>(&self, change: impl FnOnce(&mut Inventory) -> T) -> T {
        let mut state = self.state.lock();
        let before = state.inventory.clone();
        let result = change(&mut state.inventory);
        if state.is_saved && state.inventory == before {
            return result;
        }

        let saved = files::replace(&self.path(), &state.inventory.to_file(), files::PRIVATE);
        // Log only the first of several consecutive failures.
        if state.is_saved
            && let Err(error) = &saved
        {
            tracing::warn!("{} can't be written; the daemon will retry: {error}", self.path().display());
        }
        state.is_saved = saved.is_ok();
        result
    }

    /// Declares a rebuilt inventory complete, which ends the warning about its loss.
    pub fn confirm(&self) {
        self.change(|inventory| inventory.is_rebuilt = false);
        self.repair();
    }

    /// Rewrites the file if it was corrupted, removed or replaced while the daemon ran.
    pub fn repair(&self) {
        let mut state = self.state.lock();
        // A missing file counts as an empty inventory, because an unused data directory needs no file.
        state.is_saved &= self.read().unwrap_or_default() == state.inventory;
        drop(state);

        // An empty change writes the file if `is_saved` is false.
        self.change(|_| ());
    }

    fn read(&self) -> Option<Inventory> {
        Inventory::parse(&read_regular(&self.path(), Inventory::MAX_FILE_MIB).ok()?)
    }

    fn legacy_path(&self) -> PathBuf {
        self.home.path().join(LEGACY_FILE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::AwsApi;

    fn with_kms() -> Inventory {
        Inventory { apis: [AwsApi::Kms].into(), ..Inventory::default() }
    }

    fn loaded(home: &Home) -> InventoryFile {
        let file = InventoryFile::new(home);
        file.load(with_kms);
        file
    }

    #[test]
    fn change_is_written_once_the_directory_works() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("home"));
        let file = InventoryFile::new(&home);
        file.change(|inventory| inventory.apis.insert(AwsApi::PrivateCa));

        home.prepare().unwrap();
        file.change(|_| ());
        assert_eq!(loaded(&home).get().apis, [AwsApi::PrivateCa].into());
    }

    #[test]
    fn lost_file_is_reported_until_confirmed_but_an_upgrade_is_not() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("home"));
        home.prepare().unwrap();
        home.raise_format().unwrap();
        fs::write(home.path().join(LEGACY_FILE), "{}").unwrap();
        assert_eq!(loaded(&home).get(), with_kms());

        fs::remove_file(loaded(&home).path()).unwrap();
        for _ in 0..2 {
            assert_eq!(loaded(&home).get(), Inventory { is_rebuilt: true, ..with_kms() });
        }

        loaded(&home).confirm();
        assert_eq!(loaded(&home).get(), with_kms());
    }
}
