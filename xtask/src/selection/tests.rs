use std::io::Write;
use std::process::Command;

use super::*;
use crate::conda::{GRADLE, JDK_17, MDBOOK, OTHER_JDKS, TERRAFORM};
use crate::step::output;
use crate::{changes, needs, root};

const SIMULATOR: &str = "strongroom-cluster simulator no_seed_breaks_an_invariant";
const SYSTEMD: &str = "packages::systemd_service_of_rpm";
const SLOW: &str = "twin::safety::Interruptions";

impl Selection {
    fn runs(&self, id: &str) -> Option<bool> {
        self.runs_in_full(id, [SYSTEMD, SLOW].contains(&id))
    }
}

fn affected(file: &str) -> Selection {
    Selection::affected(&[file.to_owned()], &changes::crates().unwrap()).0
}

#[test]
fn default_level_leaves_out_slow_tests() {
    let selection = Selection::level(false);
    assert_eq!(selection.runs(SIMULATOR), Some(false));
    assert_eq!(selection.runs("strongroom-text strongroom_text any"), Some(false));
    assert_eq!(selection.runs(SYSTEMD), None);
    assert!(!selection.needs().contains(&Need::Conda(OTHER_JDKS)));
}

#[test]
fn full_level_leaves_nothing_out() {
    let selection = Selection::level(true);
    assert_eq!([SIMULATOR, SYSTEMD].map(|test| selection.runs(test)), [Some(true); 2]);
    assert_eq!(selection.runs(SLOW), Some(false));
    assert!(selection.needs().contains(&Need::Benchmarks));
    assert!(selection.runs("aws::kms::keys::any").is_some());
    assert!(rows().flat_map(|(row, _)| row.needs).all(|need| selection.needs().contains(need)));
}

#[test]
fn subject_selects_its_crate_and_its_end_to_end_tests() {
    for (name, package, test) in [
        ("openssl", "openssl", "openssl::any"),
        ("jce", "jce", "jce::any"),
        ("kms", "aws-kms", "aws::kms::keys::any"),
        ("private-ca", "aws-private-ca", "aws::private_ca::any"),
    ] {
        let selection = Selection::named(name, false);
        assert_eq!(selection.runs(test), Some(false), "{name}");
        assert_eq!(selection.runs(&format!("strongroom-{package} program any")), Some(false), "{name}");
        assert_eq!(selection.runs("clients::nginx::any"), None, "{name}");
    }
    assert!(Selection::named("text", false).needs().is_empty());
    assert!(!Selection::named("private-ca", false).needs().contains(&Need::Conda(TERRAFORM)));
    assert!(Selection::named("private-ca", true).needs().contains(&Need::Conda(TERRAFORM)));
    assert_eq!(Selection::named(SYSTEMD, false).runs(SYSTEMD), Some(true));
}

#[test]
fn changed_crate_selects_dependents_and_its_subject() {
    let selection = affected("crates/aws-kms/src/keys/aliases.rs");
    for test in [
        "strongroom-aws-kms program any",
        "strongroom-daemon life any",
        "aws::kms::keys::any",
        "recovery::any",
        "workspace::tidy::any",
    ] {
        assert_eq!(selection.runs(test), Some(false), "{test}");
    }
    for test in ["strongroom-node keys any", "pkcs11::any", SLOW] {
        assert_eq!(selection.runs(test), None, "{test}");
    }
}

#[test]
fn changed_test_selects_only_itself() {
    let selection = affected("crates/node/tests/keys.rs");
    assert_eq!(selection.runs("strongroom-node keys any"), Some(false));
    assert_eq!(selection.runs("strongroom-cluster program any"), None);
    let selection = affected("tests/clients/python/mod.rs");
    assert_eq!(selection.runs("clients::python::any"), Some(false));
    assert_eq!(selection.runs("clients::nginx::any"), None);
    assert!(selection.needs().contains(&Need::Python));
    let selection = affected("tests/aws/kms/regions.py");
    assert_eq!(selection.runs("aws::kms::regions::any"), Some(false));
    assert_eq!(selection.runs("aws::private_ca::any"), None);
    assert_eq!(affected("tests/aws/main.rs").runs("aws::private_ca::any"), Some(false));
}

