//! The content of a backup: a cluster's state at one revision. It's unencrypted only in memory.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use strongroom_crypto::random;
use strongroom_crypto::seal::SealingKey;
use strongroom_formats::{Unreadable, v2};
use strongroom_model::{Blob, CloudHsmOptions, Handle, NodeId, Profile, Role, UserName};
use strongroom_node::state::{Identity, Policy, Record, RecordKey, Revision, User};
use strongroom_store::{Store, Write};

use crate::create::new_serial;
use crate::keys::{self, BOOTS, HANDLES, MEMBERS, META, RESTORING, STATE};
use crate::members::Members;
use crate::meta::Meta;
use crate::record_sealer::{Fingerprint, OVERHEAD, RecordSealer};
use crate::registers::Machine;
use crate::stored::Persistent;
use crate::{Cluster, ClusterError};

/// More handles than any cluster uses. So the clock yields a handle above all earlier ones, without a record of
/// them. It stays below 2^53, the limit of JSON's numbers, for a thousand years.
const HANDLES_PER_MILLISECOND: u128 = 256;

type KeyedRecord = (RecordKey, Record);

/// A cluster's state.
pub(super) struct Content {
    /// The serial number of the cluster that was backed up.
    pub(super) serial: String,
    profile: Profile,
    masking: Blob,
    /// The next free handle for a token object.
    next_handle: u64,
    pub(super) records: Vec<(RecordKey, Record)>,
    /// The wrong passwords of each user, if nodes count them separately: the highest count.
    failures: BTreeMap<(Role, UserName), u32>,
}

/// The number of users and objects in a backup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Officers and crypto users.
    pub users: u64,
    /// Token objects: keys, certificates, data.
    pub objects: u64,
}

impl Content {
    /// Returns the last committed state of a cluster.
    pub(super) fn of(cluster: &Cluster) -> Result<Self, ClusterError> {
        let mut records = Vec::new();
        let mut failures = BTreeMap::new();
        let profile = cluster.coordinator.read(|state| {
            for (key, _, record) in state.records() {
                match (&key, &record) {
                    // Logins, and what waits for approval, belong to the cluster that runs.
                    (RecordKey::Revocation(_) | RecordKey::Token(_), _) => {}
                    (RecordKey::Failures(_, role, name), Record::Failures(count)) => {
                        let most = failures.entry((*role, name.clone())).or_insert(0);
                        *most = (*most).max(*count);
                    }
                    _ => records.push((key, record)),
                }
            }
            state.profile()
        });
        let nodes = &cluster.nodes;
        // Asked for behind the state, so that no object in it has a number that's still to be given.
        let next_handle = cluster.coordinator.next_handle();
        Ok(Self {
            serial: nodes.serial.clone(),
            profile,
            masking: nodes.masking.export(records.iter_mut().map(|(_, record)| record)),
            next_handle,
            records,
            failures,
        })
    }

    /// Returns whether two states have the same origin: they are of one cluster, or of clones.
    pub(super) fn is_related(&self, other: &Self) -> bool {
        self.serial == other.serial || self.masking == other.masking
    }

    /// Adds the objects of an earlier state that were destroyed since.
    pub(super) fn keep_objects_of(&mut self, earlier: Self) {
        // Objects under a masking key that was replaced meanwhile couldn't be used.
        if self.masking != earlier.masking {
            return;
        }
        let handle = |key: &RecordKey| if let RecordKey::Object(handle) = key { Some(*handle) } else { None };
        let present: HashSet<_> = self.records.iter().filter_map(|(key, _)| handle(key)).collect();
        let is_gone = |key: &RecordKey| handle(key).is_some_and(|handle| !present.contains(&handle));
        self.records.extend(earlier.records.into_iter().filter(|(key, _)| is_gone(key)));
    }

