//! Checks that dependencies point downward in the diagrams of `docs/ARCHITECTURE.md`.

use std::collections::{BTreeMap, BTreeSet};

use strongroom_tests::pages::page;

use crate::sources::{assert_none, crates_in, root, sources, words};

/// The parts that each part depends on.
type Dependencies = BTreeMap<String, BTreeSet<String>>;

#[test]
fn dependencies_point_downward() {
    let violations = violations(&page("docs/ARCHITECTURE.md"), &dependencies());
    assert_none(
        &violations,
        "move the code to a lower layer, or change the diagram in docs/ARCHITECTURE.md:",
    );
}

#[test]
fn upward_sideways_and_unlisted_dependencies_are_found() {
    let page = page("docs/ARCHITECTURE.md");
    for (part, other) in [
        ("daemon-home", "daemon-control"),
        ("daemon/cluster", "daemon/manager"),
        ("daemon/aws", "daemon/monitoring"),
        ("daemon/manager", "daemon"),
        ("new-crate", "model"),
    ] {
        let planted = Dependencies::from([(part.to_owned(), BTreeSet::from([other.to_owned()]))]);
        assert_eq!(violations(&page, &planted).len(), 1, "{part} -> {other}");
    }
}

fn violations(page: &str, dependencies: &Dependencies) -> Vec<String> {
    let rows = page.lines().filter_map(|line| line.split_once('│')).map(|(parts, _)| parts);
    let row_of: BTreeMap<&str, usize> = rows
        .enumerate()
        .flat_map(|(row, parts)| parts.split_whitespace().map(move |part| (part, row)))
        .collect();
    let mut violations = Vec::new();
    for (part, others) in dependencies {
        let Some(row) = row_of.get(part.as_str()) else {
            violations.push(format!("{part} is in no diagram"));
            continue;
        };
        let not_below = others.iter().filter(|other| row_of.get(other.as_str()).is_none_or(|its| its <= row));
        violations.extend(not_below.map(|other| format!("{part} depends on {other}")));
    }
    violations
}

/// Reads the dependencies of crates from their manifests, and those of the daemon's folders from their paths.
fn dependencies() -> Dependencies {
    let mut all = Dependencies::new();
    for source in sources() {
        match source.path.split('/').collect::<Vec<_>>()[..] {
            ["crates", name, "Cargo.toml"] | [name @ "pkcs11-shim", "Cargo.toml"] => {
                let used = crates_in(&source.path, "dependencies");
                let ours = used.iter().filter_map(|name| name.strip_prefix("strongroom-"));
                all.entry(name.to_owned()).or_default().extend(ours.map(str::to_owned));
            }
            ["crates", "daemon", "src", folder, _, ..] => {
                let own = format!("daemon/{folder}");
                let used: Vec<String> = parts_named_in(&source.text).filter(|part| *part != own).collect();
                all.entry(own).or_default().extend(used);
            }
            _ => {}
        }
    }
    assert!(all["daemon/aws"].contains("daemon/manager") && all["daemon"].contains("daemon-home"), "{all:?}");
    all
}

/// Returns the crates and the daemon's folders that a file of the daemon names. An item of the crate's root
/// or of a file beside it counts as `daemon`.
fn parts_named_in(code: &str) -> impl Iterator<Item = String> {
    code.match_indices("::").filter_map(|(at, _)| match words(&code[..at]).next_back()? {
        "crate" => {
            let module = words(&code[at + 2..]).next().unwrap_or_default();
            let is_folder = !module.is_empty() && root().join("crates/daemon/src").join(module).is_dir();
            Some(if is_folder { format!("daemon/{module}") } else { "daemon".to_owned() })
        }
        other => Some(other.strip_prefix("strongroom_")?.replace('_', "-")),
    })
}
