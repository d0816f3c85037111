//! Finds the files of `--results`.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use strongroom_explore::failed_tests;
use strongroom_model::wildcard::matches;

/// The longest file of test results that is read.
const MAX_RESULTS: u64 = 64 << 20;

/// Counts the failed tests in the files that match a pattern and that this run has written.
pub(super) fn count_failed(directory: &Path, pattern: &str, begun: SystemTime) -> usize {
    let mut paths = vec![directory.to_owned()];
    for part in Path::new(pattern) {
        let expand = |folder: &PathBuf| match part.to_str().filter(|part| part.contains('*')) {
            None => vec![folder.join(part)],
            Some(pattern) => {
                let entries = fs::read_dir(folder).into_iter().flatten().flatten();
                entries
                    .filter(|entry| matches(pattern, &entry.file_name().to_string_lossy()))
                    .map(|entry| entry.path())
                    .collect()
            }
        };
        paths = paths.iter().flat_map(expand).collect();
    }
    // The clock of files is coarse.
    let since = begun - Duration::from_millis(20);
    let is_new = |path: &&PathBuf| {
        fs::metadata(path).is_ok_and(|file| {
            file.is_file() && file.len() <= MAX_RESULTS && file.modified().is_ok_and(|time| time >= since)
        })
    };
    let texts = paths.iter().filter(is_new).filter_map(|path| fs::read(path).ok());
    texts
        .map(|bytes| {
            strongroom_text::decode(&bytes)
                .map_or_else(|_| failed_tests(&String::from_utf8_lossy(&bytes)), |text| failed_tests(&text))
        })
        .sum()
}
