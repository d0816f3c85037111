//! The daemon's open audit logs, one for each node.
//!
//! A log is also called a *stream*. Its *sink* appends the records, and its *head* is the file that
//! identifies the last record.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use strongroom_crypto::seal::SealingKey;
use strongroom_daemon_control::AuditHead;
use strongroom_daemon_home::{Home, HomeError, make_directory};
use strongroom_model::NodeId;
use strongroom_node::Node;
use strongroom_node::audit::{AuditSink, Beginning, OwnerAction};
use strongroom_os::files::{PRIVATE_DIRECTORY, open_directory, remove_tree};

use super::capped_sink::CappedSink;
use super::chain::ChainKey;
use super::head_syncer::HeadSyncer;
use super::sink::{FileSink, Found, write_error};
use super::{ended_streams, files, retention};

/// The highest revision at which a cluster counts as new. Missing logs aren't reported for a new cluster,
/// because the daemon can be killed before it writes any. Creating a cluster and starting it twice already
/// reaches this revision, so the missing logs can't have contained other events.
const MAX_NEW_CLUSTER_REVISION: u64 = 3;

/// The open streams, by cluster name and node.
type Sinks = BTreeMap<(String, NodeId), Arc<FileSink>>;

/// The audit logs of all nodes of a daemon. A stopped node's log stays open for the node's next start.
pub struct Logs {
    home: Home,
    /// The data directory's path and open handle, with which sinks detect that the directory was moved.
    opened_home: Arc<(PathBuf, File)>,
    key: Mutex<ChainKey>,
    sinks: Arc<Mutex<Sinks>>,
    syncer: Arc<HeadSyncer>,
    /// Whether a fault plan simulates a full disk.
    is_disk_full: Arc<AtomicBool>,
    /// Whether nodes write through a [`CappedSink`].
    is_capped: AtomicBool,
    sync_thread: Option<JoinHandle<()>>,
}

/// An audit log that is corrupt or can't be written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogProblem {
    /// The name of the node's cluster.
    pub cluster: String,
    /// The node whose log has the problem.
    pub node: NodeId,
    /// True if the node rejects operations that need a record. False if only earlier records are affected.
    pub is_unwritable: bool,
    /// A description of the problem, including the path.
    pub what: String,
    /// What the operator should do about the problem.
    pub advice: String,
}

impl Logs {
    /// Creates an empty set of logs, and starts the thread that writes their heads.
    pub fn new(home: &Home, root_key: &SealingKey) -> Result<Self, HomeError> {
        let handle =
            open_directory(home.path()).map_err(|error| HomeError::io("open", home.path(), error))?;

        let sinks = Arc::<Mutex<Sinks>>::default();
        let syncer = Arc::<HeadSyncer>::default();
        let sync_thread = spawn_sync_thread(Arc::clone(&syncer), Arc::clone(&sinks))
            .map_err(|error| HomeError::io("start a thread for", &home.audit(), error))?;

        Ok(Self {
            home: home.clone(),
            opened_home: Arc::new((home.path().to_owned(), handle)),
            key: Mutex::new(ChainKey::derive(root_key)),
            sinks,
            syncer,
            is_disk_full: Arc::default(),
            is_capped: AtomicBool::new(false),
            sync_thread: Some(sync_thread),
        })
    }

    /// Starts or stops simulating a full disk, on which nodes reject operations that need a record.
    pub fn simulate_full_disk(&self, is_full: bool) {
        self.is_disk_full.store(is_full, Ordering::Relaxed);
    }

    /// Caps the logs of all nodes that are attached after this call. A capped log discards further events
    /// once it has reached its maximum length, or after a write error.
    pub fn cap(&self) {
        self.is_capped.store(true, Ordering::Relaxed);
    }

    /// Closes all logs, and authenticates future logs with another root key. The caller must have moved the
    /// existing files away.
    pub fn switch_root_keys(&self, root_key: &SealingKey) {
        self.sinks.lock().clear();
        *self.key.lock() = ChainKey::derive(root_key);
    }

    /// Writes all pending events, and brings the head of each stream up to date.
    pub fn sync(&self) {
        sync_all(&self.sinks);
    }

