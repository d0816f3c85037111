//! The streams that the daemon writes.

use std::collections::BTreeMap;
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
use strongroom_node::audit::{AuditSink, Beginning, log_damaged};

use super::chain::ChainKey;
use super::settler::Settler;
use super::sink::{FileSink, Found};

/// The highest revision of a cluster that may have no logs yet, because the daemon was killed before it wrote
/// any. Only the creation and two starts lead to this revision, so no log would have another event.
const MAX_YOUNG: u64 = 3;

/// The streams of all nodes. A stopped node's stream stays open until the node starts again.
pub struct Logs {
    home: Home,
    key: Mutex<ChainKey>,
    open: Arc<Open>,
    settler: Arc<Settler>,
    /// Whether a fault plan makes the disk full.
    is_disk_full: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

type Open = Mutex<BTreeMap<(String, NodeId), Arc<FileSink>>>;

impl Logs {
    /// Starts the thread that writes the streams' heads.
    pub fn new(home: &Home, root: &SealingKey) -> Result<Self, HomeError> {
        let (open, settler): (Arc<Open>, Arc<Settler>) = Default::default();
        let run = {
            let (open, settler) = (Arc::clone(&open), Arc::clone(&settler));
            move || settler.run(|| settle(&open))
        };
        let thread = std::thread::Builder::new().name("audit".to_owned()).spawn(run);
        let thread = thread.map_err(|error| HomeError::io("start a thread for", &home.audit(), error))?;
        let (home, key, is_disk_full) = (home.clone(), Mutex::new(ChainKey::of(root)), Arc::default());
        Ok(Self { home, key, open, settler, is_disk_full, thread: Some(thread) })
    }

    /// Makes all writes fail as on a full disk, or ends that.
    pub fn simulate_full_disk(&self, is_full: bool) {
        self.is_disk_full.store(is_full, Ordering::Relaxed);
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
            return node.record_to(Arc::<FileSink>::clone(sink), None).map_err(failed);
        }
        make_directory(&self.home.audit(), 0o700)?;
        make_directory(&self.home.audit_of(cluster), 0o700)?;
        let hsm = format!("{}-{}", node.serial(), node.id().0);
        let (sink, found) = FileSink::open(&dir, &hsm, &self.key.lock(), node.boot(), now)?;
        let sink = Arc::new(sink.settled_by(&self.settler).with_disk_flag(&self.is_disk_full));
        let is_young = node.revision() <= MAX_YOUNG;
        let begin = match found {
            Found::Records => None,
            _ if is_young && !is_added && node.id() == NodeId(0) => Some(Beginning::First),
            _ => Some(Beginning::Later),
        };
        if found == Found::Nothing && !is_young && !is_added {
            let note = "there was no log when the node started";
            sink.write(&[log_damaged(note.to_owned())]).map_err(failed)?;
        }
        node.record_to(Arc::<FileSink>::clone(&sink), begin).map_err(failed)?;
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

    /// Closes the logs of a cluster that was removed before it served. If they are new, deletes them, so that
    /// a later cluster of the same name doesn't continue them.
    pub fn forget(&self, cluster: &str, are_new: bool) {
        self.open.lock().retain(|(of, _), _| of != cluster);
        if !are_new {
            return;
        }
        let dir = self.home.audit_of(cluster);
        if let Err(error) = std::fs::remove_dir_all(&dir)
            && error.kind() != std::io::ErrorKind::NotFound
        {
            tracing::warn!("{} can't be removed: {error}", dir.display());
        }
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
    sinks.iter().for_each(|sink| sink.settle());
}

fn now() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| u64::try_from(since.as_micros()).unwrap_or(u64::MAX))
}
