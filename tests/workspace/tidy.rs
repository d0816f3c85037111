//! Checks rules of the workspace that are easy to forget.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use strongroom_tests::pages::page;

use crate::sources::{assert_none, crates_in, root, sources, tracked, words};

/// The most lines of a file. Files aim for 300.
const MAX_LINES: usize = 800;

/// The folders that may use `unsafe`: seven with product code, the others only for tests.
const UNSAFE_FOLDERS: [&str; 11] = [
    "pkcs11-shim/",
    "crates/openssl/",
    "crates/jce/src/jni/",
    "crates/ksp/src/abi/",
    "crates/crypto/src/ffi/",
    "crates/os/",
    "crates/stacks/",
    "crates/probe/src/ffi/",
    "crates/testkit/",
    "tests/",
    "benches/",
];

/// Lines of all sources that `is_bad` objects to, as `path:line: text`.
fn offences(mut is_bad: impl FnMut(&str, &str) -> bool) -> Vec<String> {
    let this = Path::new(file!()).file_name().expect("a name").to_string_lossy().into_owned();
    sources()
        .iter()
        // This file has to name what it forbids.
        .filter(|source| !source.path.ends_with(&this))
        .flat_map(|source| {
            let bad = source.text.lines().enumerate().filter(|(_, line)| is_bad(&source.path, line));
            bad.map(|(at, line)| format!("{}:{}: {}", source.path, at + 1, line.trim())).collect::<Vec<_>>()
        })
        .collect()
}

#[test]
fn files_are_short() {
    let long: Vec<String> = sources()
        .iter()
        // Generated lists aren't read as code.
        .filter(|source| !source.path.starts_with("tests/released/"))
        .map(|source| (source.text.lines().count(), &source.path))
        .filter(|(lines, _)| *lines > MAX_LINES)
        .map(|(lines, path)| format!("{path}: {lines} lines"))
        .collect();
    assert_none(&long, "a file has at most 800 lines; split it where a reader would:");
}

#[test]
fn unsafe_code_stays_in_its_folders() {
    let offences = offences(|path, line| {
        let code = line.split("//").next().unwrap_or_default();
        let is_allowed = UNSAFE_FOLDERS.iter().any(|folder| path.starts_with(folder));
        let lint = code.contains("unsafe_code")
            || code.contains("unsafe_op_in_unsafe_fn")
            || code.contains("undocumented_unsafe");
        path.ends_with(".rs") && !is_allowed && !lint && words(code).any(|word| word == "unsafe")
    });
    assert_none(&offences, "`unsafe` belongs in the folders that CONTRIBUTING.md names:");
}

#[test]
fn crates_without_unsafe_code_say_so() {
    let with: BTreeSet<&str> = [
        "crates/crypto",
        "crates/jce",
        "crates/ksp",
        "crates/openssl",
        "crates/os",
        "crates/probe",
        "crates/stacks",
        "crates/testkit",
    ]
    .into();
    let silent: Vec<String> = tracked()
        .into_iter()
        .filter(|path| path.starts_with("crates/") || path.starts_with("xtask/"))
        .filter(|path| path.ends_with("/src/lib.rs") || path.ends_with("/src/main.rs"))
        .filter(|path| !with.iter().any(|name| path.starts_with(name)))
        .filter(|path| {
            let text = page(path);
            !text.contains("#![forbid(unsafe_code)]")
        })
        .collect();
    assert_none(&silent, "these lack #![forbid(unsafe_code)]:");
}

#[test]
fn toml_is_parsed_without_quoting_the_input() {
    // Findings of `explore` have no secrets, and the second file parses only in its tests.
    let allowed =
        ["crates/text/src/parse.rs", "crates/explore/src/known.rs", "crates/daemon/src/aws/config.rs"];
    let offences = offences(|path, line| {
        path.contains("/src/") && !allowed.contains(&path) && line.contains("toml::from_")
    });
    assert_none(&offences, "the parser's errors repeat passwords; use `strongroom_text::from_toml`:");
}

