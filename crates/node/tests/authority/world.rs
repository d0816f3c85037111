//! A cluster of several nodes in memory.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use strongroom_crypto::password::HashCost;
use strongroom_crypto::seal::SealingKey;
use strongroom_model::{Error, Handle, NodeId, Profile, Result, ReturnCode, Role, Service, UserName};
use strongroom_node::state::*;
use strongroom_node::{Clock, Node, NodeParts};
use strongroom_wire::*;

use crate::common::{APP, Client, OFFICER, OTHER, Time, user, user_at};
use crate::people::{name, signer};

/// Officers of the cluster; all have the password [`OFFICER`].
pub(crate) const OFFICERS: [&str; 4] = ["admin", "olga", "otto", "oscar"];

pub(crate) struct Cluster {
    pub(crate) fake_cluster: Arc<FakeCluster>,
    pub(crate) nodes: Vec<Arc<Node>>,
    pub(crate) time: Arc<Time>,
}

/// What all nodes share.
pub(crate) struct FakeCluster {
    state: Mutex<Replica>,
    nodes: OnceLock<Vec<Arc<Node>>>,
    handles: AtomicU64,
    disconnected: Vec<AtomicBool>,
    /// The records that are stale on every node.
    pub(crate) stale: Mutex<Vec<RecordKey>>,
    /// Whether the store refuses all changes.
    pub(crate) broken: AtomicBool,
    pub(crate) commits: AtomicUsize,
    /// The revision that a node last waited for all others to have.
    pub(crate) awaited: AtomicU64,
    /// Runs after the decision on the next change and before its commit.
    meanwhile: Mutex<Option<Meanwhile>>,
}

type Meanwhile = Box<dyn FnOnce() + Send>;

struct FakeHandle(Arc<FakeCluster>, usize);

impl FakeCluster {
    fn connected(&self) -> impl Iterator<Item = &Arc<Node>> {
        let nodes = self.nodes.get().into_iter().flatten();
        nodes
            .zip(&self.disconnected)
            .filter(|(_, disconnected)| !disconnected.load(Ordering::Relaxed))
            .map(|(node, _)| node)
    }

    pub(crate) fn read<T>(&self, look: impl FnOnce(&Replica) -> T) -> T {
        look(&self.state.lock())
    }
}

impl ClusterHandle for FakeHandle {
    fn commit(&self, change: Change) -> std::result::Result<Revision, CommitError> {
        let Self(fake_cluster, _) = self;
        let meanwhile = fake_cluster.meanwhile.lock().take();
        if let Some(meanwhile) = meanwhile {
            meanwhile();
        }
        if !self.is_connected() || fake_cluster.broken.load(Ordering::Relaxed) {
            return Err(CommitError::Failed(Error::new(ReturnCode::DEVICE_ERROR, "the test says so")));
        }
        let mut state = fake_cluster.state.lock();
        if change.writes.is_empty() {
            return Ok(state.revision());
        }
        if !state.permits(&change) {
            return Err(CommitError::Conflict);
        }
        let mut writes: Vec<(RecordKey, Option<Record>)> = Vec::new();
        for write in change.writes {
            assert!(writes.iter().all(|(key, _)| *key != write.key), "two writes of {:?}", write.key);
            writes.push((write.key, write.record));
        }
        let committed = Committed { revision: state.revision() + 1, writes };
        state.apply(&committed);
        fake_cluster.commits.fetch_add(1, Ordering::Relaxed);
        fake_cluster.connected().for_each(|node| node.apply(&committed));
        Ok(committed.revision)
    }

    fn fresh_handle(&self) -> Result<Handle> {
        Ok(Handle(self.0.handles.fetch_add(1, Ordering::Relaxed)))
    }

    fn members(&self) -> (Vec<Member>, u64) {
        let member = |number| Member { node: NodeId(number as u16), socket: String::new(), address: None };
        ((0..self.0.disconnected.len()).map(member).collect(), 1)
    }

    fn epoch(&self) -> u64 {
        1
    }

