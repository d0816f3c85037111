use std::io::Write;
use std::process::Command;

use super::*;
use crate::conda::{OTHER_JDKS, TERRAFORM};
use crate::step::output;
use crate::{changes, root, table};

const SIMULATOR: &str = "strongroom-cluster simulator no_seed_breaks_an_invariant";
const SYSTEMD: &str = "packages::systemd_service_of_rpm";

fn affected(file: &str) -> Selection {
    Selection::affected(&[file.to_owned()], &changes::crates().unwrap()).0
}

#[test]
fn default_level_names_all_that_it_leaves_out() {
    let selection = Selection::level(false);
    assert_eq!(selection.runs_in_full(SIMULATOR), Some(false));
    assert_eq!(selection.runs_in_full("strongroom-text strongroom_text any"), Some(false));
    assert_eq!(selection.runs_in_full(SYSTEMD), None);
    assert!(!selection.needs().contains(&Need::Conda(OTHER_JDKS)));
    assert_eq!(
        selection.left_out().count(),
        TABLE.iter().filter(|group| group.level != Level::Default).count()
    );
}

#[test]
fn full_level_leaves_nothing_out() {
    let selection = Selection::level(true);
    assert_eq!([SIMULATOR, SYSTEMD].map(|test| selection.runs_in_full(test)), [Some(true); 2]);
    assert!(selection.runs_in_full("aws::kms::keys::any").is_some());
    assert!(TABLE.iter().flat_map(|group| group.needs).all(|need| selection.needs().contains(need)));
    assert_eq!(selection.left_out().count(), 0);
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
        assert_eq!(selection.runs_in_full(test), Some(false), "{name}");
        assert_eq!(
            selection.runs_in_full(&format!("strongroom-{package} program any")),
            Some(false),
            "{name}"
        );
        assert_eq!(selection.runs_in_full("clients::nginx::any"), None, "{name}");
    }
    assert!(Selection::named("text", false).needs().is_empty());
    assert!(!Selection::named("private-ca", false).needs().contains(&Need::Conda(TERRAFORM)));
    assert!(Selection::named("private-ca", true).needs().contains(&Need::Conda(TERRAFORM)));
    assert_eq!(Selection::named(SYSTEMD, false).runs_in_full(SYSTEMD), Some(true));
}

#[test]
fn changed_crate_selects_dependents_and_its_subject() {
    let selection = affected("crates/aws-kms/src/aliases.rs");
    for test in [
        "strongroom-aws-kms program any",
        "strongroom-daemon life any",
        "aws::kms::keys::any",
        "workspace::tidy::any",
    ] {
        assert_eq!(selection.runs_in_full(test), Some(false), "{test}");
    }
    for test in ["strongroom-node keys any", "aws::private_ca::any"] {
        assert_eq!(selection.runs_in_full(test), None, "{test}");
    }
}

#[test]
fn changed_test_selects_only_itself() {
    let selection = affected("crates/node/tests/keys.rs");
    assert_eq!(selection.runs_in_full("strongroom-node keys any"), Some(false));
    assert_eq!(selection.runs_in_full("strongroom-cluster program any"), None);
    let selection = affected("tests/clients/python/mod.rs");
    assert_eq!(selection.runs_in_full("clients::python::any"), Some(false));
    assert_eq!(selection.runs_in_full("clients::nginx::any"), None);
    assert!(selection.needs().contains(&Need::Python));
    let selection = affected("tests/aws/kms/regions.py");
    assert_eq!(selection.runs_in_full("aws::kms::regions::any"), Some(false));
    assert_eq!(selection.runs_in_full("aws::private_ca::any"), None);
    assert_eq!(affected("tests/aws/main.rs").runs_in_full("aws::private_ca::any"), Some(false));
}

#[test]
fn changed_file_selects_tests_of_the_full_level() {
    assert_eq!(affected("packaging/strongroom.service").runs_in_full(SYSTEMD), Some(true));
    assert_eq!(affected("crates/node/src/lib.rs").runs_in_full(SIMULATOR), Some(true));
}

#[test]
fn unknown_file_selects_the_whole_default_level() {
    for file in ["new/file.rs", "Cargo.lock", "crates/node/src/lib.rs", "tests/support/lib.rs"] {
        let selection = affected(file);
        assert!(selection.whole, "{file}");
        assert_eq!(selection.runs_in_full(SYSTEMD), None, "{file}");
    }
    assert!(!affected("docs/internals/storage.md").whole);
}

#[test]
fn each_path_of_the_table_covers_a_file() {
    let files = output(Command::new("git").arg("ls-files").current_dir(root())).unwrap();
    for path in TABLE.iter().flat_map(|group| group.paths) {
        assert!(files.lines().any(|file| covers(path, file)), "no file is {path}");
    }
}

/// Plain `cargo test` runs this package last, so the note stands near the end of its output.
#[test]
fn each_crate_with_external_tools_has_a_group() {
    let mut gated = changes::crates().unwrap();
    gated.retain(|one| {
        std::fs::read_to_string(root().join(&one.folder).join("Cargo.toml"))
            .unwrap()
            .contains("\nexternal-tools = ")
    });
    let names: Vec<&str> = gated.iter().map(|one| one.name.as_str()).collect();
    assert!(
        !names.is_empty() && names.iter().all(|name| table::patterns().any(|pattern| pattern == *name)),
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
