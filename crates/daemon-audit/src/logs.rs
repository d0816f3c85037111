//! The streams that the daemon writes.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use strongroom_crypto::seal::SealingKey;
use strongroom_daemon_control::AuditHead;
use strongroom_daemon_home::{Home, HomeError, make_directory};
use strongroom_model::NodeId;
use strongroom_node::Node;
use strongroom_node::audit::{AuditSink, Beginning, OwnerAction};
use strongroom_os::files::{PRIVATE_FOLDER, open_folder, remove_tree};

use super::capped_sink::CappedSink;
use super::chain::ChainKey;
use super::head_syncer::Settler;
use super::sink::{FileSink, Found};
use super::{ended_streams, files, retention};

/// The highest revision of a cluster that may have no logs yet, because the daemon was killed before it wrote
/// any. Only the creation and two starts lead to this revision, so no log would have another event.
const MAX_YOUNG: u64 = 3;

/// The streams of all nodes. A stopped node's stream stays open until the node starts again.
pub struct Logs {
    home: Home,
    opened_home: Arc<(PathBuf, File)>,
    key: Mutex<ChainKey>,
    open: Arc<Open>,
    settler: Arc<Settler>,
    /// Whether a fault plan makes the disk full.
    is_disk_full: Arc<AtomicBool>,
    is_capped: AtomicBool,
    thread: Option<JoinHandle<()>>,
}

/// An audit log that is damaged or can't be written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogProblem {
    /// The cluster's name.
    pub cluster: String,
    /// The node.
    pub node: NodeId,
    /// True if the node refuses operations that need a record. Otherwise only earlier records are affected.
    pub is_unwritable: bool,
    /// What is wrong, with the path.
    pub what: String,
    /// What to do.
    pub advice: String,
}

type Open = Mutex<BTreeMap<(String, NodeId), Arc<FileSink>>>;

impl Logs {
    /// Starts the thread that writes the streams' heads.
    pub fn new(home: &Home, root: &SealingKey) -> Result<Self, HomeError> {
        let opened = open_folder(home.path()).map_err(|error| HomeError::io("open", home.path(), error))?;
        let opened_home = Arc::new((home.path().to_owned(), opened));
        let open = Arc::<Open>::default();
        let settler = Arc::<Settler>::default();
        let run = {
            let open = Arc::clone(&open);
            let settler = Arc::clone(&settler);
            move || settler.run(|| settle(&open))
        };
        let thread = std::thread::Builder::new().name("audit".to_owned()).spawn(run);
        let thread = thread.map_err(|error| HomeError::io("start a thread for", &home.audit(), error))?;
        let home = home.clone();
        let key = Mutex::new(ChainKey::of(root));
        let is_disk_full = Arc::default();
        Ok(Self {
            home,
            opened_home,
            key,
            open,
            settler,
            is_disk_full,
            is_capped: AtomicBool::new(false),
            thread: Some(thread),
        })
    }

    /// Makes all writes fail as on a full disk, or ends that.
    pub fn simulate_full_disk(&self, is_full: bool) {
        self.is_disk_full.store(is_full, Ordering::Relaxed);
    }

    /// Ends the log of each node that is attached later, when it's long or can't be written.
    pub fn cap(&self) {
        self.is_capped.store(true, Ordering::Relaxed);
    }

    fn for_node(&self, sink: &Arc<FileSink>) -> Arc<dyn AuditSink> {
        if self.is_capped.load(Ordering::Relaxed) {
            Arc::new(CappedSink::new(sink.clone(), self.is_disk_full.clone()))
        } else {
            sink.clone()
        }
    }

    /// Begins anew under another root key, after the files were moved away.
    pub fn switch_root_keys(&self, root: &SealingKey) {
        self.open.lock().clear();
        *self.key.lock() = ChainKey::of(root);
    }

    /// Writes the heads that are behind their streams.
    pub fn settle(&self) {
        settle(&self.open);
    }

