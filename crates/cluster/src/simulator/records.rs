//! Decrypts the records of the store and compares them with those of the nodes.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use strongroom_formats::NEWEST;
use strongroom_model::{Blob, NodeId};
use strongroom_node::Node;
use strongroom_node::state::{Record, RecordKey, Revision};

use super::sim_store::State;
use crate::records::codec::Persistent;
use crate::records::keys;
use crate::records::sealer::{self, RecordSealer};
use crate::records::stale::StaleRecord;

/// A record, its version and its encoding.
#[derive(Clone, Debug)]
pub(super) struct Opened {
    pub(super) version: Revision,
    pub(super) record: Record,
    plain: Blob,
}

/// The content of the store at one revision.
#[derive(Debug, Default)]
pub(super) struct Content {
    pub(super) records: BTreeMap<RecordKey, Arc<Opened>>,
    /// The stale records of nodes, or `None` where a node lacks the record.
    pub(super) stale_records: BTreeMap<(NodeId, RecordKey), Option<Arc<Opened>>>,
}

impl Content {
    /// Returns the record that a node should have, which may be stale.
    pub(super) fn of(&self, node: NodeId, key: &RecordKey) -> Option<&Arc<Opened>> {
        match self.stale_records.get(&(node, key.clone())) {
            Some(stale_record) => stale_record.as_ref(),
            None => self.records.get(key),
        }
    }

    fn count(&self, node: NodeId) -> usize {
        let stale_records = self.stale_records.iter().filter(|((at, _), _)| *at == node);
        stale_records.fold(self.records.len(), |count, ((_, key), stale_record)| {
            count + usize::from(stale_record.is_some()) - usize::from(self.records.contains_key(key))
        })
    }
}

/// Decrypts records, each only once.
pub(super) struct Library {
    sealer: RecordSealer,
    opened: HashMap<usize, (Arc<[u8]>, Page)>,
    contents: HashMap<usize, (Arc<State>, Arc<Content>)>,
    /// The encodings of records that nodes share in memory, by address.
    encoded: HashMap<usize, (Record, Blob)>,
}

#[derive(Clone)]
enum Page {
    Record(RecordKey, Arc<Opened>),
    StaleRecord(NodeId, RecordKey, Option<Arc<Opened>>),
    Note,
}

impl Library {
    pub(super) fn new(sealer: RecordSealer) -> Self {
        Self { sealer, opened: HashMap::new(), contents: HashMap::new(), encoded: HashMap::new() }
    }

    /// Reads a state.
    pub(super) fn content(&mut self, state: &Arc<State>) -> Result<Arc<Content>, String> {
        let at = Arc::as_ptr(state) as usize;
        if let Some((_, content)) = self.contents.get(&at) {
            return Ok(Arc::clone(content));
        }
        let mut content = Content::default();
        for (key, value) in state.iter() {
            match self.page(key, value)? {
                Page::Record(key, opened) => {
                    content.records.insert(key, opened);
                }
                Page::StaleRecord(node, key, stale_record) => {
                    content.stale_records.insert((node, key), stale_record);
                }
                Page::Note => {}
            }
        }
        let content = Arc::new(content);
        self.contents.insert(at, (Arc::clone(state), Arc::clone(&content)));
        Ok(content)
    }

    fn page(&mut self, key: &[u8], value: &Arc<[u8]>) -> Result<Page, String> {
        let at = value.as_ptr() as usize;
        if let Some((_, page)) = self.opened.get(&at) {
            return Ok(page.clone());
        }
        let kind = keys::describe(key);
        let page = if key.starts_with(b"m/") {
            Page::Note
        } else {
            let sealer::Opened { version, plain, .. } =
                self.sealer.open(key, value).map_err(|_| format!("{kind} doesn't open in the store"))?;
            let unreadable = |_| format!("{kind} can't be read in the store");
            match (keys::decode(key), keys::decode_stale(key)) {
                (Some(key), _) => {
                    let record = Record::decode(NEWEST, &plain).map_err(unreadable)?;
                    Page::Record(key, Arc::new(Opened { version, record, plain }))
                }
                (None, Some((node, key))) => {
                    let stale_record = StaleRecord::decode(NEWEST, &plain).map_err(unreadable)?;
                    let stale_record = stale_record.map(|(version, record)| {
                        let plain = record.encode();
                        Arc::new(Opened { version, record, plain })
                    });
                    Page::StaleRecord(node, key, stale_record)
                }
                (None, None) => return Err(format!("{kind} is in the store")),
            }
        };
        self.opened.insert(at, (Arc::clone(value), page.clone()));
        Ok(page)
    }

    /// Compares a node's records with those that the store had at the node's revision.
    pub(super) fn compare(&mut self, node: &Node, content: &Content) -> Result<(), String> {
        let records: Vec<_> = node.read(|replica| replica.records().collect());
        let (id, revision) = (node.id(), node.revision());
        let place = |key: &RecordKey| format!("node {} at revision {revision}: {}", id.0, Named(key));
        let count = records.len();
        for (key, version, record) in records {
            let expected =
                content.of(id, &key).ok_or_else(|| format!("{} shouldn't be there", place(&key)))?;
            if expected.version != version {
                return Err(format!("{} has version {version}, not {}", place(&key), expected.version));
            }
            if self.encoding(&record) != expected.plain {
                return Err(format!("{} differs from the store", place(&key)));
            }
        }
        if count == content.count(id) {
            return Ok(());
        }
        Err(format!("node {} at revision {revision} has {count} records, not {}", id.0, content.count(id)))
    }

    fn encoding(&mut self, record: &Record) -> Blob {
        let at = match record {
            Record::Policy(shared) => Arc::as_ptr(shared) as usize,
            Record::User(shared) => Arc::as_ptr(shared) as usize,
            Record::Object(shared) => Arc::as_ptr(shared) as usize,
            Record::Token(shared) => Arc::as_ptr(shared) as usize,
            Record::Identity(shared) => Arc::as_ptr(shared) as usize,
            Record::ClientTrust(shared) => Arc::as_ptr(shared) as usize,
            Record::Revocation(_) | Record::Failures(_) => return record.encode(),
        };
        // Keeping the record ensures that no other one gets its address.
        let fresh = || (record.clone(), record.encode());
        self.encoded.entry(at).or_insert_with(fresh).1.clone()
    }
}

/// A record's key, for messages.
pub(super) struct Named<'a>(pub(super) &'a RecordKey);

impl std::fmt::Display for Named<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0 {
            RecordKey::Policy => write!(f, "the policy"),
            RecordKey::User(role, name) => write!(f, "{role} {name}"),
            RecordKey::Object(handle) => write!(f, "object {handle}"),
            RecordKey::Revocation(instance) => write!(f, "the logout of client {}", instance.0[0]),
            RecordKey::Token(_) => write!(f, "a quorum token"),
            RecordKey::Identity => write!(f, "the cluster's key and certificates"),
            RecordKey::ClientTrust => write!(f, "the clients that are accepted"),
            RecordKey::Failures(node, role, name) => write!(f, "node {}'s count for {role} {name}", node.0),
        }
    }
}
