//! Decrypts and verifies a cluster's state from a snapshot of its store.
//!
//! A root key decrypts the *meta record*, which holds the *masking key*. That key decrypts all other records,
//! which are then checked against the stored [`Fingerprint`]. The parent module describes their kinds.

use std::sync::Arc;

use strongroom_crypto::seal::SealingKey;
use strongroom_formats::{NEWEST, Unreadable};
use strongroom_model::NodeId;
use strongroom_node::state::{MaskingKeys, Record, RecordKey, Revision};
use strongroom_store::Snapshot;

use super::codec::Persistent;
use super::keys::{self, BACKUP, FINGERPRINT, HANDLES, MEMBERS, META, RESTORING, START_COUNT};
use super::members::Members;
use super::meta::OpenMeta;
use super::registers::{InternalWrite, Registers};
use super::sealer::{Fingerprint, Opened, RecordSealer, split_header};
use super::stale::{StaleRecord, StaleRecords};
use crate::ClusterError;

/// The cluster's name in an error message if the meta record, which holds the name, can't be read.
pub(super) const UNKNOWN_NAME: &str = "?";

/// A cluster's decrypted state, together with the keys that protect it.
pub(crate) struct Loaded {
    pub(crate) open_meta: OpenMeta,
    pub(crate) masking: Arc<MaskingKeys>,
    pub(crate) sealer: RecordSealer,
    pub(crate) content: Content,
}

/// The decrypted content of all records except the meta record.
pub(crate) struct Content {
    pub(crate) revision: Revision,
    /// The replicated records, each with its key and version.
    pub(crate) records: Vec<(RecordKey, Revision, Record)>,
    pub(crate) fingerprint: Fingerprint,
    pub(crate) registers: Registers,
    pub(crate) stale_records: StaleRecords,
}

/// Decrypts all records with one of the `root_keys`, and checks that they are exactly the records that
/// existed after the last commit.
pub(crate) fn load(snapshot: &Snapshot, root_keys: &[&SealingKey]) -> Result<Loaded, ClusterError> {
    let is_new = snapshot.records.is_empty() && snapshot.revision == 0;
    if is_new || find_value(snapshot, RESTORING).is_some() {
        return Err(ClusterError::Empty);
    }

    let Some(stored_meta) = find_value(snapshot, META) else {
        return Err(corruption_error(UNKNOWN_NAME, "its own record is missing"));
    };
    let open_meta = OpenMeta::open(root_keys, stored_meta)?;
    let meta = &open_meta.meta;

    let masking = Arc::new(MaskingKeys::new(SealingKey::from_bytes(meta.masking.clone())?));
    // Add the previous keys, in case the masking key has been rotated.
    masking.adopt(&meta.masking, &meta.previous)?;
    let sealer = meta.sealer()?;

    // Fall back to the nodes that the cluster was created with. A cluster from Strongroom's first version has
    // no record with the list of nodes until that list first changes.
    let content = Content::read(snapshot, &meta.name, &sealer, Members::initial(meta))?;
    Ok(Loaded { open_meta, masking, sealer, content })
}

/// Returns the stored value of the record `key` in `snapshot`. The binary search relies on the store, which
/// returns the records of a [`Snapshot`] sorted by key.
pub(crate) fn find_value<'a>(snapshot: &'a Snapshot, key: &[u8]) -> Option<&'a [u8]> {
    let index = snapshot.records.binary_search_by(|(candidate, _)| candidate.as_slice().cmp(key)).ok()?;
    let (_, value) = &snapshot.records[index];
    Some(value)
}

impl Content {
    /// Decrypts all records except the meta record, and verifies them against the stored fingerprint.
    /// `default_members` is used if the store has no list of nodes.
    pub(crate) fn read(
        snapshot: &Snapshot,
        cluster_name: &str,
        sealer: &RecordSealer,
        default_members: Members,
    ) -> Result<Self, ClusterError> {
        let reader = RecordReader { cluster_name, sealer };
        let mut content = Self {
            revision: snapshot.revision,
            records: Vec::with_capacity(snapshot.records.len()),
            fingerprint: Fingerprint::default(),
            registers: Registers::new(default_members),
            stale_records: StaleRecords::default(),
        };

        let mut stored_fingerprint = None;
        for (key, value) in &snapshot.records {
            if key == FINGERPRINT {
                stored_fingerprint = Some(reader.decode::<Fingerprint>(key, value)?);
            } else {
                content.add_record(&reader, key, value)?;
            }
        }

        let (version, fingerprint) = stored_fingerprint.ok_or_else(|| reader.missing_error(FINGERPRINT))?;
        if version != snapshot.revision || fingerprint != content.fingerprint {
            return Err(corruption_error(cluster_name, "records are missing, or were rolled back"));
        }

        for required in [START_COUNT, HANDLES] {
            if !content.registers.versions.contains_key(required) {
                return Err(reader.missing_error(required));
            }
        }
        Ok(content)
    }

