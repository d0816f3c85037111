//! Decides which settings from a backup a restore activates. An archive may come from an untrusted source, so
//! a setting is withheld unless it's known to run no program, weaken no protection and send no data
//! elsewhere.

use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::Path;

use strongroom_daemon_backups::BackupPolicy;
use strongroom_daemon_home::{ClientFile, Home};
use strongroom_model::Blob;
use toml::{Table, Value};

/// The settings in `client.toml` that Strongroom's commands write themselves for a cluster in etcd.
const GENERATED_KEYS: [&str; 2] = ["ca_file", "servers"];
/// The section name that stands for the top level of `config.toml`.
const TOP_LEVEL: &str = "";

/// A configuration file without the settings that a restore withholds.
#[derive(Debug, PartialEq)]
pub(super) struct Filtered {
    /// The filtered file. If nothing had to change, it's the original, with its comments.
    pub(super) content: Blob,
    /// The names of the withheld settings.
    pub(super) withheld: Vec<String>,
}

impl Filtered {
    /// Returns the result for a file that can't be parsed.
    fn unparsable() -> Self {
        Self { content: Blob::new(), withheld: vec!["everything, because it isn't TOML".to_owned()] }
    }
}

/// Filters `config.toml`.
pub(super) fn filter_daemon_config(file: &Blob) -> Filtered {
    let text = strongroom_text::decode(file).ok();
    let Some(mut config) = text.and_then(|text| strongroom_text::from_toml::<Table>(&text).ok()) else {
        return Filtered::unparsable();
    };

    let mut withheld = Vec::new();
    config.retain(|name, value| match value {
        Value::Table(section) if ["aws", "audit", "backups", "network"].contains(&name) => {
            section.retain(|key, value| {
                keep_or_withhold(is_harmless(name, key, value), &format!("{name}.{key}"), &mut withheld)
            });
            true
        }
        value => keep_or_withhold(is_harmless(TOP_LEVEL, name, value), name, &mut withheld),
    });

    let content = if withheld.is_empty() { file.clone() } else { config.to_string().into_bytes().into() };
    Filtered { content, withheld }
}

/// Filters `client.toml`, and points its sockets at the directory `sockets`. `clusters` are the archive's
/// clusters.
pub(super) fn filter_client_config(content: &Blob, clusters: &[String], sockets: &Path) -> Filtered {
    let Ok(mut file) = ClientFile::parse(content) else { return Filtered::unparsable() };
    let mut withheld: Vec<_> =
        file.remove_other_keys().iter().map(|key| strongroom_text::abbreviate(key)).collect();
    let names = file.slots();

    // Find the socket directories of the data directory that was backed up. The loop below redirects sockets
    // in these directories without a warning. That includes the sockets of a deleted cluster, whose entry
    // remains in `client.toml` so that the later PKCS#11 slots don't shift.
    let in_archive = names.iter().enumerate().filter(|(_, name)| clusters.contains(name));
    let previous_directories: Vec<_> =
        in_archive.flat_map(|(slot, _)| file.socket_directories(slot)).collect();

    for (slot, name) in names.iter().enumerate() {
        let directories = file.socket_directories(slot);
        if directories.is_empty() || directories.iter().any(|directory| directory != sockets) {
            let was_in_home = directories.iter().all(|directory| previous_directories.contains(directory));
            keep_or_withhold(was_in_home, &format!("nodes of {name}"), &mut withheld);
            file.set_nodes(slot, sockets, &[&sockets.join(format!("{name}-0.sock"))]);
        }

        // Drop the generated settings of a cluster in etcd without a warning, because the `strongroom`
        // command writes them again.
        if clusters.contains(name) && file.has_own_anchor(slot) {
            for key in GENERATED_KEYS {
                file.unset(slot, key);
            }
        }

        for (key, value) in file.settings(slot) {
            let is_harmless = is_harmless_for_clients(&key, &value);
            if !keep_or_withhold(is_harmless, &format!("{key} of {name}"), &mut withheld) {
                file.unset(slot, &key);
            }
        }
    }

    let content = if file.is_changed() { file.to_bytes().into() } else { content.clone() };
    Filtered { content, withheld }
}

/// Adds to a `client.toml` the backup's settings that an earlier restore has withheld. Returns the new
/// content and the names of the added settings, or `None` if the file already has them all.
pub(super) fn add_withheld(content: &Blob, backup: &Blob) -> Option<(Blob, Vec<String>)> {
    let mut file = ClientFile::parse(content).ok()?;
    let backup = ClientFile::parse(backup).ok()?;

    let mut added = Vec::new();
    for (backup_slot, name) in backup.slots().iter().enumerate() {
        let Some(slot) = file.slot_of(name) else { continue };
        let present = file.settings(slot);
        for (key, value) in backup.settings(backup_slot) {
            let is_generated = backup.has_own_anchor(backup_slot) && GENERATED_KEYS.contains(&key.as_str());
            if !present.contains_key(&key) && !is_harmless_for_clients(&key, &value) && !is_generated {
                file.copy_setting(slot, &key, &backup, backup_slot);
                added.push(strongroom_text::abbreviate(&format!("{key} of {name}")));
            }
        }
    }

    if added.is_empty() { None } else { Some((file.to_bytes().into(), added)) }
}

