//! Finds the end of an existing stream.

use std::path::Path;

use crate::chain::{ChainKey, Hash, START};
use crate::files;
use crate::verify::Checker;

/// The end of an existing stream, and its damage.
pub(super) struct End {
    pub(super) next: u64,
    pub(super) previous: Hash,
    /// The end of the last complete record in the last file.
    pub(super) len: u64,
    pub(super) has_content: bool,
    pub(super) damage: Option<String>,
}

impl End {
    pub(super) fn find(
        dir: &Path,
        hsm: &str,
        key: &ChainKey,
        numbers: &[u32],
        head_line: Option<&[u8]>,
    ) -> Self {
        let head = head_line.map(|line| key.open_head(line));
        let mut checker = Checker::of_end(key, hsm, head.clone());
        // The last file has no record if the daemon was killed after it had begun it. Otherwise the files
        // before it needn't be read: problems in them have been reported.
        let mut end = Vec::new();
        let mut unreadable = None;
        for number in numbers.iter().rev().take(2) {
            let path = files::path(dir, *number);
            let content = files::contents(&path).unwrap_or_else(|error| {
                unreadable = Some(format!("{} can't be read: {error}", path.display()));
                Vec::new()
            });
            let whole = content.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
            end.push((path, content, whole));
            if whole > 0 {
                break;
            }
        }
        for (at, (path, content, _)) in end.iter().enumerate().rev() {
            checker.file(&path.to_string_lossy(), content, at == 0);
        }
        let len = end.first().map_or(0, |(.., whole)| *whole as u64);
        let has_content = unreadable.is_some() || end.iter().any(|(_, content, _)| !content.is_empty());
        let last = checker.last();
        let report = checker.finish();
        let damage = report.problems.first().map(|problem| format!("{}: {}", problem.file, problem.what));
        let of_head = head.flatten().and_then(|head| head.sequence.map(|sequence| (sequence, head.hash)));
        // No number comes twice, whichever of the two is right.
        let end = last.max(of_head);
        Self {
            next: end.map_or(0, |(sequence, _)| sequence + 1),
            previous: end.map_or(START, |(_, hash)| hash),
            len,
            has_content,
            damage: unreadable.or(damage),
        }
    }
}
