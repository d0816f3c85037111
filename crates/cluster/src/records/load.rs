//! Reads and verifies a cluster's state in the store.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use strongroom_crypto::seal::SealingKey;
use strongroom_formats::{NEWEST, Unreadable};
use strongroom_node::state::{MaskingKeys, Record, RecordKey, Revision};
use strongroom_store::Snapshot;

use crate::ClusterError;
use crate::records::codec::Persistent;
use crate::records::keys::{self, BACKUP, BOOTS, HANDLES, MEMBERS, META, RESTORING, STATE};
use crate::records::members::Members;
use crate::records::meta::OpenMeta;
use crate::records::registers::Registers;
use crate::records::sealer::{Fingerprint, Opened, RecordSealer, split};
use crate::records::stale::{StaleRecord, StaleRecords};

/// A cluster's state, and the other values that it starts with.
pub(crate) struct Loaded {
    pub(crate) open_meta: OpenMeta,
    pub(crate) masking: Arc<MaskingKeys>,
    pub(crate) sealer: RecordSealer,
    pub(crate) content: Content,
}

/// All records but the first.
pub(crate) struct Content {
    pub(crate) revision: Revision,
    pub(crate) records: Vec<(RecordKey, Revision, Record)>,
    pub(crate) fingerprint: Fingerprint,
    pub(crate) registers: Registers,
    /// The records that nodes missed.
    pub(crate) stale_records: StaleRecords,
}

/// Decrypts all records, and checks that they are those of the last commit.
pub(crate) fn load(snapshot: &Snapshot, roots: &[&SealingKey]) -> Result<Loaded, ClusterError> {
    if snapshot.records.is_empty() && snapshot.revision == 0 {
        return Err(ClusterError::Empty);
    }
    let value = |wanted: &[u8]| {
        let at = snapshot.records.binary_search_by(|(key, _)| key.as_slice().cmp(wanted)).ok()?;
        Some(snapshot.records[at].1.as_slice())
    };
    if value(RESTORING).is_some() {
        return Err(ClusterError::Empty);
    }
    let Some(meta) = value(META) else { return Err(damaged("?", "its own record is missing")) };
    let open_meta = OpenMeta::open(roots, meta)?;
    let meta = &open_meta.meta;
    let masking = Arc::new(MaskingKeys::new(SealingKey::from_bytes(meta.masking.clone())?));
    masking.adopt(&meta.masking, &meta.former)?;
    let sealer = meta.sealer()?;
    // Clusters of the first version have no list of nodes before the first change.
    let content = Content::read(snapshot, &meta.name, &sealer, Members::as_made(meta))?;
    Ok(Loaded { open_meta, masking, sealer, content })
}

impl Content {
    /// Decrypts all records but the first. `members` are the nodes if there is no list of them.
    pub(crate) fn read(
        snapshot: &Snapshot,
        name: &str,
        sealer: &RecordSealer,
        members: Members,
    ) -> Result<Self, ClusterError> {
        let reader = Reader { name, sealer };
        let mut registers = Registers {
            versions: HashMap::new(),
            boots: 0,
            handles: 0,
            members,
            backup: 0,
            machines: BTreeMap::new(),
        };
        let mut fingerprint = Fingerprint::default();
        let mut records = Vec::with_capacity(snapshot.records.len());
        let mut state = None;
        let mut stale_records = StaleRecords::default();
        for (key, value) in &snapshot.records {
            let version = match key.as_slice() {
                STATE => {
                    state = Some(reader.open::<Fingerprint>(STATE, value)?);
                    continue;
                }
                META => split(value).map_err(|_| reader.misplaced(key))?.1,
                [b'm', ..] => reader.register(key, value, &mut registers)?,
                [b'l', ..] => reader.stale_record(key, value, &mut stale_records)?,
                _ => {
                    let (version, key, record) = reader.record(key, value)?;
                    records.push((key, version, record));
                    version
                }
            };
            fingerprint.add(sealer.mark(key, version));
            if keys::decode(key).is_none() {
                registers.versions.insert(key.clone(), version);
            }
        }

        let missing = |key| damaged(name, &format!("{} is missing", keys::kind(key)));
        let (state_version, state) = state.ok_or_else(|| missing(STATE))?;
        if state_version != snapshot.revision || state != fingerprint {
            return Err(damaged(name, "records are missing, or were rolled back"));
        }
        if let Some(key) = [BOOTS, HANDLES].into_iter().find(|key| !registers.versions.contains_key(*key)) {
            return Err(missing(key));
        }
        Ok(Self { revision: snapshot.revision, records, fingerprint, registers, stale_records })
    }
}

/// Decrypts single records.
pub(crate) struct Reader<'a> {
    pub(crate) name: &'a str,
    pub(crate) sealer: &'a RecordSealer,
}

impl Reader<'_> {
    pub(crate) fn record(
        &self,
        bytes: &[u8],
        value: &[u8],
    ) -> Result<(Revision, RecordKey, Record), ClusterError> {
        let (version, record) = self.open::<Record>(bytes, value)?;
        match keys::decode(bytes) {
            Some(key) if record.fits(&key) => Ok((version, key, record)),
            _ => Err(self.misplaced(bytes)),
        }
    }

    pub(crate) fn stale_record(
        &self,
        bytes: &[u8],
        value: &[u8],
        stale_records: &mut StaleRecords,
    ) -> Result<Revision, ClusterError> {
        let (version, stale_record) = self.open::<StaleRecord>(bytes, value)?;
        match keys::decode_stale(bytes) {
            Some((node, key)) if stale_record.as_ref().is_none_or(|(_, record)| record.fits(&key)) => {
                stale_records.set(node, key, Some(stale_record));
                Ok(version)
            }
            _ => Err(self.misplaced(bytes)),
        }
    }

    fn misplaced(&self, bytes: &[u8]) -> ClusterError {
        damaged(self.name, &format!("{} has the wrong kind for its key", keys::kind(bytes)))
    }

    pub(crate) fn register(
        &self,
        key: &[u8],
        value: &[u8],
        registers: &mut Registers,
    ) -> Result<Revision, ClusterError> {
        if !matches!(key, BACKUP | BOOTS | HANDLES | MEMBERS) && keys::decode_machine(key).is_none() {
            return Err(self.misplaced(key));
        }
        let Opened { version, format, plain } = self.unseal(key, value)?;
        let set = registers.set(key, Some(version), Some((format, &plain)));
        set.map_err(|_| damaged(self.name, &format!("{} can't be read", keys::kind(key))))?;
        Ok(version)
    }

    pub(crate) fn open<T: Persistent>(
        &self,
        key: &[u8],
        value: &[u8],
    ) -> Result<(Revision, T), ClusterError> {
        let Opened { version, format, plain } = self.unseal(key, value)?;
        let content = T::decode(format, &plain)
            .map_err(|_| damaged(self.name, &format!("{} can't be read", keys::kind(key))))?;
        Ok((version, content))
    }

    pub(crate) fn unseal(&self, key: &[u8], value: &[u8]) -> Result<Opened, ClusterError> {
        let kind = keys::kind(key);
        self.sealer.open(key, value).map_err(|error| match error {
            Unreadable::Format(found) => ClusterError::Format { found, known: NEWEST },
            Unreadable::Damaged => {
                damaged(self.name, &format!("{kind} was changed, moved, or comes from another cluster"))
            }
        })
    }
}

fn damaged(cluster: &str, what: &str) -> ClusterError {
    ClusterError::Damaged { cluster: cluster.to_owned(), what: what.to_owned() }
}