#[test]
fn no_machine_is_named() {
    let paths = ["/root/", "/work/", "/Users/"];
    let offences = offences(|_, line| paths.iter().any(|path| line.contains(path)) || names_a_home(line));
    assert_none(&offences, "paths of one machine don't belong here:");
}

#[test]
fn nothing_is_left_for_later() {
    let markers = ["todo!", "unimplemented!", "FIXME", "TODO", "XXX"];
    let offences = offences(|_, line| markers.iter().any(|marker| line.contains(marker)));
    assert_none(&offences, "finish it, or open an issue:");
}

/// Starting rustdoc for each crate takes longer than most tests, so the other crates have `doctest = false`.
#[test]
fn only_the_testkit_has_examples_in_its_documentation() {
    let mut is_in_block = false;
    let offences = offences(|path, line| {
        let comment = ["/// ```", "//! ```"].iter().find_map(|start| line.trim().strip_prefix(start));
        let Some(language) = comment.filter(|_| path.ends_with(".rs")) else { return false };
        is_in_block = !is_in_block;
        is_in_block && !["sh", "text", "toml"].contains(&language) && !path.starts_with("crates/testkit/")
    });
    assert_none(&offences, "no test runs these examples; make them tests, or mark them as `text`:");
}

#[test]
fn every_dependency_has_a_reason() {
    let reasons = page("docs/dependencies.md");
    let missing: Vec<String> = crates_in("Cargo.toml", "workspace.dependencies")
        .into_iter()
        .filter(|name| !name.starts_with("strongroom-"))
        .filter(|name| !reasons.contains(&format!("`{name}`")))
        .collect();
    assert_none(&missing, "docs/dependencies.md has no line about:");
}

#[test]
fn readmes_describe_every_directory() {
    let mut missing = BTreeSet::new();
    for parent in ["crates", "tests"] {
        let readme = page(&format!("{parent}/README.md"));
        for path in tracked() {
            if let [first, directory, _, ..] = path.split('/').collect::<Vec<_>>()[..]
                && first == parent
                && !readme.contains(&format!("\n| `{directory}` |"))
            {
                missing.insert(format!("{parent}/{directory}"));
            }
        }
    }

    assert_none(&Vec::from_iter(missing), "the README of the parent directory has no row for:");
}

#[test]
fn every_return_code_is_explained() {
    let explained = page("docs/reference/errors.md");
    let product = |path: &str| {
        path.ends_with(".rs") && (path.starts_with("crates/") || path.starts_with("pkcs11-shim/"))
    };
    let used: BTreeSet<String> = sources()
        .iter()
        .filter(|source| product(&source.path) && source.path.contains("/src/"))
        .flat_map(|source| {
            let names = source.text.split("ReturnCode::").skip(1).filter_map(|rest| words(rest).next());
            names
                .filter(|name| name.len() > 2 && !name.contains(char::is_lowercase))
                .map(str::to_string)
                .collect::<Vec<_>>()
        })
        .collect();
    assert!(used.len() > 40, "only {} codes were found, so this would show nothing", used.len());
    let missing: Vec<String> =
        used.into_iter().filter(|name| !explained.contains(&format!("### `CKR_{name}`"))).collect();
    assert_none(&missing, "docs/reference/errors.md has no heading for:");
}

/// Documentation that names a file which isn't there is older than the code.
#[test]
fn documentation_names_files_that_exist() {
    let rooms = ["crates/", "pkcs11-shim/", "tests/", "benches/", "fuzz/", "xtask/", "docs/"];
    let mut named = 0;
    let mut missing = Vec::new();
    for source in sources().iter().filter(|source| source.path.ends_with(".md")) {
        let quoted = source.text.split('`').skip(1).step_by(2);
        let linked = source.text.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next());
        for name in quoted.chain(linked) {
            let plain = !name.contains(|letter: char| letter.is_whitespace() || "*{}<>$".contains(letter));
            if plain && rooms.iter().any(|room| name.starts_with(room)) {
                named += 1;
                if !root().join(name).exists() {
                    missing.push(format!("{}: {name}", source.path));
                }
            }
        }
    }
    assert!(named > 20, "only {named} names were found, so this would show nothing");
    assert_none(&missing, "documentation names files that aren't there:");
}

