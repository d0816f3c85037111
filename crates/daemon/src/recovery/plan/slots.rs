//! Merges a backup's `client.toml` with the present one. A table's position is its cluster's slot.

use strongroom_daemon_control::Part;
use strongroom_model::Blob;
use toml::{Table, Value};

use super::settings::{name_of, parse};

/// Returns the new content, and a warning for each slot that changes. Returns `None` if the file stays.
/// `is_recreated` says that a command has written the present file in place of a lost one.
pub(super) fn merge(
    present: Option<&Blob>,
    is_recreated: bool,
    backup: &Blob,
    restored: &[Part],
) -> Option<(Blob, Vec<String>)> {
    let backup = parse(backup)?;
    let mut config = present.and_then(parse).unwrap_or_default();
    let here = tables(&config);
    let former = tables(&backup);

    let merged = if is_recreated {
        config = backup;
        former.iter().chain(here.iter().filter(|table| slot_in(&former, table).is_none())).cloned().collect()
    } else if here.iter().all(|table| is_restored(table, restored)) {
        config = backup;
        former.clone()
    } else if is_partial_restore(&here, &former, restored) {
        former.iter().map(|table| with_present_settings(table, &here)).collect()
    } else {
        // Applications may use the present slots.
        here.iter().chain(former.iter().filter(|table| slot_in(&here, table).is_none())).cloned().collect()
    };
    if merged == here && !is_recreated {
        return None;
    }

    let mut warnings = Vec::new();
    for (slot, table) in merged.iter().enumerate() {
        if let Some(before) = slot_in(&here, table).or(slot_in(&former, table))
            && before != slot
        {
            let name = strongroom_monitor::short(name_of(table));
            warnings.push(format!("Cluster {name} moves from slot {before} to slot {slot}"));
        }
    }

    config.insert("cluster".to_owned(), merged.into());
    Some((config.to_string().into_bytes().into(), warnings))
}

/// Returns whether the present file is what the restore of some clusters has left, and others follow now.
fn is_partial_restore(here: &[Table], former: &[Table], restored: &[Part]) -> bool {
    here.iter().all(|table| slot_in(former, table).is_some())
        && former.iter().any(|table| is_restored(table, restored) && slot_in(here, table).is_none())
}

fn with_present_settings(former: &Table, here: &[Table]) -> Table {
    let mut table = former.clone();
    if let Some(slot) = slot_in(here, former) {
        table.extend(here[slot].clone());
    }
    table
}

fn is_restored(table: &Table, restored: &[Part]) -> bool {
    restored.contains(&Part::Cluster(name_of(table).to_owned()))
}

fn slot_in(tables: &[Table], table: &Table) -> Option<usize> {
    tables.iter().position(|other| name_of(other) == name_of(table))
}

fn tables(config: &Table) -> Vec<Table> {
    let tables = config.get("cluster").and_then(Value::as_array).into_iter().flatten();
    tables.filter_map(Value::as_table).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a file with a cluster for each letter.
    fn file(names: &str) -> Blob {
        let tables: Vec<_> = names.chars().map(|name| format!("[[cluster]]\nname = '{name}'\n")).collect();
        tables.concat().into_bytes().into()
    }

    #[test]
    fn clusters_get_their_former_slots_or_a_warning() {
        for (present, restored, expected) in [
            ("", "ab", Some(("ab", 0))),
            ("b", "a", Some(("ab", 1))),
            ("ba", "a", None),
            ("x", "ab", Some(("xab", 2))),
        ] {
            let restored: Vec<_> = restored.chars().map(|name| Part::Cluster(name.into())).collect();
            let merged = merge(Some(&file(present)), false, &file("ab"), &restored);
            assert_eq!(
                merged.map(|(content, warnings)| (parse(&content), warnings.len())),
                expected.map(|(names, warnings)| (parse(&file(names)), warnings))
            );
        }
    }
}