    /// Opens a node's log, and makes the node write to it. Call this before the node serves requests.
    /// `is_added` is true if the node has just copied an existing state, from its cluster or from a backup.
    pub fn attach(&self, cluster: &str, node: &Arc<Node>, is_added: bool) -> Result<(), HomeError> {
        let dir = self.home.audit_of_node(cluster, node.id());
        let stream_id = (cluster.to_owned(), node.id());
        let mut sinks = self.sinks.lock();

        // If the node was only restarted, its stream is still open, so reuse the sink.
        if let Some(sink) = sinks.get(&stream_id) {
            sink.set_reboot_counter(node.boot());
            return node
                .start_audit_log(self.sink_for_node(sink), None)
                .map_err(|error| write_error(&dir, error));
        }

        make_directory(&self.home.audit(), PRIVATE_DIRECTORY)?;
        make_directory(&self.home.audit_of(cluster), PRIVATE_DIRECTORY)?;
        let is_new_cluster = node.revision() <= MAX_NEW_CLUSTER_REVISION;
        let is_new_node = is_new_cluster || is_added;
        if is_new_node {
            ended_streams::retire(&self.home, cluster, node.id(), &self.key.lock())?;
        }

        let (sink, found) = self.open_sink(&dir, node)?;
        if found == Found::Nothing && !is_new_node {
            let damage = sink.report_damage("there was no log when the node started".to_owned());
            sink.write(&[damage]).map_err(|error| write_error(&dir, error))?;
        }

        // An empty stream starts with records that describe how the node was created.
        let beginning = if found == Found::Records {
            None
        } else if is_new_cluster && !is_added && node.id() == NodeId(0) {
            Some(Beginning::First)
        } else {
            Some(Beginning::Later)
        };
        node.start_audit_log(self.sink_for_node(&sink), beginning)
            .map_err(|error| write_error(&dir, error))?;

        sinks.insert(stream_id, sink);
        Ok(())
    }

    fn open_sink(&self, dir: &Path, node: &Node) -> Result<(Arc<FileSink>, Found), HomeError> {
        let (_, hsm_serial) = strongroom_model::split_serial(node.serial());
        let hsm = format!("{hsm_serial}-{}", node.id().0);
        let (sink, found) = FileSink::open(dir, &hsm, &self.key.lock(), node.boot(), now_usecs)?;

        let sink = sink
            .with_home(&self.opened_home)
            .with_syncer(&self.syncer)
            .with_disk_full_flag(&self.is_disk_full);
        Ok((Arc::new(sink), found))
    }

    fn sink_for_node(&self, sink: &Arc<FileSink>) -> Arc<dyn AuditSink> {
        if self.is_capped.load(Ordering::Relaxed) {
            Arc::new(CappedSink::new(sink.clone(), self.is_disk_full.clone()))
        } else {
            sink.clone()
        }
    }

    /// Writes the end marker to the log of a node that was removed from its cluster, and closes the log.
    pub fn end(&self, cluster: &str, node: &Node) {
        if let Err(error) = node.end_audit_log() {
            tracing::error!(
                "the final record of the log of node {} of cluster {cluster} can't be written: {error}",
                node.id().0
            );
        }

        if let Some(sink) = self.sinks.lock().remove(&(cluster.to_owned(), node.id())) {
            sink.sync();
        }
    }

