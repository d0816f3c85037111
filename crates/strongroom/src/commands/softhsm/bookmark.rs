//! A file that tells a token's next daemon of the run that is using the token. The program that starts this
//! daemon may lack the run's variables.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use strongroom_crypto::digest::digest;
use strongroom_model::{Hash, hex};
use strongroom_os::files::{self, IfExists, PRIVATE, User};
use strongroom_softhsm_files::homes::FOLDER;
use strongroom_wire::token_gate::Run;

use super::lossy;

const PREFIX: &str = "strongroom-run-of-token-";

/// Records the run of the token at a path.
pub(super) fn write(token: &Path, run: &Run) {
    remove(token);
    // Without it, only a program with the variables brings the run's options.
    let _ = files::create(&path_of(token), PRIVATE, IfExists::Fail)
        .and_then(|mut file| file.write_all(&serde_json::to_vec(run)?));
}

/// Returns the last run of the token at a path.
pub(super) fn read(token: &Path) -> Option<Run> {
    parse(&path_of(token))
}

pub(super) fn remove(token: &Path) {
    // Most tokens have none.
    let _ = fs::remove_file(path_of(token));
}

/// Deletes a file if it's this user's bookmark for a run that has ended.
pub(super) fn remove_if_outdated(path: &Path) {
    let is_bookmark =
        path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(PREFIX.as_bytes()));
    if is_bookmark && parse(path).is_some_and(|run| !run.folder.exists()) {
        // Another process may have been faster.
        let _ = fs::remove_file(path);
    }
}

/// Ignores what another user has put there.
fn parse(path: &Path) -> Option<Run> {
    if !path.symlink_metadata().ok()?.is_file() || !files::access(path).ok()?.owner.is_current() {
        return None;
    }
    serde_json::from_slice(&files::read_regular(path, 1).ok()?).ok()
}

fn path_of(token: &Path) -> PathBuf {
    let hash = digest(Hash::Sha256, &[lossy(token).as_bytes()]);
    Path::new(FOLDER).join(format!("{PREFIX}{}-{}", hex(&hash[..8]), User::current().name()))
}