    /// Opens the log of a node, before the node serves. `is_added` is true if the node has just copied an
    /// existing state: that of its cluster, or of a backup.
    pub fn attach(&self, cluster: &str, node: &Arc<Node>, is_added: bool) -> Result<(), HomeError> {
        let dir = self.home.audit_of_node(cluster, node.id());
        let failed = |error: strongroom_model::Error| {
            HomeError::io("write", &dir, std::io::Error::other(error.message))
        };
        let mut open = self.open.lock();
        let place = (cluster.to_owned(), node.id());
        if let Some(sink) = open.get(&place) {
            sink.restarted(node.boot());
            return node.record_to(self.for_node(sink), None).map_err(failed);
        }
        make_directory(&self.home.audit(), PRIVATE_FOLDER)?;
        make_directory(&self.home.audit_of(cluster), PRIVATE_FOLDER)?;
        let is_young = node.revision() <= MAX_YOUNG;
        if is_young || is_added {
            ended_streams::retire(&self.home, cluster, node.id(), &self.key.lock())?;
        }
        let hsm = format!("{}-{}", strongroom_model::split_serial(node.serial()).1, node.id().0);
        let (sink, found) = FileSink::open(&dir, &hsm, &self.key.lock(), node.boot(), now)?;
        let sink = Arc::new(
            sink.in_home(&self.opened_home).settled_by(&self.settler).with_disk_flag(&self.is_disk_full),
        );
        let begin = match found {
            Found::Records => None,
            _ if is_young && !is_added && node.id() == NodeId(0) => Some(Beginning::First),
            _ => Some(Beginning::Later),
        };
        if found == Found::Nothing && !is_young && !is_added {
            let note = "there was no log when the node started";
            sink.write(&[sink.report_damage(note.to_owned())]).map_err(failed)?;
        }
        node.record_to(self.for_node(&sink), begin).map_err(failed)?;
        open.insert(place, sink);
        Ok(())
    }

    /// Ends the log of a node that was removed from its cluster.
    pub fn end(&self, cluster: &str, node: &Node) {
        if let Err(error) = node.end_record() {
            tracing::error!("the log of node {} of cluster {cluster} has no end: {error}", node.id().0);
        }
        if let Some(sink) = self.open.lock().remove(&(cluster.to_owned(), node.id())) {
            sink.settle();
        }
    }

    /// Closes the logs of a cluster that was removed. If they are new because it never served, deletes them,
    /// so that a later cluster of the same name doesn't continue them.
    pub fn forget(&self, cluster: &str, are_new: bool) {
        self.open.lock().retain(|(of, _), _| of != cluster);
        if !are_new {
            return;
        }
        let dir = self.home.audit_of(cluster);
        if let Err(error) = remove_tree(&dir)
            && error.kind() != std::io::ErrorKind::NotFound
        {
            tracing::warn!("{} can't be removed: {error}", dir.display());
        }
    }

    /// Checks that the logs of a cluster can take a record, before an action that must not go unrecorded.
    pub fn reserve(&self, cluster: &str) -> strongroom_model::Result<()> {
        self.sinks_of(cluster).try_for_each(|sink| sink.reserve())
    }

    /// Records an action of the daemon's owner on the cluster's nodes here, and in the daemon's log. After
    /// an error, the record is written as soon as that is possible.
    pub fn record_owner(&self, cluster: &str, action: &OwnerAction) -> strongroom_model::Result<()> {
        match action {
            OwnerAction::ResetPassword { .. } => tracing::warn!("cluster {cluster}: {action}"),
            _ => tracing::info!("cluster {cluster}: {action}"),
        }
        let events = [action.event()];
        // One node's failure must not keep the record from the others.
        let results: Vec<_> = self.sinks_of(cluster).map(|sink| sink.write(&events)).collect();
        results.into_iter().collect()
    }

