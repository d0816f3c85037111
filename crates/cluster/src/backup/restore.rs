//! Creates a cluster from a backup archive.
//!
//! A restore *in place* replaces the cluster that was backed up, and keeps its token's serial number. Any
//! other restore creates a *clone* with a new serial number.
//!
//! A restore takes several commits. The first one writes the marker [`RESTORING`], and the last one deletes
//! it, so an interrupted restore leaves a store that can't be opened.

use std::sync::Arc;
use std::time::Duration;

use strongroom_crypto::password::HashCost;
use strongroom_crypto::random;
use strongroom_crypto::seal::SealingKey;
use strongroom_formats::v2;
use strongroom_model::{CloudHsmOptions, Handle, NodeId};
use strongroom_node::Clock;
use strongroom_node::state::{Policy, Record, RecordKey, Revision, User};
use strongroom_store::{Snapshot, Store, Write};

use super::Archive;
use super::envelope::modified_error;
use crate::commit::draft::Draft;
use crate::create::{check_label, check_name_and_node_count, new_serial};
use crate::records::codec::Persistent;
use crate::records::keys::{self, FINGERPRINT, HANDLES, MEMBERS, META, RESTORING, START_COUNT};
use crate::records::members::{Members, check_node_numbers};
use crate::records::meta::Meta;
use crate::records::registers::Machine;
use crate::records::sealer::{Fingerprint, OVERHEAD, RecordSealer};
use crate::{Cluster, ClusterError};

/// The factor that converts the current time into an object handle. No cluster assigns handles this fast, so
/// the result is above all handles that were assigned after the backup, although the backup doesn't know
/// them. The result stays below 2^53, the limit of JSON's numbers, for a thousand years.
const HANDLES_PER_MILLISECOND: u128 = 256;
/// The lowest handle that a plausible clock yields. It corresponds to February 1970.
const MIN_CLOCK_HANDLE: u64 = 1 << 40;
/// The highest revision that a restored cluster takes over from an archive. The archive may come from an
/// untrusted party, and a revision near the maximum would soon overflow.
const MAX_REVISION: Revision = 1 << 48;

/// The options of a restored cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoreOptions {
    /// The cluster's name, with the same rules as in [`CreateOptions`](crate::CreateOptions).
    pub name: String,
    /// The token's label. `None` keeps the label from the backup.
    pub label: Option<String>,
    /// The node numbers. There must be between 1 and [`MAX_NODES`](strongroom_model::limits::MAX_NODES) of
    /// them.
    pub nodes: Vec<u16>,
    /// The lowest number that nodes added later can get.
    pub next_node: u16,
    /// Whether the cluster replaces the one that was backed up, and so keeps the token's serial number.
    pub is_in_place: bool,
    /// The current time since 1970. If set, the restored cluster won't reuse any object handle that the
    /// original cluster may have assigned between the backup and that time.
    pub skips_handles_until: Option<Duration>,
    /// The emulated HSM type and its mode. `None` keeps those from the backup.
    pub cloudhsm_options: Option<CloudHsmOptions>,
    /// Whether the cluster is hidden from applications, so that it gets no PKCS#11 slot.
    pub is_hidden: bool,
}

impl RestoreOptions {
    /// Returns the options for restoring a clone with the given name and node numbers.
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

    /// Checks the options. Call this before using the name in a path.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Options`] with a message for the user.
    pub fn check(&self) -> Result<(), ClusterError> {
        check_name_and_node_count(&self.name, self.nodes.len().try_into().unwrap_or(u16::MAX))?;
        if let Some(label) = &self.label {
            check_label(label)?;
        }
        // Check only the highest node number, as a range of one node. If it's valid, so are the lower ones.
        let node_count = 1;
        check_node_numbers(&self.name, self.last_node(), node_count)
    }

