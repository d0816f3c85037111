//! Deletes a small tree without waiting for the disk once for each folder.
//!
//! ext4 without a journal, mounted with `discard`, tells the disk about each block that it frees, and waits
//! for the answer. Each folder has a block. An open one is freed only when it's closed, which several threads
//! can do at once.

use std::fs::{self, File};
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::thread;

use super::system;

/// The most files and folders that are kept open. The others are freed in turn.
const MAX_HELD: usize = 128;
/// The number of threads that close them, beside the caller. More gain nothing.
const HELPERS: usize = 3;

/// Calls `remove`, which deletes the folder at `path`, and frees the folder's space in several threads.
pub fn remove_in_parallel<T>(path: &Path, remove: impl FnOnce(&Path) -> T) -> T {
    let mut held = Vec::new();
    hold_tree(path, &mut held);
    let removed = remove(path);

    if !held.is_empty() {
        close_all(held);
    }
    removed
}

/// Opens a file, or a folder with all that is in it. Follows no links.
fn hold_tree(path: &Path, held: &mut Vec<File>) {
    let Some(file) = system::hold(path) else { return };
    let is_folder = file.metadata().is_ok_and(|found| found.is_dir());
    held.push(file);
    if !is_folder {
        return;
    }

    for entry in fs::read_dir(path).into_iter().flatten().flatten() {
        if held.len() >= MAX_HELD {
            return;
        }
        hold_tree(&entry.path(), held);
    }
}

fn close_all(files: Vec<File>) {
    let files = Mutex::new(files);
    let next = || files.lock().unwrap_or_else(PoisonError::into_inner).pop();
    let close = || {
        while let Some(file) = next() {
            drop(file);
        }
    };

    thread::scope(|scope| {
        for _ in 0..HELPERS {
            // The caller does the work of a thread that can't be started.
            let _ = thread::Builder::new().spawn_scoped(scope, close);
        }
        close();
    });
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use crate::files::{create_link, remove_tree};

    /// Returns how many files below a folder this process has open.
    fn open_below(folder: &Path) -> usize {
        let open = fs::read_dir("/proc/self/fd").unwrap().flatten();
        open.filter(|entry| fs::read_link(entry.path()).is_ok_and(|path| path.starts_with(folder))).count()
    }

    #[test]
    fn tree_is_open_only_while_it_is_removed() {
        let folder = tempfile::tempdir().unwrap();
        let root = crate::files::canonical(folder.path()).unwrap();
        let tree = root.join("tree");
        let outside = root.join("outside");
        fs::create_dir_all(outside.join("inner")).unwrap();

        // The tree itself and the link are open, too.
        for (files, expected) in [(3, 5), (2 * MAX_HELD, MAX_HELD)] {
            fs::create_dir(&tree).unwrap();
            create_link(&outside, &tree.join("link")).unwrap();
            for number in 0..files {
                fs::write(tree.join(number.to_string()), "").unwrap();
            }

            let open = remove_in_parallel(&tree, |tree| remove_tree(tree).map(|()| open_below(&root)));

            assert_eq!(open.unwrap(), expected);
            assert_eq!(open_below(&root), 0);
            assert!(!tree.exists() && outside.join("inner").exists());
        }
    }
}