    /// Decrypts one record, and adds it to the content and to the fingerprint.
    fn add_record(
        &mut self,
        reader: &RecordReader<'_>,
        key: &[u8],
        value: &[u8],
    ) -> Result<(), ClusterError> {
        let version = match key {
            META => {
                let (_, version, _) = split_header(value).map_err(|_| reader.wrong_kind_error(key))?;
                version
            }
            [keys::METADATA_LETTER, ..] => reader.load_register(key, value, &mut self.registers)?,
            [keys::STALE_LETTER, ..] => {
                let stored = reader.stale_record(key, value)?;
                self.stale_records.set(stored.node, stored.key, Some(stored.stale_record));
                stored.version
            }
            _ => {
                let stored = reader.replicated_record(key, value)?;
                self.records.push((stored.key, stored.version, stored.record));
                stored.version
            }
        };

        self.fingerprint.add(reader.sealer.mac(key, version));
        if keys::is_internal(key) {
            self.registers.versions.insert(key.to_owned(), version);
        }
        Ok(())
    }
}

/// A decrypted record of which every node has a copy.
pub(crate) struct StoredRecord {
    pub(crate) key: RecordKey,
    pub(crate) version: Revision,
    pub(crate) record: Record,
}

/// A decrypted stale record: the outdated version of the record `key` that `node` still has.
pub(crate) struct StoredStaleRecord {
    pub(crate) node: NodeId,
    pub(crate) key: RecordKey,
    /// The revision that stored the stale record. The revision of the outdated version is in `stale_record`.
    pub(crate) version: Revision,
    pub(crate) stale_record: StaleRecord,
}

/// Decrypts individual records, and reports failures as errors that name the cluster and the kind of record.
pub(crate) struct RecordReader<'a> {
    pub(crate) cluster_name: &'a str,
    pub(crate) sealer: &'a RecordSealer,
}

impl RecordReader<'_> {
    /// Decrypts a replicated record, and checks that it has the right kind for its key.
    pub(crate) fn replicated_record(
        &self,
        store_key: &[u8],
        value: &[u8],
    ) -> Result<StoredRecord, ClusterError> {
        let (version, record) = self.decode::<Record>(store_key, value)?;
        match keys::decode(store_key) {
            Some(key) if record.fits(&key) => Ok(StoredRecord { key, version, record }),
            _ => Err(self.wrong_kind_error(store_key)),
        }
    }

    /// Decrypts a stale record, and checks that it has the right kind for its key.
    pub(crate) fn stale_record(
        &self,
        store_key: &[u8],
        value: &[u8],
    ) -> Result<StoredStaleRecord, ClusterError> {
        let (version, stale_record) = self.decode::<StaleRecord>(store_key, value)?;
        match keys::decode_stale(store_key) {
            Some((node, key)) if stale_record.as_ref().is_none_or(|(_, record)| record.fits(&key)) => {
                Ok(StoredStaleRecord { node, key, version, stale_record })
            }
            _ => Err(self.wrong_kind_error(store_key)),
        }
    }

    /// Decrypts a register into `registers`, and returns its version.
    fn load_register(
        &self,
        key: &[u8],
        value: &[u8],
        registers: &mut Registers,
    ) -> Result<Revision, ClusterError> {
        if !matches!(key, BACKUP | START_COUNT | HANDLES | MEMBERS) && keys::decode_machine(key).is_none() {
            return Err(self.wrong_kind_error(key));
        }

        let Opened { version, format, plain } = self.unseal(key, value)?;
        let write =
            InternalWrite { key: key.to_owned(), version: Some(version), content: Some((format, plain)) };
        registers.apply(&write).map_err(|_| self.undecodable_error(key))?;
        Ok(version)
    }

    /// Decrypts and decodes a record, and returns it with its version.
    pub(crate) fn decode<T: Persistent>(
        &self,
        key: &[u8],
        value: &[u8],
    ) -> Result<(Revision, T), ClusterError> {
        let Opened { version, format, plain } = self.unseal(key, value)?;
        let content = T::decode(format, &plain).map_err(|_| self.undecodable_error(key))?;
        Ok((version, content))
    }

    /// Decrypts a record without decoding it.
    pub(crate) fn unseal(&self, key: &[u8], value: &[u8]) -> Result<Opened, ClusterError> {
        self.sealer.open(key, value).map_err(|error| match error {
            Unreadable::Format(found) => ClusterError::Format { found, known: NEWEST },
            Unreadable::Damaged => {
                self.record_error(key, "was changed, moved, or comes from another cluster")
            }
        })
    }

    fn missing_error(&self, key: &[u8]) -> ClusterError {
        self.record_error(key, "is missing")
    }

    fn wrong_kind_error(&self, key: &[u8]) -> ClusterError {
        self.record_error(key, "has the wrong kind for its key")
    }

    fn undecodable_error(&self, key: &[u8]) -> ClusterError {
        self.record_error(key, "can't be read")
    }

    fn record_error(&self, key: &[u8], problem: &str) -> ClusterError {
        corruption_error(self.cluster_name, &format!("{} {problem}", keys::describe(key)))
    }
}

fn corruption_error(cluster: &str, what: &str) -> ClusterError {
    ClusterError::Damaged { cluster: cluster.to_owned(), what: what.to_owned() }
}