    /// Returns the highest of the node numbers.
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
    /// Restores the cluster at `index` in `archive` into an empty store, and opens it. No earlier login is
    /// valid in the restored cluster.
    ///
    /// # Errors
    ///
    /// The same as for [`Cluster::create`], and [`ClusterError::Backup`] if the archive has changed since it
    /// was opened.
    pub fn restore(
        store: Arc<dyn Store>,
        archive: &mut Archive,
        index: usize,
        options: &RestoreOptions,
        root_key: &SealingKey,
        clock: Arc<dyn Clock>,
        hash_cost: HashCost,
    ) -> Result<Self, ClusterError> {
        options.check()?;

        let metadata = archive.clusters[index].metadata.clone();
        let backup_revision = archive.clusters[index].layout.revision;
        write_cluster(
            &*store,
            &metadata,
            backup_revision,
            archive.cluster_records(index),
            options,
            root_key,
        )?;
        Self::open(store, root_key, clock, hash_cost)
    }

    /// Skips all handles that an earlier cluster with this name may have assigned. `now` is the time since
    /// 1970.
    ///
    /// # Errors
    ///
    /// Fails if the commit fails.
    pub fn skip_handles(&self, now: Duration) -> Result<(), ClusterError> {
        self.coordinator.change_registers(|registers| {
            Draft::set_register(HANDLES, &first_safe_handle(registers.next_free_handle, now))
        })?;

        self.coordinator.discard_reserved_handles();
        Ok(())
    }
}

/// Returns a handle above all handles that may have been assigned until `now`, including those after earlier
/// restores. `next_handle` is the first unassigned handle according to the backup or the store.
fn first_safe_handle(next_handle: u64, now: Duration) -> u64 {
    let from_clock = u64::try_from(now.as_millis() * HANDLES_PER_MILLISECOND).unwrap_or(0);
    let plausible = next_handle.max(MIN_CLOCK_HANDLE)..Handle::MAX_TOKEN / 2;
    if plausible.contains(&from_clock) {
        return from_clock;
    }

    // The clock gives no plausible handle: it's wrong now, or was wrong at an earlier restore. Skip 2^32
    // handles plus a random number of them, so that two such restores are unlikely to use the same handles.
    let random_44_bits = u64::from_le_bytes(random::bytes()) >> 20;
    next_handle.saturating_add((1 << 32) + random_44_bits)
}

/// Writes a cluster into a store that is empty, or contains only an interrupted restore. The cluster can be
/// opened only after the last commit.
fn write_cluster(
    store: &dyn Store,
    metadata: &v2::Backup,
    backup_revision: Revision,
    records: impl Iterator<Item = Result<(RecordKey, Record), ClusterError>>,
    options: &RestoreOptions,
    root_key: &SealingKey,
) -> Result<(), ClusterError> {
    let existing = store.load()?;
    if Cluster::is_complete(&existing) {
        return Err(ClusterError::Exists);
    }

    let members = options.members();
    let meta = Meta {
        name: options.name.clone(),
        serial: new_serial(),
        token_serial: if options.is_in_place { Some(metadata.serial.clone()) } else { None },
        profile: metadata.profile.into(),
        nodes: members.nodes.clone(),
        epoch: 1,
        masking: metadata.masking.clone(),
        previous: Default::default(),
    };
    let mut writer = RestoreWriter::start(store, meta.sealer()?, existing)?;

    for record in records {
        let (key, record) = record?;
        writer.add(&keys::encode(&key), &adapt_record(record, options).encode())?;
    }

    // The backup has one count of failed logins for each user, and every node starts with that count.
    for v2::CountedFailures { role, user, count } in &metadata.failures {
        for node in &meta.nodes {
            let key = RecordKey::Failures(*node, (*role).into(), user.parse().map_err(|_| modified_error())?);
            writer.add(&keys::encode(&key), &Record::Failures(*count).encode())?;
        }
    }

    let next_handle = options
        .skips_handles_until
        .map_or(metadata.next_handle, |now| first_safe_handle(metadata.next_handle, now));
    writer.add_registers(next_handle, &members)?;

    // A restore in place continues from the backup's revision instead of starting over. If the store later
    // loses commits, comparing revisions then still shows whether the store or a backup is newer.
    let min_revision = if options.is_in_place { backup_revision.min(MAX_REVISION) } else { 0 };
    writer.finish(&meta, min_revision, root_key)
}

