//! The inventory, which lists the *parts* that a data directory must have: its clusters, the records of its
//! AWS APIs, and its CA and configuration files. Without this list, a lost part would look like a part that
//! never existed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use strongroom_crypto::mac;
use strongroom_model::{Hash, hex};

use crate::{AwsApi, Home, SavedPasswords};

/// The maximum number of clusters in an inventory. Computing the checksum takes about 2 KB of memory per
/// cluster.
const MAX_CLUSTERS: usize = 4096;
/// The maximum size of [`Inventory::slots`] as JSON, in bytes.
const MAX_SLOTS_LEN: usize = 160 * 1024;
/// The maximum size of the legacy file `clusters.json`, in bytes. Parsing takes up to 100 times the file's
/// size in memory.
const MAX_LEGACY_LEN: usize = 256 * 1024;

/// All parts that were created and haven't been deleted.
///
/// The field names are part of the stored format. A new field must be skipped during serialization while it
/// has its default value. Otherwise the checksums of older files would no longer match.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Inventory {
    /// The clusters, by name.
    pub clusters: BTreeMap<String, ListedCluster>,
    /// The APIs whose records are in the data directory.
    pub apis: BTreeSet<AwsApi>,
    /// The CA files and configuration files that must exist.
    pub files: BTreeSet<ListedFile>,
    /// Whether this inventory was rebuilt after the original was lost, and so may be incomplete. A restore,
    /// or a backup of the whole installation, can clear the flag.
    pub is_rebuilt: bool,
    /// For each API, a revision that its store is known to have reached. If the store has a lower revision,
    /// it was rolled back.
    #[serde(skip_serializing_if = "is_default")]
    pub api_revisions: BTreeMap<AwsApi, u64>,
    /// The ID of the newest backup, or an empty string if there is no backup yet. `None` in inventories that
    /// version 0.5 wrote.
    #[serde(skip_serializing_if = "is_default")]
    pub newest_backup: Option<String>,
    /// Whether the newest backup has disappeared, and no user has requested a backup since.
    #[serde(skip_serializing_if = "is_default")]
    pub has_lost_backups: bool,
    /// The files that were lost and then recreated by commands. They may be missing some of their original
    /// content.
    #[serde(skip_serializing_if = "is_default")]
    pub recreated: BTreeSet<ListedFile>,
    /// The cluster name in each PKCS#11 slot of `client.toml`, including deleted clusters and clusters that
    /// unrelated daemons serve.
    #[serde(skip_serializing_if = "is_default")]
    pub slots: Vec<String>,
}

/// The content of `inventory.json`.
#[derive(Deserialize)]
struct StoredInventory {
    checksum: String,
    inventory: Inventory,
}

/// The properties of a cluster when it was last served. They remain known even if its store becomes corrupt.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ListedCluster {
    /// The token's serial number. It distinguishes the cluster's backups from those of a deleted cluster with
    /// the same name.
    pub serial: Option<String>,
    /// The numbers of the cluster's nodes on this machine.
    pub nodes: Vec<u16>,
    /// Whether the cluster is stored in etcd, where another machine can delete it.
    pub is_shared: bool,
    /// A revision that the cluster's local store is known to have reached. If the store has a lower revision,
    /// it was rolled back.
    #[serde(skip_serializing_if = "is_default")]
    pub revision: u64,
    /// Whether `secrets.json` must have an entry for the cluster.
    #[serde(skip_serializing_if = "is_default")]
    pub has_saved_passwords: bool,
    /// Whether etcd has lost some of the cluster's changes, and the daemon hasn't served the cluster since.
    /// In that case, whatever etcd stores under this name, including a deletion, may concern a different
    /// cluster.
    #[serde(skip_serializing_if = "is_default")]
    pub is_lost: bool,
}

/// A file that the daemon can't recreate with the same content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ListedFile {
    /// The key of the CA that certifies clusters.
    CustomerCa,
    /// The key of the root CA that emulates AWS's root CA.
    AwsRoot,
    /// The key of the root CA that emulates the HSM manufacturer's root CA.
    ManufacturerRoot,
    /// The root certificate for HTTPS to the AWS APIs, and the certificate that links it to
    /// [`Self::CustomerCa`].
    ApiChain,
    /// `client.toml`, with the slots and the settings of clients.
    ClientConfig,
    /// `secrets.json`, with the saved passwords.
    SavedPasswords,
    /// `config.toml`, the daemon's configuration.
    DaemonConfig,
}

