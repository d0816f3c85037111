//! Checks the width of new comments, which rustfmt leaves alone.

use std::collections::BTreeSet;
use std::fs;

use crate::changes;
use crate::step::TaskError;

/// The `max_width` of `rustfmt.toml`.
const MAX_COLUMNS: usize = 110;

/// Fails if the changed files have a comment that is too wide, and that none of them had at the commit.
pub(crate) fn check(commit: &str, files: &[String]) -> Result<(), TaskError> {
    let sources: Vec<&String> = files.iter().filter(|file| file.ends_with(".rs")).collect();
    let before: Vec<String> = sources.iter().filter_map(|file| changes::text_at(commit, file)).collect();
    let old: BTreeSet<&str> = before.iter().flat_map(|text| text.lines()).map(str::trim).collect();
    let mut places = Vec::new();
    for file in sources {
        let text = fs::read_to_string(file).unwrap_or_default();
        places.extend(too_wide(&text, &old).map(|line| format!("  {file}:{line}")));
    }
    if places.is_empty() {
        return Ok(());
    }
    Err(TaskError::new(format!(
        "\nFailed: wrap these comments at {MAX_COLUMNS} columns\n{}",
        places.join("\n")
    )))
}

/// Returns the numbers of the new lines of comments that are too wide. A web address can't be wrapped.
fn too_wide(text: &str, old: &BTreeSet<&str>) -> impl Iterator<Item = usize> {
    let is_bad = |line: &str| {
        let is_new_comment = line.trim().starts_with("//") && !old.contains(line.trim());
        is_new_comment && line.chars().count() > MAX_COLUMNS && !line.contains("https://")
    };
    (1..).zip(text.lines()).filter(move |(_, line)| is_bad(line)).map(|(number, _)| number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_comments_beyond_the_limit_are_reported() {
        let line = |start: &str, columns: usize| format!("{start:ä<columns$}");
        let old = line("// old", 120);
        let lines = [line("// fits", 110), line("  // new", 111), line("code", 120), format!("    {old}")];
        let found: Vec<_> = too_wide(&lines.join("\n"), &BTreeSet::from([old.as_str()])).collect();
        assert_eq!(found, [2]);
    }
}