/// Adapts a record from the backup to the restored cluster. The policy receives the `options`. Each user
/// receives a new login epoch, which invalidates all earlier logins.
fn adapt_record(record: Record, options: &RestoreOptions) -> Record {
    match record {
        Record::Policy(policy) => {
            // From the restore options, take only the HSM type and the mode. Keep the backup's customized
            // choice of which CloudHSM behaviors to imitate, because slots and test results depend on that
            // choice.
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

/// Encrypts the records of a restore, and commits them in batches within the store's limit.
struct RestoreWriter<'a> {
    store: &'a dyn Store,
    sealer: RecordSealer,
    /// The store's revision after the last commit.
    revision: Revision,
    /// The fingerprint of all records that have been added.
    fingerprint: Fingerprint,
    /// The writes for the next commit.
    batch: Vec<Write>,
    /// The size of `batch`, in bytes.
    batch_size: usize,
}

impl<'a> RestoreWriter<'a> {
    /// Makes the first commit, which deletes the `existing` records of an earlier attempt, and marks the
    /// store as incomplete.
    fn start(store: &'a dyn Store, sealer: RecordSealer, existing: Snapshot) -> Result<Self, ClusterError> {
        let leftovers = existing.records.into_iter().filter(|(key, _)| key != RESTORING);
        let mut batch: Vec<_> = leftovers.map(|(key, _)| Write { key, value: None }).collect();
        batch.push(Write { key: RESTORING.to_owned(), value: Some(vec![1]) });

        let fingerprint = Fingerprint::default();
        let mut writer =
            Self { store, sealer, revision: existing.revision, fingerprint, batch, batch_size: 0 };
        writer.commit_batch()?;
        Ok(writer)
    }

    /// Adds a record. If the record doesn't fit into the current batch, that batch is committed first.
    fn add(&mut self, key: &[u8], plain: &[u8]) -> Result<(), ClusterError> {
        let size = key.len() + plain.len() + OVERHEAD;
        let limit = self.store.batch_limit();
        let is_full = self.batch_size + size > limit.bytes || self.batch.len() == limit.records;
        if is_full && !self.batch.is_empty() {
            self.commit_batch()?;
        }

        let version = self.revision + 1;
        self.fingerprint.add(self.sealer.mac(key, version));
        self.batch.push(self.sealer.seal_write(key, version, plain));
        self.batch_size += size;
        Ok(())
    }

    /// Adds the cluster's counters and its list of nodes. If the store is in etcd, all nodes are assigned to
    /// this machine.
    fn add_registers(&mut self, next_handle: u64, members: &Members) -> Result<(), ClusterError> {
        self.add(START_COUNT, &0u64.encode())?;
        self.add(HANDLES, &next_handle.encode())?;
        self.add(MEMBERS, &members.encode())?;

        if let Some(shared) = self.store.shared() {
            let machine = Machine::local(shared, &members.nodes);
            self.add(&keys::encode_machine(shared.daemon()), &machine.encode())?;
        }
        Ok(())
    }

    fn commit_batch(&mut self) -> Result<(), ClusterError> {
        self.store.commit(self.revision, &[std::mem::take(&mut self.batch)])?;
        self.revision += 1;
        self.batch_size = 0;
        Ok(())
    }

    /// Makes the last commit, after which the cluster can be opened. The store's revision ends up above
    /// `min_revision`.
    fn finish(
        mut self,
        meta: &Meta,
        min_revision: Revision,
        root_key: &SealingKey,
    ) -> Result<(), ClusterError> {
        let version = self.revision.max(min_revision) + 1;
        self.fingerprint.add(self.sealer.mac(META, version));

        self.batch.push(Write { key: META.to_owned(), value: Some(meta.seal(root_key, version)) });
        self.batch.push(self.sealer.seal_write(FINGERPRINT, version, &self.fingerprint.encode()));
        self.batch.push(Write { key: RESTORING.to_owned(), value: None });

        // Unlike `commit`, `copy` can set the store's revision.
        Ok(self.store.copy(self.revision, self.batch, version)?)
    }
}
