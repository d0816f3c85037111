//! The test runner finds each test class in Python.

use strongroom_tests::python_classes::{all, find};

use crate::sources::{assert_none, sources};

const MAIN: &str = "\nif __name__ == \"__main__\":\n    main()\n";

fn ids(files: &[(&str, &str)]) -> Vec<String> {
    let files: Vec<_> = files.iter().map(|(file, text)| ((*file).to_owned(), format!("\n{text}"))).collect();
    find(&files).iter().map(|class| class.id()).collect()
}

#[test]
fn classes_with_inherited_or_generated_tests_are_found() {
    let found = ids(&[
        ("a/reader.py", "class Reader(unittest.TestCase):\n    def test_page(self): pass"),
        ("a/test_pages.py", &format!("class Kms(reader.Reader):\n    page = 1\nclass Page(Parser):{MAIN}")),
        ("b/c/mixed.py", &format!("class Tests:\n    def test_a(): pass\nclass M(Tests, TestCase):{MAIN}")),
    ]);
    assert_eq!(found, ["a::pages::Kms", "b::c::mixed::M"]);
}

#[test]
fn base_class_is_a_test_only_with_tests_of_its_own() {
    let text = "class Case(TestCase):\n    pass\nclass Six(Case):\n    def test_a(): pass\nclass Five(Six):";
    assert_eq!(ids(&[("a/test_b.py", &format!("{text}{MAIN}"))]), ["a::b::Six", "a::b::Five"]);
}

#[test]
fn base_class_is_the_nearest_of_its_name() {
    let found = ids(&[
        ("a/module.py", "class Module:\n    pass"),
        ("a/session.py", "class Session(Module):\n    pass"),
        ("b/module.py", "class Module(unittest.TestCase):\n    pass"),
    ]);
    assert_eq!(found, ["b::module::Module"]);
}

/// This also holds if a base class has a name that the search can't follow.
#[test]
fn each_class_that_defines_a_test_is_listed_or_inherited() {
    let listed = all();
    assert!(listed.len() > 100, "only {} classes were found, so this would show nothing", listed.len());
    let mut sources = sources();
    sources.retain(|source| source.path.starts_with("tests/") && source.path.ends_with(".py"));
    let is_inherited = |name: &str| {
        let heads = sources.iter().flat_map(|source| source.text.lines());
        let mut bases = heads.filter_map(|line| line.strip_prefix("class ")?.split_once('('));
        bases.any(|(_, bases)| bases.split(['.', ',', ' ', ')']).any(|base| base == name))
    };
    let mut forgotten = Vec::new();
    for source in sources.iter().filter(|source| !source.path.contains("/programs/")) {
        for definition in source.text.split("\nclass ").skip(1).filter(|text| text.contains(" def test")) {
            let name = definition.split(['(', ':']).next().unwrap_or_default();
            let is_listed = listed.iter().any(|one| source.path.ends_with(&one.file) && one.name == name);
            if !is_listed && !is_inherited(name) {
                forgotten.push(format!("{}: {name}", source.path));
            }
        }
    }
    assert_none(&forgotten, "these never run; derive them from `unittest.TestCase`:");
}
