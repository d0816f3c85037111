//! Decrypts and verifies a cluster's state from a snapshot of its store.

use std::sync::Arc;

use strongroom_crypto::seal::SealingKey;
use strongroom_formats::{NEWEST, Unreadable};
use strongroom_model::NodeId;
use strongroom_node::state::{MaskingKeys, Record, RecordKey, Revision};
use strongroom_store::Snapshot;

use super::codec::Persistent;
use super::keys::{self, BACKUP, BOOTS, FINGERPRINT, HANDLES, MEMBERS, META, RESTORING};
use super::members::Members;
use super::meta::OpenMeta;
use super::registers::{InternalWrite, Registers};
use super::sealer::{Fingerprint, Opened, RecordSealer, split_header};
use super::stale::{StaleRecord, StaleRecords};
use crate::ClusterError;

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

/// Decrypts all records with one of the root keys in `roots`, and checks that they are exactly the records of
/// the last commit.
pub(crate) fn load(snapshot: &Snapshot, roots: &[&SealingKey]) -> Result<Loaded, ClusterError> {
    let is_new = snapshot.records.is_empty() && snapshot.revision == 0;
    if is_new || find_value(snapshot, RESTORING).is_some() {
        return Err(ClusterError::Empty);
    }

    let Some(stored_meta) = find_value(snapshot, META) else {
        return Err(damaged("?", "its own record is missing"));
    };
    let open_meta = OpenMeta::open(roots, stored_meta)?;
    let meta = &open_meta.meta;

    let masking = Arc::new(MaskingKeys::new(SealingKey::from_bytes(meta.masking.clone())?));
    masking.adopt(&meta.masking, &meta.previous)?;
    let sealer = meta.sealer()?;

    // A cluster from Strongroom's first version has no record with the list of nodes until that list first
    // changes.
    let content = Content::read(snapshot, &meta.name, &sealer, Members::initial(meta))?;
    Ok(Loaded { open_meta, masking, sealer, content })
}

/// Returns the stored value of the record `key` in `snapshot`.
pub(crate) fn find_value<'a>(snapshot: &'a Snapshot, key: &[u8]) -> Option<&'a [u8]> {
    let index = snapshot.records.binary_search_by(|(candidate, _)| candidate.as_slice().cmp(key)).ok()?;
    Some(&snapshot.records[index].1)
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

        let (version, fingerprint) = stored_fingerprint.ok_or_else(|| reader.missing(FINGERPRINT))?;
        if version != snapshot.revision || fingerprint != content.fingerprint {
            return Err(damaged(cluster_name, "records are missing, or were rolled back"));
        }

        for required in [BOOTS, HANDLES] {
            if !content.registers.versions.contains_key(required) {
                return Err(reader.missing(required));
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
            META => split_header(value).map_err(|_| reader.wrong_kind(key))?.1,
            [b'm', ..] => reader.load_register(key, value, &mut self.registers)?,
            [b'l', ..] => {
                let (version, node, record_key, stale_record) = reader.stale_record(key, value)?;
                self.stale_records.set(node, record_key, Some(stale_record));
                version
            }
            _ => {
                let (version, record_key, record) = reader.replicated_record(key, value)?;
                self.records.push((record_key, version, record));
                version
            }
        };

        self.fingerprint.add(reader.sealer.mac(key, version));
        if keys::is_internal(key) {
            self.registers.versions.insert(key.to_owned(), version);
        }
        Ok(())
    }
}

/// Decrypts individual records, and reports failures as errors that name the cluster and the kind of record.
pub(crate) struct RecordReader<'a> {
    pub(crate) cluster_name: &'a str,
    pub(crate) sealer: &'a RecordSealer,
}

impl RecordReader<'_> {
    /// Decrypts a replicated record. Returns its version, its decoded key and its content.
    pub(crate) fn replicated_record(
        &self,
        store_key: &[u8],
        value: &[u8],
    ) -> Result<(Revision, RecordKey, Record), ClusterError> {
        let (version, record) = self.decode::<Record>(store_key, value)?;
        match keys::decode(store_key) {
            Some(key) if record.fits(&key) => Ok((version, key, record)),
            _ => Err(self.wrong_kind(store_key)),
        }
    }

    /// Decrypts a stale record. Returns its version, the node that has it, the key of the outdated record,
    /// and the node's version of that record.
    pub(crate) fn stale_record(
        &self,
        store_key: &[u8],
        value: &[u8],
    ) -> Result<(Revision, NodeId, RecordKey, StaleRecord), ClusterError> {
        let (version, stale_record) = self.decode::<StaleRecord>(store_key, value)?;
        match keys::decode_stale(store_key) {
            Some((node, key)) if stale_record.as_ref().is_none_or(|(_, record)| record.fits(&key)) => {
                Ok((version, node, key, stale_record))
            }
            _ => Err(self.wrong_kind(store_key)),
        }
    }

    /// Decrypts a register into `registers`, and returns its version.
    fn load_register(
        &self,
        key: &[u8],
        value: &[u8],
        registers: &mut Registers,
    ) -> Result<Revision, ClusterError> {
        if !matches!(key, BACKUP | BOOTS | HANDLES | MEMBERS) && keys::decode_machine(key).is_none() {
            return Err(self.wrong_kind(key));
        }

        let Opened { version, format, plain } = self.unseal(key, value)?;
        let write =
            InternalWrite { key: key.to_owned(), version: Some(version), content: Some((format, plain)) };
        registers.apply(&write).map_err(|_| self.undecodable(key))?;
        Ok(version)
    }

    /// Decrypts and decodes a record, and returns it with its version.
    pub(crate) fn decode<T: Persistent>(
        &self,
        key: &[u8],
        value: &[u8],
    ) -> Result<(Revision, T), ClusterError> {
        let Opened { version, format, plain } = self.unseal(key, value)?;
        let content = T::decode(format, &plain).map_err(|_| self.undecodable(key))?;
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

    fn missing(&self, key: &[u8]) -> ClusterError {
        self.record_error(key, "is missing")
    }

    fn wrong_kind(&self, key: &[u8]) -> ClusterError {
        self.record_error(key, "has the wrong kind for its key")
    }

    fn undecodable(&self, key: &[u8]) -> ClusterError {
        self.record_error(key, "can't be read")
    }

    fn record_error(&self, key: &[u8], problem: &str) -> ClusterError {
        damaged(self.cluster_name, &format!("{} {problem}", keys::describe(key)))
    }
}

fn damaged(cluster: &str, what: &str) -> ClusterError {
    ClusterError::Damaged { cluster: cluster.to_owned(), what: what.to_owned() }
}
