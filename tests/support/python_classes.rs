//! Finds the test classes of `unittest` in `tests/`.
//!
//! It reads the sources and imports nothing, so that listing the tests takes milliseconds, and works on a
//! machine that lacks the clients of some.

use std::fs;
use std::path::Path;

/// A class with tests.
#[derive(Debug, PartialEq, Eq)]
pub struct TestClass {
    /// The path of its file from `tests/`.
    pub file: String,
    /// Its name in that file.
    pub name: String,
}

impl TestClass {
    /// Returns its name for the test runner: `Plans` in `explore/test_options.py` is
    /// `explore::options::Plans`.
    pub fn id(&self) -> String {
        let module = self.file.trim_end_matches(".py").replace("/test_", "/").replace('/', "::");
        format!("{module}::{}", self.name)
    }
}

/// A class at the top level of a file.
struct Class<'a> {
    file: &'a str,
    name: &'a str,
    /// The names of its base classes, without their modules.
    bases: Vec<&'a str>,
    /// Whether it defines tests in a file that can be run.
    has_own_tests: bool,
}

/// Returns all test classes.
///
/// # Panics
///
/// When a file can't be read.
pub fn all() -> Vec<TestClass> {
    let mut files = Vec::new();
    read_sources(Path::new(env!("CARGO_MANIFEST_DIR")), "", &mut files);
    files.sort();
    find(&files)
}

/// Returns the test classes in files, each of which is a path from `tests/` and a text.
///
/// Each descendant of `TestCase` counts, except a base class without tests of its own. So a class whose tests
/// are inherited or generated is found, and one that has none fails instead of being skipped.
pub fn find(files: &[(String, String)]) -> Vec<TestClass> {
    let classes: Vec<Class> = files.iter().flat_map(|(file, text)| parse(file, text)).collect();
    let bases: Vec<Vec<usize>> = (0..classes.len()).map(|index| resolve_bases(&classes, index)).collect();
    let is_base = |index: usize| bases.iter().flatten().any(|base| *base == index);
    let mut is_case: Vec<bool> = classes.iter().map(|class| class.bases.contains(&"TestCase")).collect();
    let inherits = |is_case: &[bool], index: usize| bases[index].iter().any(|base| is_case[*base]);
    while let Some(heir) = (0..classes.len()).find(|&index| !is_case[index] && inherits(&is_case, index)) {
        is_case[heir] = true;
    }
    let tests = classes.iter().enumerate();
    tests
        .filter(|&(index, class)| is_case[index] && (class.has_own_tests || !is_base(index)))
        .map(|(_, class)| TestClass { file: class.file.to_owned(), name: class.name.to_owned() })
        .collect()
}

/// Returns the indexes of a class's bases. Of several classes with one name, the nearest is taken.
fn resolve_bases(classes: &[Class], index: usize) -> Vec<usize> {
    let heir = &classes[index];
    let shared_path = |other: &usize| {
        let parts = heir.file.split('/').zip(classes[*other].file.split('/'));
        parts.take_while(|(one, other)| one == other).count()
    };
    let resolve = |base: &&str| {
        let namesakes = (0..classes.len()).filter(|&other| other != index && classes[other].name == *base);
        // A class in a file that defines tests is less likely to be imported than one in a shared file.
        let is_shared = |other: &usize| !classes[*other].file.contains("/test_");
        let is_visible = |other: &usize| classes[*other].file == heir.file || is_shared(other);
        namesakes.max_by_key(|other| (is_visible(other), shared_path(other)))
    };
    heir.bases.iter().filter_map(resolve).collect()
}

fn parse<'a>(file: &'a str, text: &'a str) -> Vec<Class<'a>> {
    let can_run = text.contains("\nif __name__ == \"__main__\":");
    let class = |definition: &'a str| {
        let (head, body) = definition.split_once(':')?;
        let (name, bases) = head.split_once('(').unwrap_or((head, ""));
        let bases = bases.split([',', ')']).filter_map(|base| base.trim().rsplit('.').next());
        Some(Class {
            file,
            name,
            bases: bases.filter(|base| !base.is_empty()).collect(),
            has_own_tests: can_run && body.contains("\n    def test"),
        })
    };
    text.split("\nclass ").skip(1).filter_map(class).collect()
}

fn read_sources(folder: &Path, prefix: &str, files: &mut Vec<(String, String)>) {
    for entry in fs::read_dir(folder).expect("a folder of tests").flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.ends_with(".py") {
            files.push((format!("{prefix}{name}"), fs::read_to_string(entry.path()).expect("a source file")));
        } else if name != "programs" && entry.path().is_dir() {
            // The files in `programs` are started by tests, also if they use `unittest`.
            read_sources(&entry.path(), &format!("{prefix}{name}/"), files);
        }
    }
}