    /// Skips the handles that objects may have got after the backup, also in earlier restores of it.
    pub(super) fn skip_handles(&mut self, now: Duration) {
        let by_clock = u64::try_from(now.as_millis() * HANDLES_PER_MILLISECOND).unwrap_or(0);
        self.next_handle = if (self.next_handle.max(1 << 40)..Handle::MAX_TOKEN / 2).contains(&by_clock) {
            by_clock
        } else {
            // The clock is wrong, or was wrong at an earlier restore.
            self.next_handle + (1 << 32) + (u64::from_le_bytes(random::bytes()) >> 20)
        };
    }

    pub(super) fn stored(
        &self,
    ) -> v2::Backup<v2::Each<'_, KeyedRecord, impl Fn(&KeyedRecord) -> v2::BackupRecord + use<>>> {
        let Self { serial, profile, masking, next_handle, records, failures } = self;
        let record = |(key, record): &(RecordKey, Record)| v2::BackupRecord {
            key: keys::encode(key),
            record: record.into(),
        };
        let counted = |((role, name), count): (&(Role, UserName), &u32)| v2::CountedFailures {
            role: (*role).into(),
            user: name.to_string(),
            count: *count,
        };
        v2::Backup {
            serial: serial.clone(),
            profile: (*profile).into(),
            masking: masking.clone(),
            next_handle: *next_handle,
            records: v2::Each(records, record),
            failures: failures.iter().map(counted).collect(),
        }
    }

    pub(super) fn from_stored(stored: v2::Backup) -> Result<Self, Unreadable> {
        let v2::Backup { serial, profile, masking, next_handle, records, failures } = stored;
        let record = |v2::BackupRecord { key, record }| {
            let (key, record) = (keys::decode(&key).ok_or(Unreadable::Damaged)?, Record::try_from(record)?);
            if record.fits(&key) { Ok((key, record)) } else { Err(Unreadable::Damaged) }
        };
        let counted = |v2::CountedFailures { role, user, count }| {
            Ok(((role.into(), user.parse().map_err(|_| Unreadable::Damaged)?), count))
        };
        Ok(Self {
            serial,
            profile: profile.into(),
            masking,
            next_handle,
            records: records.into_iter().map(record).collect::<Result<_, _>>()?,
            failures: failures.into_iter().map(counted).collect::<Result<_, _>>()?,
        })
    }

    pub(super) fn identity(&self) -> Option<&Identity> {
        self.records.iter().find_map(|(_, record)| match record {
            Record::Identity(identity) => Some(&**identity),
            _ => None,
        })
    }

    pub(super) fn summary(&self) -> Summary {
        let mut summary = Summary::default();
        for (_, record) in &self.records {
            match record {
                Record::User(_) => summary.users += 1,
                Record::Object(_) => summary.objects += 1,
                _ => {}
            }
        }
        summary
    }

    /// Returns the records for a new cluster, without logins.
    fn records_for(
        &self,
        nodes: &[NodeId],
        cloudhsm_options: Option<CloudHsmOptions>,
    ) -> impl Iterator<Item = (RecordKey, Record)> {
        let kept = self.records.iter().map(move |(key, record)| match record {
            Record::Policy(policy) => {
                // Slots and verdicts depend on the quirks, so they stay when the HSM type changes.
                let CloudHsmOptions { hsm, mode, .. } = cloudhsm_options.unwrap_or(policy.cloudhsm_options);
                let cloudhsm_options = CloudHsmOptions { hsm, mode, ..policy.cloudhsm_options };
                (key.clone(), Record::Policy(Arc::new(Policy { cloudhsm_options, ..(**policy).clone() })))
            }
            Record::User(user) => {
                let epoch = u64::from_le_bytes(random::bytes());
                (key.clone(), Record::User(Arc::new(User { epoch, ..(**user).clone() })))
            }
            _ => (key.clone(), record.clone()),
        });
        let counts = self.failures.iter().flat_map(move |((role, name), count)| {
            nodes
                .iter()
                .map(move |node| (RecordKey::Failures(*node, *role, name.clone()), Record::Failures(*count)))
        });
        kept.chain(counts)
    }
}

