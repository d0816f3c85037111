//! The files to which a library appends lines: its log and its recording.
//!
//! Each line opens its file by the path, which follows a rotation and survives a daemon that closes all
//! descriptors. The worker of a server often can't open the file, because it runs as another user or in a
//! `chroot`. It writes to a descriptor that its parent has opened with [`hold_output_files`].

use std::io::{self, Write};
use std::path::Path;
use std::sync::RwLock;
use std::sync::atomic::{AtomicBool, Ordering};

use strongroom_os::descriptor::HeldFile;
use strongroom_os::files::{self, IfExists, PRIVATE};

use crate::descriptor::Guarded;
use crate::output::{process_log, trace_file};

pub(crate) static LOG: OutputFile = OutputFile::new();
pub(crate) static RECORDING: OutputFile = OutputFile::new();

/// Opens the files of the log and the recording, if these are on, while the process still has its privileges.
/// Call it after the configuration was read, which can name the log's file.
pub fn hold_output_files() {
    if let Some(path) = process_log::path() {
        LOG.hold(&path);
    }
    if let Some(path) = trace_file::path() {
        RECORDING.hold(path);
    }
}

/// Closes what [`hold_output_files`] has opened. Call it before the library is unloaded.
pub fn release_output_files() {
    LOG.replace(None);
    RECORDING.replace(None);
}

/// The state of the log's or the recording's file in this process.
pub(crate) struct OutputFile {
    /// No thread waits for this lock, because it stays locked in a child if a fork interrupts its holder.
    held: RwLock<Option<Guarded<HeldFile>>>,
    has_failed: AtomicBool,
}

impl OutputFile {
    const fn new() -> Self {
        Self { held: RwLock::new(None), has_failed: AtomicBool::new(false) }
    }

    /// Appends a line with one write, so that processes can share the file.
    ///
    /// Returns only the first error, which the caller tells the user. Later lines mostly fail for the same
    /// reason.
    pub(crate) fn append(&self, path: &Path, line: &str) -> Option<io::Error> {
        let written = match files::create(path, PRIVATE, IfExists::Append) {
            Ok(mut file) => file.write_all(line.as_bytes()),
            Err(error) => self.with_held(|file| file.append(line.as_bytes())).unwrap_or(Err(error)),
        };

        let error = written.err()?;
        let has_failed_before = self.has_failed.swap(true, Ordering::Relaxed);
        if has_failed_before { None } else { Some(error) }
    }

    /// Opens the file. If that fails, as it does in a worker, the earlier descriptor stays.
    fn hold(&self, path: &Path) {
        // The new descriptor may get the number of one that the application has closed. Dropping the old
        // value afterward would close it.
        if self.with_held(|_| ()).is_none() && !self.replace(None) {
            return;
        }

        if let Ok(file) = HeldFile::open(path).and_then(Guarded::new) {
            self.replace(Some(file));
        }
    }

    /// Calls a function with the held file, unless the application has closed or reused its descriptor.
    fn with_held<T>(&self, action: impl FnOnce(&HeldFile) -> T) -> Option<T> {
        let held = self.held.try_read().ok()?;
        held.as_ref().filter(|file| file.is_ours()).map(|file| action(file))
    }

    /// Replaces the held file. Returns false if another thread is using it.
    fn replace(&self, file: Option<Guarded<HeldFile>>) -> bool {
        let Ok(mut held) = self.held.try_write() else { return false };
        *held = file;
        true
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn held_file_gets_lines_until_it_is_deleted() {
        let folder = tempfile::tempdir().unwrap();
        let before = folder.path().join("before");
        let after = folder.path().join("after");
        let path = before.join("log");
        let output = OutputFile::new();
        fs::create_dir(&before).unwrap();
        output.hold(&path);

        fs::rename(&before, &after).unwrap();
        assert!(output.append(&path, "kept\n").is_none());
        assert_eq!(fs::read_to_string(after.join("log")).unwrap(), "kept\n");

        fs::remove_dir_all(&after).unwrap();
        assert!(output.append(&path, "lost\n").is_some());
        assert!(output.append(&path, "lost again\n").is_none());
    }

    #[test]
    fn lines_follow_a_rotation_if_the_new_file_can_be_opened() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        let output = OutputFile::new();
        output.hold(&path);

        fs::rename(&path, folder.path().join("log.1")).unwrap();
        assert!(output.append(&path, "new\n").is_none());
        assert_eq!(fs::read_to_string(&path).unwrap(), "new\n");
    }

    #[test]
    fn only_regular_files_are_held() {
        let output = OutputFile::new();
        output.hold(Path::new("/dev/null"));
        assert!(output.with_held(|_| ()).is_none());
    }
}
