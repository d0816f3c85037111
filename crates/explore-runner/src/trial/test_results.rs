//! Finds the JUnit XML files that `--results` names, and counts the failed tests in them.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use strongroom_explore::count_failed_test_cases;
use strongroom_model::wildcard::matches;

use crate::workspace::tree;

/// The maximum size of a results file, in bytes. Larger files are ignored.
const MAX_FILE_SIZE: u64 = 64 << 20;
/// File timestamps come from a coarse clock, so a new file can appear to be older than the run by this much.
const TIMESTAMP_TOLERANCE: Duration = Duration::from_millis(20);

/// Counts the failed tests in the files that match a pattern, and that were written since `started_at`.
pub(super) fn count_failed_tests(directory: &Path, pattern: &str, started_at: SystemTime) -> usize {
    expand_pattern(directory, pattern)
        .iter()
        .filter(|path| is_new_results_file(path, started_at - TIMESTAMP_TOLERANCE))
        .filter_map(|path| fs::read(path).ok())
        .map(|bytes| match strongroom_text::decode(&bytes) {
            Ok(xml) => count_failed_test_cases(&xml),
            Err(_) => count_failed_test_cases(&String::from_utf8_lossy(&bytes)),
        })
        .sum()
}

/// Returns the paths that match a pattern, which can have `*` in any of its components.
fn expand_pattern(directory: &Path, pattern: &str) -> Vec<PathBuf> {
    let mut paths = vec![directory.to_owned()];

    for component in Path::new(pattern) {
        paths = match component.to_str() {
            Some(wildcard) if wildcard.contains('*') => paths
                .iter()
                .flat_map(|parent| tree::entries(parent))
                .filter(|entry| matches(wildcard, &entry.file_name().to_string_lossy()))
                .map(|entry| entry.path())
                .collect(),
            _ => paths.iter().map(|parent| parent.join(component)).collect(),
        };
    }
    paths
}

fn is_new_results_file(path: &Path, since: SystemTime) -> bool {
    let Ok(metadata) = fs::metadata(path) else { return false };
    metadata.is_file()
        && metadata.len() <= MAX_FILE_SIZE
        && metadata.modified().is_ok_and(|time| time >= since)
}