impl Inventory {
    /// The name of the file, in a data directory and in backup archives.
    pub const FILE: &str = "inventory.json";
    /// The maximum size of the file, in MiB.
    pub(crate) const MAX_FILE_MIB: u64 = 1;

    /// Parses the content of `inventory.json`. Returns `None` if the content is corrupt or too large.
    pub fn parse(content: &[u8]) -> Option<Self> {
        if content.len() as u64 > Self::MAX_FILE_MIB << 20 {
            return None;
        }

        let text = strongroom_text::decode(content).ok()?;
        let stored: StoredInventory = serde_json::from_str(&text).ok()?;
        if stored.inventory.clusters.len() > MAX_CLUSTERS {
            return None;
        }

        // Reject a wrong checksum. A corrupt cluster name would otherwise be reported as a lost cluster.
        if stored.checksum != checksum(&json!(stored.inventory)) {
            return None;
        }
        Some(stored.inventory)
    }

    /// Returns the content of `inventory.json`, including the checksum.
    pub fn to_file(&self) -> Vec<u8> {
        let inventory = json!(self);
        format!("{:#}\n", json!({ "checksum": checksum(&inventory), "inventory": inventory })).into_bytes()
    }

    /// Parses `clusters.json`, which early builds of version 0.5 wrote instead of an inventory. Skips corrupt
    /// entries. `is_shared` is true if the clusters are stored in etcd.
    pub(crate) fn parse_legacy(content: &[u8], is_shared: bool) -> Self {
        if content.len() > MAX_LEGACY_LEN {
            return Self::default();
        }
        let entries: BTreeMap<String, Value> = serde_json::from_slice(content).unwrap_or_default();

        let mut inventory = Self::default();
        for (name, entry) in entries {
            // The obsolete member `predecessor` is read only because the checksum covers it.
            let predecessor = entry.get("predecessor").map(|lost| [&lost["backup"], &lost["nodes"]]);
            let expected = checksum(&json!([name, entry["serial"], entry["nodes"], predecessor]));
            if entry.get("checksum").is_none_or(|stored| *stored == expected)
                && let Ok(cluster) = ListedCluster::deserialize(entry)
            {
                inventory.clusters.insert(name, ListedCluster { is_shared, ..cluster });
            }
        }
        inventory
    }

    /// Adds the parts of `other` that this inventory doesn't list. Existing entries take precedence.
    pub fn extend(&mut self, other: Self) {
        for (name, cluster) in other.clusters {
            self.clusters.entry(name).or_insert(cluster);
        }
        self.apis.extend(other.apis);
        self.files.extend(other.files);

        self.newest_backup = self.newest_backup.take().or(other.newest_backup);
        if self.slots.is_empty() {
            self.slots = other.slots;
        }
    }

    /// Records the cluster names in the slots of `client.toml`. If the names would make the inventory too
    /// large to be read, records no slots at all.
    pub fn set_slots(&mut self, names: Vec<String>) {
        let fits = names.len() <= MAX_CLUSTERS && json!(names).to_string().len() <= MAX_SLOTS_LEN;
        self.slots = if fits { names } else { Vec::new() };
    }

    /// Returns the serial number of a listed cluster, if it's known.
    pub fn serial(&self, cluster: &str) -> Option<&str> {
        self.clusters.get(cluster)?.serial.as_deref()
    }
}

impl ListedFile {
    /// The keys and certificates of the certificate authorities.
    pub const AUTHORITY_FILES: [Self; 4] =
        [Self::CustomerCa, Self::AwsRoot, Self::ManufacturerRoot, Self::ApiChain];
    /// The configuration and password files, which commands and users write.
    pub const USER_MANAGED: [Self; 3] = [Self::DaemonConfig, Self::ClientConfig, Self::SavedPasswords];