    fn connected_count(&self) -> usize {
        self.0.connected().count()
    }

    fn is_connected(&self) -> bool {
        !self.0.disconnected[self.1].load(Ordering::Relaxed)
    }

    fn has_disconnected_nodes(&self) -> bool {
        self.connected_count() < self.0.disconnected.len()
    }

    fn synced_revision(&self) -> Revision {
        0
    }

    fn sync(&self, revision: Revision) {
        self.0.awaited.store(revision, Ordering::Relaxed);
    }

    fn check_not_stale(&self, keys: &[RecordKey]) -> Result<()> {
        let stale = self.0.stale.lock();
        if keys.iter().any(|key| stale.contains(key)) {
            return Err(Error::new(ReturnCode::FUNCTION_FAILED, "the record is stale"));
        }
        Ok(())
    }

    fn is_logged_in(&self, role: Role, user: &UserName) -> bool {
        self.0.connected().any(|node| node.is_logged_in(role, user))
    }

    fn replicate_user(&self, _: Role, _: &UserName) -> Result<()> {
        Ok(())
    }
}

/// A cluster with [`OFFICERS`] and the crypto users `app` (the default one) and `other`.
pub(crate) fn cluster(profile: Profile, nodes: usize) -> Cluster {
    cluster_with_costs(profile, nodes, HashCost::Fast, HashCost::Fast)
}

/// As [`cluster`], with slow hashes, which make simultaneous logins overlap.
pub(crate) fn secure_cluster(profile: Profile, nodes: usize) -> Cluster {
    cluster_with_costs(profile, nodes, HashCost::Secure, HashCost::Secure)
}

/// As [`cluster`], with the costs of the stored hashes and of the nodes' own.
pub(crate) fn cluster_with_costs(profile: Profile, nodes: usize, stored: HashCost, own: HashCost) -> Cluster {
    let user = |password| Record::User(Arc::new(user_at(stored, password)));
    let policy = Policy {
        label: "test".into(),
        profile,
        cloudhsm_options: Default::default(),
        default_user: Some(name("app")),
        quorum: Default::default(),
        password_reset: None,
    };
    let officers = OFFICERS.map(|officer| (RecordKey::User(Role::Admin, name(officer)), 1, user(OFFICER)));
    let mut records = vec![
        (RecordKey::Policy, 1, Record::Policy(Arc::new(policy))),
        (RecordKey::User(Role::CryptoUser, name("app")), 1, user(APP)),
        (RecordKey::User(Role::CryptoUser, name("other")), 1, user(OTHER)),
    ];
    records.extend(officers);
    start(records, nodes, own)
}

/// A cluster that isn't activated.
pub(crate) fn fresh_cluster(profile: Profile) -> Cluster {
    let policy = Policy {
        label: "fresh".into(),
        profile,
        cloudhsm_options: Default::default(),
        default_user: None,
        quorum: Default::default(),
        password_reset: None,
    };
    start(vec![(RecordKey::Policy, 1, Record::Policy(Arc::new(policy)))], 1, HashCost::Fast)
}

fn start(records: Vec<(RecordKey, Revision, Record)>, nodes: usize, hash_cost: HashCost) -> Cluster {
    let fake_cluster = Arc::new(FakeCluster {
        state: Mutex::new(Replica::load(1, records.clone())),
        nodes: OnceLock::new(),
        handles: AtomicU64::new(1),
        disconnected: (0..nodes).map(|_| AtomicBool::new(false)).collect(),
        stale: Mutex::default(),
        broken: AtomicBool::new(false),
        commits: AtomicUsize::new(0),
        awaited: AtomicU64::new(0),
        meanwhile: Mutex::default(),
    });
    let time = Arc::new(Time(AtomicU64::new(1_700_000_000)));
    let masking = Arc::new(MaskingKeys::new(SealingKey::generate()));
    let nodes: Vec<Arc<Node>> = (0..nodes)
        .map(|number| {
            Node::new(NodeParts {
                id: NodeId(number as u16),
                boot: 1,
                cluster: "test".into(),
                serial: "0123456789abcdef".into(),
                cluster_handle: Arc::new(FakeHandle(Arc::clone(&fake_cluster), number)),
                clock: Arc::clone(&time) as Arc<dyn Clock>,
                hash_cost,
                masking: Arc::clone(&masking),
                replica: Replica::load(1, records.clone()),
            })
        })
        .collect();
    assert!(fake_cluster.nodes.set(nodes.clone()).is_ok());
    Cluster { fake_cluster, nodes, time }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // In the end, all connected nodes must have the same revision.
        let state = self.fake_cluster.state.lock();
        for (node, disconnected) in self.nodes.iter().zip(&self.fake_cluster.disconnected) {
            if !disconnected.load(Ordering::Relaxed) && !std::thread::panicking() {
                assert_eq!(node.revision(), state.revision());
            }
        }
    }
}

