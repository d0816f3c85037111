//! Detects *damage*: changes that another program has made to the files of an open audit log. The log then
//! continues in new files, and the changed files are kept as evidence.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

use strongroom_daemon_home::files::{PRIVATE, replace};
use strongroom_node::audit::{AuditSink, Event, log_damaged};
use strongroom_os::files::{IfExists, PRIVATE_DIRECTORY, create_directories, is_at, rename, status};

use super::{FileSink, State, open_private};
use crate::files::HEAD_FILE;
use crate::line::Description;

impl FileSink {
    /// Returns the path of the notice file, which describes the most recent damage. An operator acknowledges
    /// the damage by deleting that file.
    pub(crate) fn notice_path(&self) -> PathBuf {
        self.dir.join("damaged")
    }

    /// Reports damage in the daemon's log and in the notice file. Returns the audit event for the damage,
    /// which the caller must write.
    pub(crate) fn report_damage(&self, description: String) -> Event {
        let dir = self.dir.display();
        tracing::error!("the audit log {dir} has been altered: {description}; run `strongroom audit verify`");

        let notice_path = self.notice_path();
        if let Err(error) = replace(&notice_path, description.as_bytes(), PRIVATE) {
            tracing::warn!("{} can't be written: {error}", notice_path.display());
        }

        log_damaged(description)
    }

    /// Checks the open file, and returns the description of any damage that no operator has acknowledged.
    pub(crate) fn check_for_damage(&self) -> Option<String> {
        let is_changed = self.detect_change(&self.state.lock()).is_some();
        if is_changed {
            // Force `reserve` to do its full check, which records the damage and writes the notice file. Its
            // error can be ignored, because it's saved for `check_for_write_error`.
            self.is_ready.store(false, Ordering::Relaxed);
            let _ = self.reserve();
        }

        fs::read_to_string(self.notice_path()).ok()
    }

    /// Returns the error that keeps records from being written, if any. After an error, first retries the
    /// write, because the cause may be gone.
    pub(crate) fn check_for_write_error(&self) -> Option<String> {
        let has_failed = self.state.lock().last_error.is_some();
        if !has_failed || self.reserve().is_ok() {
            return None;
        }
        self.state.lock().last_error.clone()
    }

    /// Continues in a new file if another program has changed the open file, because readers wouldn't find
    /// the next record there. The new file starts with a record that reports the change.
    pub(super) fn rotate_if_damaged(&self, state: &mut State) -> io::Result<()> {
        let Some(change) = self.detect_change(state) else { return Ok(()) };
        let damage = format!("{} was {change} while the node ran", state.path.display());

        create_directories(&self.dir, PRIVATE_DIRECTORY)?;
        self.rotate(state)?;
        self.is_ready.store(false, Ordering::Relaxed);

        let now = (self.clock)();
        state.pending.insert(0, (now, Description::new(&self.report_damage(damage))));

        self.reopen_head(state);
        self.write_head(state)
    }

    /// Opens a new head file if the open one was removed or replaced. Returns true if a new file was opened.
    pub(super) fn reopen_head(&self, state: &mut State) -> bool {
        let path = self.dir.join(HEAD_FILE);
        if is_at(&state.head_file, &path) || !self.is_home_in_place() {
            return false;
        }

        // If the stream's directory is missing, both `quarantine` and `open_private` fail. Give up then,
        // because writing the next record recreates the directory and the head file.
        let _ = quarantine(&path);
        let Ok(head_file) = open_private(&path, IfExists::Keep) else { return false };
        state.head_file = head_file;
        true
    }

    /// Returns how another program has changed the open file, as a verb for the message, or `None` if the
    /// file is unchanged. This costs one system call for each group of records.
    fn detect_change(&self, state: &State) -> Option<&'static str> {
        let change = match status(&state.path) {
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
                "removed"
            }
            Ok(on_disk) if on_disk.identity.inode != state.inode => "replaced",
            Ok(on_disk) if on_disk.len < state.len => "truncated",
            Ok(on_disk) if on_disk.len > state.len && !state.is_torn => "extended",
            _ => return None,
        };

        // Ignore the change if the whole data directory has moved. The old path may now belong to another
        // daemon, whose files must not be touched.
        if !self.is_home_in_place() {
            return None;
        }
        Some(change)
    }

    /// Returns false if the data directory was moved or deleted after the daemon opened it.
    pub(super) fn is_home_in_place(&self) -> bool {
        self.home.as_deref().is_none_or(|(path, handle)| is_at(handle, path))
    }
}

/// Changes a file's extension to `found-N`, with the first free number, to keep the file as evidence.
pub(super) fn quarantine(path: &Path) -> io::Result<()> {
    let target = (1..u32::MAX)
        .map(|number| path.with_extension(format!("found-{number}")))
        .find(|target| !target.exists())
        .ok_or(io::ErrorKind::AlreadyExists)?;
    rename(path, &target)
}
