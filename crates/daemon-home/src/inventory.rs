//! The inventory: what an installation must have. The disk only shows what is left, so without this list a
//! lost part would pass for one that never existed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use strongroom_crypto::mac;
use strongroom_model::{Hash, hex};

use crate::{AwsApi, Home, SavedPasswords};

/// The most clusters that a file can list. The checksum needs about 2 KB of memory for each.
const MAX_CLUSTERS: usize = 4096;
/// The most bytes that the names of all slots can have.
const MAX_SLOTS_LEN: usize = 160 * 1024;
/// The size of the largest `clusters.json`, in bytes. Parsing it needs up to 100 times as much memory.
const MAX_LEGACY_LEN: usize = 256 * 1024;

/// Everything that was created and not deleted. The names of its members are part of the stored format. A new
/// member must be left out while it has its default, or the checksums of older files become wrong.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Inventory {
    /// The clusters, by name.
    pub clusters: BTreeMap<String, ListedCluster>,
    /// The APIs whose records are in the home directory.
    pub apis: BTreeSet<AwsApi>,
    /// The CAs, and the files that clients need.
    pub files: BTreeSet<ListedFile>,
    /// Whether it has replaced a lost inventory, and no backup or restore has confirmed it since.
    pub is_rebuilt: bool,
    /// A revision that the store of each API has acknowledged. An older store was rolled back.
    #[serde(skip_serializing_if = "is_default")]
    pub api_revisions: BTreeMap<AwsApi, u64>,
    /// The ID of the newest backup, or an empty text before the first. The inventory of version 0.5 has none.
    #[serde(skip_serializing_if = "is_default")]
    pub newest_backup: Option<String>,
    /// Whether the newest backup has disappeared, and nobody has requested one since.
    #[serde(skip_serializing_if = "is_default")]
    pub has_lost_backups: bool,
    /// The lost files that commands have written again. They lack what only the lost ones had.
    #[serde(skip_serializing_if = "is_default")]
    pub recreated: BTreeSet<ListedFile>,
    /// The name in each slot of `client.toml`, also those of deleted clusters and of other installations.
    #[serde(skip_serializing_if = "is_default")]
    pub slots: Vec<String>,
}

/// The content of `inventory.json`.
#[derive(Deserialize)]
struct File {
    checksum: String,
    inventory: Inventory,
}

/// A cluster as it was last served. A damaged store can't tell this any more.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ListedCluster {
    /// The token's serial number, which tells its backups from those of a deleted cluster with its name.
    pub serial: Option<String>,
    /// The numbers of its nodes on this machine.
    pub nodes: Vec<u16>,
    /// Whether it's in etcd, where another machine can delete it.
    pub is_shared: bool,
    /// A revision that its store in the home directory has acknowledged. An older store was rolled back.
    #[serde(skip_serializing_if = "is_default")]
    pub revision: u64,
    /// Whether `secrets.json` must have an entry for it.
    #[serde(skip_serializing_if = "is_default")]
    pub has_saved_passwords: bool,
    /// Whether etcd has lost changes of it, and the daemon hasn't served it since. Then etcd's record of a
    /// deletion, or its cluster with this name, may be of another cluster.
    #[serde(skip_serializing_if = "is_default")]
    pub is_lost: bool,
}

/// A file that the daemon can't recreate with the same content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ListedFile {
    /// The key of the CA that certifies clusters.
    CustomerCa,
    /// The key of the root that stands for AWS's.
    AwsRoot,
    /// The key of the root that stands for the manufacturer's.
    ManufacturerRoot,
    /// The root for HTTPS, and its certificate for the customer's CA.
    ApiChain,
    /// The slots and the settings of clients.
    ClientConfig,
    /// The saved passwords.
    SavedPasswords,
    /// The daemon's configuration.
    DaemonConfig,
}

impl Inventory {
    /// The name of the file, also in images.
    pub const FILE: &str = "inventory.json";
    /// The size of the largest file.
    pub(crate) const MAX_FILE_MIB: u64 = 1;

    /// Parses a file. Returns `None` if it's damaged.
    pub fn parse(content: &[u8]) -> Option<Self> {
        if content.len() as u64 > Self::MAX_FILE_MIB << 20 {
            return None;
        }
        let file: File = serde_json::from_str(&strongroom_text::decode(content).ok()?).ok()?;

        // Without the checksum, a damaged name would pass for a lost cluster.
        if file.inventory.clusters.len() > MAX_CLUSTERS || file.checksum != checksum(&json!(file.inventory)) {
            return None;
        }
        Some(file.inventory)
    }

    /// Returns the content of the file.
    pub fn to_file(&self) -> Vec<u8> {
        let inventory = json!(self);
        format!("{:#}\n", json!({ "checksum": checksum(&inventory), "inventory": inventory })).into_bytes()
    }

    /// Parses the intact entries of `clusters.json`, which earlier builds of 0.5 wrote.
    pub(crate) fn parse_legacy(content: &[u8], is_shared: bool) -> Self {
        if content.len() > MAX_LEGACY_LEN {
            return Self::default();
        }
        let entries: BTreeMap<String, Value> = serde_json::from_slice(content).unwrap_or_default();

        let mut inventory = Self::default();
        for (name, entry) in entries {
            let predecessor = entry.get("predecessor").map(|lost| [&lost["backup"], &lost["nodes"]]);
            let expected = checksum(&json!([name, entry["serial"], entry["nodes"], predecessor]));
            if entry.get("checksum").is_none_or(|found| *found == expected)
                && let Ok(cluster) = ListedCluster::deserialize(entry)
            {
                inventory.clusters.insert(name, ListedCluster { is_shared, ..cluster });
            }
        }
        inventory
    }

    /// Adds the parts of another inventory that this one doesn't list.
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

    /// Records the slots of `client.toml`. Names that would make the inventory too large to be read are
    /// recorded as unknown.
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
    /// The files of the CAs.
    pub const OF_AUTHORITIES: [Self; 4] =
        [Self::CustomerCa, Self::AwsRoot, Self::ManufacturerRoot, Self::ApiChain];
    /// The files that commands and users write.
    pub const OF_USERS: [Self; 3] = [Self::DaemonConfig, Self::ClientConfig, Self::SavedPasswords];

    /// Returns the path from the home directory, with slashes.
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

    /// Returns the name that a CA has in images, or `None` for other files.
    pub fn authority(self) -> Option<&'static str> {
        self.name().strip_prefix("authorities/")?.strip_suffix(".key")
    }

    /// Returns the file's path in a home directory.
    pub fn path(self, home: &Home) -> PathBuf {
        let mut path = home.path().to_owned();
        path.extend(self.name().split('/'));
        path
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn checksum(value: &Value) -> String {
    let mut sorted = value.clone();
    sorted.sort_all_objects();
    hex(&mac::hmac(Hash::Sha256, b"strongroom cluster identity", &[sorted.to_string().as_bytes()])[..8])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first format. Every later version must read it.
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