    /// Returns the path relative to the data directory, with `/` as the separator.
    pub const fn name(self) -> &'static str {
        match self {
            Self::CustomerCa => "authorities/customerCA.key",
            Self::AwsRoot => "authorities/AWS_CloudHSM_EMULATOR_Root-G1.key",
            Self::ManufacturerRoot => "authorities/manufacturer_EMULATOR_root.key",
            Self::ApiChain => "authorities/aws-apis-chain.crt",
            Self::ClientConfig => "client.toml",
            Self::SavedPasswords => SavedPasswords::FILE,
            Self::DaemonConfig => "config.toml",
        }
    }

    /// Returns the name of this file's CA in backup archives, or `None` if the file isn't the key of a CA.
    pub fn authority(self) -> Option<&'static str> {
        self.name().strip_prefix("authorities/")?.strip_suffix(".key")
    }

    /// Returns the file's path in a data directory.
    pub fn path(self, home: &Home) -> PathBuf {
        let mut path = home.path().to_owned();
        path.extend(self.name().split('/'));
        path
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Returns a checksum that detects accidental corruption, but not tampering, because the HMAC key is a
/// constant. The checksum doesn't depend on the order of JSON members.
fn checksum(value: &Value) -> String {
    let mut sorted = value.clone();
    sorted.sort_all_objects();
    let mac = mac::hmac(Hash::Sha256, b"strongroom cluster identity", &[sorted.to_string().as_bytes()]);
    hex(&mac[..8])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A file in the first released format, which every later version must be able to read.
    const RELEASED: &str = r#"{"checksum": "9d00f935fd402ec0", "inventory": {
        "clusters": {"pay": {"serial": "0a1b", "nodes": [0, 2], "is_shared": true}},
        "apis": ["CloudHsm", "Kms", "PrivateCa"], "is_rebuilt": true,
        "files": ["CustomerCa", "AwsRoot", "ManufacturerRoot", "ApiChain", "ClientConfig", "SavedPasswords"]}}"#;

    fn pay() -> BTreeMap<String, ListedCluster> {
        let cluster = ListedCluster {
            serial: Some("0a1b".to_owned()),
            nodes: vec![0, 2],
            is_shared: true,
            ..Default::default()
        };
        [("pay".to_owned(), cluster)].into()
    }

    #[test]
    fn released_file_is_read_also_with_bom_and_crlf() {
        let saved = format!("\u{feff}{}", RELEASED.replace('\n', "\r\n"));
        let Inventory { clusters, apis, files, is_rebuilt, .. } = Inventory::parse(saved.as_bytes()).unwrap();
        assert_eq!((clusters, apis.len(), files.len(), is_rebuilt), (pay(), 3, 6, true));
    }

    #[test]
    fn flipped_bit_neither_adds_nor_drops_a_part() {
        let mut inventory = Inventory { clusters: pay(), ..Inventory::default() };
        inventory.clusters.entry("pay".to_owned()).or_default().revision = 12;
        let content = inventory.to_file();
        assert_eq!(Inventory::parse(&content).unwrap(), inventory);

        for bit in 0..content.len() * 8 {
            let mut damaged = content.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(Inventory::parse(&damaged).is_none_or(|read| read == inventory), "bit {bit}");
        }
    }

    #[test]
    fn file_past_a_limit_is_rejected() {
        let with = |count| {
            let clusters = (0..count).map(|number: usize| (number.to_string(), ListedCluster::default()));
            Inventory { clusters: clusters.collect(), ..Inventory::default() }.to_file()
        };
        assert!(Inventory::parse(&with(MAX_CLUSTERS)).is_some());
        assert!(Inventory::parse(&with(MAX_CLUSTERS + 1)).is_none());
        assert!(Inventory::parse(&[with(1), vec![b' '; 1 << 20]].concat()).is_none());
    }

    #[test]
    fn legacy_entry_is_read_unless_its_checksum_is_wrong() {
        let fields = r#""serial": "0a1b", "nodes": [0, 2], "predecessor": {"backup": "b", "nodes": 3}"#;
        let summed = format!(r#"{{{fields}, "checksum": "6a614a7bd8bab174"}}"#);
        for file in
            [format!(r#"{{"pay": {{{fields}}}}}"#), format!(r#"{{"pay": {summed}, "pax": {summed}}}"#)]
        {
            assert_eq!(Inventory::parse_legacy(file.as_bytes(), true).clusters, pay());
        }
    }
}
