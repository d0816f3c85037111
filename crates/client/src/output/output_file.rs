//! The files to which a library appends lines: its log, and its recording of calls (the trace file).
//!
//! Each file is reopened by its path for every line. That follows log rotation, and survives a server that
//! closes all descriptors. A server's worker often can't open the file, because it runs as another user or in
//! a `chroot`. The worker then falls back to a descriptor that its parent opened with [`hold_output_files`].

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

/// Opens fallback descriptors for the log and the recording, if they are enabled. Call this while the process
/// still has its privileges, but after reading the configuration, which can name the log file.
pub fn hold_output_files() {
    if let Some(path) = process_log::path() {
        LOG.hold(&path);
    }
    if let Some(path) = trace_file::path() {
        RECORDING.hold(path);
    }
}

/// Closes the descriptors that [`hold_output_files`] opened. Call this before the library is unloaded.
pub fn release_output_files() {
    LOG.try_replace(None);
    RECORDING.try_replace(None);
}

/// The per-process state of the log file or the recording file.
pub(crate) struct OutputFile {
    /// The fallback descriptor. Threads never wait for this lock, because a fork while the lock is held would
    /// leave it locked in the child.
    held: RwLock<Option<Guarded<HeldFile>>>,
    /// Whether appending a line has ever failed.
    has_failed: AtomicBool,
}

impl OutputFile {
    const fn new() -> Self {
        Self { held: RwLock::new(None), has_failed: AtomicBool::new(false) }
    }

    /// Appends a line with a single write, so that several processes can share the file.
    ///
    /// Returns the error only for the first failure, so that the caller reports it to the user once. Later
    /// lines usually fail for the same reason.
    pub(crate) fn append(&self, path: &Path, line: &str) -> Option<io::Error> {
        let written = match files::create(path, PRIVATE, IfExists::Append) {
            Ok(mut file) => file.write_all(line.as_bytes()),
            Err(error) => self.with_held(|file| file.append(line.as_bytes())).unwrap_or(Err(error)),
        };

        let error = written.err()?;
        let has_failed_before = self.has_failed.swap(true, Ordering::Relaxed);
        if has_failed_before { None } else { Some(error) }
    }

    /// Opens the fallback descriptor. If opening fails, as it does in a worker, the previous descriptor is
    /// kept.
    fn hold(&self, path: &Path) {
        // If the application has closed the previous descriptor, discard its guard first, and give up if that
        // fails. The new descriptor may get the same number, and dropping the old guard afterward would then
        // close the new descriptor.
        let has_valid_descriptor = self.with_held(|_| ()).is_some();
        if !has_valid_descriptor && !self.try_replace(None) {
            return;
        }

        if let Ok(file) = HeldFile::open(path).and_then(Guarded::new) {
            self.try_replace(Some(file));
        }
    }

    /// Calls `action` with the fallback descriptor. Returns `None` if there is no such descriptor, if the
    /// application has closed or reused it, or if another thread is replacing it.
    fn with_held<T>(&self, action: impl FnOnce(&HeldFile) -> T) -> Option<T> {
        let held = self.held.try_read().ok()?;
        held.as_ref()?.if_ours().map(action)
    }

    /// Replaces the fallback descriptor, unless another thread holds the lock. Returns whether it was
    /// replaced.
    fn try_replace(&self, file: Option<Guarded<HeldFile>>) -> bool {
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