    /// Deletes the files whose records are all older than the retention; 0 days keeps them forever. `now`
    /// is in seconds since 1970, and must not follow a jump of the clock.
    pub fn expire(&self, retention_days: u32, now: u64) {
        for ((cluster, node), sink) in self.sinks() {
            if let Err(error) = sink.expire(retention_days, now) {
                let dir = self.home.audit_of_node(&cluster, node);
                tracing::warn!("expired records in {} can't be deleted: {error}", dir.display());
            }
        }
        if retention_days > 0 {
            let clusters = files::clusters(&self.home).unwrap_or_default();
            for cluster in &clusters {
                self.expire_ended(cluster, retention_days, now);
            }
        }
    }

    /// Deletes the streams of a cluster that ended before the retention.
    fn expire_ended(&self, cluster: &str, retention_days: u32, now: u64) {
        // The lock keeps a new node from taking the directory meanwhile.
        let open = self.open.lock();
        let nodes = files::nodes(&self.home, cluster, None).unwrap_or_default();
        for node in nodes.into_iter().filter(|node| !open.contains_key(&(cluster.to_owned(), *node))) {
            let dir = self.home.audit_of_node(cluster, node);
            let last = ended_streams::last_record(&dir, &self.key.lock());
            if last.is_some_and(|last| retention::has_expired(&last, retention_days, now)) {
                match ended_streams::remove(&dir) {
                    Ok(()) => tracing::info!("deleted the expired audit log {}", dir.display()),
                    Err(error) => {
                        tracing::warn!("the expired log {} can't be deleted: {error}", dir.display())
                    }
                }
            }
        }
        ended_streams::tidy(&self.home.audit_of(cluster));
    }

    /// Returns the logs that are damaged or can't be written. Reads no records.
    pub fn problems(&self) -> Vec<LogProblem> {
        let problems = self.sinks().into_iter().filter_map(|((cluster, node), sink)| {
            let damage = sink.damage();
            let dir = self.home.audit_of_node(&cluster, node);
            if let Some(error) = sink.failure() {
                let what = format!("{} can't be written: {error}", dir.display());
                let advice = "Free some space, or give the daemon's user write access. The node then continues.";
                return Some(LogProblem { cluster, node, is_unwritable: true, what, advice: advice.to_owned() });
            }
            let what = damage?;
            let advice = format!(
                "Keys and new records aren't affected. `strongroom audit verify --cluster {cluster}` lists the \
                 damage. When you know its cause, delete {} to end this warning.",
                sink.notice().display()
            );
            Some(LogProblem { cluster, node, is_unwritable: false, what, advice })
        });
        problems.collect()
    }

    /// Returns the open streams, so that nobody waits for the list while the caller uses the disk.
    fn sinks(&self) -> BTreeMap<(String, NodeId), Arc<FileSink>> {
        self.open.lock().clone()
    }

    fn sinks_of(&self, cluster: &str) -> impl Iterator<Item = Arc<FileSink>> {
        self.sinks().into_iter().filter(move |((of, _), _)| of == cluster).map(|(_, sink)| sink)
    }

    /// Writes all heads, and returns the end of each stream.
    pub fn heads(&self) -> Vec<AuditHead> {
        self.settle();
        let open = self.open.lock();
        let heads = open.iter().map(|((cluster, node), sink)| {
            let last = sink.last();
            AuditHead {
                cluster: cluster.clone(),
                node: *node,
                hsm: sink.hsm().to_owned(),
                last: last.map(|last| (last.sequence, last.hash)),
            }
        });
        heads.collect()
    }
}

impl Drop for Logs {
    fn drop(&mut self) {
        self.settler.end();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
        self.settle();
    }
}

fn settle(open: &Open) {
    // Writing is left to the disk's pace; who opens a log meanwhile needn't wait for it.
    let sinks: Vec<_> = open.lock().values().cloned().collect();
    for sink in &sinks {
        sink.settle();
    }
}

fn now() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| u64::try_from(since.as_micros()).unwrap_or(u64::MAX))
}
