//! The stored form of a backup's catalog entry: a JSON object with the backup's properties. Entries are
//! stored in `backups/ID.json` and in etcd.

use std::io;

use serde::{Deserialize, Serialize};
use strongroom_daemon_control::{BackupInfo, BackupOrigin, BackupReason, BackupState};
use strongroom_formats::HOME as NEWEST_FORMAT;
use strongroom_model::{BackupParts, CloudHsmOptions};

/// The storage format that last changed the members of an entry.
const LAST_CHANGED_FORMAT: u32 = 5;

/// A backup's properties, tagged with the format in which they were written.
#[derive(Serialize, Deserialize)]
pub(super) struct Entry {
    /// The format of the data directory that wrote the entry. Strongroom 0.1 didn't write this member.
    #[serde(default = "first_format")]
    format: u32,
    #[serde(flatten, with = "StoredInfo")]
    info: BackupInfo,
}

/// The stored serialization of [`BackupInfo`], which differs from its serialization on the control socket.
///
/// The compiler checks that no field is missing here. A new field must be an `Option`, or have a
/// `#[serde(default)]`, so that older entries stay readable.
#[derive(Serialize, Deserialize)]
#[serde(remote = "BackupInfo")]
struct StoredInfo {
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

/// The reasons why a backup's entry can't be read.
#[derive(Debug, thiserror::Error)]
pub enum EntryError {
    /// The entry has a newer format than this version can read. Holds the number of that format.
    #[error("it has format {0}, and this version only reads formats up to {NEWEST_FORMAT}")]
    LaterFormat(u32),
    #[error("it describes a different backup than its name says")]
    OtherId,
    #[error(transparent)]
    Corrupt(#[from] serde_json::Error),
    #[error(transparent)]
    Unreadable(#[from] io::Error),
}

const fn first_format() -> u32 {
    1
}

impl Entry {
    /// Parses an entry. Fails if a later version wrote it, in a format that this version doesn't know.
    pub(super) fn decode(json: &[u8]) -> Result<BackupInfo, EntryError> {
        let entry: Self = serde_json::from_slice(json)?;
        if entry.format > NEWEST_FORMAT {
            return Err(EntryError::LaterFormat(entry.format));
        }
        Ok(entry.info)
    }

    /// Encodes an entry for the list in etcd. Machines of different versions share that list, so the entry
    /// states the oldest format that can represent it.
    pub(super) fn encode_shared(info: &BackupInfo) -> Vec<u8> {
        let entry = Self { format: LAST_CHANGED_FORMAT, info: info.clone() };
        serde_json::to_vec(&entry).expect("the keys of all maps in it are text")
    }

    /// Encodes an entry as compact JSON, in the newest format.
    pub(super) fn encode(info: &BackupInfo) -> Vec<u8> {
        serde_json::to_vec(&Self::from(info)).expect("the keys of all maps in it are text")
    }
}

impl From<&BackupInfo> for Entry {
    fn from(info: &BackupInfo) -> Self {
        Self { format: NEWEST_FORMAT, info: info.clone() }
    }
}

/// Serializes the member `variant`, which describes the HSM that the cluster emulated: its type, its mode,
/// and its quirks (optional behaviors of CloudHSM). The member lists each enabled quirk by name, because the
/// default quirks can change between versions.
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
        /// The enabled quirks, by the names that the command line uses.
        On(Vec<String>),
        /// A bit mask of the quirks that differ from the defaults. Strongroom 0.1 wrote this form, relative
        /// to its own defaults.
        Differences(u32),
    }

