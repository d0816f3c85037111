//! Merges a backup's `client.toml` with the existing file. The file has a table for each cluster, whose
//! position is that cluster's PKCS#11 slot.

use strongroom_daemon_control::Part;
use strongroom_daemon_home::ClientFile;
use strongroom_model::Blob;

/// Returns the merged content, and a warning for each cluster whose slot changes. Returns `None` if the file
/// needs no change, or the backup's file can't be parsed.
///
/// `is_recreated` is true if a command has written the existing file in place of a lost one.
pub(super) fn merge(
    existing: Option<&Blob>,
    is_recreated: bool,
    backup: &Blob,
    restored: &[Part],
) -> Option<(Blob, Vec<String>)> {
    let backup = ClientFile::parse(backup).ok()?;
    let existing = existing.and_then(|content| ClientFile::parse(content).ok()).unwrap_or_default();
    let is_restored = |name: &String| restored.contains(&Part::Cluster(name.clone()));

    // If the existing file has only clusters from the backup, and this restore adds more of them, assume that
    // an earlier, partial restore has written the file. The backup's slots then take precedence.
    let is_partial_restore = existing.slots().iter().all(|name| backup.slot_of(name).is_some())
        && backup.slots().iter().any(|name| is_restored(name) && existing.slot_of(name).is_none());

    let merged = if is_recreated {
        with_missing_tables(&backup, &existing)
    } else if existing.slots().iter().all(is_restored) {
        backup.clone()
    } else if is_partial_restore {
        with_settings(&backup, &existing)
    } else {
        // Keep the existing slots, because applications may use them.
        with_missing_tables(&existing, &backup)
    };
    if merged.has_same_settings(&existing) && !is_recreated {
        return None;
    }

    let mut warnings = Vec::new();
    for (slot, name) in merged.slots().iter().enumerate() {
        if let Some(before) = existing.slot_of(name).or(backup.slot_of(name))
            && before != slot
        {
            let name = strongroom_text::abbreviate(name);
            warnings.push(format!("Cluster {name} moves from slot {before} to slot {slot}"));
        }
    }
    Some((merged.to_bytes().into(), warnings))
}

/// Returns `file`, followed by the tables that only `other` has.
fn with_missing_tables(file: &ClientFile, other: &ClientFile) -> ClientFile {
    let mut merged = file.clone();
    for (other_slot, name) in other.slots().iter().enumerate() {
        if file.slot_of(name).is_none() {
            let slot = merged.push(name);
            merged.copy_settings(slot, other, other_slot);
        }
    }
    merged
}

/// Returns `file`, with the settings that `other` has for the same clusters added.
fn with_settings(file: &ClientFile, other: &ClientFile) -> ClientFile {
    let mut merged = file.clone();
    for (slot, name) in file.slots().iter().enumerate() {
        if let Some(other_slot) = other.slot_of(name) {
            merged.copy_settings(slot, other, other_slot);
        }
    }
    merged
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a file with a cluster for each letter.
    fn file(names: &str) -> Blob {
        let tables: Vec<_> = names.chars().map(|name| format!("[[cluster]]\nname = '{name}'\n")).collect();
        tables.concat().into_bytes().into()
    }

    fn slots(content: &[u8]) -> Vec<String> {
        ClientFile::parse(content).unwrap().slots()
    }

    #[test]
    fn clusters_get_their_former_slots_or_a_warning() {
        for (existing, restored, expected) in [
            ("", "ab", Some(("ab", 0))),
            ("b", "a", Some(("ab", 1))),
            ("ba", "a", None),
            ("x", "ab", Some(("xab", 2))),
        ] {
            let restored: Vec<_> = restored.chars().map(|name| Part::Cluster(name.into())).collect();
            let merged = merge(Some(&file(existing)), false, &file("ab"), &restored);
            assert_eq!(
                merged.map(|(content, warnings)| (slots(&content), warnings.len())),
                expected.map(|(names, warnings)| (slots(&file(names)), warnings))
            );
        }
    }
}
