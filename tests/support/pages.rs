//! What the README and the pages in `docs/` tell people to type.

use std::env;
use std::fs;
use std::path::{Path, PathBuf};

/// A page, by its path from the root of the workspace.
///
/// # Panics
///
/// When it can't be read.
#[track_caller]
pub fn page(name: &str) -> String {
    // As cargo says now: the workspace may have moved since this was built.
    let tests =
        env::var_os("CARGO_MANIFEST_DIR").map_or_else(|| env!("CARGO_MANIFEST_DIR").into(), PathBuf::from);
    let root = tests.parent().map_or_else(|| Path::new("/").to_owned(), Path::to_owned);
    fs::read_to_string(root.join(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// The code blocks of a language below a heading, in their order, as they stand there.
///
/// # Panics
///
/// When there is no such heading.
#[track_caller]
pub fn blocks(text: &str, heading: &str, language: &str) -> Vec<String> {
    // The title of a page has no line break before it.
    let text = format!("\n{text}");
    let heading = format!("\n{heading}\n");
    let section = text.split(&heading).nth(1).unwrap_or_else(|| panic!("no heading {heading:?}"));
    let section = section.split("\n## ").next().unwrap_or_default();
    let fence = format!("```{language}\n");
    section.split(&fence).skip(1).filter_map(|rest| rest.split("```").next()).map(str::to_string).collect()
}

/// The commands of `docs/guides/backups.md` after the loss of a disk, for a damaged cluster, and before both.
/// They use the IDs that they print.
///
/// # Panics
///
/// When the page lacks one.
#[track_caller]
pub fn recoveries() -> [String; 3] {
    let page = page("docs/guides/backups.md");
    ["## If you have lost the disk", "## If a cluster is damaged", "## What to store elsewhere"].map(
        |heading| {
            let mut lines = blocks(&page, heading, "sh").concat();
            assert!(lines.contains("safe") || lines.contains("strongroom status"), "{heading}: {lines}");
            lines = lines.replace("strongroom status --human\n", "strongroom status --human | tee printed\n");
            let id = "$(grep --only-matching 'backup-[a-z0-9]*' printed | head -1)";
            lines.replace("backup-ax3qyx2kzt7mfo4b", id)
        },
    )
}