    pub(super) fn serialize<S: Serializer>(
        options: &Option<CloudHsmOptions>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        let variant = options.map(|CloudHsmOptions { hsm, mode, quirks }| {
            let names = quirks.words().into_iter().map(str::to_owned);
            Variant { hsm, mode, quirks: StoredQuirks::On(names.collect()) }
        });
        variant.serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<CloudHsmOptions>, D::Error> {
        let Some(Variant { hsm, mode, quirks }) = Option::deserialize(deserializer)? else { return Ok(None) };

        let quirks = match quirks {
            StoredQuirks::On(names) => Quirks::from_words(names.iter().map(String::as_str)),
            StoredQuirks::Differences(bits) => (&v2::Quirks::from_differences(bits)).into(),
        };
        Ok(Some(CloudHsmOptions { hsm, mode, quirks }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An entry as Strongroom 0.1 wrote it.
    const FIRST: &str = r#"{"id": "backup-2ps67vsjsyopbtfx", "state": "PENDING_DELETION", "cluster": "cloud",
        "serial": "714c4dcd66f8483b", "created": 1797852881, "millis": 878, "reason": "node-removed", "never_expires": true,
        "delete_at": 1798457687, "source": "backup-ijuqyvf4tstfhywk", "bytes": 2719, "users": 3, "objects": 2, "number": 7,
        "variant": {"hsm": "Hsm1", "mode": "NonFips", "quirks": 1828},
        "origin": {"account": "111111111111", "region": "eu-west-1", "source_region": "us-east-1",
        "source_cluster": "cluster-nfuhuxdxnt7", "copied": 5, "seed_of": "cluster-aaaaaaaaaaa"}}"#;
    /// The entry in [`FIRST`], in format 2.
    const SECOND: &str = r#"{"format":2,"id":"backup-2ps67vsjsyopbtfx","state":"PENDING_DELETION","cluster":"cloud","serial":"714c4dcd66f8483b","created":1797852881,"millis":878,"reason":"node-removed","never_expires":true,"delete_at":1798457687,"source":"backup-ijuqyvf4tstfhywk","bytes":2719,"users":3,"objects":2,"number":7,"variant":{"hsm":"Hsm1","mode":"NonFips","quirks":["vendor-templates","missing-functions","vendor-sizes","data-limits","oaep-same-hash","derived-is-local","certificate-storage","unique-ids","drawn-iv","one-part"]},"origin":{"account":"111111111111","region":"eu-west-1","source_region":"us-east-1","source_cluster":"cluster-nfuhuxdxnt7","copied":5,"seed_of":"cluster-aaaaaaaaaaa"}}"#;

    /// The entry of a single cluster's backup has the same members in the newest format.
    fn newest(entry: &str) -> String {
        entry.replace("\"format\":2", &format!("\"format\":{NEWEST_FORMAT}"))
    }

    #[test]
    fn entries_of_both_formats_are_read_and_the_newest_is_written() {
        let first = Entry::decode(FIRST.as_bytes()).unwrap();
        assert_eq!(Entry::decode(SECOND.as_bytes()).unwrap(), first);
        assert_eq!(serde_json::to_string(&Entry::from(&first)).unwrap(), newest(SECOND));
        let later = SECOND.replace("\"format\":2", "\"format\":4000");
        assert!(matches!(Entry::decode(later.as_bytes()), Err(EntryError::LaterFormat(4000))));
    }

    /// The stored strings come from enums that other code uses, too. Renaming one of their variants would
    /// change the stored format.
    #[test]
    fn all_stored_words_are_read_and_written() {
        let reasons = ["requested", "activated", "node-added", "scheduled", "copied"]
            .map(|word| ("node-removed", word));
        for (from, to) in
            [("PENDING_DELETION", "READY"), ("Hsm1", "Hsm2m"), ("NonFips", "Fips")].iter().chain(&reasons)
        {
            let text = SECOND.replace(from, to);
            let info = Entry::decode(text.as_bytes()).unwrap();
            assert_eq!(serde_json::to_string(&Entry::from(&info)).unwrap(), newest(&text));
        }
    }

    #[test]
    fn members_that_were_added_later_can_be_missing() {
        let oldest = br#"{"id": "backup-a", "state": "READY", "cluster": "c", "serial": "s", "created": 1, "reason": "requested",
            "never_expires": false, "bytes": 1, "users": 1, "objects": 1}"#;
        let info = Entry::decode(oldest).unwrap();
        assert_eq!((info.millis, info.number, info.cloudhsm_options, &info.origin), (0, 0, None, &None));
        assert_eq!(Entry::decode(&serde_json::to_vec(&Entry::from(&info)).unwrap()).unwrap(), info);
    }
}
