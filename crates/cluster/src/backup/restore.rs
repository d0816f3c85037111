//! Creates a cluster from an image.

use std::sync::Arc;
use std::time::Duration;

use strongroom_crypto::password::HashCost;
use strongroom_crypto::random;
use strongroom_crypto::seal::SealingKey;
use strongroom_formats::v2;
use strongroom_model::{CloudHsmOptions, Handle, NodeId};
use strongroom_node::Clock;
use strongroom_node::state::{Policy, Record, RecordKey, Revision, User};
use strongroom_store::{Store, Write};

use super::Image;
use super::envelope::changed;
use crate::commit::draft::Draft;
use crate::create::{check_label, check_shape, new_serial};
use crate::records::codec::Persistent;
use crate::records::keys::{self, BOOTS, HANDLES, MEMBERS, META, RESTORING, STATE};
use crate::records::members::{Members, check_numbers};
use crate::records::meta::Meta;
use crate::records::registers::Machine;
use crate::records::sealer::{Fingerprint, OVERHEAD, RecordSealer};
use crate::{Cluster, ClusterError};

/// More handles than any cluster uses. So the clock yields a handle above all earlier ones, without a record of
/// them. It stays below 2^53, the limit of JSON's numbers, for a thousand years.
const HANDLES_PER_MILLISECOND: u128 = 256;
/// The highest revision that a cluster takes over from an image, which may be a stranger's.
const MAX_REVISION: Revision = 1 << 48;

/// The options of a restored cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoreOptions {
    /// The name, as in [`CreateOptions`](crate::CreateOptions).
    pub name: String,
    /// The token's label; `None` for that in the backup.
    pub label: Option<String>,
    /// The numbers of its nodes: 1 to [`MAX_NODES`](strongroom_model::limits::MAX_NODES).
    pub nodes: Vec<u16>,
    /// The lowest number that later nodes can get.
    pub next_node: u16,
    /// Whether it takes the place of the cluster that was backed up, and so keeps the token's serial number.
    pub is_in_place: bool,
    /// The time since 1970, to skip all handles that objects may have got after the backup.
    pub skips_handles_until: Option<Duration>,
    /// The emulated HSM type, its mode and the quirks; `None` for those in the backup.
    pub cloudhsm_options: Option<CloudHsmOptions>,
    /// Whether the cluster gets no slot.
    pub is_hidden: bool,
}

impl RestoreOptions {
    /// Returns the options of a clone with these nodes.
    pub fn new(name: &str, nodes: impl IntoIterator<Item = u16>) -> Self {
        Self {
            name: name.to_owned(),
            label: None,
            nodes: nodes.into_iter().collect(),
            next_node: 0,
            is_in_place: false,
            skips_handles_until: None,
            cloudhsm_options: None,
            is_hidden: false,
        }
    }

    /// Checks the options. The name becomes a path.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Options`] with a message for users.
    pub fn check(&self) -> Result<(), ClusterError> {
        check_shape(&self.name, self.nodes.len().try_into().unwrap_or(u16::MAX))?;
        self.label.as_deref().map_or(Ok(()), check_label)?;
        check_numbers(&self.name, self.last_node(), 1)
    }

    /// Returns the highest number of a node.
    pub fn last_node(&self) -> u16 {
        self.nodes.iter().copied().max().unwrap_or_default()
    }

    fn members(&self) -> Members {
        let mut nodes: Vec<_> = self.nodes.iter().copied().map(NodeId).collect();
        nodes.sort_unstable();
        nodes.dedup();
        Members { nodes, next: self.next_node.max(self.last_node() + 1), epoch: 1, is_hidden: self.is_hidden }
    }
}

impl Cluster {
    /// Creates a cluster in an empty store from the one at `index` of an image, and opens it. Nobody is
    /// logged in.
    ///
    /// # Errors
    ///
    /// As [`Cluster::create`], and [`ClusterError::Backup`] if the image has changed since it was opened.
    pub fn restore(
        store: Arc<dyn Store>,
        image: &mut Image,
        index: usize,
        options: &RestoreOptions,
        root: &SealingKey,
        clock: Arc<dyn Clock>,
        hash_cost: HashCost,
    ) -> Result<Self, ClusterError> {
        options.check()?;
        let head = image.clusters[index].head.clone();
        let revision = image.clusters[index].layout.revision;
        write(&*store, &head, revision, image.cluster_records(index), options, root)?;
        Self::open(store, root, clock, hash_cost)
    }

    /// Skips all handles that an earlier cluster with this name may have given out. `now` counts from 1970.
    ///
    /// # Errors
    ///
    /// Those of the store.
    pub fn skip_handles(&self, now: Duration) -> Result<(), ClusterError> {
        self.coordinator.change_registers(|registers| {
            Ok::<_, ClusterError>((Draft::note(HANDLES, &handle_after(registers.handles, now))?, ()))
        })?;
        *self.coordinator.handle_allocator.lock() = Default::default();
        Ok(())
    }
}

