//! Finds the position at which a node's audit log (its *stream*) continues when it's opened. Also checks the
//! newest records against the *head*, the file that identifies the last record.

use std::path::{Path, PathBuf};

use strongroom_daemon_home::HomeError;

use super::Found;
use crate::chain::{ChainKey, Hash, INITIAL_HASH};
use crate::files;
use crate::verify::{Checker, StoredHead};

/// The position of a stream's next record, and the condition of the existing files.
pub(super) struct StreamEnd {
    /// The number of the file for the next record. If `damage` is set, that file is new.
    pub(super) file_number: u32,
    /// The offset of the next record in its file.
    pub(super) offset: u64,
    pub(super) next_sequence: u64,
    pub(super) last_hash: Hash,
    pub(super) found: Found,
    pub(super) has_head_file: bool,
    /// A description of the first problem in the newest files or in the head.
    pub(super) damage: Option<String>,
}

impl StreamEnd {
    pub(super) fn find(dir: &Path, hsm: &str, key: &ChainKey) -> Result<Self, HomeError> {
        let numbers = files::file_numbers(dir)?;
        // Treat an unreadable head as an empty file, so that it's reported as corrupt rather than missing.
        let head_line = files::read_head(dir).unwrap_or(Some(Vec::new()));
        let head = StoredHead::open(key, head_line.as_deref());
        let newest = NewestFiles::read(dir, &numbers);

        let mut checker = Checker::for_newest_files(key, hsm, head.clone());
        for (index, (path, content)) in newest.files.iter().enumerate().rev() {
            let is_last_file = index == 0;
            checker.check_file(&path.to_string_lossy(), content, is_last_file);
        }

        // If the files and the head disagree, continue after the later record, so that no sequence number is
        // used twice.
        let last_in_head = head.authentic().and_then(|head| Some((head.sequence?, head.hash)));
        let (next_sequence, last_hash) = match checker.last_record().max(last_in_head) {
            Some((sequence, hash)) => (sequence + 1, hash),
            None => (0, INITIAL_HASH),
        };

        let has_head_file = head_line.is_some();
        let found = if !has_head_file && newest.is_empty() && numbers.len() <= 1 {
            Found::Nothing
        } else if next_sequence == 0 {
            Found::Empty
        } else {
            Found::Records
        };

        // Ignore the checker's result for a new stream, because it would report the missing head as damage.
        let damage = if found == Found::Nothing { None } else { newest.first_problem(checker) };
        let (file_number, offset) = match numbers.last() {
            None => (0, 0),
            Some(last) if damage.is_some() => (last.saturating_add(1), 0),
            Some(last) => (*last, newest.complete_len()),
        };

        Ok(Self { file_number, offset, next_sequence, last_hash, found, has_head_file, damage })
    }
}

/// The last file of a stream. If that file has no complete record, also the file before it.
struct NewestFiles {
    /// The path and the content of each file, newest first. An unreadable file has empty content.
    files: Vec<(PathBuf, Vec<u8>)>,
    read_error: Option<String>,
}

impl NewestFiles {
    fn read(dir: &Path, numbers: &[u32]) -> Self {
        let mut newest = Self { files: Vec::new(), read_error: None };

        // Read up to two files, because the last file has no record if the daemon was killed just after
        // creating it. Older files are skipped, because their problems have already been reported.
        for number in numbers.iter().rev().take(2) {
            let path = files::file_path(dir, *number);
            let content = match files::read_file(&path) {
                Ok(content) => content,
                Err(error) => {
                    newest.read_error = Some(format!("{} can't be read: {error}", path.display()));
                    Vec::new()
                }
            };

            let has_complete_line = content.contains(&b'\n');
            newest.files.push((path, content));
            if has_complete_line {
                break;
            }
        }
        newest
    }

    /// Returns whether all files could be read, and are empty.
    fn is_empty(&self) -> bool {
        self.read_error.is_none() && self.files.iter().all(|(_, content)| content.is_empty())
    }

    /// Returns the length of the last file without a trailing partial record.
    fn complete_len(&self) -> u64 {
        self.files.first().map_or(0, |(_, content)| files::complete_lines(content).len() as u64)
    }

    /// Describes the read error, or else the first problem that `checker` has found in these files.
    fn first_problem(&self, checker: Checker<'_>) -> Option<String> {
        if let Some(error) = &self.read_error {
            return Some(error.clone());
        }

        let report = checker.finish();
        report.problems.first().map(|problem| format!("{}: {}", problem.file, problem.what))
    }
}
