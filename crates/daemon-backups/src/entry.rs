//! What is known of a backup, as the home directory keeps it: `backups/ID.json`.

use std::io;

use serde::{Deserialize, Serialize};
use strongroom_daemon_control::{BackupInfo, BackupOrigin, BackupReason, BackupState};
use strongroom_formats::HOME;
use strongroom_model::{BackupParts, CloudHsmOptions};

/// The first format of home directories that has all members of an entry.
const UNCHANGED_SINCE: u32 = 5;

/// The file's content.
#[derive(Serialize, Deserialize)]
pub(super) struct Entry {
    /// The format of the home directory that it was written in; Strongroom 0.1 wrote none.
    #[serde(default = "first")]
    format: u32,
    #[serde(flatten, with = "Stored")]
    info: BackupInfo,
}

/// Tells serde how the file differs from the control socket's form of [`BackupInfo`]. The compiler checks
/// that no member is missing. A member that is added later is an `Option`, or has a `#[serde(default)]`.
#[derive(Serialize, Deserialize)]
#[serde(remote = "BackupInfo")]
struct Stored {
    id: String,
    state: BackupState,
    cluster: String,
    serial: String,
    created: u64,
    #[serde(default)]
    millis: u16,
    reason: BackupReason,
    never_expires: bool,
    delete_at: Option<u64>,
    source: Option<String>,
    bytes: u64,
    users: u64,
    objects: u64,
    #[serde(default)]
    number: u64,
    #[serde(default, rename = "variant", with = "variant")]
    cloudhsm_options: Option<CloudHsmOptions>,
    origin: Option<BackupOrigin>,
    #[serde(default, skip_serializing_if = "BackupParts::is_empty")]
    parts: BackupParts,
}