/// Returns a handle above all that were given out until `now`, also after earlier restores.
fn handle_after(next_handle: u64, now: Duration) -> u64 {
    let by_clock = u64::try_from(now.as_millis() * HANDLES_PER_MILLISECOND).unwrap_or(0);
    if (next_handle.max(1 << 40)..Handle::MAX_TOKEN / 2).contains(&by_clock) {
        return by_clock;
    }
    // The clock is wrong, or was wrong at an earlier restore.
    next_handle.saturating_add((1 << 32) + (u64::from_le_bytes(random::bytes()) >> 20))
}

/// Writes a cluster into an empty store. It exists only after the last commit.
fn write(
    store: &dyn Store,
    head: &v2::Backup,
    backed_up: Revision,
    records: impl Iterator<Item = Result<(RecordKey, Record), ClusterError>>,
    options: &RestoreOptions,
    root: &SealingKey,
) -> Result<(), ClusterError> {
    let snapshot = store.load()?;
    let unfinished = snapshot.records.iter().any(|(key, _)| key == RESTORING);
    if !snapshot.records.is_empty() && !unfinished {
        return Err(ClusterError::Exists);
    }
    let members = options.members();
    let meta = Meta {
        name: options.name.clone(),
        serial: new_serial(),
        token_serial: options.is_in_place.then(|| head.serial.clone()),
        profile: head.profile.into(),
        nodes: members.nodes.clone(),
        epoch: 1,
        masking: head.masking.clone(),
        former: Default::default(),
    };
    let sealer = meta.sealer()?;
    let mut writer =
        Writer { store, sealer, revision: snapshot.revision, fingerprint: Fingerprint::default() };
    // What an earlier attempt left goes first.
    let leftovers = snapshot.records.into_iter().map(|(key, _)| Write { key, value: None });
    let marked = Write { key: RESTORING.to_owned(), value: Some(vec![1]) };
    writer.commit(leftovers.filter(|write| write.key != RESTORING).chain([marked]).collect())?;

    let mut portion = Portion::default();
    for record in records {
        let (key, record) = record?;
        portion.add(&mut writer, &keys::encode(&key), &renewed(record, options).encode())?;
    }
    for v2::CountedFailures { role, user, count } in &head.failures {
        for node in &meta.nodes {
            let key = RecordKey::Failures(*node, (*role).into(), user.parse().map_err(|_| changed())?);
            portion.add(&mut writer, &keys::encode(&key), &Record::Failures(*count).encode())?;
        }
    }
    let next_handle =
        options.skips_handles_until.map_or(head.next_handle, |now| handle_after(head.next_handle, now));
    portion.add(&mut writer, BOOTS, &0u64.encode())?;
    portion.add(&mut writer, HANDLES, &next_handle.encode())?;
    portion.add(&mut writer, MEMBERS, &members.encode())?;
    if let Some(shared) = store.shared() {
        let machine = Machine::with(shared, &meta.nodes);
        portion.add(&mut writer, &keys::encode_machine(shared.daemon()), &machine.encode())?;
    }
    // The revision tells whether a store that has lost commits is still newer than a backup.
    let backed_up = if options.is_in_place { backed_up.min(MAX_REVISION) } else { 0 };
    portion.finish(writer, &meta, backed_up, root)
}

/// Returns a record for the new cluster, in which no earlier login is valid.
fn renewed(record: Record, options: &RestoreOptions) -> Record {
    match record {
        Record::Policy(policy) => {
            // Slots and verdicts depend on the quirks, so only those of the HSM type change with it.
            let CloudHsmOptions { hsm, mode, .. } =
                options.cloudhsm_options.unwrap_or(policy.cloudhsm_options);
            let cloudhsm_options = policy.cloudhsm_options.moved_to(hsm, mode);
            let label = options.label.as_ref().unwrap_or(&policy.label).clone();
            Record::Policy(Arc::new(Policy { label, cloudhsm_options, ..(*policy).clone() }))
        }
        Record::User(user) => {
            let epoch = u64::from_le_bytes(random::bytes());
            Record::User(Arc::new(User { epoch, ..(*user).clone() }))
        }
        record => record,
    }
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
    fn finish(
        mut self,
        mut writer: Writer<'_>,
        meta: &Meta,
        backed_up: Revision,
        root: &SealingKey,
    ) -> Result<(), ClusterError> {
        let version = writer.revision.max(backed_up) + 1;
        writer.fingerprint.add(writer.sealer.mark(META, version));
        self.writes.push(Write { key: META.to_owned(), value: Some(meta.seal(root, version)) });
        let state = writer.sealer.seal(STATE, version, &writer.fingerprint.encode());
        self.writes.push(Write { key: STATE.to_owned(), value: Some(state) });
        self.writes.push(Write { key: RESTORING.to_owned(), value: None });
        Ok(writer.store.copy(writer.revision, self.writes, version)?)
    }
}