/// Writes a cluster into an empty store. It exists only after the last commit.
pub(super) fn restore(
    store: &dyn Store,
    content: &Content,
    name: &str,
    members: &Members,
    cloudhsm_options: Option<CloudHsmOptions>,
    root: &SealingKey,
) -> Result<(), ClusterError> {
    let snapshot = store.load()?;
    let unfinished = snapshot.records.iter().any(|(key, _)| key == RESTORING);
    if !snapshot.records.is_empty() && !unfinished {
        return Err(ClusterError::Exists);
    }
    let meta = Meta {
        name: name.to_owned(),
        serial: new_serial(),
        profile: content.profile,
        nodes: members.nodes.clone(),
        epoch: 1,
        masking: content.masking.clone(),
        former: Default::default(),
    };
    let sealer = RecordSealer::new(&meta.serial, &SealingKey::from_bytes(content.masking.clone())?);
    let mut writer =
        Writer { store, sealer, revision: snapshot.revision, fingerprint: Fingerprint::default() };
    // What an earlier attempt left goes first.
    let leftovers = snapshot.records.into_iter().map(|(key, _)| Write { key, value: None });
    let marked = Write { key: RESTORING.to_owned(), value: Some(vec![1]) };
    writer.commit(leftovers.filter(|write| write.key != RESTORING).chain([marked]).collect())?;

    let mut portion = Portion::default();
    for (key, record) in content.records_for(&meta.nodes, cloudhsm_options) {
        portion.add(&mut writer, &keys::encode(&key), &record.encode())?;
    }
    portion.add(&mut writer, BOOTS, &0u64.encode())?;
    portion.add(&mut writer, HANDLES, &content.next_handle.encode())?;
    portion.add(&mut writer, MEMBERS, &members.encode())?;
    if let Some(shared) = store.shared() {
        let machine = Machine::with(shared, &meta.nodes);
        portion.add(&mut writer, &keys::encode_machine(shared.daemon()), &machine.encode())?;
    }
    portion.finish(writer, &meta, root)
}

/// Writes the commits of a restore.
struct Writer<'a> {
    store: &'a dyn Store,
    sealer: RecordSealer,
    revision: Revision,
    fingerprint: Fingerprint,
}

impl Writer<'_> {
    fn commit(&mut self, writes: Vec<Write>) -> Result<(), ClusterError> {
        self.store.commit(self.revision, &[writes])?;
        self.revision += 1;
        Ok(())
    }

    fn sealed(&mut self, key: &[u8], plain: &[u8]) -> Write {
        let version = self.revision + 1;
        self.fingerprint.add(self.sealer.mark(key, version));
        Write { key: key.to_owned(), value: Some(self.sealer.seal(key, version, plain)) }
    }
}

/// The records for the next commit.
#[derive(Default)]
struct Portion {
    writes: Vec<Write>,
    size: usize,
}

impl Portion {
    fn add(&mut self, writer: &mut Writer<'_>, key: &[u8], plain: &[u8]) -> Result<(), ClusterError> {
        let size = key.len() + plain.len() + OVERHEAD;
        let limit = writer.store.batch_limit();
        if !self.writes.is_empty() && (self.size + size > limit.bytes || self.writes.len() == limit.records) {
            writer.commit(std::mem::take(&mut self.writes))?;
            self.size = 0;
        }
        self.writes.push(writer.sealed(key, plain));
        self.size += size;
        Ok(())
    }

    /// Makes the last commit, after which the cluster exists.
    fn finish(mut self, mut writer: Writer<'_>, meta: &Meta, root: &SealingKey) -> Result<(), ClusterError> {
        let version = writer.revision + 1;
        writer.fingerprint.add(writer.sealer.mark(META, version));
        self.writes.push(Write { key: META.to_owned(), value: Some(meta.seal(root, version)) });
        let state = writer.sealer.seal(STATE, version, &writer.fingerprint.encode());
        self.writes.push(Write { key: STATE.to_owned(), value: Some(state) });
        self.writes.push(Write { key: RESTORING.to_owned(), value: None });
        writer.commit(self.writes)
    }
}
