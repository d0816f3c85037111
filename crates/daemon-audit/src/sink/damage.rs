//! Notices that somebody has changed the files of an open stream, and continues in new ones.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

use strongroom_daemon_home::files::{PRIVATE, replace};
use strongroom_node::audit::{AuditSink, Event, log_damaged};
use strongroom_os::files::{PRIVATE_FOLDER, create_folders, is_at, rename, status};

use super::{FileSink, State, open};
use crate::files::HEAD;
use crate::line::Description;

impl FileSink {
    /// Returns the file that describes the last damage, until an operator deletes it.
    pub(crate) fn notice(&self) -> PathBuf {
        self.dir.join("damaged")
    }

    /// Tells the operator of damage, and returns the event that records it.
    pub(crate) fn report_damage(&self, what: String) -> Event {
        let dir = self.dir.display();
        tracing::error!("the audit log {dir} has been altered: {what}; run `strongroom audit verify`");
        if let Err(error) = replace(&self.notice(), what.as_bytes(), PRIVATE) {
            tracing::warn!("{} can't be written: {error}", self.notice().display());
        }
        log_damaged(what)
    }

    /// Returns the damage that no operator has acknowledged, after checking the open file.
    pub(crate) fn damage(&self) -> Option<String> {
        let is_changed = self.change(&self.state.lock()).is_some();
        if is_changed {
            self.is_ready.store(false, Ordering::Relaxed);
            // `failure` reports the error.
            let _ = self.reserve();
        }
        fs::read_to_string(self.notice()).ok()
    }

    /// Returns why records can't be written. Tries again first, since the cause may be gone.
    pub(crate) fn failure(&self) -> Option<String> {
        self.state.lock().failure.as_ref()?;
        self.reserve().err()?;
        self.state.lock().failure.clone()
    }

    /// Continues in a new file if readers wouldn't find the next record in the open one.
    pub(super) fn leave_damaged_file(&self, state: &mut State) -> io::Result<()> {
        let Some(change) = self.change(state) else { return Ok(()) };
        let what = format!("{} was {change} while the node ran", state.path.display());
        create_folders(&self.dir, PRIVATE_FOLDER)?;
        self.turn(state)?;
        self.is_ready.store(false, Ordering::Relaxed);
        state.pending.insert(0, ((self.clock)(), Description::of(&self.report_damage(what))));
        self.reopen_head(state);
        self.write_head(state)
    }

    /// Opens a new head if the open one was removed or replaced, and returns whether it did.
    pub(super) fn reopen_head(&self, state: &mut State) -> bool {
        let path = self.dir.join(HEAD);
        if is_at(&state.head, &path) || !self.has_home() {
            return false;
        }
        // Without its directory, the stream gets a head with its next record.
        let _ = set_aside(&path);
        open(&path, false).map(|head| state.head = head).is_ok()
    }

    /// Returns what was done to the open file. This costs one system call for each group of records.
    fn change(&self, state: &State) -> Option<&'static str> {
        let change = match status(&state.path) {
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
                "removed"
            }
            Ok(found) if found.identity.inode != state.inode => "replaced",
            Ok(found) if found.len < state.len => "truncated",
            Ok(found) if found.len > state.len && !state.torn => "extended",
            _ => return None,
        };
        self.has_home().then_some(change)
    }

    pub(super) fn has_home(&self) -> bool {
        self.home.as_deref().is_none_or(|(path, home)| is_at(home, path))
    }
}

/// Renames a file to `NAME.found-N`, which keeps it as evidence.
pub(super) fn set_aside(path: &Path) -> io::Result<()> {
    let mut places = (1..u32::MAX).map(|number| path.with_extension(format!("found-{number}")));
    rename(path, &places.find(|place| !place.exists()).ok_or(io::ErrorKind::AlreadyExists)?)
}