    /// Closes the logs of a removed cluster. Set `delete_files` if the cluster never served requests and its
    /// logs are new. A later cluster with the same name would otherwise continue those logs.
    pub fn remove_cluster(&self, cluster: &str, delete_files: bool) {
        self.sinks.lock().retain(|(name, _), _| name != cluster);
        if !delete_files {
            return;
        }

        let dir = self.home.audit_of(cluster);
        if let Err(error) = remove_tree(&dir)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!("{} can't be removed: {error}", dir.display());
        }
    }

    /// Checks that each log of a cluster has space for a record. Call this before an action that must not go
    /// unrecorded.
    pub fn reserve(&self, cluster: &str) -> strongroom_model::Result<()> {
        self.cluster_sinks(cluster).try_for_each(|sink| sink.reserve())
    }

    /// Records an action of the daemon's owner in the daemon's log, and in the audit log of each of the
    /// cluster's nodes on this machine. If an audit log can't be written, the event stays in memory, and is
    /// written as soon as possible.
    pub fn record_owner(&self, cluster: &str, action: &OwnerAction) -> strongroom_model::Result<()> {
        match action {
            OwnerAction::ResetPassword { .. } => tracing::warn!("cluster {cluster}: {action}"),
            _ => tracing::info!("cluster {cluster}: {action}"),
        }

        // Write to all logs before returning the first error, so that one failure doesn't affect other nodes.
        let events = [action.event()];
        let results: Vec<_> = self.cluster_sinks(cluster).map(|sink| sink.write(&events)).collect();
        results.into_iter().collect()
    }

    /// Deletes the files whose records are all older than `retention_days`; 0 keeps records forever. `now` is
    /// in seconds since 1970, and must come from a source that ignores jumps of the system clock.
    pub fn expire(&self, retention_days: u32, now: u64) {
        for ((cluster, node), sink) in self.snapshot() {
            if let Err(error) = sink.expire(retention_days, now) {
                let dir = self.home.audit_of_node(&cluster, node);
                tracing::warn!("expired records in {} can't be deleted: {error}", dir.display());
            }
        }

        if retention_days > 0 {
            for cluster in files::clusters(&self.home).unwrap_or_default() {
                self.expire_ended_streams(&cluster, retention_days, now);
            }
        }
    }

    /// Deletes a cluster's streams that ended more than `retention_days` ago.
    fn expire_ended_streams(&self, cluster: &str, retention_days: u32, now: u64) {
        // Hold the lock throughout, so that a new node can't open a directory that is about to be deleted.
        let sinks = self.sinks.lock();

        for node in files::nodes(&self.home, cluster, None).unwrap_or_default() {
            // An open stream is still in use, even if it contains an end marker.
            if sinks.contains_key(&(cluster.to_owned(), node)) {
                continue;
            }

            let dir = self.home.audit_of_node(cluster, node);
            let final_record = ended_streams::final_record(&dir, &self.key.lock());
            if !final_record.is_some_and(|record| retention::has_expired(&record, retention_days, now)) {
                continue;
            }

            match ended_streams::remove(&dir) {
                Ok(()) => tracing::info!("deleted the expired audit log {}", dir.display()),
                Err(error) => tracing::warn!("the expired log {} can't be deleted: {error}", dir.display()),
            }
        }

        ended_streams::clean_up(&self.home.audit_of(cluster));
    }

    /// Returns the logs that are known to be corrupt, or can't be written. This doesn't verify any records.
    pub fn problems(&self) -> Vec<LogProblem> {
        let sinks = self.snapshot().into_iter();
        sinks.filter_map(|((cluster, node), sink)| self.problem(cluster, node, &sink)).collect()
    }

    fn problem(&self, cluster: String, node: NodeId, sink: &FileSink) -> Option<LogProblem> {
        // Check for damage first, because recording newly found damage can cause a write error.
        let damage = sink.check_for_damage();

        if let Some(error) = sink.check_for_write_error() {
            let dir = self.home.audit_of_node(&cluster, node);
            let what = format!("{} can't be written: {error}", dir.display());
            let advice = "Free some space, or give the daemon's user write access. The node then resumes \
                 automatically.";
            return Some(LogProblem { cluster, node, is_unwritable: true, what, advice: advice.to_owned() });
        }

        let what = damage?;
        let advice = format!(
            "Keys and new records aren't affected. `strongroom audit verify --cluster {cluster}` lists the \
             damage. Once you know its cause, delete {} to clear this warning.",
            sink.notice_path().display()
        );
        Some(LogProblem { cluster, node, is_unwritable: false, what, advice })
    }

    /// Brings all heads up to date, and returns the sequence number and the hash of each stream's last
    /// record.
    pub fn heads(&self) -> Vec<AuditHead> {
        self.sync();

        let sinks = self.sinks.lock();
        let heads = sinks.iter().map(|((cluster, node), sink)| AuditHead {
            cluster: cluster.clone(),
            node: *node,
            hsm: sink.hsm().to_owned(),
            last: sink.last().map(|last| (last.sequence, last.hash)),
        });
        heads.collect()
    }

    /// Returns a copy of the map of sinks, so that the caller doesn't hold the map's lock during disk I/O.
    fn snapshot(&self) -> Sinks {
        self.sinks.lock().clone()
    }

    fn cluster_sinks(&self, cluster: &str) -> impl Iterator<Item = Arc<FileSink>> {
        self.snapshot().into_iter().filter(move |((name, _), _)| name == cluster).map(|(_, sink)| sink)
    }
}

impl Drop for Logs {
    fn drop(&mut self) {
        self.syncer.stop();
        if let Some(thread) = self.sync_thread.take() {
            let _ = thread.join();
        }

        self.sync();
    }
}

fn spawn_sync_thread(syncer: Arc<HeadSyncer>, sinks: Arc<Mutex<Sinks>>) -> io::Result<JoinHandle<()>> {
    thread::Builder::new().name("audit".to_owned()).spawn(move || syncer.run(|| sync_all(&sinks)))
}

fn sync_all(sinks: &Mutex<Sinks>) {
    // Release the map's lock before writing, so that a thread that opens a log doesn't wait for the disk.
    let sinks: Vec<_> = sinks.lock().values().cloned().collect();
    for sink in &sinks {
        sink.sync();
    }
}

/// Returns the system time in microseconds since 1970.
fn now_usecs() -> u64 {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH);
    elapsed.map_or(0, |elapsed| u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX))
}