/// Returns whether a setting in `config.toml` may be activated.
fn is_harmless(section: &str, key: &str, value: &Value) -> bool {
    let default = BackupPolicy::default();
    match (section, key) {
        (TOP_LEVEL, "log") | ("network", "enabled" | "addresses" | "port") => true,
        (TOP_LEVEL, "fault_plans" | "insecure_fast_password_hashes") | ("network", "tls12") => is_off(value),
        (TOP_LEVEL, "metrics") => value.get("listen").is_none_or(is_loopback),
        // With 0, audit records never expire.
        ("audit", "retention_days") => is_within(value, 0..=0),
        ("backups", "every_hours") => is_within(value, 1..=default.every_hours),
        ("backups", "retention_days") => is_within(value, default.retention_days..=u32::MAX),
        ("aws", "listen") => is_loopback(value),
        ("aws", "region" | "account" | "credentials" | "host_names" | "https" | "revocation_url") => true,
        ("aws", "regions" | "hsms_per_account" | "clusters_per_account" | "limit_error" | "allow_hsm1") => {
            true
        }
        ("aws", "transition_delay_seconds") => true,
        _ => false,
    }
}

/// Returns whether a setting of a cluster in `client.toml` may be activated.
fn is_harmless_for_clients(key: &str, value: &serde_json::Value) -> bool {
    match key {
        "name" | "nodes" | "cluster_id" | "reconnect_ms" | "call_timeout_ms" | "retry" | "spin_us" => true,
        "prefer_listed"
        | "shared_memory"
        | "ec_point"
        | "certificate_storage"
        | "key_availability_check"
        | "connect_at_initialize" => true,
        "twin" => value.as_str().and_then(Home::parse_twin_path).is_some(),
        "tls12" | "weak_defaults" | "clear_key_extraction" | "ecdh_without_kdf" => value == false,
        _ => false,
    }
}

/// Returns whether to keep a setting, which is `is_harmless`. Otherwise adds the setting's name to
/// `withheld`.
fn keep_or_withhold(is_harmless: bool, name: &str, withheld: &mut Vec<String>) -> bool {
    if !is_harmless {
        withheld.push(strongroom_text::abbreviate(name));
    }
    is_harmless
}

fn is_within(value: &Value, range: RangeInclusive<u32>) -> bool {
    value
        .as_integer()
        .and_then(|number| u32::try_from(number).ok())
        .is_some_and(|number| range.contains(&number))
}

fn is_off(value: &Value) -> bool {
    value.as_bool() == Some(false)
}

fn is_loopback(value: &Value) -> bool {
    value
        .as_str()
        .and_then(|text| text.parse::<SocketAddr>().ok())
        .is_some_and(|address| address.ip().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(content: &[u8]) -> Table {
        strongroom_text::from_toml(str::from_utf8(content).unwrap()).unwrap()
    }

    #[test]
    fn harmless_config_comes_back_with_its_comments() {
        let text =
            "# ours\nlog = 'debug'\n[metrics]\n[backups]\nevery_hours = 6\n[aws]\nlisten = '127.0.0.1:1'\n";
        let file = Blob::from(text.as_bytes());
        assert_eq!(filter_daemon_config(&file), Filtered { content: file.clone(), withheld: Vec::new() });
    }

    #[test]
    fn commands_weaker_and_unknown_settings_are_withheld() {
        let text = "fault_plans = true\ninsecure_fast_password_hashes = true\nlater = 1\nlog = 'info'\n\
                    [audit]\nretention_days = 1\n[aws]\nlisten = '0.0.0.0:1'\nhttps = true\n[[aws.xks_proxies]]\n\
                    [backups]\nevery_hours = 0\nretention_days = 7\n[backups.bucket]\n[metrics]\nlisten = '0.0.0.0:2'\n\
                    [root_keys]\ncommand = ['sh']\n[xks]\n";
        let Filtered { content, mut withheld } = filter_daemon_config(&text.as_bytes().into());
        assert_eq!(table(&content), table(b"log = 'info'\n[audit]\n[aws]\nhttps = true\n[backups]\n"));
        withheld.sort();
        let expected = "audit.retention_days aws.listen aws.xks_proxies backups.bucket backups.every_hours \
                        backups.retention_days fault_plans insecure_fast_password_hashes later metrics root_keys xks";
        assert_eq!(withheld.join(" "), expected);
        assert!(filter_daemon_config(&b"[root_keys"[..].into()).content.is_empty());
    }

    #[test]
    fn clients_keep_their_slots_but_reach_only_this_home() {
        let text = "[[cluster]]\nname = 'far'\nservers = [{ host = 'h' }]\nca_file = '/ca'\n\
                    [[cluster]]\nname = 'own'\nnodes = ['unix:/old/s/own-0.sock']\nretry = 'off'\nweak_defaults = true\n\
                    [[cluster]]\nname = 'gone'\nnodes = ['unix:/old/s/gone-0.sock']\n\
                    [[cluster]]\nname = 'other'\nnodes = ['unix:/tmp/x']\n";
        let Filtered { content, mut withheld } =
            filter_client_config(&text.as_bytes().into(), &["own".to_owned()], Path::new("/new/s"));
        withheld.sort();
        assert_eq!(withheld, ["ca_file of far", "nodes of other", "servers of far", "weak_defaults of own"]);
        let cluster = |name| format!("[[cluster]]\nname = '{name}'\nnodes = ['unix:/new/s/{name}-0.sock']\n");
        let expected =
            [cluster("far"), cluster("own") + "retry = 'off'\n", cluster("gone"), cluster("other")];
        assert_eq!(table(&content), table(expected.concat().as_bytes()));
    }
}
