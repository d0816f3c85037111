//! Deletes a small directory tree without waiting for the disk once per directory.
//!
//! When ext4 has no journal and is mounted with `discard`, it sends the disk a discard request for each block
//! that it frees, and waits for the response. Every directory occupies a block, so these waits add up.
//!
//! The blocks of an open file or directory are freed only when it's closed. This module therefore opens the
//! entries before they are deleted, and afterwards closes them in several threads, so that the waits overlap.

use std::fs::{self, File};
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::thread;

use super::system;

/// The maximum number of files and directories that are held open. Further entries are freed one by one, as
/// they are deleted.
const MAX_HELD: usize = 128;
/// The number of threads that close files in addition to the caller. More threads aren't faster.
const HELPER_THREADS: usize = 3;

/// Calls `remove`, which must delete the directory at `path`, and frees the directory's disk space in several
/// threads.
pub fn remove_in_parallel<T>(path: &Path, remove: impl FnOnce(&Path) -> T) -> T {
    let mut held = Vec::new();
    hold_tree(path, &mut held);
    let result = remove(path);

    if !held.is_empty() {
        close_all(held);
    }
    result
}

/// Opens a file, or a directory and everything in it, and adds the handles to `held`. Doesn't follow symbolic
/// links. An entry that can't be opened is skipped, which only makes its deletion slower.
fn hold_tree(path: &Path, held: &mut Vec<File>) {
    let Some(file) = system::hold(path) else { return };
    let is_directory = file.metadata().is_ok_and(|metadata| metadata.is_dir());
    held.push(file);
    if !is_directory {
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

    thread::scope(|scope| {
        for _ in 0..HELPER_THREADS {
            // If a thread can't be started, the calling thread closes its share of the files.
            let _ = thread::Builder::new().spawn_scoped(scope, || close_until_empty(&files));
        }
        close_until_empty(&files);
    });
}

fn close_until_empty(files: &Mutex<Vec<File>>) {
    loop {
        // The lock is released at the end of this statement, so that the threads close files concurrently.
        let Some(file) = files.lock().unwrap_or_else(PoisonError::into_inner).pop() else { return };
        drop(file);
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use crate::files::{create_link, remove_tree};

    /// Returns how many files below a folder this process has open.
    fn open_below(directory: &Path) -> usize {
        let open = fs::read_dir("/proc/self/fd").unwrap().flatten();
        open.filter(|entry| fs::read_link(entry.path()).is_ok_and(|path| path.starts_with(directory))).count()
    }

    #[test]
    fn tree_is_open_only_while_it_is_removed() {
        let directory = tempfile::tempdir().unwrap();
        let root = crate::files::canonical(directory.path()).unwrap();
        let tree = root.join("tree");
        let outside = root.join("outside");
        fs::create_dir_all(outside.join("inner")).unwrap();

        // With 3 files, 5 entries are open: the files, the link and the directory `tree` itself.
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
