//! Shares the call counts of a fault plan between daemons through a file.
//!
//! In SoftHSM mode, each token directory has its own daemon, and so does each copy that a test makes of the
//! directory. These daemons run the same plan, whose conditions must count the calls to all of them together.
//! The file contains the evaluator's [`Progress`] as JSON.

use std::fs::File;
use std::io;

use strongroom_faults::{Evaluator, Progress};
use strongroom_os::files;

/// The maximum number of bytes that are read from the file.
const MAX_FILE_BYTES: u64 = 1024 * 1024;

/// Locks the file, loads its counts into `evaluator`, runs `decide`, and writes the updated counts back.
///
/// If the file can't be locked or read, the evaluator continues with its own counts.
pub(super) fn synchronize<T>(file: &File, evaluator: &Evaluator, decide: impl FnOnce() -> T) -> T {
    if file.lock().is_ok()
        && let Some(progress) = read_progress(file)
    {
        evaluator.resume(&progress);
    }

    let result = decide();

    if let Err(error) = write_progress_and_unlock(file, &evaluator.progress()) {
        tracing::warn!("the plan's counts can't be shared with the token's other daemons: {error}");
    }
    result
}

fn read_progress(file: &File) -> Option<Progress> {
    let len = file.metadata().ok()?.len().min(MAX_FILE_BYTES);
    let mut content = vec![0; len as usize];
    files::read_at(file, &mut content, 0).ok()?;

    // Parse only the first JSON value. The file is never truncated, so the tail of a longer, earlier value
    // may follow.
    serde_json::Deserializer::from_slice(&content).into_iter().next()?.ok()
}

fn write_progress_and_unlock(file: &File, progress: &Progress) -> io::Result<()> {
    let content = serde_json::to_vec(progress).expect("the counts contain only numbers and names");

    // Overwrite the file with a single write. If the file were truncated first, a daemon that is killed
    // between the two steps would lose the counts.
    let written = files::write_at(file, &content, 0);
    let unlocked = file.unlock();
    written.and(unlocked)
}
