//! Keeps the inventory of a home directory on the disk.

use std::fs;
use std::path::PathBuf;

use parking_lot::Mutex;
use strongroom_os::files::read_regular;

use crate::{Home, Inventory, ListedFile, files};

/// What earlier builds of 0.5 had in the inventory's place.
const LEGACY_FILE: &str = "clusters.json";
/// The first format of home directories that always have one of the two files.
const FIRST_FORMAT: u32 = 5;

/// The inventory of a home directory. Only an explicit deletion may shorten it.
pub struct InventoryFile {
    home: Home,
    state: Mutex<State>,
}

struct State {
    inventory: Inventory,
    is_saved: bool,
}

impl InventoryFile {
    /// Returns an empty inventory, without reading the file.
    pub fn new(home: &Home) -> Self {
        Self {
            home: home.clone(),
            state: Mutex::new(State { inventory: Inventory::default(), is_saved: true }),
        }
    }

    /// Reads the file, before the home directory's format is raised. If it's missing or damaged, this goes on
    /// from what `backed_up` returns.
    pub fn load(&self, backed_up: impl FnOnce() -> Inventory) {
        let legacy = self.home.path().join(LEGACY_FILE);
        if let Some(inventory) = self.read() {
            self.state.lock().inventory = inventory;
        } else {
            let content = read_regular(&legacy, Inventory::MAX_FILE_MIB).unwrap_or_default();
            let mut rebuilt = Inventory::parse_legacy(&content, self.home.store_settings().exists());
            rebuilt.extend(backed_up());

            let is_upgrade = legacy.exists() || self.home.format().is_ok_and(|format| format < FIRST_FORMAT);
            let is_used = rebuilt != Inventory::default() || self.home.has_clusters();
            rebuilt.is_rebuilt = self.path().exists() || (is_used && !is_upgrade);

            // After a crash, the next start must not take the upgraded directory's inventory for lost.
            self.state.lock().is_saved = !is_used;
            self.change(|inventory| *inventory = rebuilt);
        }

        if self.state.lock().is_saved {
            let _ = fs::remove_file(legacy);
        }
    }

    /// Reports whether the inventory on the disk lists a file, or is too damaged to tell.
    pub fn may_list(&self, file: ListedFile) -> bool {
        let content = read_regular(&self.path(), Inventory::MAX_FILE_MIB);
        content
            .is_ok_and(|content| Inventory::parse(&content).is_none_or(|listed| listed.files.contains(&file)))
    }

    /// Returns the file's path.
    pub fn path(&self) -> PathBuf {
        self.home.path().join(Inventory::FILE)
    }

    /// Returns the present content.
    pub fn get(&self) -> Inventory {
        self.state.lock().inventory.clone()
    }

    /// Makes a change. A full disk must not stop the clusters, so the file may only follow at the next call.
    pub fn change<T>(&self, change: impl FnOnce(&mut Inventory) -> T) -> T {
        let mut state = self.state.lock();
        let before = state.inventory.clone();
        let result = change(&mut state.inventory);
        if state.is_saved && state.inventory == before {
            return result;
        }

        let saved = files::replace(&self.path(), &state.inventory.to_file(), files::PRIVATE);
        if state.is_saved
            && let Err(error) = &saved
        {
            tracing::warn!("{} can't be written, and the daemon retries: {error}", self.path().display());
        }
        state.is_saved = saved.is_ok();
        result
    }

    /// Declares the content complete.
    pub fn confirm(&self) {
        self.change(|inventory| inventory.is_rebuilt = false);
        self.repair();
    }

    /// Writes the file again if it was damaged or replaced while the daemon ran.
    pub fn repair(&self) {
        {
            let mut state = self.state.lock();
            // A home directory that has nothing needs no file.
            state.is_saved &= self.read().unwrap_or_default() == state.inventory;
        }
        self.change(|_| ());
    }

    fn read(&self) -> Option<Inventory> {
        Inventory::parse(&read_regular(&self.path(), Inventory::MAX_FILE_MIB).ok()?)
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
