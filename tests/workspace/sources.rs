//! Reads the files of the workspace.

use std::collections::BTreeSet;
use std::env;
use std::path::PathBuf;
use std::process::Command;

use strongroom_tests::pages::page;

/// Ends of the names of files that are read as text.
const SOURCES: [&str; 13] =
    [".rs", ".toml", ".md", ".sh", ".py", ".java", ".js", ".c", ".h", ".map", ".yml", ".txt", ".ci/run"];

pub(crate) struct Source {
    pub(crate) path: String,
    pub(crate) text: String,
}

pub(crate) fn root() -> PathBuf {
    // As cargo says now: the workspace may have moved since this was built.
    let tests =
        env::var_os("CARGO_MANIFEST_DIR").map_or_else(|| env!("CARGO_MANIFEST_DIR").into(), PathBuf::from);
    tests.parent().expect("this crate lies in the workspace").to_path_buf()
}

/// Every file under version control, new ones that aren't added yet included.
pub(crate) fn tracked() -> Vec<String> {
    let listed = Command::new("git")
        .args(["ls-files", "-z", "--cached", "--others", "--exclude-standard"])
        .current_dir(root())
        .output()
        .expect("git runs");
    assert!(listed.status.success(), "git: {}", String::from_utf8_lossy(&listed.stderr));
    let names = String::from_utf8(listed.stdout).expect("names of files are text");
    // A name may be listed although the file is gone.
    names.split('\0').filter(|name| root().join(name).is_file()).map(str::to_string).collect()
}

pub(crate) fn sources() -> Vec<Source> {
    let sources: Vec<Source> = tracked()
        .into_iter()
        .filter(|path| SOURCES.iter().any(|end| path.ends_with(end)))
        .map(|path| Source { text: page(&path), path })
        .collect();
    assert!(sources.len() > 50, "only {} files were found, so this would show nothing", sources.len());
    sources
}

pub(crate) fn assert_none(offences: &[String], rule: &str) {
    assert!(offences.is_empty(), "{rule}\n{}", offences.join("\n"));
}

/// Returns the names of the crates in a table of a manifest, for any target.
pub(crate) fn crates_in(manifest: &str, table: &str) -> BTreeSet<String> {
    let text = page(manifest);
    let tables = text.split("\n[").filter_map(|section| section.split_once("]\n"));
    let tables: Vec<_> = tables.filter(|(name, _)| name.rsplit("'.").next() == Some(table)).collect();
    assert!(!tables.is_empty(), "{manifest} has no table {table}");
    tables
        .iter()
        .flat_map(|(_, entries)| entries.lines())
        .filter(|line| !line.starts_with('#'))
        .filter_map(|line| line.split_once(" = "))
        .map(|(key, _)| key.trim().trim_end_matches(".workspace").to_owned())
        .collect()
}

pub(crate) fn words(line: &str) -> impl DoubleEndedIterator<Item = &str> {
    line.split(|letter: char| !letter.is_alphanumeric() && letter != '_')
}
