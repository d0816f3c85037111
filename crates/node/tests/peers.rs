//! Checks that `docs/reference/mechanisms.md` has a reason for each mechanism and operation that another token supports and nodes don't. The
//! lists in `peers/` have the mechanisms of those tokens, and their sources.

use std::collections::BTreeMap;

use strongroom_model::{MECHANISMS, MechanismSpec, Profile, ProfileSettings, ck, mechanisms_and_aliases};
use strongroom_node::rules::allowed;

const PEERS: [(&str, &str); 4] = [
    ("SoftHSM 2.7", include_str!("peers/softhsm.txt")),
    ("kryoptic 1.5", include_str!("peers/kryoptic.txt")),
    ("openCryptoki's soft token", include_str!("peers/opencryptoki.txt")),
    ("CloudHSM Client SDK 5", include_str!("peers/cloudhsm.txt")),
];
const PAGE: &str = include_str!("../../../docs/reference/mechanisms.md");

/// The letters of the page, with the purposes of which a mechanism has one at least.
const LETTERS: [(char, u64); 8] = [
    ('G', ck::CKF_GENERATE | ck::CKF_GENERATE_KEY_PAIR),
    ('S', ck::CKF_SIGN),
    ('R', ck::CKF_SIGN_RECOVER),
    ('D', ck::CKF_DIGEST),
    ('E', ck::CKF_DECRYPT),
    ('W', ck::CKF_UNWRAP),
    ('V', ck::CKF_DERIVE),
    ('K', ck::CKF_DECAPSULATE),
];

#[test]
fn peer_mechanisms_are_supported_or_explained() {
    let ours: BTreeMap<&str, &MechanismSpec> = mechanisms_and_aliases().map(|row| (row.name, row)).collect();
    let (absent, unused) =
        (explained("## Not supported", 0), explained("## Operations that are not supported", 1));
    let mut unexplained = Vec::new();
    let mut listed = 0;
    for (peer, list) in PEERS {
        for line in list.lines().filter(|line| !line.starts_with('#')) {
            listed += 1;
            let (name, uses) = line.split_once(' ').unwrap_or_else(|| panic!("{peer}: {line}"));
            let Some(row) = ours.get(name) else {
                if !absent.iter().any(|(pattern, _)| fits(pattern, name)) {
                    unexplained.push(format!("{peer}: {name}"));
                }
                continue;
            };
            let profile = if row.kind.is_cloudhsm_alias() { Profile::CloudHsm } else { Profile::Standard };
            let here = allowed(ProfileSettings::of(profile), row.kind).expect("the profile has it");
            for letter in uses.chars() {
                let (_, flags) = LETTERS
                    .iter()
                    .find(|(known, _)| *known == letter)
                    .unwrap_or_else(|| panic!("{peer}: {line}"));
                let has = here.purposes.0 & flags != 0;
                let told = unused.iter().any(|(pattern, not)| fits(pattern, name) && not.contains(letter));
                if !has && !told {
                    unexplained.push(format!("{peer}: {name} for {letter}"));
                }
            }
        }
    }
    assert!(
        unexplained.is_empty(),
        "docs/reference/mechanisms.md doesn't say why not:\n{}",
        unexplained.join("\n")
    );
    assert!(listed > 400, "{listed}");
}

#[test]
fn supported_mechanisms_are_not_listed_as_missing() {
    for (pattern, _) in explained("## Not supported", 0) {
        let there = MECHANISMS.iter().find(|row| fits(&pattern, row.name));
        assert!(there.is_none(), "{pattern}: {there:?}");
    }
}

/// The names in the first column of a table, with the text of another column.
fn explained(heading: &str, column: usize) -> Vec<(String, String)> {
    let (_, section) = PAGE.split_once(heading).unwrap_or_else(|| panic!("no {heading}"));
    let section = section.split("\n## ").next().unwrap_or_default();
    let rows = section.lines().filter(|line| line.starts_with("| `"));
    rows.flat_map(|row| {
        let cells: Vec<&str> = row.trim_matches('|').split('|').map(str::trim).collect();
        let said = cells[column].to_owned();
        let names = cells[0].split('`').skip(1).step_by(2).map(str::to_owned).collect::<Vec<_>>();
        names.into_iter().map(move |name| (name, said.clone()))
    })
    .collect()
}

fn fits(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == name, |start| name.starts_with(start))
}