#[test]
fn each_attack_has_a_test() {
    let sources = sources();
    let cited: BTreeSet<&str> = sources
        .iter()
        .filter(|source| source.path.ends_with(".rs"))
        // The text before each test, which ends with its doc comment.
        .flat_map(|source| source.text.rsplit("#[test]").skip(1))
        .flat_map(|text| text.trim_end().lines().rev().take_while(|line| line.trim().starts_with("///")))
        .flat_map(words)
        .collect();
    let page = page("docs/reference/attacks.md");
    let rows: Vec<&str> = page.lines().filter(|line| line.starts_with("| A")).collect();
    assert!(rows.len() > 40, "only {} attacks were found, so this would show nothing", rows.len());
    let untested: Vec<String> = rows
        .into_iter()
        .filter(|row| !cited.contains(row.split(' ').nth(1).unwrap_or_default()))
        .map(str::to_owned)
        .collect();
    assert_none(&untested, "no test's doc comment cites the id of:");
}

/// Code and documentation cite only documents that a reader finds here, by the path from the root or from the
/// citing file's folder. Code that reads a page may also name it within `docs/`. Web addresses are other
/// people's documents.
#[test]
fn cited_documents_exist() {
    let citing = [".rs", ".py", ".md", ".toml"];
    let mut cited = 0;
    let offences = offences(|path, line| {
        if !line.contains(".md") || !citing.iter().any(|end| path.ends_with(end)) {
            return false;
        }
        let names = documents(line);
        cited += names.len();
        let folder = Path::new(path).parent().unwrap_or(Path::new(""));
        let is_code = path.ends_with(".rs") && !line.contains("//");
        names.iter().any(|name| {
            let from_root = name.trim_start_matches(['.', '/']);
            let mut places = vec![root().join(from_root), root().join(folder).join(name)];
            places.extend(is_code.then(|| root().join("docs").join(from_root)));
            !places.iter().any(|place| place.is_file())
        })
    });
    assert!(cited > 100, "only {cited} documents are cited, so this would show nothing");
    assert_none(&offences, "there is no such document; state the fact in its place:");
}

/// Returns the names in a line that end in `.md`, except those in web addresses.
fn documents(line: &str) -> Vec<&str> {
    let part_of_a_name = |letter: char| letter.is_alphanumeric() || "_-./:".contains(letter);
    line.split(|letter: char| !part_of_a_name(letter))
        .filter(|word| !word.contains("://"))
        .map(|word| word.trim_end_matches(['.', ':']))
        .filter(|word| word.len() > 3 && word.ends_with(".md"))
        .collect()
}

/// The fuzz targets compile the module by a manifest of their own, which no other test reads.
#[test]
fn the_fuzz_targets_have_the_dependencies_of_the_module() {
    let [module, fuzz] =
        ["pkcs11-shim/Cargo.toml", "fuzz/Cargo.toml"].map(|path| crates_in(path, "dependencies"));
    let missing = &module - &fuzz;
    assert_none(&Vec::from_iter(missing), "fuzz/Cargo.toml lacks:");
}

/// Corpora are minimised before they're committed.
#[test]
fn fuzz_corpus_is_small() {
    let kept: Vec<String> = tracked().into_iter().filter(|path| path.starts_with("fuzz/corpus/")).collect();
    let size: u64 = kept.iter().map(|path| fs::metadata(root().join(path)).expect("a file").len()).sum();
    assert!(!kept.is_empty() && size < 200 << 10, "{} files in fuzz/corpus have {size} bytes", kept.len());
}

/// Whether a line has `/home/` followed by somebody's name; documentation may say `/home/you`.
fn names_a_home(line: &str) -> bool {
    line.match_indices("/home/").any(|(at, found)| {
        let begins_a_path =
            !line[..at].ends_with(|letter: char| letter.is_alphanumeric() || "._-}".contains(letter));
        let name = words(&line[at + found.len()..]).next().unwrap_or_default();
        begins_a_path && !name.is_empty() && name != "you"
    })
}
