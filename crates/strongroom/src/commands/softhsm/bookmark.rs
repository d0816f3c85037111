//! Bookmarks: files in `/tmp` that record which `strongroom run` or `explore` is using a SoftHSM token.
//!
//! In SoftHSM mode, each token has its own daemon, which normally learns about the run from its client's
//! environment. If that daemon exits, its successor may be started by a program that has cleared its
//! environment. The successor then finds the run through the bookmark.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use strongroom_crypto::digest::digest;
use strongroom_model::{Hash, hex};
use strongroom_os::files::{self, IfExists, PRIVATE, User};
use strongroom_softhsm_files::homes::BASE_DIRECTORY;
use strongroom_wire::token_gate::Run;

use super::lossy;

/// The start of a bookmark's file name. A hash of the token's path and the user's name follow.
const PREFIX: &str = "strongroom-run-of-token-";
/// The maximum size of a bookmark, in MiB.
const MAX_BOOKMARK_MIB: u64 = 1;

/// Records that `run` is using the token in the directory `token`.
pub(super) fn write(token: &Path, run: &Run) {
    remove(token);

    // An error is ignored. Without the bookmark, the next daemon still gets the run's options from any client
    // that has the run's environment variables.
    let _ = files::create(&bookmark_path(token), PRIVATE, IfExists::Fail)
        .and_then(|mut file| file.write_all(&serde_json::to_vec(run)?));
}

/// Returns the run that was last recorded for a token. That run may have ended.
pub(super) fn read(token: &Path) -> Option<Run> {
    read_file(&bookmark_path(token))
}

/// Deletes a token's bookmark, if it has one.
pub(super) fn remove(token: &Path) {
    let _ = fs::remove_file(bookmark_path(token));
}

/// Deletes a file if it's one of this user's bookmarks and its run has ended. A run deletes its directory
/// when it ends.
pub(super) fn remove_if_outdated(path: &Path) {
    let is_bookmark =
        path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(PREFIX.as_bytes()));
    if is_bookmark && read_file(path).is_some_and(|run| !run.directory.exists()) {
        // An error is ignored, because another process that is cleaning up may have deleted the file first.
        let _ = fs::remove_file(path);
    }
}

/// Parses a bookmark. All users can write to `/tmp`, so only a regular file of the current user is trusted.
fn read_file(path: &Path) -> Option<Run> {
    if !path.symlink_metadata().ok()?.is_file() || !files::access(path).ok()?.owner.is_current() {
        return None;
    }
    serde_json::from_slice(&files::read_regular(path, MAX_BOOKMARK_MIB).ok()?).ok()
}

fn bookmark_path(token: &Path) -> PathBuf {
    let hash = digest(Hash::Sha256, &[lossy(token).as_bytes()]);
    let short_hash = hex(&hash[..8]);
    Path::new(BASE_DIRECTORY).join(format!("{PREFIX}{short_hash}-{}", User::current().name()))
}
