//! A data directory of a later format is left alone.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use strongroom_testkit::run_any;

use super::home::{Released, all};

/// What one can see of a file: times in nanoseconds, and its content.
type Look = (u32, u64, i128, i128, Vec<u8>);

/// Every file and folder below one, and the folder itself.
fn looks(folder: &Path) -> BTreeMap<PathBuf, Look> {
    let mut found = BTreeMap::new();
    let mut paths = vec![folder.to_owned()];
    while let Some(path) = paths.pop() {
        let about = fs::symlink_metadata(&path).expect("a file");
        let nanoseconds = |seconds: i64, rest: i64| i128::from(seconds) * 1_000_000_000 + i128::from(rest);
        let content = if about.is_file() { fs::read(&path).expect("a file") } else { Vec::new() };
        if about.is_dir() {
            paths.extend(fs::read_dir(&path).expect("a folder").flatten().map(|entry| entry.path()));
        }
        let modified = nanoseconds(about.mtime(), about.mtime_nsec());
        let changed = nanoseconds(about.ctime(), about.ctime_nsec());
        found.insert(path, (about.mode(), about.ino(), modified, changed, content));
    }
    found
}

#[test]
fn a_home_of_a_later_format_is_refused_untouched() {
    let (_, source) = all().pop().expect("a released home");
    let home = Released::unpack(&source);
    let later = r#"{"format": 4000, "readable_since": "77.1.0", "something": "new"}"#;
    fs::write(home.path().join("format.json"), later).expect("format.json");
    let before = looks(&home.path());
    assert!(before.len() > 50, "only {} files", before.len());
    for command in ["serve", "up", "up --cluster another --nodes 1", "down", "status"] {
        let ended = run_any(&mut home.command(command));
        if !matches!(command, "down" | "status") {
            let said = ended.expect_failure().output();
            let names = ["format 4000", "77.1.0", "SR-VERSION"];
            assert!(names.iter().all(|name| said.contains(name)), "{command}: {said}");
        }
        let now = looks(&home.path());
        let changed: Vec<_> = now.iter().filter(|(path, look)| before.get(*path) != Some(look)).collect();
        assert!(changed.is_empty() && now.len() == before.len(), "{command} changed {changed:?}");
    }
}