/// Why the properties of a backup can't be read.
#[derive(Debug, thiserror::Error)]
pub enum EntryError {
    #[error("it has format {0}, and this version only reads formats up to {HOME}")]
    LaterFormat(u32),
    #[error("it describes another backup than the one in its name")]
    OtherId,
    #[error(transparent)]
    Damaged(#[from] serde_json::Error),
    #[error(transparent)]
    Unreadable(#[from] io::Error),
}

const fn first() -> u32 {
    1
}

impl Entry {
    /// Reads a file's content.
    pub(super) fn read(text: &[u8]) -> Result<BackupInfo, EntryError> {
        let entry: Self = serde_json::from_slice(text)?;
        if entry.format > HOME {
            return Err(EntryError::LaterFormat(entry.format));
        }
        Ok(entry.info)
    }

    /// Returns the entry of a backup for the list in etcd, which machines of different versions share.
    pub(super) fn encode_shared(info: &BackupInfo) -> Vec<u8> {
        let entry = Self { format: UNCHANGED_SINCE, info: info.clone() };
        serde_json::to_vec(&entry).expect("the keys of all maps in it are text")
    }

    /// Returns the entry of a backup as one line.
    pub(super) fn encode(info: &BackupInfo) -> Vec<u8> {
        serde_json::to_vec(&Self::from(info)).expect("the keys of all maps in it are text")
    }
}

impl From<&BackupInfo> for Entry {
    fn from(info: &BackupInfo) -> Self {
        Self { format: HOME, info: info.clone() }
    }
}

/// The HSM that the cluster emulated. The file names its quirks, because their defaults can change.
mod variant {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use strongroom_formats::v2;
    use strongroom_model::{CloudHsmOptions, HsmType, Mode, Quirks};

    #[derive(Serialize, Deserialize)]
    struct Variant {
        hsm: HsmType,
        mode: Mode,
        quirks: StoredQuirks,
    }

    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum StoredQuirks {
        /// Those that are on, by their words on the command line.
        On(Vec<String>),
        /// The differences from the defaults of Strongroom 0.1.
        Differences(u32),
    }

    pub(super) fn serialize<S: Serializer>(
        options: &Option<CloudHsmOptions>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        let variant = options.map(|CloudHsmOptions { hsm, mode, quirks }| {
            let words = quirks.words().into_iter().map(str::to_owned);
            Variant { hsm, mode, quirks: StoredQuirks::On(words.collect()) }
        });
        variant.serialize(to)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Option<CloudHsmOptions>, D::Error> {
        let Some(Variant { hsm, mode, quirks }) = Option::deserialize(from)? else { return Ok(None) };
        let quirks = match quirks {
            StoredQuirks::On(words) => Quirks::from_words(words.iter().map(String::as_str)),
            StoredQuirks::Differences(bits) => (&v2::Quirks::from_differences(bits)).into(),
        };
        Ok(Some(CloudHsmOptions { hsm, mode, quirks }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As Strongroom 0.1 wrote it.
    const FIRST: &str = r#"{"id": "backup-2ps67vsjsyopbtfx", "state": "PENDING_DELETION", "cluster": "cloud",
        "serial": "714c4dcd66f8483b", "created": 1797852881, "millis": 878, "reason": "node-removed", "never_expires": true,
        "delete_at": 1798457687, "source": "backup-ijuqyvf4tstfhywk", "bytes": 2719, "users": 3, "objects": 2, "number": 7,
        "variant": {"hsm": "Hsm1", "mode": "NonFips", "quirks": 1828},
        "origin": {"account": "111111111111", "region": "eu-west-1", "source_region": "us-east-1",
        "source_cluster": "cluster-nfuhuxdxnt7", "copied": 5, "seed_of": "cluster-aaaaaaaaaaa"}}"#;
    /// The same in format 2.
    const SECOND: &str = r#"{"format":2,"id":"backup-2ps67vsjsyopbtfx","state":"PENDING_DELETION","cluster":"cloud","serial":"714c4dcd66f8483b","created":1797852881,"millis":878,"reason":"node-removed","never_expires":true,"delete_at":1798457687,"source":"backup-ijuqyvf4tstfhywk","bytes":2719,"users":3,"objects":2,"number":7,"variant":{"hsm":"Hsm1","mode":"NonFips","quirks":["vendor-templates","missing-functions","vendor-sizes","data-limits","oaep-same-hash","derived-is-local","certificate-storage","unique-ids","drawn-iv","one-part"]},"origin":{"account":"111111111111","region":"eu-west-1","source_region":"us-east-1","source_cluster":"cluster-nfuhuxdxnt7","copied":5,"seed_of":"cluster-aaaaaaaaaaa"}}"#;

    /// The entry of a single cluster's backup has the same members in the newest format.
    fn newest(entry: &str) -> String {
        entry.replace("\"format\":2", &format!("\"format\":{HOME}"))
    }

    #[test]
    fn entries_of_both_formats_are_read_and_the_newest_is_written() {
        let first = Entry::read(FIRST.as_bytes()).unwrap();
        assert_eq!(Entry::read(SECOND.as_bytes()).unwrap(), first);
        assert_eq!(serde_json::to_string(&Entry::from(&first)).unwrap(), newest(SECOND));
        let later = SECOND.replace("\"format\":2", "\"format\":4000");
        assert!(matches!(Entry::read(later.as_bytes()), Err(EntryError::LaterFormat(4000))));
    }

    /// The words are those of types that other code uses, too. Renaming a variant there would change the
    /// files.
    #[test]
    fn all_stored_words_are_read_and_written() {
        let reasons = ["requested", "activated", "node-added", "scheduled", "copied"]
            .map(|word| ("node-removed", word));
        for (from, to) in
            [("PENDING_DELETION", "READY"), ("Hsm1", "Hsm2m"), ("NonFips", "Fips")].iter().chain(&reasons)
        {
            let text = SECOND.replace(from, to);
            let info = Entry::read(text.as_bytes()).unwrap();
            assert_eq!(serde_json::to_string(&Entry::from(&info)).unwrap(), newest(&text));
        }
    }

    #[test]
    fn members_that_were_added_later_can_be_missing() {
        let oldest = br#"{"id": "backup-a", "state": "READY", "cluster": "c", "serial": "s", "created": 1, "reason": "requested",
            "never_expires": false, "bytes": 1, "users": 1, "objects": 1}"#;
        let info = Entry::read(oldest).unwrap();
        assert_eq!((info.millis, info.number, info.cloudhsm_options, &info.origin), (0, 0, None, &None));
        assert_eq!(Entry::read(&serde_json::to_vec(&Entry::from(&info)).unwrap()).unwrap(), info);
    }
}