#[test]
fn changed_file_selects_tests_of_the_full_level() {
    assert_eq!(affected("packaging/strongroom.service").runs(SYSTEMD), Some(true));
    assert_eq!(affected("crates/node/src/lib.rs").runs(SIMULATOR), Some(true));
}

#[test]
fn default_level_needs_no_large_tool() {
    let needs = Selection::level(false).needs();
    for need in [Need::System, Need::Packages, Need::Node, Need::SdkTests, Need::JunitLaunchers] {
        assert!(!needs.contains(&need), "{need:?}");
    }
    for package in [&[GRADLE], &[JDK_17], &[MDBOOK]] {
        assert!(!needs.contains(&Need::Conda(package)), "{package:?}");
    }
    for package in ["chromium", "mmdebstrap"] {
        assert!(!needs::debian(&needs).contains(&package), "{package}");
    }
}

#[test]
fn slow_test_runs_for_its_paths_and_its_subject() {
    for selection in [
        affected("crates/probe/src/lib.rs"),
        affected("tests/twin/test_safety.py"),
        Selection::named("twin", false),
    ] {
        assert!(selection.runs(SLOW).is_some(), "{selection}");
    }
    for selection in [Selection::level(false), affected("Cargo.lock")] {
        assert_eq!(selection.runs(SLOW), None, "{selection}");
    }
    assert!(affected("tests/sdk/bucket.rs").needs().contains(&Need::SdkTests));
}

#[test]
fn each_crate_selects_end_to_end_tests() {
    let crates = changes::crates().unwrap();
    for one in crates.iter().filter(|one| !["benches/", "xtask/"].contains(&one.folder.as_str())) {
        let (selection, _) = Selection::affected(&[format!("{}src/lib.rs", one.folder)], &crates);
        assert!(selection.needs().contains(&Need::Python), "{}", one.name);
    }

    assert_eq!(affected("pkcs11-shim/src/watched.rs").runs("harness::operations::any"), Some(false));
}

#[test]
fn module_needs_wine_only_for_its_abi_and_handles() {
    let selection = affected("pkcs11-shim/src/login.rs");
    assert!(!selection.has_default_level());
    assert!(selection.needs().contains(&Need::WindowsLints));
    assert!(!selection.needs().contains(&Need::Wine));
    assert!(affected("pkcs11-shim/src/handles.rs").needs().contains(&Need::Wine));
}

#[test]
fn unknown_file_selects_the_whole_default_level() {
    for file in ["new/file.rs", "Cargo.lock", "crates/node/src/lib.rs", "tests/support/lib.rs"] {
        let selection = affected(file);
        assert!(selection.has_default_level(), "{file}");
        assert_eq!(selection.runs(SYSTEMD), None, "{file}");
    }
    assert!(!affected("docs/internals/storage.md").has_default_level());
}

#[test]
fn each_path_of_the_table_covers_a_file() {
    let files = output(Command::new("git").arg("ls-files").current_dir(root())).unwrap();
    for path in rows().map(|(row, _)| row.paths).chain(LINTS.iter().map(|(_, paths)| *paths)).flatten() {
        assert!(files.lines().any(|file| covers(path, file)), "no file is {path}");
    }
}

/// Plain `cargo test` runs this package last, so the note stands near the end of its output.
#[test]
fn each_crate_with_external_tools_has_a_row() {
    let mut gated = changes::crates().unwrap();
    gated.retain(|one| {
        std::fs::read_to_string(root().join(&one.folder).join("Cargo.toml"))
            .unwrap()
            .contains("\nexternal-tools = ")
    });
    let names: Vec<&str> = gated.iter().map(|one| one.name.as_str()).collect();
    assert!(
        !names.is_empty() && names.iter().all(|name| FOLDERS.iter().any(|row| row.tests.contains(name))),
        "{names:?}"
    );
    if std::env::var_os("NEXTEST").is_none() {
        // The test harness would hide what `eprintln!` prints.
        let note = format!(
            "\nNote: plain `cargo test` doesn't cover the end-to-end tests with real clients, etcd, the packages, the lints, and the \
             tests of {} that start other programs. `cargo xtask test` runs them.\n\n",
            names.join(", ")
        );
        std::io::stderr().write_all(note.as_bytes()).unwrap();
    }
}
