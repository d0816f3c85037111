//! A file in which the daemons of a token and of its copies count the calls of one plan together.

use std::fs::File;
use std::io;

use strongroom_faults::Judge;
use strongroom_os::files;

/// The most bytes that are read.
const MAX_LEN: u64 = 1024 * 1024;

/// Lets a judge decide with the counts in the file, and writes the new ones. If the file fails, the judge
/// goes on with its own.
pub(super) fn with<T>(file: &File, judge: &Judge, decide: impl FnOnce() -> T) -> T {
    if let Ok(content) = file.lock().and_then(|()| read(file))
        && let Some(Ok(progress)) = serde_json::Deserializer::from_slice(&content).into_iter().next()
    {
        judge.resume(&progress);
    }

    let result = decide();

    // One write can't be torn by a kill. The reader ignores what is left of a longer value.
    let content = serde_json::to_vec(&judge.progress()).expect("it has only numbers and names");
    if let Err(error) = files::write_at(file, &content, 0).and(file.unlock()) {
        tracing::warn!("the plan's counts can't be shared with the token's other daemons: {error}");
    }
    result
}

fn read(file: &File) -> io::Result<Vec<u8>> {
    let mut content = vec![0; file.metadata()?.len().min(MAX_LEN) as usize];
    files::read_at(file, &mut content, 0).map(|()| content)
}