impl Cluster {
    /// A client of a node.
    pub(crate) fn client(&self, node: usize, instance: u8) -> Client {
        let hello = Hello { availability: Availability::OneNode, ..Hello::new(InstanceId([instance; 16])) };
        Client { connection: self.nodes[node].connect(&hello).unwrap().0, hello }
    }

    /// An officer in a program of its own, on node 0.
    pub(crate) fn officer(&self, officer: &str, instance: u8) -> Client {
        let mut client = self.client(0, instance);
        client.login(Role::Admin, Some(officer), OFFICER).unwrap();
        client
    }

    /// The crypto user `app` in a program of its own, on node 0.
    pub(crate) fn app(&self, instance: u8) -> Client {
        let mut client = self.client(0, instance);
        client.login(Role::CryptoUser, Some("app"), APP).unwrap();
        client
    }

    /// Sets what runs after the decision on the next change and before its commit.
    pub(crate) fn meanwhile(&self, happens: impl FnOnce() + Send + 'static) {
        *self.fake_cluster.meanwhile.lock() = Some(Box::new(happens));
    }

    pub(crate) fn pass(&self, seconds: u64) {
        self.time.0.fetch_add(seconds, Ordering::Relaxed);
    }

    pub(crate) fn disconnect(&self, node: usize) {
        self.fake_cluster.disconnected[node].store(true, Ordering::Relaxed);
    }

    /// Reconnects a node and applies the changes that it missed.
    pub(crate) fn reconnect(&self, node: usize) {
        let state = self.fake_cluster.state.lock();
        let writes = state
            .records()
            .map(|(key, version, record)| Written { key, version, record: Some(record) })
            .collect();
        self.nodes[node].receive(&Update { base: None, to: state.revision(), writes });
        self.fake_cluster.disconnected[node].store(false, Ordering::Relaxed);
    }

    /// Adds crypto users without a usable password.
    pub(crate) fn crowd(&self, size: usize) {
        let user = Arc::new(user("nobody knows it"));
        let change = (0..size).fold(Change::default(), |change, number| {
            let key = RecordKey::User(Role::CryptoUser, name(&format!("crowd_{number}")));
            change.and(key, Expect::Absent, Some(Record::User(Arc::clone(&user))))
        });
        self.commit(change);
    }

    pub(crate) fn commit(&self, change: Change) {
        FakeHandle(Arc::clone(&self.fake_cluster), 0).commit(change).unwrap();
    }

    /// Registers these officers as approvers, each with its own signer.
    pub(crate) fn register(&self, officers: &[&str]) {
        for officer in officers {
            let mut client = self.officer(officer, 250);
            client.register(Role::Admin, officer, signer(officer)).unwrap();
        }
    }

    /// [`Self::register`]s all officers and sets quorum values.
    pub(crate) fn govern(&self, user: u8, quorum: u8) {
        self.register(&OFFICERS);
        let mut admin = self.officer("admin", 251);
        for (service, value) in [(Service::User, user), (Service::Quorum, quorum)] {
            admin.ask(Request::SetQuorumValue { service, value }).unwrap();
        }
    }
}
